//! Which crate may depend on which: values ← state machines ← adapters ← core ← capabilities ← node,
//! and interfaces use values only. `sim`, adapters and interfaces may also use the base crates.

use crate::{
    assert_rule,
    crates::{self, Crate, Layer},
    source,
};

/// Each may depend on those before it.
const VALUES: [&str; 4] = ["identity", "objects", "protocol", "api"];
/// The only crates outside `crates/products` that may use a product.
const USERS_OF_PRODUCTS: [&str; 3] = ["cli", "polity", "sim"];

/// Whether the crate `from` may depend on the crate `to`.
fn may_depend(from: &str, to: &str) -> bool {
    let (Some(own), Some(other)) = (layer_of(from), layer_of(to)) else { return false };
    match own {
        _ if other == Layer::TestTools => own == Layer::Tools,
        // The limits on streams count peers by their keys, and read the events of a port.
        Layer::Base => from == "concurrency" && other == Layer::Values,
        Layer::Simulation | Layer::Adapters | Layer::Interfaces if other == Layer::Base => true,
        Layer::Values => other == Layer::Values && height(to) < height(from),
        Layer::StateMachines => other == Layer::Values,
        // The command line adds options and printing to what `client` and `snapshot` do for every program.
        Layer::Interfaces => {
            other == Layer::Values
                || matches!(
                    (from, to),
                    ("cli" | "s3-endpoint" | "snapshot", "client")
                        | ("cli", "anonymize" | "s3-endpoint" | "snapshot" | "statistics")
                        | ("client" | "data-dir" | "statistics", "offline")
                        | ("client", "data-dir")
                        | ("cli", "environments" | "inference" | "model-hub" | "model-import")
                        | ("gateway", "grpc-endpoint")
                        | ("inference", "client" | "model-import")
                )
        }
        Layer::Simulation => matches!(other, Layer::Values | Layer::StateMachines),
        // `cluster` replicates a state machine, so it is the only adapter that knows one.
        Layer::Adapters => {
            other == Layer::Values || (other == Layer::StateMachines && from == "cluster")
        }
        Layer::NodeCore | Layer::Capabilities => match other {
            // Buckets and services write names. Opinions and eventual keys are records of the catalog.
            Layer::Capabilities => {
                to == "node-catalog"
                    && matches!(from, "node-buckets" | "node-kv" | "node-services" | "node-trust")
            }
            Layer::NodeCore => own == Layer::Capabilities,
            Layer::Simulation | Layer::Node | Layer::Tools => false,
            // These act as clients of a node themselves.
            _ if to == "client" => {
                matches!(from, "node-catalog" | "node-datasets" | "node-services" | "node-trust")
            }
            _ => to != "cli",
        },
        // The program shows a simulated network, too.
        Layer::Node => !matches!(other, Layer::Node | Layer::Tools),
        // A bench reads receipts.
        Layer::Tools => to == "xtask" || (from == "bench" && to == "protocol"),
        Layer::TestTools => false,
    }
}

/// Whether the tests of `from` may use `to`: crates of the same layer or below it, and the fakes of
/// `sim`. Tests of interfaces use a fake node.
fn tests_may_depend(from: &str, to: &str) -> bool {
    let (Some(own), Some(other)) = (layer_of(from), layer_of(to)) else { return false };
    match own {
        _ if other == Layer::Tools => false,
        Layer::Node => true,
        _ if other == Layer::Simulation => true,
        Layer::NodeCore | Layer::Capabilities => may_depend(from, to),
        Layer::Interfaces => matches!(other, Layer::Base | Layer::Values | Layer::Interfaces),
        _ => other <= own || may_depend(from, to),
    }
}

fn layer_of(name: &str) -> Option<Layer> {
    crates::named(name).map(|member| member.layer)
}

/// Sorts crates from the bottom up.
pub(crate) fn height(name: &str) -> (Option<Layer>, Option<usize>) {
    (layer_of(name), VALUES.iter().position(|value| *value == name))
}

/// Whether the folders of two crates allow a dependency, whatever their layers are.
fn folders_allow(from: &Crate, to: &Crate) -> bool {
    match (from.product(), to.product()) {
        (_, None) | (Some(_), Some("names")) => true,
        (None, Some(_)) => USERS_OF_PRODUCTS.contains(&from.name.as_str()),
        // Edge devices are behind an MQTT broker, and `dataflow` has the client.
        (Some("fleet"), _) if to.name == "dataflow" => true,
        (own, other) => own == other,
    }
}

