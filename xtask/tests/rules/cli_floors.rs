//! The modules of `cli` are floors that use only lower ones, and its commands are independent.

use crate::{
    assert_rule,
    source::{self, File},
};

const SOURCES: &str = "crates/cli/src";

/// The lowest floor comes first.
const FLOORS: [&str; 13] = [
    "terminal",
    "lookup",
    "diagnosis",
    "local_node",
    "context",
    "options",
    "content",
    "membership",
    "installing",
    "verifying",
    "ordering",
    "fleet",
    "commands",
];

#[test]
fn cli_imports_only_from_lower_floors() {
    let files = source::files(&[SOURCES]);
    assert!(!files.is_empty(), "{SOURCES} has moved");
    assert_rule(
        "A module of cli uses only the floors below it (FLOORS in cli_floors.rs), and no group of \
         commands imports another. Move what both need to a lower floor:",
        violations(&files),
    );
}

fn violations(files: &[File]) -> Vec<String> {
    let height = |name: &str| FLOORS.iter().position(|floor| *floor == name);
    let modules: Vec<_> = files.iter().map(module_of).collect();
    let is_group = |name: &str| modules.iter().any(|path| path.starts_with(&["commands", name]));
    let mut found = Vec::new();
    for (file, module) in files.iter().zip(&modules) {
        if file.is_test() || module[0] == "lib" {
            continue;
        }
        if height(module[0]).is_none() {
            found.push(format!("{} is on no floor", file.path));
            continue;
        }
        let code: String = file.code().flat_map(|(_, line)| [line, " "]).collect();
        for path in paths_in(&code, module) {
            let is_forbidden = match (&module[..], &path[..]) {
                (["commands", own, ..], ["commands", other, ..]) => own != other && is_group(other),
                ([own, ..], [other, ..]) => height(other) > height(own),
                _ => false,
            };
            if is_forbidden {
                found.push(format!("{} uses {}", file.path, path.join("::")));
            }
        }
    }
    found
}

fn module_of(file: &File) -> Vec<&str> {
    let below = file.path[SOURCES.len() + 1..].trim_end_matches(".rs");
    below.split('/').filter(|part| *part != "mod").collect()
}

/// The paths that begin with `crate::` or `super::`, as seen from the root of the crate.
fn paths_in<'a>(mut code: &'a str, module: &[&'a str]) -> Vec<Vec<&'a str>> {
    let mut paths = Vec::new();
    while let Some(at) = ["crate::", "super::"].iter().filter_map(|root| code.find(root)).min() {
        code = read_tree(&code[at..], module.to_vec(), &mut paths);
    }
    paths
}

/// Adds the paths of a tree such as `a::{b, c::d}`, and returns the code after it.
fn read_tree<'a>(code: &'a str, mut path: Vec<&'a str>, paths: &mut Vec<Vec<&'a str>>) -> &'a str {
    let code = code.trim_start();
    if code.starts_with('{') {
        let mut rest = code;
        while !rest.starts_with('}') {
            rest = read_tree(&rest[1..], path.clone(), paths);
            rest = &rest[rest.find([',', '}']).expect("the brace is closed")..];
        }
        return &rest[1..];
    }
    let rest = code.trim_start_matches(|letter: char| letter.is_alphanumeric() || letter == '_');
    match &code[..code.len() - rest.len()] {
        "crate" => path.clear(),
        "super" => path.truncate(path.len() - 1),
        name => path.push(name),
    }
    if let Some(rest) = rest.strip_prefix("::") {
        return read_tree(rest, path, paths);
    }
    paths.push(path);
    rest
}

#[test]
fn upward_and_sideways_imports_are_found() {
    let file =
        |path: &str, text: &str| File { path: format!("{SOURCES}/{path}"), text: text.into() };
    for (path, text, count) in [
        ("commands/up.rs", "use super::{Cli, run as other};", 1),
        ("commands/job/mod.rs", "fn f() { super::run::run() }", 1),
        ("commands/job/get.rs", "use super::{\n a::{b, c},\n super::run,\n};", 1),
        ("commands/job/get.rs", "use crate::{commands::run, terminal};", 1),
        ("commands/job/get.rs", "use super::run;", 0),
        ("ordering/sweep.rs", "use crate::{commands::Cli, fleet, terminal};", 2),
        ("ordering/sweep.rs", "#[cfg(test)]\nuse crate::commands;", 0),
        ("stray.rs", "", 1),
    ] {
        let files = [file("commands/run.rs", ""), file(path, text)];
        assert_eq!(violations(&files).len(), count, "{path}: {text}");
    }
}
