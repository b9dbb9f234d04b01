//! Joins the outputs of a run for `--collect`, and says what is missing.

use super::run_context::RunContext;
use crate::{
    ordering::job::{
        collect::{Collect, CollectSummary},
        replaced_files::CollectedFiles,
    },
    terminal::out::Out,
};
use client::{
    failure::Failure,
    job::{
        follow::{EndReason, FollowResult},
        job_progress::Stage,
        results::TaskResult,
    },
    text,
};
use protocol::TaskSpec;
use serde_json::{Value, json};
use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap, HashSet},
    path::Path,
};

/// The maximum number of task names in one line.
const NAMED: usize = 3;

/// The available results of successful tasks, by their names.
fn successful_results(
    followed_result: &FollowResult,
    run: &RunContext<'_>,
) -> HashMap<String, TaskResult> {
    let missing: HashSet<_> =
        followed_result.missing_results.iter().map(|(name, _)| name.as_str()).collect();
    let followed = followed_result.job_progress.stages().filter_map(|(task, stage)| {
        let outcome = followed_result
            .job_progress
            .outcome(task)
            .filter(|outcome| outcome.end.is_success())?;
        let agreed = matches!(stage, Stage::Agreed | Stage::Final(_));
        let name = || followed_result.table.name(task.0 as usize).unwrap_or_default().into_owned();
        agreed.then(|| TaskResult { name: name(), outcome: outcome.clone() })
    });
    let all = run.known.iter().cloned().chain(followed);
    let there = all.filter(|done| !missing.contains(done.name.as_str()));
    there.map(|done| (done.name.clone(), done)).collect()
}

/// Joins the outputs for each `--collect`. Also returns whether every one had something to join.
pub(super) fn join(
    followed_result: &FollowResult,
    run: &RunContext<'_>,
    out: Out,
) -> Result<(Value, bool), Failure> {
    let mut all = Vec::new();
    let mut all_there = true;
    if run.collect.is_empty() {
        return Ok((all.into(), all_there));
    }
    if followed_result.why != EndReason::Done {
        out.print_message(
            "--collect has written nothing yet. Run the same command again to collect the outputs.",
        );
        return Ok((all.into(), all_there));
    }
    let done = successful_results(followed_result, run);
    let written = CollectedFiles::of(run.data);
    let specs: Vec<Cow<'_, TaskSpec>> =
        (0..run.table.len()).filter_map(|at| run.table.row_of(at)).collect();
    let tasks: Vec<_> = specs.iter().map(|spec| (&**spec, done.get(&spec.name))).collect();
    let task_list = |tasks: &[&str]| {
        let mut named = tasks.iter().take(NAMED).copied().collect::<Vec<_>>().join(", ");
        if tasks.len() > NAMED {
            named.push_str(", …");
        }
        format!("{} ({named})", text::plural(tasks.len(), "task"))
    };
    let failed: Vec<_> = tasks
        .iter()
        .filter(|(_, done)| done.is_none())
        .map(|(spec, _)| spec.name.as_str())
        .collect();
    for one in run.collect {
        let one = &one.clone().at(|file| run.results.current_path(file));
        let CollectSummary { joined, without, other_header, bare_headers, previous } =
            one.join(&tasks, run.results, run.header, &written)?;
        let count = text::format_number(joined as u64);
        let of = text::plural(tasks.len(), "task");
        let others = [
            ("left out because they failed", failed.clone()),
            (
                "left out because they did not write it",
                without.iter().map(String::as_str).collect(),
            ),
            (
                "kept whole because their first line differs",
                other_header.iter().map(String::as_str).collect(),
            ),
        ];
        let others = others.iter().filter(|(_, names)| !names.is_empty());
        let others: String =
            others.map(|(what, names)| format!("; {what}: {}", task_list(names))).collect();
        out.print_message(format!(
            "Collected {} from {count} of {of}{others}",
            text::escape(&one.to_arg())
        ));
        if let Some(warning) = header_warning(other_header.len(), bare_headers) {
            out.print_message(warning);
        }
        if let Some(warning) = name_warning(one, &done).filter(|_| joined > 0) {
            out.print_message(warning);
        }
        if let (Some(file), Some(previous)) = (one.file(), &previous) {
            // The file may be a link, and the earlier content is beside its target.
            let beside = previous.file_name().map(|name| file.with_file_name(name));
            let previous = beside.filter(|beside| beside.exists()).unwrap_or(previous.clone());
            out.print_message(format!(
                "{} had other content, which is now in {}.",
                text::path(file),
                text::path(&previous)
            ));
        }
        if let Some(file) = one.file().filter(|_| joined > 0) {
            run.results.record_joined(file)?;
        }
        if joined == 0 {
            all_there = false;
            print_nothing_joined(one, &done, out);
        } else {
            let lacking: HashSet<_> = without.iter().collect();
            let names = specs.iter().map(|spec| &spec.name);
            let names = names.filter(|name| done.contains_key(*name) && !lacking.contains(name));
            one.record(run.results.dir(), names.cloned().collect(), run.header)?;
        }
        all.push(json!({
            "collect": one.to_arg(),
            "joined": joined,
            "failed": failed,
            "without": without,
            "other_header": other_header,
            "previous": previous,
        }));
    }
    Ok((all.into(), all_there))
}

