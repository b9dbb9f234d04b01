//! The command `preload`: it builds the library that every program of a Linux task loads. The result
//! is committed, because all nodes must have the same bytes whatever their compiler is.

use crate::{
    included::{entries, read, source_digest},
    project::Project,
    steps::Steps,
};
use anyhow::Context as _;
use std::{
    fs,
    path::{Path, PathBuf},
};

const DIRECTORY: &str = "crates/core/containers/preload";
const LIBRARY: &str = "preload.so";
/// Without libc, the library demands no version of glibc. Before 2.34, some of its imports are in the
/// two named libraries, which later versions keep as empty ones.
const LINKING: &str = "-shared -nostdlib -fuse-ld=lld -l:libdl.so.2 -l:libpthread.so.0 \
                       -Wl,--strip-all,--build-id=none,-Bsymbolic,-z,now";

pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let directory = project.root.join(DIRECTORY);
    let mut compiler = steps.command("clang-19");
    compiler.current_dir(&directory).arg("@compile_flags.txt").args(LINKING.split(' '));
    steps.run("preload", compiler.args(sources(&directory, &["c"])?).args(["-o", LIBRARY]))?;
    let path = directory.join(LIBRARY);
    fs::write(&path, [read(&path)?, trailer(&directory)?].concat()).context(LIBRARY)
}

fn sources(directory: &Path, endings: &[&str]) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths = entries(directory)?;
    paths.retain(|path| endings.iter().any(|ending| path.extension() == Some(ending.as_ref())));
    Ok(paths)
}

/// A digest of the sources. The loader ignores bytes at the end of a library.
fn trailer(directory: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = LINKING.as_bytes().to_vec();
    for path in sources(directory, &["c", "h", "txt"])? {
        bytes.extend(read(&path)?);
    }
    Ok(source_digest(&bytes).into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preloaded_library_is_built_from_the_present_sources() -> anyhow::Result<()> {
        let here = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
        let directory = here.join("..").join(DIRECTORY);
        anyhow::ensure!(
            read(&directory.join(LIBRARY))?.ends_with(&trailer(&directory)?),
            "{DIRECTORY}/{LIBRARY} is out of date; run: cargo xtask preload"
        );
        Ok(())
    }
}
