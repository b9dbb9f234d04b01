//! The form of every crate: the lints of the workspace, and one sentence of description that is the
//! same in `Cargo.toml`, in the crate's first file and in the map that lists it.

use crate::{
    assert_rule,
    crates::{self, Crate, root},
    pages::read,
};
use std::{fs, path::Path};
use toml::{Table, Value};

/// Crates with modules in [`crate::files::UNSAFE_FILES`] cannot inherit this lint, because the
/// workspace sets it to `forbid`. They state all lints themselves, with this one at `deny`.
const UNSAFE_LINT: &str = "unsafe_code";

#[test]
fn every_crate_uses_the_lints_of_the_workspace() {
    let workspace = table(&root().join("Cargo.toml"));
    let wanted = &workspace["workspace"]["lints"];
    let mut violations = Vec::new();
    for member in crates::all() {
        let manifest = table(&member.path("Cargo.toml"));
        match manifest.get("lints") {
            None => violations.push(format!("{} has no [lints]", member.name)),
            Some(lints) if lints.get("workspace") == Some(&Value::Boolean(true)) => {}
            Some(lints) => violations.extend(missing_lints(&member.name, wanted, lints)),
        }
    }
    assert_rule("Write `[lints] workspace = true` in the manifest of:", violations);
}

fn missing_lints(name: &str, wanted: &Value, lints: &Value) -> Vec<String> {
    let mut violations = Vec::new();
    for tool in ["rust", "clippy"] {
        let wanted = wanted[tool].as_table().expect("the workspace has a table of lints");
        for (lint, level) in wanted {
            let own = lints.get(tool).and_then(|list| list.get(lint));
            let denied = lint == UNSAFE_LINT && own.and_then(Value::as_str) == Some("deny");
            if own != Some(level) && !denied {
                violations
                    .push(format!("{name} states its own lints, without {tool}.{lint} = {level}"));
            }
        }
    }
    violations
}

#[test]
fn every_crate_has_the_same_description_everywhere() {
    let mut violations = Vec::new();
    for member in crates::all() {
        let name = &member.name;
        let sentence = plain(&member.description);
        if !sentence.ends_with('.') {
            violations.push(format!("{name}: the description in Cargo.toml is not a sentence"));
        }
        let opening = plain(&first_paragraph(member));
        if !opening.starts_with(&sentence) {
            violations.push(format!(
                "{name}: Cargo.toml says '{sentence}', the first file starts with '{opening}'"
            ));
        }
        let map = match member.product() {
            Some(product) => format!("crates/products/{product}/README.md"),
            None => "ARCHITECTURE.md".into(),
        };
        if !plain(&read(&root().join(&map))).contains(&sentence) {
            violations.push(format!("{name}: {map} lacks '{sentence}'"));
        }
    }
    assert_rule(
        "The sentence that describes a crate must be the same in Cargo.toml (description), at the \
         top of lib.rs (or main.rs) and in ARCHITECTURE.md or its product's README.md:",
        violations,
    );
}

/// The first paragraph of a crate's first file.
fn first_paragraph(member: &Crate) -> String {
    let source = member.path("src");
    let text =
        ["lib.rs", "main.rs"].iter().find_map(|name| fs::read_to_string(source.join(name)).ok());
    let text = text.unwrap_or_else(|| panic!("{} has neither lib.rs nor main.rs", member.name));
    let lines = text.lines().map_while(|line| line.strip_prefix("//!"));
    let paragraph: Vec<&str> = lines.map(str::trim).take_while(|line| !line.is_empty()).collect();
    paragraph.join(" ")
}

/// A text without Markdown markup and with single spaces.
fn plain(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    words.join(" ").replace(['`', '*'], "")
}

fn table(path: &Path) -> Table {
    read(path).parse().unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}
