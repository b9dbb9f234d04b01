//! The directories of this checkout: sources, target directory, and built guests.

use anyhow::{Context as _, ensure};
use std::{ffi::OsString, path::PathBuf, process::Command};

/// The checkout and its target directory.
pub(crate) struct Project {
    pub(crate) root: PathBuf,
    pub(crate) target: PathBuf,
}

impl Project {
    /// Asks `cargo metadata` for the directories.
    pub(crate) fn find() -> anyhow::Result<Self> {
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
        let metadata: serde_json::Value =
            serde_json::from_slice(&output.stdout).context("cargo metadata printed no JSON")?;
        let path = |key: &str| {
            let text =
                metadata[key].as_str().with_context(|| format!("cargo metadata: no {key}"))?;
            anyhow::Ok(PathBuf::from(text))
        };
        Ok(Self { root: path("workspace_root")?, target: path("target_directory")? })
    }

    /// The directory with the sources of the guests.
    pub(crate) fn guest_sources(&self) -> PathBuf {
        self.root.join("examples/guests")
    }

    /// The debug build of the program.
    pub(crate) fn debug_polity(&self) -> PathBuf {
        self.target.join("debug/polity")
    }

    /// The directory where the builds of the program look for interpreters.
    pub(crate) fn interpreters(&self) -> PathBuf {
        self.target.join("share/polity")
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
