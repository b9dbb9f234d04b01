//! The command `stages`: builds the ready-made stages of flows to the file that `polity` includes.

use crate::{guests, project::Project, setup, steps::Steps};
use anyhow::{Context as _, ensure};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The crate, from the root of the checkout.
pub(crate) const SOURCES: &str = "stages";
const PROGRAM: &str = "crates/client/src/flow/stages.wasm";
const TARGET: &str = "wasm32-wasip1";
/// With vector instructions the search for the ends of lines is several times as fast.
const FEATURES: &str = "-Ctarget-feature=+simd128";

pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    setup::targets(project, steps)?;
    let directory = guests::build_directory(project);
    let line = format!("build --quiet --locked --release --target {TARGET}");
    let mut build = steps.cargo_in(&project.root.join(SOURCES), &directory, &line);
    let home = PathBuf::from(env::var_os("HOME").context("HOME is not set")?);
    let cargo_home = env::var_os("CARGO_HOME").map_or(home.join(".cargo"), PathBuf::from);
    let mut fetch = steps.cargo("fetch --quiet --locked");
    steps.run("libraries of the stages", fetch.current_dir(project.root.join(SOURCES)))?;
    // Messages of panics name source files. Of the prefixes that match, the last one counts.
    let prefixes = [vec![home], entries(&cargo_home.join("registry/src"))?].concat();
    let flags = prefixes.iter().map(|path| format!("--remap-path-prefix={}=", path.display()));
    let flags: Vec<_> = flags.chain([FEATURES.into()]).collect();
    steps.run("the stages", build.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")))?;

    let mut program = read(&directory.join(TARGET).join("release/stages.wasm"))?;
    for path in [&cargo_home, &project.root] {
        let shown = format!("{}/", path.display());
        ensure!(
            !String::from_utf8_lossy(&program).contains(&shown),
            "the program contains {shown}"
        );
    }
    program.extend(digest_section(&project.root)?);
    fs::write(project.root.join(PROGRAM), program).context(PROGRAM)
}

/// A custom section of WebAssembly with a digest of all that the program is built from. The digest
/// only has to notice a forgotten build, so FNV-1a is enough.
fn digest_section(root: &Path) -> anyhow::Result<Vec<u8>> {
    let sources = root.join(SOURCES);
    let mut paths = ["src", "Cargo.toml", "Cargo.lock"].map(|name| sources.join(name)).to_vec();
    let mut bytes = FEATURES.as_bytes().to_vec();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path)?);
        } else if path.extension().is_some_and(|end| end == "rs" || end == "toml" || end == "lock")
        {
            bytes.extend(path.strip_prefix(&sources)?.as_os_str().as_encoded_bytes());
            bytes.extend(read(&path)?);
        }
    }
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let content = format!("\x07sources{:016x}", bytes.iter().fold(0xcbf2_9ce4_8422_2325, mix));
    Ok([&[0, u8::try_from(content.len())?], content.as_bytes()].concat())
}

fn entries(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let listed = fs::read_dir(directory).with_context(|| directory.display().to_string())?;
    let mut paths = listed.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    fs::read(path).with_context(|| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::{PROGRAM, digest_section, read};
    use std::path::PathBuf;

    #[test]
    fn the_included_program_is_built_from_the_present_sources() {
        let here = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
        let root = here.join("..");
        let section = digest_section(&root).expect("the sources can be read");
        let program = read(&root.join(PROGRAM)).expect("the program can be read");
        assert!(program.ends_with(&section), "{PROGRAM} is out of date; type: cargo xtask stages");
    }
}
