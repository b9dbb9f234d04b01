//! Replaces the results of an earlier run in the same directory, and says
//! so.

use super::run_context::RunContext;
use crate::terminal::{
    advice::{command_line, path_arg},
    out::Out,
};
use client::{
    failure::Failure,
    job::{
        follow::FollowResult,
        job_progress::Stage,
        results::{Replacement, ResultsDir},
    },
    text,
};
use protocol::End;
use std::path::Path;

/// Says where new results are while the directory still has those of an earlier run.
pub(crate) fn announce(results: &ResultsDir, out: Out) {
    if results.dir() != results.requested_dir() {
        let earlier = text::path(results.requested_dir());
        let new = text::path(results.dir());
        out.print_message(format!(
            "{earlier} keeps the results of an earlier run until the new ones, in {new}, are complete"
        ));
    }
}

/// Replaces the earlier results, if there are any. They stay if tasks succeeded then and none did
/// now: the new program probably has a mistake. All results and receipts of the run are on disk.
pub(super) fn replace(
    followed_result: &FollowResult,
    run: &mut RunContext<'_>,
    out: Out,
) -> Result<(), Failure> {
    let earlier = text::path(run.results.requested_dir());
    if run.results.dir() == run.results.requested_dir() {
        return Ok(());
    }
    let progress = &followed_result.job_progress;
    let is_success = |(task, stage): (_, &Stage)| {
        matches!(stage, Stage::Final(_)) && progress.end(task).is_some_and(End::is_success)
    };
    let has_success = !run.known.is_empty() || progress.stages().any(is_success);
    if !has_success && run.results.has_earlier_success()? {
        out.print_message(format!(
            "No task succeeded, so {earlier} keeps the results of the earlier run."
        ));
        return Ok(());
    }
    let new = text::path(run.results.dir());
    match run.results.replace_earlier()? {
        Some(Replacement::Done { job, removed }) => {
            let back = job.map(|job| {
                let words = format!("job get {} -o", text::short_id(job));
                let before = format!("{}-before", earlier.trim_end_matches('/'));
                command_line(run.data, &words, &[path_arg(Path::new(&before))])
            });
            let back = back.map(|back| format!("; get those back with:\n  {back}"));
            out.print_message(format!(
                "These results replace those of an earlier run in {earlier}{}",
                back.unwrap_or_default()
            ));
            if let Err(failure) = removed {
                out.print_message(format!("Some of the earlier results are in {new}: {failure}"));
            }
        }
        Some(Replacement::Refused(failure)) => {
            out.print_message(format!("{earlier} stays as it is: {failure}"));
        }
        None => {}
    }
    Ok(())
}
