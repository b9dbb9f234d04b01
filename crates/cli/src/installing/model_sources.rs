//! Builds the model programs from the sources that this program carries. `build.rs` packs them.

use client::{
    failure::Failure,
    model::program::{self, ModelProgram},
    whole_file,
};
use flate2::read::DeflateDecoder;
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

pub(crate) const CURRENT: ModelSources = ModelSources {
    programs: program::PROGRAMS,
    archive: include_bytes!(concat!(env!("OUT_DIR"), "/model_sources")),
    rust_version: env!("CARGO_PKG_RUST_VERSION"),
};
pub(crate) const RELEASED: ModelSources = ModelSources {
    programs: program::RELEASED,
    archive: include_bytes!("../../../../models/released/0.2.1.deflate"),
    rust_version: "1.95",
};
const WITHOUT_BUILD: &str =
    "or copy llama.wasm and onnx.wasm from another machine, and add --from DIR";

/// The programs of one version of Polity, and what builds them.
pub(crate) struct ModelSources {
    pub(super) programs: [ModelProgram; 2],
    archive: &'static [u8],
    rust_version: &'static str,
}

/// Builds in `workspace`, and returns the directory with the programs.
pub(crate) fn build(sources: &ModelSources, workspace: &Path) -> Result<PathBuf, Failure> {
    unpack(sources, workspace).map_err(|error| Failure::file(workspace, &error))?;
    let command = |program: &str| {
        let mut command = Command::new(program);
        // Only the compiler of `rust-toolchain.toml` gives the pinned bytes.
        command.current_dir(workspace).env_remove("RUSTUP_TOOLCHAIN");
        command.stdin(Stdio::null()).stderr(Stdio::inherit());
        command
    };
    let version = sources.rust_version;
    let expected = format!("rustc {version}.");
    let compiler = command("rustc").arg("--version").output();
    if !compiler.is_ok_and(|output| output.stdout.starts_with(expected.as_bytes())) {
        return Err(Failure::usage(format!("building the programs needs Rust {version}"))
            .next(format!("install rustup from https://rustup.rs; {WITHOUT_BUILD}")));
    }
    let built =
        command("sh").args(["models/build", "target", "--locked"]).stdout(io::stderr()).status();
    if !built.map_err(|error| Failure::file(Path::new("sh"), &error))?.success() {
        return Err(Failure::usage("cargo could not build the programs; its reason is above")
            .next(format!("run the command again to continue; {WITHOUT_BUILD}")));
    }
    Ok(workspace.join("target/wasm32-wasip1/release"))
}

fn unpack(sources: &ModelSources, into: &Path) -> io::Result<()> {
    let archive = io::read_to_string(DeflateDecoder::new(sources.archive))?;
    let mut parts = archive.split('\0');
    while let (Some(path), Some(text)) = (parts.next(), parts.next()) {
        let path = into.join(path);
        // Cargo rebuilds everything that depends on a file with a new modification time.
        if fs::read(&path).is_ok_and(|old| old == text.as_bytes()) {
            continue;
        }
        fs::create_dir_all(disk::parent_dir(&path))?;
        let mode = if text.starts_with("#!/") { 0o755 } else { 0o644 };
        whole_file::replace(&path, text.as_bytes(), mode)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn the_carried_sources_are_a_complete_workspace() {
        check(&CURRENT);
        check(&RELEASED);
    }

    fn check(sources: &ModelSources) {
        let dir = tempfile::tempdir().unwrap();
        unpack(sources, dir.path()).unwrap();
        let models = dir.path().join("models");
        assert_ne!(models.join("build").metadata().unwrap().permissions().mode() & 0o100, 0);
        assert!(
            models.join("Cargo.lock").exists() && models.join("../rust-toolchain.toml").exists()
        );
        for program in sources.programs {
            let pin = fs::read_to_string(program.file_in(&models).with_extension("cid")).unwrap();
            assert_eq!(pin.trim(), program.cid().to_string());
        }
        // The formatter opens every manifest and every module.
        let read =
            Command::new("cargo").args(["fmt", "--all"]).current_dir(models).output().unwrap();
        assert!(read.status.success(), "{}", String::from_utf8_lossy(&read.stderr));
    }
}
