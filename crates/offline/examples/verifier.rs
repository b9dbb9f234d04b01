//! The program inside `verify.html`: `verifier PLACE OUTPUTS NETWORK NAMED_BY` does the checks of
//! `polity verify` and prints one JSON object. `OUTPUTS` and `NETWORK` may be empty.
//! `verifier RECEIPT` prints its job, and the path and CID of each result file, so that a page can
//! fetch them.

use offline::{
    Failure, layout,
    verify::{self, Checked, Difference, NetworkPins},
};
use serde_json::{Value, json};
use std::{env, path::Path};

fn main() {
    let argument = |index| env::args().nth(index).unwrap_or_default();
    let answer = match env::args().count() {
        2 => result_files(Path::new(&argument(1))),
        _ => check(&argument(1), &argument(2), &argument(3), &argument(4)),
    };
    let failed =
        |failure: Failure| json!({ "exit": failure.exit.code(), "error": failure.message });
    println!("{}", answer.unwrap_or_else(failed));
}

fn result_files(receipt: &Path) -> Result<Value, Failure> {
    let valid = verify::check(receipt, None, &NetworkPins::default())?.result;
    let files = valid.iter().flat_map(|valid| layout::files_in(&valid.receipt.body));
    let job = valid.as_ref().ok().map(|valid| valid.report.job);
    Ok(json!({ "job": job, "files": files.map(|file| (file.path, file.cid)).collect::<Vec<_>>() }))
}

fn check(place: &str, outputs: &str, network: &str, named_by: &str) -> Result<Value, Failure> {
    let mut pins = NetworkPins::default();
    if !network.is_empty() {
        pins = NetworkPins::named(network)?;
        pins.pins.iter_mut().for_each(|(_, by)| *by = named_by.into());
    }
    let outputs = Some(Path::new(outputs)).filter(|_| !outputs.is_empty());
    let checked = verify::check_at(Path::new(place), outputs, &pins)?;
    let files = || checked.compared_files().into_iter();
    Ok(json!({
        "exit": checked.exit().code(),
        "isEvidence": matches!(checked, Checked::Evidence(_)),
        "comparedFiles": files().map(|files| files.signed).reduce(usize::saturating_add),
        "hasMissingFiles": files().flat_map(|files| &files.wrong).any(|(_, it)| *it == Difference::Missing),
        "comparedDirectory": files().next().map(|files| &files.dir),
        "uncoveredFiles": files().flat_map(|files| &files.unknown).collect::<Vec<_>>(),
        "unsuccessful": checked.unsuccessful_tasks(),
        "caveats": checked.caveats(),
        "text": checked.text(),
    }))
}
