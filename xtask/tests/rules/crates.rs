//! The crates of the workspace, as `cargo metadata` describes them, and the layer of each one.

use serde::Deserialize;
use serde_json::Value;
use std::{path::PathBuf, process::Command, sync::LazyLock};

/// The key `layer` of `[package.metadata.polity]`. Lower layers come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Layer {
    /// Files, tasks and arithmetic. `concurrency` uses values, the others no crate of the workspace.
    Base,
    /// Pure data.
    Values,
    /// Pure functions from `(now, input)` to effects.
    StateMachines,
    Simulation,
    /// Access to network, disk and engines.
    Adapters,
    /// Translation between users and the API.
    Interfaces,
    /// The parts of a node that every capability uses.
    NodeCore,
    /// The node's side of one product each.
    Capabilities,
    Node,
    /// Only for tools and the tests of whole nodes.
    TestTools,
    /// Project commands and benches.
    Tools,
}

/// The crate of the workspace with this name.
pub(crate) fn named(name: &str) -> Option<&'static Crate> {
    all().iter().find(|member| member.name == name)
}

/// One crate of the workspace.
pub(crate) struct Crate {
    pub(crate) name: String,
    pub(crate) layer: Layer,
    pub(crate) description: String,
    /// The directory of the manifest, relative to the root.
    pub(crate) directory: String,
    pub(crate) dependencies: Vec<Dependency>,
}

impl Crate {
    /// The folder of `crates/products` that has this crate.
    pub(crate) fn product(&self) -> Option<&str> {
        self.directory.strip_prefix("crates/products/")?.split('/').next()
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        root().join(&self.directory).join(file)
    }
}

/// A dependency in a manifest.
pub(crate) struct Dependency {
    pub(crate) name: String,
    /// Whether only tests and benches use it.
    pub(crate) dev: bool,
}

/// The root of the checkout. The test reads it at run time, because two checkouts can share a
/// target directory, and with it this binary.
pub(crate) fn root() -> PathBuf {
    let here = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets CARGO_MANIFEST_DIR");
    let here = PathBuf::from(here);
    here.parent().expect("the directory of xtask has a parent").into()
}

/// All crates of the workspace.
pub(crate) fn all() -> &'static [Crate] {
    static CRATES: LazyLock<Vec<Crate>> = LazyLock::new(read_metadata);
    &CRATES
}

fn read_metadata() -> Vec<Crate> {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    list(&metadata["packages"]).iter().map(from_package).collect()
}

fn from_package(package: &Value) -> Crate {
    let name = text(&package["name"]);
    let layer =
        Layer::deserialize(&package["metadata"]["polity"]["layer"]).unwrap_or_else(|error| {
            panic!(
                "{name} needs a `layer` under [package.metadata.polity] in its manifest: {error}"
            )
        });
    let manifest = PathBuf::from(text(&package["manifest_path"]));
    let manifest = manifest.strip_prefix(root()).expect("the crate is in the checkout");
    let dependency = |value: &Value| Dependency {
        name: text(&value["name"]),
        dev: value["kind"].as_str() == Some("dev"),
    };
    Crate {
        name,
        layer,
        description: package["description"].as_str().unwrap_or_default().into(),
        directory: manifest.parent().expect("a manifest is in a directory").display().to_string(),
        dependencies: list(&package["dependencies"]).iter().map(dependency).collect(),
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("cargo metadata prints a list here")
}

fn text(value: &Value) -> String {
    value.as_str().expect("cargo metadata prints a string here").into()
}
