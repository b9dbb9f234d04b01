//! Finds a C compiler for WebAssembly, or installs one, for the guests that are written in C.

use crate::{
    debian,
    project::Project,
    steps::{Steps, succeeds},
};
use anyhow::Context as _;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// A clang that can build WASI programs.
pub(crate) struct CCompiler {
    clang: PathBuf,
    sysroot: PathBuf,
    /// The compiler's name for WASI preview 1.
    target: &'static str,
}

/// Names of the compiler in Debian, newest first.
const CLANGS: [&str; 6] = ["clang-21", "clang-20", "clang-19", "clang-18", "clang", "clang-14"];
/// Where Debian's package wasi-libc puts the C library.
const SYSROOT: &str = "/usr";
const PACKAGES: [&str; 4] = ["clang-19", "lld-19", "libclang-rt-19-dev-wasm32", "wasi-libc"];
const NOT_FOUND: &str = "no C compiler for WASI was found. If your system has no clang-19, install \
    clang, lld, libclang-rt-dev-wasm32 and wasi-libc, or set WASI_SDK_PATH to an unpacked wasi-sdk";

impl CCompiler {
    pub(crate) fn find_or_install(project: &Project, steps: &mut Steps) -> anyhow::Result<Self> {
        debian::install(steps, &Self::missing_packages(project)?)?;
        Self::find(project)?.context(NOT_FOUND)
    }

    /// The Debian packages to install; none if the machine has any compiler.
    pub(crate) fn missing_packages(project: &Project) -> anyhow::Result<BTreeSet<&'static str>> {
        if Self::find(project)?.is_some() {
            return Ok(BTreeSet::new());
        }
        eprintln!("\nnote: {NOT_FOUND}");
        Ok(PACKAGES.into())
    }

    /// The first candidate that can build a small program.
    fn find(project: &Project) -> anyhow::Result<Option<Self>> {
        let sdk = std::env::var_os("WASI_SDK_PATH").map(PathBuf::from);
        let from_sdk = sdk.map(|path| Self {
            clang: path.join("bin/clang"),
            sysroot: path.join("share/wasi-sysroot"),
            target: "wasm32-wasip1",
        });
        let from_debian = CLANGS.map(|name| Self {
            clang: name.into(),
            sysroot: SYSROOT.into(),
            target: "wasm32-wasi",
        });
        let directory = project.target.join("xtask");
        fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
        let source = directory.join("probe.c");
        fs::write(&source, "#include <stdio.h>\nint main(void) { return puts(\"\") < 0; }\n")?;
        let output = directory.join("probe.wasm");
        let mut candidates = from_sdk.into_iter().chain(from_debian);
        Ok(candidates.find(|candidate| {
            succeeds(candidate.add_args(&mut Command::new(&candidate.clang), &source, &output))
        }))
    }

    /// The command that builds a program from one source file.
    pub(crate) fn command(&self, steps: &Steps, source: &Path, output: &Path) -> Command {
        let mut command = steps.command(&self.clang);
        self.add_args(&mut command, source, output);
        command
    }

    /// A shell script that calls this compiler, to be installed as `clang`. It contains the full
    /// path, because it would call itself if the compiler has the same name.
    pub(crate) fn script(&self) -> String {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut paths = std::env::split_paths(&path).map(|dir| dir.join(&self.clang));
        let clang = paths.find(|path| path.is_file()).unwrap_or_else(|| self.clang.clone());
        let (clang, sysroot) = (clang.display(), self.sysroot.display());
        format!("#!/bin/sh\nexec '{clang}' \"$@\" '--sysroot={sysroot}'\n")
    }

    fn add_args<'a>(
        &self,
        command: &'a mut Command,
        source: &Path,
        output: &Path,
    ) -> &'a mut Command {
        command
            .arg(format!("--target={}", self.target))
            .args(["-O2", "-Wall", "-Wextra", "-Werror", "-Wl,--strip-all"])
            .arg(format!("--sysroot={}", self.sysroot.display()))
            .arg("-o")
            .arg(output)
            .arg(source)
    }
}
