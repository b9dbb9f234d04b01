//! Installs missing Rust targets.

use crate::{
    project::Project,
    steps::{Steps, succeeds},
};
use anyhow::{Context as _, bail};
use std::{fs, path::PathBuf, process::Command};

/// Installs the compilation targets that `rust-toolchain.toml` lists, unless they are there.
pub(crate) fn targets(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let file = project.root.join("rust-toolchain.toml");
    let text = fs::read_to_string(&file).with_context(|| file.display().to_string())?;
    let libraries = sysroot(steps)?.join("lib/rustlib");
    let missing: Vec<&str> = targets_of(&text)
        .context("rust-toolchain.toml has no line `targets = [\"…\"]`")?
        .into_iter()
        .filter(|target| !libraries.join(target).join("lib").is_dir())
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    if !succeeds(Command::new("rustup").arg("--version")) {
        bail!("the Rust targets {} are missing; install them, or rustup", missing.join(", "));
    }
    let mut command = steps.command("rustup");
    steps.run("Rust targets", command.args(["target", "add"]).args(missing))
}

/// The names in the line `targets = [...]`; `None` if there is no such line.
fn targets_of(text: &str) -> Option<Vec<&str>> {
    let line = text.lines().find_map(|line| line.strip_prefix("targets = ["))?;
    let list = line.trim_end().strip_suffix(']')?;
    Some(list.split(',').map(|name| name.trim().trim_matches('"')).collect())
}

/// The directory of the Rust toolchain.
pub(crate) fn sysroot(steps: &Steps) -> anyhow::Result<PathBuf> {
    let output = steps
        .command("rustc")
        .args(["--print", "sysroot"])
        .output()
        .context("rustc cannot be run")?;
    Ok(PathBuf::from(String::from_utf8(output.stdout)?.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::targets_of;

    #[test]
    fn the_targets_of_the_toolchain_file_are_parsed() {
        let text = "[toolchain]\ntargets = [\"wasm32-wasip1\", \"x\"]\nprofile = \"minimal\"\n";
        assert_eq!(targets_of(text), Some(vec!["wasm32-wasip1", "x"]));
        assert_eq!(targets_of("[toolchain]\n"), None);
    }
}
