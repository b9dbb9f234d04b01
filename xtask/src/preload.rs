//! The command `preload`: it builds the library that every program of a Linux task loads, and the two
//! static programs that run under gVisor. The results are committed, because all nodes must have the
//! same bytes whatever their compiler is.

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

/// A committed file that is built from C.
struct Compiled {
    directory: &'static str,
    name: &'static str,
    /// `None` stands for all C files of the directory.
    source: Option<&'static str>,
    linking: &'static str,
}

const LIBRARY: Compiled = Compiled {
    directory: "crates/core/containers/preload",
    name: "preload.so",
    source: None,
    // Without libc, the library demands no version of glibc. Before 2.34, some of its imports are in
    // the two named libraries, which later versions keep as empty ones.
    linking: "-shared -nostdlib -fuse-ld=lld -l:libdl.so.2 -l:libpthread.so.0 \
              -Wl,--strip-all,--build-id=none,-Bsymbolic,-z,now",
};
const INIT: Compiled = Compiled {
    directory: "crates/core/containers/init",
    name: "init",
    source: Some("init.c"),
    linking: "-static -nostdlib -fuse-ld=lld -Wl,--strip-all,--build-id=none",
};
const ALL: [Compiled; 3] =
    [LIBRARY, INIT, Compiled { name: "probe", source: Some("probe.c"), ..INIT }];

pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    for Compiled { directory, name, source, linking } in ALL {
        let directory = project.root.join(directory);
        let mut compiler = steps.command("clang-19");
        compiler.current_dir(&directory).arg("@compile_flags.txt").args(linking.split(' '));
        match source {
            Some(source) => compiler.arg(source),
            None => compiler.args(sources(&directory, &["c"])?),
        };
        steps.run(name, compiler.args(["-o", name]))?;
        let path = directory.join(name);
        fs::write(&path, [read(&path)?, trailer(&directory, linking)?].concat()).context(name)?;
    }
    Ok(())
}

fn sources(directory: &Path, endings: &[&str]) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths = entries(directory)?;
    paths.retain(|path| endings.iter().any(|ending| path.extension() == Some(ending.as_ref())));
    Ok(paths)
}

/// A digest of the sources. The loader ignores bytes at the end of a file.
fn trailer(directory: &Path, linking: &str) -> anyhow::Result<Vec<u8>> {
    let mut bytes = linking.as_bytes().to_vec();
    for path in sources(directory, &["c", "h", "txt"])? {
        bytes.extend(read(&path)?);
    }
    Ok(source_digest(&bytes).into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preloaded_library_and_the_static_programs_are_built_from_the_present_sources()
    -> anyhow::Result<()> {
        let here = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
        for Compiled { directory, name, linking, .. } in ALL {
            let path = here.join("..").join(directory);
            anyhow::ensure!(
                read(&path.join(name))?.ends_with(&trailer(&path, linking)?),
                "{directory}/{name} is out of date; run: cargo xtask preload"
            );
        }
        Ok(())
    }
}
