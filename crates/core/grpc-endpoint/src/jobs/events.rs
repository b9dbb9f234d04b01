//! Turns the events of a job into messages.

use crate::{
    fields::texts,
    pb::{
        self,
        job_event::{
            Added, Admitted, Agreed, Checkpoint, Closed, Disputed, Drawn, Event, Finished, Held,
            Outcome, Paused, Resumed, Ruled, Settled, Skipped, Started, Unsettled, skipped::Reason,
        },
    },
};
use protocol::{JobEvent, draw::SkipReason};

impl From<JobEvent> for pb::JobEvent {
    fn from(event: JobEvent) -> Self {
        let event = match event {
            JobEvent::Admitted { job, tasks, drawn, verification } => Event::Admitted(Admitted {
                job: job.to_string(),
                tasks,
                drawn: drawn.map(|height| height.0),
                verify: verification.to_string(),
            }),
            JobEvent::Held { after } => Event::Held(Held { after: texts(&after) }),
            JobEvent::Drawn { drawn } => Event::Drawn(Drawn { height: drawn.0 }),
            JobEvent::Added { first, tasks } => Event::Added(Added { first: first.0, tasks }),
            JobEvent::Closed => Event::Closed(Closed {}),
            JobEvent::Started { task, attempt, node } => Event::Started(Started {
                task: task.0,
                attempt: attempt.0.into(),
                node: node.to_string(),
            }),
            JobEvent::Skipped { task, node, reason } => Event::Skipped(Skipped {
                task: task.0,
                node: node.to_string(),
                reason: Reason::from(reason).into(),
            }),
            JobEvent::Outcome { task, node, end } => Event::Outcome(Outcome {
                task: task.0,
                node: node.to_string(),
                end: Some(end.into()),
            }),
            JobEvent::Disputed { task } => Event::Disputed(Disputed { task: task.0 }),
            JobEvent::Ruled { task, outcome, refuted } => Event::Ruled(Ruled {
                task: task.0,
                outcome: outcome.map(|digest| digest.to_string()),
                refuted: texts(&refuted),
            }),
            JobEvent::Agreed { outcome, executors } => Event::Agreed(Agreed {
                task: outcome.task.0,
                outcome: Some(outcome.into()),
                executors: texts(&executors),
            }),
            JobEvent::Unsettled { task, why } => {
                Event::Unsettled(Unsettled { first: task.0, tasks: 1, why: Some(why.into()) })
            }
            JobEvent::UnsettledRange { from, count, why } => {
                Event::Unsettled(Unsettled { first: from.0, tasks: count, why: Some(why.into()) })
            }
            JobEvent::Checkpoint { segment, outcome } => Event::Checkpoint(Checkpoint {
                task: outcome.task.0,
                segment,
                outcome: Some(outcome.into()),
            }),
            JobEvent::Paused => Event::Paused(Paused {}),
            JobEvent::Resumed => Event::Resumed(Resumed {}),
            JobEvent::Final { tasks, height } => Event::Settled(Settled {
                tasks: tasks.into_iter().map(|task| task.0).collect(),
                height: height.0,
            }),
            JobEvent::Finished { settled, unsettled, receipt } => {
                Event::Finished(Finished { settled, unsettled, receipt: receipt.to_string() })
            }
        };
        Self { event: Some(event) }
    }
}

impl From<protocol::Outcome> for pb::TaskOutcome {
    fn from(outcome: protocol::Outcome) -> Self {
        Self {
            end: Some(outcome.end.into()),
            fuel: outcome.fuel,
            stdout_cid: outcome.stdout.to_string(),
            stderr_cid: outcome.stderr.to_string(),
            outputs: outcome.outputs.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<SkipReason> for Reason {
    fn from(reason: SkipReason) -> Self {
        match reason {
            SkipReason::Offline => Self::Offline,
            SkipReason::Busy => Self::Busy,
            SkipReason::Refused => Self::Refused,
            SkipReason::Lost => Self::Lost,
            SkipReason::NoResult => Self::NoResult,
            SkipReason::Refuted => Self::Refuted,
            SkipReason::Sanctioned => Self::Sanctioned,
            SkipReason::Unfit => Self::Unfit,
        }
    }
}
