//! The command `features`: writes the manifest of `test-features`.
//!
//! Cargo gives a library only the features that the selected crates ask for, so it would build many
//! libraries again for the tests of each crate. These tests therefore depend on `test-features`, which
//! asks for the features that the libraries have in the whole workspace.

mod tree;

use crate::project::Project;
use anyhow::{Context as _, bail};
use std::{fs, path::Path};
use tree::{Features, Package};

/// The directory of the crate, below the root of the checkout.
pub(crate) const DIRECTORY: &str = "test-features";
/// `cargo xtask` builds these crates alone, so their tests reuse the libraries of that build.
const EXEMPT: [&str; 2] = ["bench", "xtask"];
/// The added features bring in further libraries, which may need features in turn.
const MAX_ROUNDS: usize = 10;
const HEADER: &str = r#"# `cargo xtask features` writes this file; see docs/dev/decisions/0048-the-debug-build.md.
[package]
name = "test-features"
version = "0.0.0"
edition = "2024"
license = "MIT OR Apache-2.0"
publish = false
"#;

pub(crate) fn run(project: &Project) -> anyhow::Result<()> {
    // The current manifest would keep features alive that no crate asks for.
    write_empty(&project.root)?;
    let workspace = tree::features(&project.root, "--workspace")?;
    let mut listed = Features::new();
    for _ in 0..MAX_ROUNDS {
        let before = listed.len();
        for member in project.members.iter().filter(|member| !EXEMPT.contains(&&*member.name)) {
            let differences = tree::differences(&project.root, &member.name, &workspace)?;
            listed.extend(differences.into_iter().filter(|(package, _)| !package.is_local));
        }
        if listed.len() == before {
            eprintln!("{DIRECTORY}/Cargo.toml lists {before} libraries");
            return Ok(());
        }
        write(&project.root, &listed)?;
    }
    bail!("the list of features still grows after {MAX_ROUNDS} rounds")
}

/// Writes a manifest without libraries into a checkout.
pub(crate) fn write_empty(root: &Path) -> anyhow::Result<()> {
    write(root, &Features::new())
}

fn write(root: &Path, listed: &Features) -> anyhow::Result<()> {
    let mut text = HEADER.to_string();
    for (table, is_for_build) in [("dependencies", false), ("build-dependencies", true)] {
        text += &format!("\n[{table}]\n");
        let packages = listed.iter().filter(|(package, _)| package.is_for_build == is_for_build);
        text.extend(packages.map(|(package, features)| dependency(package, features)));
    }
    let path = root.join(DIRECTORY).join("Cargo.toml");
    fs::write(&path, text).with_context(|| path.display().to_string())
}

/// One line of the manifest. Its key has the version, because a library can occur in several.
fn dependency(Package { name, version, .. }: &Package, features: &str) -> String {
    let series = compatible_versions(version);
    let key = format!("{name}-v{}", series.replace('.', "-"));
    let features: Vec<_> = features.split_terminator(',').collect();
    format!(
        "{key} = {{ package = {name:?}, version = {series:?}, default-features = false, \
         features = {features:?} }}\n"
    )
}

/// The shortest requirement that allows this version and its updates: `1` or `0.3`.
fn compatible_versions(version: &str) -> &str {
    let version = version.split_once('+').map_or(version, |(version, _)| version);
    // A requirement allows a pre-release only if it names one.
    if version.contains('-') {
        return version;
    }
    let mut prefixes = version.match_indices('.').map(|(at, _)| &version[..at]);
    prefixes.find(|prefix| !matches!(*prefix, "0" | "0.0")).unwrap_or(version)
}

#[cfg(test)]
mod tests {
    use super::compatible_versions;

    #[test]
    fn a_requirement_allows_the_updates_of_its_version() {
        let versions = ["1.2.3", "0.3.34", "0.0.7", "0.10.0-alpha.37", "2.0.1+zstd.1.5-a"];
        assert_eq!(
            versions.map(compatible_versions),
            ["1", "0.3", "0.0.7", "0.10.0-alpha.37", "2"]
        );
    }
}
