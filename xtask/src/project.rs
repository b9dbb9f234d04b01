//! The crates of this checkout, and its directories: sources, target directory, and built guests.

use anyhow::{Context as _, ensure};
use serde::Deserialize;
use std::{ffi::OsString, path::PathBuf, process::Command};

/// The checkout, its crates and its target directory, as `cargo metadata` describes them.
#[derive(Deserialize)]
pub struct Project {
    #[serde(rename = "workspace_root")]
    pub root: PathBuf,
    #[serde(rename = "target_directory")]
    pub target: PathBuf,
    #[serde(rename = "packages")]
    pub(crate) members: Vec<Member>,
}

/// A crate of the workspace.
#[derive(Deserialize)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) manifest_path: PathBuf,
    targets: Vec<Target>,
}

/// A library, program, test, example or bench of a crate.
#[derive(Deserialize)]
pub(crate) struct Target {
    pub(crate) name: String,
    kind: Vec<String>,
    /// Its first source file.
    pub(crate) src_path: PathBuf,
    /// Whether `cargo test` builds a test program from it.
    test: bool,
}

impl Member {
    pub(crate) fn test_programs(&self) -> impl Iterator<Item = &Target> {
        self.targets.iter().filter(|target| target.test)
    }

    /// The full name of a test: `CRATE/PROGRAM/TEST`, where unit tests are the program `lib`.
    pub(crate) fn test_name(&self, program: &Target, test: &str) -> String {
        let program = if program.option() == "--lib" { "lib" } else { &program.name };
        format!("{}/{program}/{test}", self.name)
    }
}

impl Target {
    /// The option of cargo that selects it.
    pub(crate) fn option(&self) -> String {
        match self.kind.first().map(String::as_str) {
            Some(kind @ ("bin" | "test" | "example" | "bench")) => {
                format!("--{kind} {}", self.name)
            }
            _ => "--lib".into(),
        }
    }
}

impl Project {
    /// Asks `cargo metadata` about the checkout.
    pub fn find() -> anyhow::Result<Self> {
        let here = std::env::var_os("CARGO_MANIFEST_DIR")
            .context("run this program as `cargo xtask`, so that it finds the checkout")?;
        let output = Command::new(cargo())
            .args(["metadata", "--no-deps", "--format-version", "1"])
            .current_dir(here)
            .output()
            .context("cargo cannot be run")?;
        ensure!(
            output.status.success(),
            "cargo metadata failed:\n{}",
            String::from_utf8_lossy(&output.stderr)
        );
        serde_json::from_slice(&output.stdout).context("the output of cargo metadata")
    }

    /// The directory with the sources of the guests.
    pub(crate) fn guest_sources(&self) -> PathBuf {
        self.root.join("examples/guests")
    }

    /// The debug build of the program.
    pub fn debug_polity(&self) -> PathBuf {
        self.target.join("debug/polity")
    }

    /// The directory where the builds of the program look for interpreters.
    pub fn interpreters(&self) -> PathBuf {
        self.target.join("share/polity")
    }

    /// The directory with the models that tests download.
    pub fn hub_cache(&self) -> PathBuf {
        self.target.join("hub")
    }

    /// The virtual environment with the packages of `python/requirements.txt`.
    pub(crate) fn python_tools(&self) -> PathBuf {
        self.target.join("python-tools")
    }

    /// The directory with Helia and the Node.js that runs it.
    pub(crate) fn helia(&self) -> PathBuf {
        self.target.join("helia")
    }

    /// The directory with the built guests, as `NAME.wasm`.
    pub(crate) fn guests(&self) -> PathBuf {
        self.target.join("guests")
    }
}

/// The cargo that runs this program.
pub(crate) fn cargo() -> OsString {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}
