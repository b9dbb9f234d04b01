//! Which command runs a Rust test, and which tools the test needs. The tables hold the starts of
//! names, which have the form `CRATE/PROGRAM/TEST`.

use super::tools::Tool;

pub(super) const WHOLE_NODES: &str = "polity/processes/";
/// The quick tests with whole nodes. No row of `NEEDS` applies to them.
const MAIN_JOB: &str = "polity/processes/main_job::";
/// Quick tests of the same program that start no node. No row of `NEEDS` applies to them either.
const WITHOUT_NODES: &[&str] = &[
    "polity/processes/released::v118a127::a_study_and_",
    "polity/processes/released::v118a127::recorded_studies_",
    "polity/processes/released::v118a127::the_python_",
    "polity/processes/released::v7dd813f::a_study_and_",
    "polity/processes/released::v7dd813f::the_interpreters_",
];

/// Tests that need more than a C compiler and Python.
const NEEDS: &[(&str, &[Tool])] = &[
    ("archive/archive/bucket::", &[Tool::S3Server]),
    ("containers/contract/", &[Tool::Namespaces, Tool::Servers]),
    ("dataflow/connectors/", &[Tool::Namespaces, Tool::Servers, Tool::S3Server]),
    ("execution/integration/examples::", &[Tool::Guests]),
    ("links/hosts/", &[Tool::Namespaces]),
    (WHOLE_NODES, &[Tool::Namespaces, Tool::Servers, Tool::SmallInterpreters]),
    ("polity/processes/access::grpc::grpcio_", &[Tool::Grpcio]),
    ("polity/processes/access::grpc::grpcurl_", &[Tool::Grpcurl]),
    ("polity/processes/background_node::", &[Tool::Guests]),
    ("polity/processes/catalog::model_programs::", &[Tool::Models]),
    ("polity/processes/edge::", &[Tool::PythonTools]),
    ("polity/processes/helia::", &[Tool::Helia]),
    ("polity/processes/large_bucket::", &[Tool::S3Server]),
    ("polity/processes/newcomer::", &[Tool::Guests]),
    ("polity/processes/newcomer::guides::grpcurl_", &[Tool::Grpcio, Tool::Grpcurl]),
    ("storage/store/full::", &[Tool::Namespaces]),
    ("tpm/swtpm/", &[Tool::Servers]),
];

/// Other tests that take more than about ten seconds on a slow core.
const LONG: &[&str] = &[
    "cluster/lib/tests::faults::histories_are_",
    "cluster/lib/tests::faults::one_seed_gives_",
    "cluster/lib/tests::scale::",
    "cluster/lib/tests::seats::in_every_order_",
    "consensus/engine/disk::",
    "consensus/engine/network::a_stopped_validator_",
    "consensus/lib/engine::tests::censor::the_next_leader_",
    "consensus/lib/engine::tests::equivocator::an_equivocator_",
    "consensus/lib/engine::tests::invalid_blocks::a_block_that_",
    "consensus/lib/engine::tests::partition::a_split_network_",
    "consensus/lib/engine::tests::restore::a_liar_",
    "consensus/lib/engine::tests::restore::twenty_restores_",
    "consensus/lib/engine::tests::silent_validator::three_validators_",
    "consensus/lib/engine::tests::twins::twins_fork_nothing_",
    "consensus/lib/engine::tests::withheld_beacon::a_leader_that_",
    "dataflow/lib/source::files::tests::histories::",
    "environments/lib/tests::authors::",
    "environments/lib/tests::solving::",
    "environments/lib/tests::sources::",
    "execution/integration/guests::file_system::the_rust_standard_",
    "execution/integration/verifier::the_committed_",
    "ledger/ledger/roster_history::agreements_and_",
    "ledger/lib/trie::tests::the_trie_matches_",
    "network/loopback/mesh::connections_are_",
    "node-core/lib/home::tests::leases::a_silent_worker_",
    "protocol/integration/decoders::an_input_that_",
    "protocol/integration/disputes::evidence::a_verdict_with_",
    "protocol/integration/receipt::every_changed_",
    "protocol/large_receipt/",
    "sim/simulations/accounts::",
    "sim/simulations/bound::the_draw_matches_",
    "sim/simulations/endless::the_ledger_stalls_",
    "sim/simulations/fleet::fifty_devices_",
    "sim/simulations/hostile::all_jobs_end_",
    "sim/simulations/hostile::hostile_runs_",
    "sim/simulations/hostile::validators_and_",
    "sim/simulations/pool::",
    "sim/simulations/world::a_job_outlasts_",
    "sim/simulations/world::a_roster_churner_",
    "storage/lib/erasure::code::tests::any_k_of_n_shards_",
    "storage/lib/journal::tests::faults::acknowledged_",
    "storage/lib/store::tests::power::a_disk_that_gets_",
    "storage/lib/store::tests::power::a_failed_sync_",
    "storage/lib/store::tests::power::acknowledged_",
    "storage/store/crash::",
    "work/home/large_jobs::steps_and_transactions_",
    "work/home/random::",
    "xtask/rules/features::the_tests_of_",
];

