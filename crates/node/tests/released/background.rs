//! Data of a node in the background, whose user has configured nothing.

use super::{User, archives_dir, f90a517, files};
use crate::test_network::api_client::ApiClient;
use api::{JobOrder, request::list::OrderJob};
use serde_json::Value;
use std::{collections::BTreeSet, fs};

/// The object that the released version has stored and pinned as `kept`.
const KEPT: &str = "bafybeidaeg3o4yuhquwpq6vjtdxly6kvya2baecrqzx3l3qlz7ht4omtgu";

#[test]
fn old_jobs_results_and_pins_are_readable_and_new_jobs_run() {
    let user = User::new();
    let before = user.polity(&["job", "list", "--json"]).ok().json();
    let before = before.as_array().unwrap();
    assert!(!before.is_empty());
    assert!(before.iter().all(|job| job["state"] == "finished"), "{before:?}");

    let pins = user.polity(&["storage", "pins", "--json"]).ok().json();
    let kept = pins.as_array().unwrap().iter().find(|pin| pin["root"] == KEPT);
    assert_eq!(kept.unwrap()["name"], "kept", "{pins}");
    user.polity(&["get", KEPT, "-o", "back"]).ok();
    assert_eq!(files(&user.path("back")), files(&user.path("keep")));

    user.polity(&["verify", "out3"]).ok();
    let each = ["run", "job/cycles.wasm", "--each", "job/data/*.csv", "--arg", "{}", "--fresh"];
    user.polity(&[&each[..], &["-o", "new"]].concat()).ok();
    user.polity(&["verify", "new"]).ok();
    let after = user.polity(&["job", "list", "--json"]).ok().json();
    assert_eq!(after.as_array().unwrap().len(), before.len() + 1);

    saved_jobs_run_from_any_directory(&user);
}

fn saved_jobs_run_from_any_directory(user: &User) {
    fs::create_dir(user.path("elsewhere")).unwrap();
    for (directory, job) in [("job", "job.toml"), ("elsewhere", "../job/job.toml")] {
        user.polity_in(directory, &["run", job]).ok();
    }
    for (directory, job) in [("job", "listed.toml"), ("elsewhere", "../job/listed.toml")] {
        user.polity_in(directory, &["run", job]).ok();
    }
}

#[test]
fn json_output_still_has_all_released_fields() {
    let user = User::new();
    let jobs = user.polity(&["job", "list", "--json"]).ok().json();
    let job = jobs[0]["job"].as_str().unwrap();
    // `polity doctor` reports a ledger without a recent block as a fault: the job makes a new
    // block.
    let run = ["run", "job/cycles.wasm", "--input", "job/data/EWR-2013-W01.csv", "--fresh"];
    user.polity(&[&run[..], &["--arg", "EWR-2013-W01.csv", "-o", "new"]].concat()).ok();
    let released = fs::read_to_string(archives_dir().join("shapes.txt")).unwrap();
    let calls: BTreeSet<_> =
        released.lines().map(|line| line.split_once('\t').unwrap().0).collect();
    let mut missing = Vec::new();
    for call in calls {
        let mut args: Vec<_> = call.split(' ').collect();
        match call {
            "job describe" | "job explain" | "job logs" => args.push(job),
            "ls" | "stat" => args.push(KEPT),
            _ => {}
        }
        args.push("--json");
        let output = user.polity(&args);
        let mut current = BTreeSet::from([format!("exit {}", output.code.unwrap())]);
        let values = serde_json::Deserializer::from_str(&output.out).into_iter::<Value>();
        values.for_each(|value| paths(&value.unwrap(), "", &mut current));
        let fields =
            released.lines().filter_map(|line| line.strip_prefix(call)?.strip_prefix('\t'));
        missing.extend(fields.filter(|f| !current.contains(*f)).map(|f| format!("{call}: {f}")));
    }
    assert!(missing.is_empty(), "scripts of users read these fields: {missing:#?}");
}

#[test]
fn json_output_still_has_all_fields_of_f90a517() {
    let user = f90a517::user();
    f90a517::call_service(&user);
    // `polity doctor` wants a recent block.
    user.polity(&["run", "job.toml", "--fresh", "-o", "new"]).ok();
    // Some fields appear only while a standing order is open.
    let client = ApiClient::of(&user.path("polity-embedded"));
    let program = client.put(fs::read(user.path("tool.wasm")).unwrap().into());
    let order = JobOrder { kind: protocol::Kind::Standing, ..JobOrder::of(program) };
    client.call(OrderJob { order }).unwrap();
    let mut missing: BTreeSet<_> = include_str!("f90a517/shapes.txt").lines().collect();
    let calls: Vec<_> = missing.iter().filter_map(|line| line.strip_suffix("\texit 0")).collect();
    for call in calls {
        let argument = match call {
            "job describe" | "job explain" | "job logs" => Some(f90a517::JOB),
            "ls" | "stat" => Some(f90a517::KEPT),
            _ => None,
        };
        let args: Vec<_> = call.split(' ').chain(argument).chain(["--json"]).collect();
        let mut current = BTreeSet::from(["exit 0".to_string()]);
        paths(&user.polity(&args).ok().json(), "", &mut current);
        for field in current {
            missing.remove(format!("{call}\t{field}").as_str());
        }
    }
    assert!(missing.is_empty(), "scripts of users read these fields: {missing:#?}");
}

/// Adds the path of every field. Long keys are data, not names of fields.
fn paths(value: &Value, at: &str, into: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                let key = if key.len() > 30 { "*" } else { key };
                let at = format!("{at}.{key}");
                paths(value, &at, into);
                into.insert(at);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| paths(item, &format!("{at}[]"), into)),
        _ => {}
    }
}
