//! The catalog on real nodes: names, their repair, the routes of the DeCube paper, and TLS.

mod decube;
mod model_programs;
mod names;
pub(crate) mod partition;
mod registry;
mod tls;

use crate::test_network::{Node, until};
use serde_json::Value;

/// Waits until a node knows a name, and describes it.
#[track_caller]
pub(crate) fn known(node: &Node, name: &str) -> Value {
    until(&format!("{} to know {name}", node.data.display()), || {
        let described = node.polity(&["name", "describe", name, "--json"]);
        (described.code == Some(0)).then(|| described.json())
    })
}

fn owner_of(node: &Node) -> String {
    node.polity(&["key", "show", "--json"]).ok().json()["owner"].as_str().unwrap().into()
}
