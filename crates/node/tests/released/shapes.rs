//! Compares JSON output with a release's `shapes.txt`. Each line there has a command, a tab, and
//! the exit code or the path of a field.

use super::User;
use crate::test_network::CommandOutput;
use serde_json::Value;
use std::collections::BTreeSet;

/// As [`check`], for a node in the background. The lines leave out the job and the CID.
pub(super) fn check_user<'a>(
    user: &User,
    job: &str,
    cid: &str,
    released: impl Iterator<Item = &'a str>,
) {
    check(released, |call| {
        let argument = match call {
            "job describe" | "job explain" | "job logs" => Some(job),
            "ls" | "stat" => Some(cid),
            _ => None,
        };
        let args: Vec<_> = call.split(' ').chain(argument).chain(["--json"]).collect();
        user.polity(&args)
    });
}

/// Runs each command of these lines. It must have the released exit code and all released fields.
pub(super) fn check<'a>(
    released: impl Iterator<Item = &'a str>,
    run: impl Fn(&str) -> CommandOutput,
) {
    let mut missing: BTreeSet<_> = released.collect();
    let calls: Vec<_> = missing.iter().filter_map(|line| line.split_once("\texit ")).collect();
    assert!(!calls.is_empty());
    for (call, code) in calls {
        let output = run(call);
        assert_eq!(output.code, Some(code.parse::<i32>().unwrap()), "{call}: {output:?}");
        let mut current = BTreeSet::from([format!("exit {code}")]);
        paths(&output.json(), "", &mut current);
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
