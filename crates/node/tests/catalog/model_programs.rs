//! `polity install models` for a program that has nothing installed beside it, and a model whose
//! owner is offline.

use super::known;
use crate::{
    storage::TestNetwork,
    test_network::{CommandOutput, POLITY},
};
use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::Path,
    process::Command,
};

#[test]
fn the_pinned_programs_come_from_a_member_or_from_a_directory() {
    let target = Path::new(POLITY).ancestors().nth(2).unwrap();
    let prefix = tempfile::tempdir_in(target).unwrap();
    let (built, at) = (target.join("share/polity"), |path: &str| prefix.path().join(path));
    for directory in ["bin", "share/polity"] {
        DirBuilder::new().recursive(true).mode(0o755).create(at(directory)).unwrap();
    }
    fs::hard_link(POLITY, at("bin/polity")).unwrap();
    // Compiling takes most of a minute in this build.
    for file in ["share/polity/llama.aot", "share/polity/onnx.aot"] {
        fs::copy(target.join(file), at(file)).expect("`cargo xtask models` has installed it");
    }
    let mut network = TestNetwork::up(2, |_| String::new());
    network.polity(0, &["put", built.join("llama.wasm").to_str().unwrap()]).ok();
    let data = network.node(1).data.clone();
    let polity = |args: &[&str]| -> CommandOutput {
        let mut command = Command::new(at("bin/polity"));
        command.env("PATH", at("bin")).env("XDG_DATA_HOME", at("data")).current_dir(prefix.path());
        command.args(args).arg("--data").arg(&data).output().unwrap().into()
    };

    let partial = polity(&["install", "models"]);
    assert!(partial.code == Some(125) && partial.err.contains("needs Rust"), "{partial:?}");
    assert!(polity(&["doctor", "--json"]).out.contains("The program onnx is missing"));

    fs::copy(at("share/polity/llama.wasm"), at("onnx.wasm")).unwrap();
    let wrong = polity(&["install", "models", "--from", "."]);
    assert!(wrong.code == Some(125) && wrong.err.contains("onnx.wasm has the CID"), "{wrong:?}");

    let paths =
        polity(&["install", "models", "--json", "--from", built.to_str().unwrap()]).ok().json();
    assert!(paths["onnx"].as_str().unwrap().ends_with("share/polity/onnx.wasm"), "{paths}");
    assert!(polity(&["doctor", "--json"]).out.contains("models are current and compiled"));
}

#[test]
fn a_model_whose_only_holder_is_offline_is_named_with_its_owner() {
    let mut network = TestNetwork::up(2, |_| String::new());
    fs::create_dir(network.path("smol")).unwrap();
    fs::write(network.path("smol/model.json"), "{}").unwrap();
    network.polity(0, &["name", "set", "smol@1.0.0", "smol", "--type", "model"]).ok();
    known(network.node(1), "owner 1/smol@1.0.0");
    network.kill(0);
    let failed = network.polity(1, &["model", "run", "owner 1/smol", "--prompt", "Hi"]);
    assert!(failed.err.contains("the model owner 1/smol@1.0.0 cannot be fetched"), "{failed:?}");
}
