//! Checks the receipt of a job against the events that the node reported.

use super::job_progress::{JobProgress, Stage};
use crate::verify::{self, NetworkPins};
use protocol::{Genesis, JobId, NotAgreed, Outcome, Receipt, Report};

/// Checks that the receipt is valid, belongs to this job, and agrees with the events.
pub fn check(
    bytes: &[u8],
    genesis: &Genesis,
    job: JobId,
    job_progress: &JobProgress,
) -> Result<(Receipt, Report), String> {
    let pins = NetworkPins::one(genesis.network(), "data directory");
    let (receipt, report, _) =
        verify::verify_receipt(bytes, &pins).map_err(|error| error.to_string())?;
    check_against_events(&report, job, job_progress)?;
    Ok((receipt, report))
}

/// As [`check`], in much less memory: see [`Receipt::verify_abridged`].
pub fn check_abridged(
    bytes: &[u8],
    genesis: &Genesis,
    job: JobId,
    job_progress: &JobProgress,
) -> Result<(Receipt, Report), String> {
    let pins = NetworkPins::one(genesis.network(), "data directory");
    let (receipt, report, _) =
        verify::verify_abridged(bytes, &pins).map_err(|error| error.to_string())?;
    check_against_events(&report, job, job_progress)?;
    Ok((receipt, report))
}

fn check_against_events(
    report: &Report,
    job: JobId,
    job_progress: &JobProgress,
) -> Result<(), String> {
    if report.job != job {
        return Err(format!("it belongs to another job, {}", report.job));
    }
    for (task, stage) in job_progress.stages() {
        let last = report.segments.last(task);
        let settled = report.settled.get(&last).map(|settled| settled.outcome);
        let reported = job_progress
            .outcome(task)
            .map(|outcome| Outcome { task: last, ..outcome.clone() }.digest());
        let same = match stage {
            Stage::Final(_) => settled.is_some() && settled == reported,
            Stage::Unsettled(NotAgreed::Unfinished) => {
                settled.is_some() || report.unsettled.get(&last) == Some(&NotAgreed::Unfinished)
            }
            _ => settled.is_none(),
        };
        if !same {
            return Err(format!("it contradicts what the node reported about task {task}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::job_progress::{Wait, tests::outcome};
    use identity::{Digest, NetworkId, PublicKey};
    use objects::{Cid, Codec};
    use protocol::{End, Height, JobEvent, Placement, SettledTask, TaskIndex};
    use std::collections::BTreeMap;

    fn report(settled: &[(u32, End)]) -> Report {
        let entry = |(task, end): &(u32, End)| {
            let outcome = outcome(*task, *end).digest();
            let (executors, height, decided) = (Vec::new(), Height(1), false);
            (TaskIndex(*task), SettledTask { outcome, executors, height, decided, first: None })
        };
        Report {
            network: NetworkId(Digest([1; 32])),
            job: JobId(Cid::of(Codec::Raw, b"")),
            submitter: PublicKey([1; 32]),
            settled: settled.iter().map(entry).collect(),
            agreed: BTreeMap::new(),
            unsettled: BTreeMap::new(),
            refuted: BTreeMap::new(),
            segments: protocol::Segments::default(),
            contests: BTreeMap::new(),
            placement: Placement::Fast,
            warnings: Vec::new(),
        }
    }

    fn job_progress(ends: &[End]) -> JobProgress {
        let mut job_progress = JobProgress::new(ends.len());
        for (task, end) in ends.iter().enumerate() {
            let outcome = outcome(task as u32, *end);
            job_progress.apply(&JobEvent::Agreed { outcome, executors: Vec::new() }, Wait::Final);
            let tasks = vec![TaskIndex(task as u32)];
            job_progress.apply(&JobEvent::Final { tasks, height: Height(1) }, Wait::Final);
        }
        job_progress
    }

    #[test]
    fn a_receipt_that_contradicts_the_events_is_refused() {
        let ends = [End::Exit(0), End::Exit(1)];
        let job = JobId(Cid::of(Codec::Raw, b""));
        let same = [(0, End::Exit(0)), (1, End::Exit(1))];
        assert_eq!(check_against_events(&report(&same), job, &job_progress(&ends)), Ok(()));
        let less = &same[..1];
        assert!(check_against_events(&report(less), job, &job_progress(&ends)).is_err());
        let other = [(0, End::Exit(0)), (1, End::Exit(2))];
        assert!(check_against_events(&report(&other), job, &job_progress(&ends)).is_err());
        assert!(
            check_against_events(&report(&same), job, &job_progress(&ends[..1])).is_ok(),
            "no task, no word"
        );
        assert!(
            check_against_events(
                &report(&same),
                JobId(Cid::of(Codec::Raw, b"x")),
                &job_progress(&ends)
            )
            .is_err()
        );
    }
}