#[test]
fn products_stay_apart() {
    let mut violations = Vec::new();
    for member in crates::all() {
        let shipped = member.dependencies.iter().filter(|dependency| !dependency.dev);
        for other in shipped.filter_map(|dependency| crates::named(&dependency.name)) {
            if !folders_allow(member, other) {
                violations.push(format!("{} must not use {}", member.directory, other.directory));
            }
        }
    }
    assert_rule(
        "`base`, `core` and the public crates use no product, and a product uses no other except \
         `names`. Move the shared part into `base` or `core`:",
        violations,
    );
}

#[test]
fn the_rule_on_products_allows_only_its_exceptions() {
    let named = |name| crates::named(name).expect("the crate exists");
    for (from, to, is_allowed) in [
        ("node-tiers", "archive", true),
        ("node-kv", "catalog", true),
        ("node-fleet", "dataflow", true),
        ("node-fleet", "node-flows", false),
        ("node-tiers", "dataflow", false),
        ("node-core", "catalog", false),
        ("disk", "secure-sum", false),
    ] {
        assert_eq!(folders_allow(named(from), named(to)), is_allowed, "{from} -> {to}");
    }
}

#[test]
fn crates_depend_only_on_lower_layers() {
    let mut violations = Vec::new();
    for member in crates::all() {
        for dependency in member.dependencies.iter().filter(|d| layer_of(&d.name).is_some()) {
            let allowed = if dependency.dev { tests_may_depend } else { may_depend };
            if !allowed(&member.name, &dependency.name) {
                let subject = if dependency.dev { "tests of " } else { "" };
                violations
                    .push(format!("{subject}{} must not use {}", member.name, dependency.name));
            }
        }
    }
    assert_rule(
        "values <- state machines <- adapters <- core <- capabilities <- node; interfaces use values \
         only; crates of one layer do not use each other.\nMove the shared type down to `protocol`, or let `node` pass \
         the data between the two crates:",
        violations,
    );
}

#[test]
fn a_node_can_be_built_without_the_command_line() {
    let named = |file: &source::File| file.text.contains("cli::");
    let in_program = |file: &source::File| file.path.starts_with("crates/node/src/polity/");
    let files = source::files(&["crates/node/src"]);
    let violations = files.iter().filter(|file| named(file) && !in_program(file));
    let violations = violations.map(|file| file.path.clone()).collect();
    assert_rule(
        "Programs that start a node inside themselves leave out the command line. Only \
         crates/node/src/polity may use `cli`; move what both need to `client`:",
        violations,
    );
}

#[test]
fn the_rule_allows_the_dependencies_of_the_architecture_and_no_others() {
    for (from, to) in [
        ("protocol", "identity"),
        ("ledger", "protocol"),
        ("cluster", "work"),
        ("gateway", "api"),
        ("polity", "consensus"),
        ("polity", "sim"),
        ("client", "offline"),
        ("sim", "ledger"),
        ("sim", "disk"),
        ("storage", "disk"),
        ("cli", "disk"),
        ("network", "concurrency"),
        ("concurrency", "protocol"),
        ("cli", "client"),
        ("node-flows", "node-core"),
        ("node-fleet", "dataflow"),
        ("node-services", "node-catalog"),
        ("polity", "node-flows"),
        ("xtask", "links"),
    ] {
        assert!(may_depend(from, to), "{from} -> {to}");
    }
    for (from, to) in [
        ("identity", "protocol"),
        ("ledger", "work"),
        ("work", "ledger"),
        ("network", "ledger"),
        ("consensus", "network"),
        ("gateway", "storage"),
        ("gateway", "cli"),
        ("client", "cli"),
        ("cli", "polity"),
        ("cli", "sim"),
        ("offline", "client"),
        ("sim", "network"),
        ("protocol", "disk"),
        ("work", "disk"),
        ("disk", "protocol"),
        ("node-core", "node-catalog"),
        ("node-core", "client"),
        ("node-flows", "node-fleet"),
        ("node-catalog", "node-services"),
        ("node-flows", "polity"),
        ("node-fleet", "cli"),
        ("storage", "node-core"),
        ("work", "concurrency"),
        ("concurrency", "network"),
        ("polity", "links"),
    ] {
        assert!(!may_depend(from, to), "{from} -> {to}");
    }
    assert!(tests_may_depend("consensus", "network") && tests_may_depend("work", "sim"));
    assert!(!tests_may_depend("gateway", "storage") && !tests_may_depend("ledger", "network"));
}
