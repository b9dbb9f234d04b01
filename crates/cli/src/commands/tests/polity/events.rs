//! What the fake network reports about a job.

use super::{FakePolity, Fault, Lie};
use objects::Cid;
use protocol::{Attempt, Height, Job, JobEvent, NotAgreed, Outcome, Placement, TaskIndex};

impl FakePolity {
    pub(super) fn events_of(
        &self,
        job: &Job,
        outcomes: &[Outcome],
        lies: &[Lie],
        unsettled: &[(TaskIndex, NotAgreed)],
        receipt: Cid,
    ) -> Vec<JobEvent> {
        let node = self.nodes[1].public();
        let mut events = vec![JobEvent::Admitted {
            job: job.id(),
            tasks: job.tasks,
            drawn: (job.placement == Placement::Fast).then_some(Height(1)),
            verification: job.verification,
        }];
        if job.placement == Placement::Sealed {
            events.push(JobEvent::Drawn { drawn: Height(1) });
        }
        for outcome in outcomes {
            let (task, end) = (outcome.task, outcome.end);
            let mut reported = outcome.clone();
            if self.fault == Fault::ContradictsReceipt {
                reported.fuel += 1;
            }
            events.push(JobEvent::Started { task, attempt: Attempt(0), node });
            events.push(JobEvent::Outcome { task, node, end });
            if let Some(lie) = lies.iter().find(|lie| lie.task == task) {
                let refuted = vec![self.liar().public()];
                events.push(JobEvent::Disputed { task });
                events.push(JobEvent::Ruled { task, outcome: Some(lie.truth), refuted });
            }
            events.push(JobEvent::Agreed { outcome: reported, executors: vec![node] });
        }
        for (task, why) in unsettled {
            events.push(JobEvent::Unsettled { task: *task, why: why.clone() });
        }
        let tasks = outcomes.iter().map(|outcome| outcome.task).collect();
        events.push(JobEvent::Final { tasks, height: Height(2) });
        events.push(JobEvent::Finished {
            settled: outcomes.len() as u32,
            unsettled: unsettled.len() as u32,
            receipt,
        });
        events
    }
}