/// Warns if the lines that `--collect-header` took for headers may be data.
fn header_warning(differing: usize, bare: usize) -> Option<String> {
    let sign = match (differing, bare) {
        (0, 0) => return None,
        (0, _) => format!("{} wrote nothing else", text::plural(bare, "task")),
        _ => format!("{} began with a different line", text::plural(differing, "task")),
    };
    Some(format!(
        "Warning: --collect-header drops every repeat of the first line, but {sign}. If that line \
         is data, rows are missing: repeat the command without --collect-header."
    ))
}

/// Warns if a table has the name of one output of the tasks, but joins another.
fn name_warning(collect: &Collect, done: &HashMap<String, TaskResult>) -> Option<String> {
    let file = collect.file()?;
    let has_name = |path: &str| Path::new(path).file_name() == file.file_name();
    if collect.output().is_some_and(has_name) {
        return None;
    }
    let outputs = done.values().flat_map(|done| &done.outcome.outputs);
    let other = outputs.map(|output| &output.path).filter(|path| has_name(path)).min()?;
    Some(format!(
        "Warning: {} joins {}, not the tasks' own {}. Give the table another name, or write: \
         --collect {}",
        text::path(file),
        text::escape(collect.output().unwrap_or("the printed output")),
        text::escape(other),
        text::shell_quote(&format!("{}={other}", file.display().to_string().replace('=', "==")))
    ))
}

/// Prints why nothing was joined, and what the user may have meant.
fn print_nothing_joined(collect: &Collect, done: &HashMap<String, TaskResult>, out: Out) {
    if let Some(file) = collect.file() {
        let now = if file.exists() { "stays as it was" } else { "was not written" };
        out.print_message(format!("{} {now}.", text::path(file)));
    }
    let Some(output) = collect.output().filter(|_| !done.is_empty()) else { return };
    let outputs = done.values().flat_map(|done| &done.outcome.outputs);
    let paths: BTreeSet<_> = outputs.map(|output| output.path.as_str()).collect();
    let mut wrote: Vec<_> = paths.iter().take(NAMED).map(|path| text::escape(path)).collect();
    if paths.len() > NAMED {
        wrote.push("…".into());
    }
    let wrote = if wrote.is_empty() { "nothing".into() } else { wrote.join(", ") };
    out.print_message(format!("No task wrote /out/{output}. Their files in /out: {wrote}"));
    if let Some((_, text)) = collect.with_equals_sign() {
        out.print_message(format!(
            "If the = is part of the file's name, write:\n  --collect {}",
            text::shell_quote(&text)
        ));
    }
}