/// Comparisons with outside programs that take over 30 s each, or whose program Debian lacks.
const PEERS: &[&str] = &[
    "polity/processes/access::grpc::grpcurl_",
    "polity/processes/helia::content_is_exchanged_over_",
    "polity/processes/newcomer::guides::grpcurl_",
];

/// Tests whose nodes measure real round trips. Other tests would delay their pings too much.
pub(super) const ALONE: &[&str] =
    &["polity/processes/faults::wan::a_sweep_and_a_flow_outlast_the_node_"];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Tier {
    Quick,
    Systems,
    /// Continuous integration does not run these.
    Peers,
}

impl Tier {
    pub(super) fn of(test: &str) -> Self {
        let is_in = |table: &[&str]| table.iter().any(|start| test.starts_with(start));
        if is_in(PEERS) {
            Self::Peers
        } else if is_in(LONG) || tools(test).iter().any(|tool| *tool != Tool::SmallInterpreters) {
            Self::Systems
        } else {
            Self::Quick
        }
    }
}

pub(super) fn runs_alone(test: &str) -> bool {
    ALONE.iter().any(|start| test.starts_with(start))
}

pub(super) fn tools(test: &str) -> Vec<Tool> {
    if test.starts_with(MAIN_JOB) {
        return vec![Tool::SmallInterpreters];
    }
    if WITHOUT_NODES.iter().any(|start| test.starts_with(start)) {
        return Vec::new();
    }
    let rows = NEEDS.iter().filter(|(start, _)| test.starts_with(start));
    rows.flat_map(|(_, tools)| tools.iter().copied()).collect()
}

#[cfg(test)]
mod tests {
    use super::{ALONE, LONG, MAIN_JOB, NEEDS, PEERS, Tier, WITHOUT_NODES};
    use crate::{project::Project, test::names};
    use std::{collections::BTreeSet, fs};

    fn all_tests() -> anyhow::Result<Vec<String>> {
        let mut tests = Vec::new();
        for member in &Project::find()?.members {
            for program in member.test_programs() {
                tests.extend(names::full_names(member, program)?);
            }
        }
        Ok(tests)
    }

    #[test]
    fn every_row_has_a_test() -> anyhow::Result<()> {
        let tests = all_tests()?;
        let rows = NEEDS.iter().map(|(start, _)| start).chain(LONG).chain(PEERS).chain(ALONE);
        let rows = rows.chain([&MAIN_JOB]).chain(WITHOUT_NODES);
        let unused: Vec<_> =
            rows.filter(|start| !tests.iter().any(|test| test.starts_with(*start))).collect();
        assert!(unused.is_empty(), "no test starts with {unused:?}; correct {}", file!());
        Ok(())
    }

    #[test]
    fn continuous_integration_runs_all_tests_but_the_known_comparisons() -> anyhow::Result<()> {
        let mut left_out = all_tests()?;
        left_out.retain(|test| !matches!(Tier::of(test), Tier::Quick | Tier::Systems));
        assert_eq!(left_out.len(), 4, "CI leaves out {left_out:#?}");
        for (file, systems) in [
            (".ci/run", r#"--systems --seconds "$seconds_left""#),
            (".github/workflows/test.yml", "--systems"),
        ] {
            let text = fs::read_to_string(Project::find()?.root.join(file))?;
            let code = text.lines().filter(|line| !line.trim_start().starts_with('#'));
            let calls = code.filter_map(|line| line.split_once("cargo xtask test"));
            let options = calls.filter_map(|(_, rest)| rest.split(['|', '\'']).next());
            assert_eq!(Vec::from_iter(options.map(str::trim)), ["", systems], "{file}");
        }
        Ok(())
    }

    #[test]
    fn most_tests_are_quick_and_every_crate_has_some() -> anyhow::Result<()> {
        let all = all_tests()?;
        let mut quick = all.clone();
        quick.retain(|test| Tier::of(test) == Tier::Quick);
        assert!(quick.len() * 100 >= all.len() * 85, "{} of {}", quick.len(), all.len());
        let crates = |tests: &[String]| -> BTreeSet<String> {
            tests.iter().filter_map(|test| test.split('/').next()).map(String::from).collect()
        };
        assert_eq!(crates(&quick), crates(&all));
        Ok(())
    }
}
