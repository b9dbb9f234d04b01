//! Asks `cargo tree` which features the packages of a build have. The project rules use this file, too.

use anyhow::{Context as _, ensure};
use std::{collections::BTreeMap, path::Path, process::Command};

/// A package as one build uses it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) version: String,
    /// Macros and build scripts get their own copy of a library, with its own features.
    pub(crate) is_for_build: bool,
    /// Whether its source is in this checkout.
    pub(crate) is_local: bool,
}

/// The packages of a build, each with its features, separated by commas.
pub(crate) type Features = BTreeMap<Package, String>;

/// The packages that the tests of a selection, such as `--workspace`, are built from.
pub(crate) fn features(root: &Path, selection: &str) -> anyhow::Result<Features> {
    let mut tree = Command::new(env!("CARGO"));
    // With a fixed target, every machine gets the same answer.
    tree.args(["tree", "--target=x86_64-unknown-linux-gnu", "--charset=ascii", "--color=never"]);
    tree.arg("--format={p};{f};").args(selection.split(' ')).current_dir(root);
    let output = tree.output().context("cargo cannot be run")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    parse(&String::from_utf8_lossy(&output.stdout))
}

/// The packages that the tests of one crate get with other features than in `workspace`, each with
/// the features that it has there. The crate's own features do not count.
pub(crate) fn differences(
    root: &Path,
    name: &str,
    workspace: &Features,
) -> anyhow::Result<Features> {
    let alone = features(root, &format!("--package={name}"))?;
    let differs = |(package, features): &(&Package, &String)| {
        package.name != name && alone.get(package).is_some_and(|own| own != *features)
    };
    let found = workspace.iter().filter(differs);
    Ok(found.map(|(package, features)| (package.clone(), features.clone())).collect())
}

fn parse(tree: &str) -> anyhow::Result<Features> {
    let mut found = Features::new();
    // For each level down to the present line: whether the packages there are for the build.
    let mut for_build = vec![false];
    for line in tree.lines().filter(|line| !line.is_empty()) {
        let text = line.trim_start_matches([' ', '|', '`', '-']);
        let level = (line.len() - text.len()) / 4;
        for_build.truncate(level + 1);
        let inherited = *for_build.get(level).with_context(|| format!("cargo tree: {line}"))?;
        if text.starts_with('[') {
            for_build.push(inherited || text == "[build-dependencies]");
            continue;
        }
        let (package, features) =
            parse_package(text, inherited).with_context(|| format!("cargo tree: {line}"))?;
        for_build.push(package.is_for_build);
        found.insert(package, features.into());
    }
    Ok(found)
}

/// Parses `NAME vVERSION (NOTES);FEATURES;`.
fn parse_package(text: &str, is_for_build: bool) -> Option<(Package, &str)> {
    let (about, rest) = text.split_once(';')?;
    let mut words = about.split(' ');
    let package = Package {
        name: words.next()?.into(),
        version: words.next()?.strip_prefix('v')?.into(),
        is_for_build: is_for_build || about.contains("(proc-macro)"),
        is_local: about.contains("(/"),
    };
    Some((package, rest.split_once(';')?.0))
}
