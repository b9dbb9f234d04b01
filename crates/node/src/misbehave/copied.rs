//! A worker that runs one task of a job and claims its outcome for all other tasks.

use execution::Engine;
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use objects::{Cid, Codec};
use protocol::{End, JobId, NoResult, Outcome, TaskIndex, port::Answer};
use std::sync::Mutex;

/// The last job, the one task of it that this node runs, and its outcome once there is one.
struct FirstRun {
    job: JobId,
    task: TaskIndex,
    outcome: Option<Outcome>,
}

#[derive(Default)]
pub(super) struct Copied {
    first_run: Mutex<Option<FirstRun>>,
}

impl Copied {
    /// The outcome to claim without running the task; `None` if this task is the one to run.
    fn copy(&self, replica: &Replica) -> Option<Outcome> {
        let mut first_run =
            self.first_run.lock().expect("no thread panics while it holds the lock on the outcome");
        match first_run.as_ref().filter(|first_run| first_run.job == replica.job) {
            Some(first) if first.task == replica.task => None,
            Some(first) => Some(first.outcome.clone().map_or_else(
                || usual_outcome(replica),
                |outcome| Outcome { task: replica.task, ..outcome },
            )),
            None => {
                let (job, task) = (replica.job, replica.task);
                *first_run = Some(FirstRun { job, task, outcome: None });
                None
            }
        }
    }

    fn remember(&self, outcome: &Outcome) {
        let mut first_run =
            self.first_run.lock().expect("no thread panics while it holds the lock on the outcome");
        if let Some(first) = first_run.as_mut().filter(|first_run| first_run.job == outcome.job) {
            first.outcome = Some(outcome.clone());
        }
    }
}

impl FaultInjection for Copied {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(async move {
            if let Some(outcome) = self.copy(replica) {
                return Ok(Execution { outcome, hidden_blocks: Vec::new() });
            }
            let honest = executor.outcome(replica).await?;
            self.remember(&honest.outcome);
            Ok(honest)
        })
    }
}

/// The outcome of most programs: they end with success and print nothing.
fn usual_outcome(replica: &Replica) -> Outcome {
    let empty = Cid::of(Codec::Raw, b"");
    Outcome {
        job: replica.job,
        task: replica.task,
        end: End::Exit(0),
        fuel: 1,
        fingerprint: Engine::fingerprint(),
        outputs: Vec::new(),
        stdout: empty,
        stderr: empty,
        logs: None,
    }
}
