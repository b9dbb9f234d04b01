//! Turns the state of jobs and tasks, and their results, into messages.

use crate::{
    fields::{texts, timestamp},
    pb::{
        self,
        not_agreed::Reason,
        task_end::{self, Cause, Limit},
    },
};
use api::{JobDetail, JobState, JobSummary, OrderedJob, TaskDetail, TaskResult, TaskState};
use protocol::{End, NotAgreed, Output, Placement, Priority, ReplicaDetail, ReplicaState, Trap};

impl From<OrderedJob> for pb::OrderJobResponse {
    fn from(ordered: OrderedJob) -> Self {
        let placement = match ordered.placement {
            Placement::Fast => pb::Placement::Fast,
            Placement::Sealed => pb::Placement::Sealed,
        };
        Self {
            job: ordered.job.to_string(),
            tasks: ordered.tasks,
            verify: ordered.verify.to_string(),
            verify_reason: ordered.verify_reason,
            placement: placement.into(),
            expires: Some(timestamp(ordered.expires)),
            repeated: ordered.repeated,
        }
    }
}

impl From<JobDetail> for pb::GetJobResponse {
    fn from(detail: JobDetail) -> Self {
        let order = detail.order.payload;
        Self {
            summary: Some(detail.summary.into()),
            program: order.program.to_string(),
            verify: order.verification.to_string(),
            expires: Some(timestamp(order.expires)),
            after: texts(&detail.after),
            tasks: detail.tasks.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<JobSummary> for pb::JobSummary {
    fn from(summary: JobSummary) -> Self {
        let state = match summary.state {
            JobState::Running => pb::JobState::Running,
            JobState::Finished => pb::JobState::Finished,
        };
        let priority = match summary.priority {
            Priority::Critical => pb::Priority::Critical,
            Priority::High => pb::Priority::High,
            Priority::Normal => pb::Priority::Normal,
            Priority::Low => pb::Priority::Low,
            Priority::Background => pb::Priority::Background,
        };
        Self {
            job: summary.job.to_string(),
            submitter: summary.submitter.to_string(),
            issued: Some(timestamp(summary.issued)),
            state: state.into(),
            tasks: summary.tasks,
            running: summary.running,
            agreed: summary.agreed,
            settled: summary.settled,
            unsettled: summary.unsettled,
            failed: summary.failed,
            cancelled: summary.cancelled,
            paused: summary.paused,
            is_open: summary.open,
            is_private: summary.private,
            receipt: summary.receipt.map(|cid| cid.to_string()),
            priority: priority.into(),
            deadline: summary.deadline.map(timestamp),
        }
    }
}

impl From<TaskDetail> for pb::Task {
    fn from(detail: TaskDetail) -> Self {
        let mut task = Self {
            task: detail.task.0,
            name: detail.name,
            fuel: detail.fuel,
            segment: detail.segment,
            replicas: detail.replicas.into_iter().map(Into::into).collect(),
            ..Self::default()
        };
        let state = match detail.state {
            TaskState::Waiting { why } => {
                task.waiting_reason = why;
                pb::TaskState::Waiting
            }
            TaskState::Running => pb::TaskState::Running,
            TaskState::Disputed => pb::TaskState::Disputed,
            TaskState::Agreed { end } => {
                task.end = Some(end.into());
                pb::TaskState::Agreed
            }
            TaskState::Final { end, height, .. } => {
                (task.end, task.height) = (Some(end.into()), Some(height.0));
                pb::TaskState::Final
            }
            TaskState::Unsettled { why } => {
                task.not_agreed = Some(why.into());
                pb::TaskState::Unsettled
            }
        };
        Self { state: state.into(), ..task }
    }
}

impl From<ReplicaDetail> for pb::Replica {
    fn from(replica: ReplicaDetail) -> Self {
        let state = match replica.state {
            ReplicaState::Assigned => pb::replica::State::Assigned,
            ReplicaState::Committed => pb::replica::State::Committed,
            ReplicaState::Revealed => pb::replica::State::Revealed,
            ReplicaState::Lost => pb::replica::State::Lost,
            ReplicaState::Refuted => pb::replica::State::Refuted,
        };
        let node = replica.node.to_string();
        Self { attempt: replica.attempt.0.into(), node, state: state.into() }
    }
}

impl From<End> for pb::TaskEnd {
    fn from(end: End) -> Self {
        let cause = match end {
            End::Exit(code) => Cause::ExitCode(code),
            End::Trap(trap) => Cause::Trap(task_end::Trap::from(trap).into()),
            End::OutOfFuel => Cause::Limit(Limit::Fuel.into()),
            End::OutOfMemory => Cause::Limit(Limit::Memory.into()),
            End::OutputLimit => Cause::Limit(Limit::Output.into()),
        };
        Self { succeeded: end == End::Exit(0), cause: Some(cause) }
    }
}

impl From<Trap> for task_end::Trap {
    fn from(trap: Trap) -> Self {
        match trap {
            Trap::Unreachable => Self::Unreachable,
            Trap::MemoryOutOfBounds => Self::MemoryOutOfBounds,
            Trap::TableOutOfBounds => Self::TableOutOfBounds,
            Trap::IndirectCallToNull => Self::IndirectCallToNull,
            Trap::BadSignature => Self::BadSignature,
            Trap::IntegerOverflow => Self::IntegerOverflow,
            Trap::IntegerDivisionByZero => Self::IntegerDivisionByZero,
            Trap::BadConversionToInteger => Self::BadConversionToInteger,
            Trap::NullReference => Self::NullReference,
            Trap::Misaligned => Self::Misaligned,
            Trap::Other => Self::Other,
        }
    }
}

impl From<NotAgreed> for pb::NotAgreed {
    fn from(why: NotAgreed) -> Self {
        let reason = match why {
            NotAgreed::Dissent => Reason::Dissent,
            NotAgreed::Undecided => Reason::Undecided,
            NotAgreed::Refuted => Reason::Refuted,
            NotAgreed::Expired => Reason::Expired,
            NotAgreed::NoCandidates => Reason::NoCandidates,
            NotAgreed::Cancelled => Reason::Cancelled,
            NotAgreed::RefusedByLedger => Reason::RefusedByLedger,
            NotAgreed::After(job) => {
                return Self { reason: Reason::After.into(), after: job.to_string() };
            }
            NotAgreed::Poison => Reason::Poison,
            NotAgreed::OverBudget => Reason::OverBudget,
            NotAgreed::Unfinished => Reason::Unfinished,
        };
        Self { reason: reason.into(), after: String::new() }
    }
}

impl From<TaskResult> for pb::TaskResult {
    fn from(result: TaskResult) -> Self {
        let outcome = pb::TaskOutcome {
            end: Some(result.end.into()),
            fuel: result.fuel,
            stdout_cid: result.stdout.to_string(),
            stderr_cid: result.stderr.to_string(),
            outputs: result.outputs.into_iter().map(Into::into).collect(),
        };
        let height = result.height.map(|height| height.0);
        Self { task: result.task.0, name: result.name, outcome: Some(outcome), height }
    }
}

impl From<Output> for pb::OutputFile {
    fn from(Output { path, cid, size_bytes }: Output) -> Self {
        Self { path, cid: cid.to_string(), size_bytes }
    }
}
