//! A rerun on several threads, and one that resumes.

use super::project::{Project, cid};
use offline::{
    Failure,
    exit::Exit,
    verify::{RerunInputs, RerunOrder, Runner, Verdict},
};
use protocol::{End, Outcome};
use std::{
    fs,
    sync::{
        Barrier, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

/// Five tasks in three steps.
fn project() -> Project {
    let project = Project { program: cid("wasm"), ..Project::new() }.with_three_steps();
    project.write("python.wasm", "wasm");
    project
}

impl Project {
    /// `change` gets the number of each run and its true outcome. Returns the verdict, and the
    /// numbers of finished tasks that the progress showed.
    fn rerun_on(
        &self,
        threads: usize,
        change: impl Fn(usize, Outcome) -> Result<Outcome, String> + Sync,
    ) -> Result<(Verdict, Vec<usize>), Failure> {
        let runs = AtomicUsize::new(0);
        let outcomes = &self.outcomes;
        let run_task = |order: RerunOrder| {
            let signed = outcomes.iter().find(|one| (one.job, one.task) == (order.job, order.task));
            change(runs.fetch_add(1, Ordering::Relaxed), signed.unwrap().clone())
        };
        let journal_dir = self.dir.path().join(".journals");
        fs::create_dir_all(&journal_dir).unwrap();
        let options = RerunInputs {
            spill_dir: Some(self.dir.path().into()),
            journal_dir: Some(journal_dir),
            ..RerunInputs::default()
        };
        let shown = Mutex::new(Vec::new());
        let mut study = self.check();
        study.environments_mut().into_iter().for_each(|environment| self.allow(environment));
        let runner = Runner::Parallel { run_task: &run_task, threads };
        study.rerun_with(&options, |_, _| Ok(()), runner, &|done, _| {
            shown.lock().unwrap().push(done)
        })?;
        Ok((study.verdict, shown.into_inner().unwrap()))
    }
}

#[test]
fn the_tasks_of_all_steps_run_at_once() {
    let all = Barrier::new(5);
    let ran = project().rerun_on(8, |_, outcome| {
        all.wait();
        Ok(outcome)
    });
    assert_eq!(ran.unwrap(), (Verdict::Repeated, vec![0, 1, 2, 3, 4, 5]));
}

#[test]
fn a_task_that_fails_beside_others_runs_again_alone() {
    let lacks_memory = |run, outcome| if run == 0 { Err("no memory".into()) } else { Ok(outcome) };
    assert_eq!(project().rerun_on(2, lacks_memory).unwrap().0, Verdict::Repeated);
    let (recorded, _) = super::recorded::two_steps();
    let is_killed = |run, outcome| {
        Ok(if run == 0 { Outcome { end: End::Exit(137), ..outcome } } else { outcome })
    };
    assert_eq!(recorded.rerun_on(2, is_killed).unwrap().0, Verdict::Repeated);
    let failure = project().rerun_on(2, |_, _| Err("no memory".into())).unwrap_err();
    assert!(failure.message.starts_with("cleaned: ") && failure.message.ends_with("no memory"));
}

#[test]
fn a_task_without_a_result_hides_no_difference() {
    let ran = project().rerun_on(1, |run, outcome| match run {
        0 => Ok(Outcome { stdout: cid("other"), ..outcome }),
        _ => Err("stack overflow".into()),
    });
    let Failure { exit, message, .. } = ran.unwrap_err();
    assert_eq!(exit, Exit::Unverified);
    assert!(message.contains("has other results for") && message.ends_with("stack overflow"));
}

#[test]
fn an_interrupted_rerun_skips_only_what_repeated_and_a_finished_one_leaves_nothing() {
    let project = project();
    let interrupted = project.rerun_on(1, |run, outcome| match run {
        0 => Ok(Outcome { stdout: cid("other"), ..outcome }),
        3 => Err("stopped".into()),
        _ => Ok(outcome),
    });
    interrupted.unwrap_err();
    let whole = || project.rerun_on(1, |_, outcome| Ok(outcome)).unwrap();
    assert_eq!(whole(), (Verdict::Repeated, vec![2, 3, 4, 5]));
    assert_eq!(whole().1[0], 0);
    assert_eq!(fs::read_dir(project.dir.path().join(".journals")).unwrap().count(), 0);
}
