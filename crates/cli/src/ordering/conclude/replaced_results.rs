//! Replaces the results of an earlier run in the same directory, and says
//! so.

use super::run_context::RunContext;
use crate::terminal::{
    advice::{command_line, path_arg},
    out::Out,
};
use api::NodeApi;
use client::{
    failure::Failure,
    job::{
        follow::FollowResult,
        job_progress::Stage,
        kept,
        results::{OtherRun, Replacement, ResultsDir},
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
pub(super) async fn replace(
    node: &impl NodeApi,
    followed_result: &FollowResult,
    run: &mut RunContext<'_>,
    out: Out,
) -> Result<(), Failure> {
    let earlier = text::path(run.results.requested_dir());
    if run.results.dir() == run.results.requested_dir() {
        if let Err(failure) = clear_other_run(node, run.results.dir(), out).await {
            out.print_message(format!(
                "Could not clean up the other run beside {earlier}: {failure}"
            ));
        }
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
    let copy =
        kept::copy_before_removal(node, run.results.requested_dir(), run.results.dir()).await?;
    if let Some(copy) = &copy {
        out.print_message(copy.message());
    }
    match run.results.replace_earlier()? {
        Some(Replacement::Done { job, removed }) => {
            let back = job.filter(|_| copy.is_none()).map(|job| {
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

/// The user has returned to the run in `dir`, so `polity verify .` would call the other one stale.
async fn clear_other_run(node: &impl NodeApi, dir: &Path, out: Out) -> Result<(), Failure> {
    let Some(other) = OtherRun::beside(dir)? else { return Ok(()) };
    let shown = text::path(&other.dir);
    if !other.has_only_failures()? {
        out.print_message(format!(
            "{shown} has another run, which 'polity verify .' checks too. Delete that directory \
             if you no longer need it."
        ));
        return Ok(());
    }
    if let Some(copy) = kept::copy_before_removal(node, &other.dir, dir).await? {
        out.print_message(copy.message());
    }
    other.remove()?;
    out.print_message(format!("Removed {shown}, which had only a failed run."));
    Ok(())
}
