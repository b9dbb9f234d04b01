//! The command `models`: builds the programs that run models, checks their pinned CIDs, and installs
//! them for the builds of `polity` in the target directory.

use crate::{
    installation::{digest, install_once},
    project::Project,
    python::copy,
    setup,
    steps::Steps,
    wasm_compiler::WasmCompiler,
};
use anyhow::{Context as _, bail, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
};

const PROGRAMS: [&str; 2] = ["llama", "onnx"];

pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let pins = match args {
        [] => false,
        [only] if only == "--pin" => true,
        _ => bail!("usage: cargo xtask models [--pin]"),
    };
    setup::targets(project, steps)?;
    if pins {
        let built = build(project, steps)?;
        let compiler = WasmCompiler::build(project, steps)?;
        for name in PROGRAMS {
            let pin = pin_file(project, name);
            let cid = compiler.cid(steps, &wasm(&built, name))?;
            // A new modification time would make cargo rebuild `polity`.
            if !fs::read_to_string(&pin).is_ok_and(|pinned| pinned.trim() == cid) {
                fs::write(&pin, cid + "\n").with_context(|| pin.display().to_string())?;
            }
        }
    }
    install(project, steps)
}

/// Builds the programs if the content of their sources has changed, and returns their directory.
/// Cargo itself would build them again in every new checkout.
pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    let (built, target) = (project.target.join("model-programs"), project.target.join("models"));
    install_once(&built, &digest_of_sources(&project.root)?, || {
        let mut build = steps.command(project.root.join("models/build"));
        steps.run("the model programs (some minutes)", build.arg(&target).arg("--locked"))?;
        let release = target.join("wasm32-wasip1/release");
        PROGRAMS.iter().try_for_each(|name| copy(&wasm(&release, name), &wasm(&built, name)))
    })?;
    Ok(built)
}

/// Builds, checks, installs and compiles outdated programs.
pub(crate) fn install(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let built = build(project, steps)?;
    let compiler = WasmCompiler::build(project, steps)?;
    for name in PROGRAMS {
        let pin = pin_file(project, name);
        let cid = compiler.cid(steps, &wasm(&built, name))?;
        let pinned = fs::read_to_string(&pin).with_context(|| pin.display().to_string())?;
        ensure!(
            cid == pinned.trim(),
            "{name}.wasm is {cid}, but should be {} on every machine. If you changed it on purpose, \
             run: cargo xtask models --pin",
            pinned.trim()
        );
        let program = wasm(&project.interpreters(), name);
        copy(&wasm(&built, name), &program)?;
        compiler.compile(steps, &program, name)?;
    }
    Ok(())
}

/// Checks formatting, lints and unit tests, unless these sources have passed already.
pub(crate) fn check(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    install_once(&project.target.join("model-checks"), &digest_of_sources(&project.root)?, || {
        let mut check = steps.command(project.root.join("models/check"));
        steps.run("checks of the model programs", check.arg(project.target.join("models")))
    })
}

/// Copies the installed programs and their compiled code into a directory of a package.
pub(crate) fn copy_installed(project: &Project, into: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(into).with_context(|| into.display().to_string())?;
    let mut files =
        PROGRAMS.iter().flat_map(|name| ["wasm", "aot"].map(|end| format!("{name}.{end}")));
    files
        .try_for_each(|file| copy(&project.interpreters().join(&file), &into.join(file)))
        .context("the model programs are missing; run: cargo xtask models")
}

fn wasm(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("{name}.wasm"))
}

fn pin_file(project: &Project, name: &str) -> PathBuf {
    project.root.join(format!("models/{name}.cid"))
}

fn digest_of_sources(root: &Path) -> anyhow::Result<String> {
    digest(root, &["models", "rust-toolchain.toml"])
}

#[cfg(test)]
mod tests {
    use super::digest_of_sources;
    use std::fs;

    #[test]
    fn sources_count_by_their_content_and_not_by_checkout_or_pin() -> anyhow::Result<()> {
        let digest = |source: &str, pin: &str| {
            let root = tempfile::tempdir()?;
            fs::create_dir_all(root.path().join("models/src"))?;
            fs::write(root.path().join("rust-toolchain.toml"), "")?;
            fs::write(root.path().join("models/src/main.rs"), source)?;
            fs::write(root.path().join("models/llama.cid"), pin)?;
            digest_of_sources(root.path())
        };
        assert_eq!(digest("a", "1")?, digest("a", "2")?);
        assert_ne!(digest("a", "1")?, digest("b", "1")?);
        Ok(())
    }
}
