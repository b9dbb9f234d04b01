//! Which crates may use which libraries: one crate owns each heavy library, and pure crates use
//! none that reads clocks, randomness or the operating system.

use crate::{
    assert_rule,
    crates::{self, Layer},
};

/// Libraries by the start of their names, and the crates that may use them.
const OWNERS: [(&str, &[&str]); 23] = [
    ("libp2p", &["network"]),
    ("commonware-", &["consensus"]),
    ("openraft", &["cluster"]),
    ("wasmtime", &["execution"]),
    ("cranelift", &["execution"]),
    ("redb", &["storage"]),
    ("reqwest", &["archive", "dataflow", "environments", "model-hub"]),
    ("rumqttc", &["dataflow"]),
    ("rusty-s3", &["archive", "dataflow", "s3-credentials"]),
    ("tokio-postgres", &["dataflow"]),
    ("prio", &["secure-sum"]),
    ("elastic-elgamal", &["secure-sum"]),
    ("s3s", &["s3-endpoint"]),
    ("landlock", &["native"]),
    ("axum", &["gateway"]),
    // Services serve HTTP to boxes, and the client speaks it to services. `inference` serves models.
    ("hyper", &["gateway", "client", "grpc-endpoint", "inference", "node-services", "s3-endpoint"]),
    ("tonic-prost-build", &["xtask"]),
    ("tonic", &["grpc-endpoint"]),
    ("clap", &["cli"]),
    ("indicatif", &["cli"]),
    ("ratatui", &["cli"]),
    ("ed25519-", &["identity"]),
    // Library crates return their own error enum. Untyped errors are for programs that print them.
    (
        "anyhow",
        &[
            "cli",
            "node-core",
            "node-accounts",
            "node-buckets",
            "node-catalog",
            "node-datasets",
            "node-fleet",
            "node-flows",
            "node-kv",
            "node-services",
            "node-slurm",
            "node-tiers",
            "node-trust",
            "polity",
            "bench",
            "xtask",
        ],
    ),
];

/// Libraries that value crates and state machines must not use: clocks, randomness, async runtimes,
/// the operating system.
const IMPURE: [&str; 8] =
    ["tokio", "rand", "getrandom", "tracing", "rustix", "libc", "async-std", "chrono"];

#[test]
fn only_the_owner_of_a_heavy_library_uses_it() {
    let mut violations = Vec::new();
    for member in crates::all() {
        for dependency in &member.dependencies {
            let owners =
                OWNERS.iter().find(|(prefix, _)| dependency.name.starts_with(prefix)).map(|o| o.1);
            if let Some(owners) = owners.filter(|owners| !owners.contains(&member.name.as_str())) {
                violations.push(format!(
                    "{} uses {}, which belongs to {}",
                    member.name,
                    dependency.name,
                    owners.join(" and ")
                ));
            }
        }
    }
    assert_rule(
        "One crate owns each heavy library. Reach the library through a port of `protocol`:",
        violations,
    );
}

#[test]
fn values_and_state_machines_use_no_impure_library() {
    let mut violations = Vec::new();
    let is_pure = |layer| matches!(layer, Layer::Values | Layer::StateMachines);
    for member in crates::all().iter().filter(|member| is_pure(member.layer)) {
        for dependency in member.dependencies.iter().filter(|d| !d.dev) {
            if IMPURE.contains(&dependency.name.as_str()) {
                violations.push(format!("{} depends on {}", member.name, dependency.name));
            }
        }
    }
    assert_rule(
        "Value crates and state machines are pure: take time and randomness as arguments:",
        violations,
    );
}
