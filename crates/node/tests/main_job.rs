//! The main job: a Python script on real data, among five owners. These tests need only Python.

use crate::test_network::{
    CommandOutput, Node, POLITY, api_client::ApiClient, crate_dir, found, polity, shell, until,
    up_all, watch,
};
use api::SanctionInfo;
use identity::{PublicKey, SecretKey};
use protocol::{JobEvent, Params, RULES};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    path::Path,
    process::Command,
};

const WEEKS: &str = "data/JFK-2013-W0*.csv";
/// One job in a hundred misses the liar. Five in a row miss it less than once in a billion runs.
const MAX_MORE_JOBS: usize = 4;
/// With these weights the home draws every replica, and does not prefer fast nodes.
pub(crate) const ALL_DRAWN: &str = "[work]\nweights = { speed = 0, load = 0, history = 0, latency = 0, locality = 0, price = 0 }\n";

const MAP: &str = r#"
import csv, glob, polity

def warmest(text):
    hours = csv.DictReader(text.splitlines())
    return max(float(hour["temp_f"]) for hour in hours if hour["temp_f"] != "NA")

weeks = [open(path).read() for path in sorted(glob.glob("data/JFK-2013-W0*.csv"))]
with polity.Executor(verify="2of3") as pool:
    results = list(pool.map(warmest, weeks))
print(len(results), results[0], results == list(map(warmest, weeks)), pool.job.verify().pinned)
"#;

/// Copies the example, and starts four validators and a fifth owner with these settings.
fn start_owners(dir: &Path, settings_of_fifth: &str) -> Vec<Node> {
    let examples = crate_dir().join("../../examples");
    shell(&examples, &format!("cp -r warmest.py data '{}'", dir.display()));
    let homes = found(dir, 5, 4, Params { demonstration: true, rules: RULES, ..Params::default() });
    fs::write(homes[0].join("config.toml"), ALL_DRAWN).unwrap();
    fs::write(homes[4].join("config.toml"), settings_of_fifth).unwrap();
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(5));
    nodes
}

/// The rows that the script writes when this machine's Python runs it.
fn native_rows(dir: &Path) -> String {
    let program = format!(
        "import glob, runpy, sys\n\
         for week in sorted(glob.glob('{WEEKS}')):\n \
             sys.argv[1:] = [week]\n \
             runpy.run_path('warmest.py')\n \
             print(open('warmest.csv').read().splitlines()[1])"
    );
    shell(dir, &format!("python3 -c \"{program}\""))
}

pub(crate) fn sanctioned(node: &Node) -> BTreeSet<PublicKey> {
    let sanctions = node.run("ledger sanctions --json").ok().json();
    let sanctions: Vec<SanctionInfo> = serde_json::from_value(sanctions).unwrap();
    sanctions.iter().map(|info| info.sanction.owner).collect()
}

#[test]
fn a_script_gives_verified_results_despite_a_liar_and_a_killed_validator() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut nodes = start_owners(dir, "misbehave = \"wrong-result\"\n");
    let validator = nodes.remove(3);
    let home = &nodes[0];
    let api = ApiClient::of(&home.data);

    let mut run = home.command(&["run", "warmest.py", "--each", WEEKS, "--verify", "2of3"]);
    run.args(["--collect", "all.csv=warmest.csv", "--collect-header", "-o", "out"]);
    let mut run = run.stderr(File::create(dir.join("run.log")).unwrap()).spawn().unwrap();
    let watched = watch(&run, "polity run");
    let job = until("the job to be admitted", || api.jobs().pop()).job;
    drop(watched);
    api.events_until(job, |event| matches!(event, JobEvent::Agreed { .. }));
    validator.kill();
    assert!(run.wait().unwrap().success(), "{}", shell(dir, "cat run.log"));

    let expected = format!("week,time_utc,temp_f\n{}", native_rows(dir));
    assert_eq!(fs::read_to_string(dir.join("all.csv")).unwrap(), expected);
    // On a fast machine, the first job may have ended before the kill.
    for _ in 0..MAX_MORE_JOBS {
        let again = format!("run warmest.py --each {WEEKS} --verify 2of3 --fresh -o more");
        home.run(&format!("{again} --collect more.csv=warmest.csv --collect-header")).ok();
        assert_eq!(fs::read_to_string(dir.join("more.csv")).unwrap(), expected);
        if !sanctioned(home).is_empty() {
            break;
        }
        shell(dir, "rm -r more more.csv");
    }
    assert_eq!(sanctioned(home), [SecretKey::from_seed([5; 32]).public()].into());

    // A reviewer needs no node.
    drop(nodes);
    let verify = ["verify", "out", "--genesis", "genesis.polity"];
    let rerun = polity(dir, &[&verify[..], &["--rerun", "--inputs", "."]].concat()).ok();
    assert!(rerun.out.contains("9 of 9 tasks gave the same result"), "{rerun:?}");
    shell(dir, "sed -i s/44.96/45.96/ out/*W01*/warmest.csv");
    let forged = polity(dir, &verify);
    assert!(forged.code != Some(0) && format!("{forged:?}").contains("warmest.csv"), "{forged:?}");
}

#[test]
fn map_of_the_python_package_gives_what_python_itself_gives() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let nodes = start_owners(dir, "");
    fs::write(dir.join("weeks.py"), MAP).unwrap();
    let mut python = Command::new("python3");
    python.args(["-B", "weeks.py"]).current_dir(dir);
    python.env("PYTHONPATH", crate_dir().join("../../python")).env("POLITY", POLITY);
    python.env("POLITY_DATA", &nodes[0].data).env("XDG_CACHE_HOME", dir.join("cache"));
    assert_eq!(CommandOutput::from(python.output().unwrap()).ok().out, "9 44.96 True True\n");
}
