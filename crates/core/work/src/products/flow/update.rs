//! Everything that changes a flow.

use super::{FlowOrder, Problem, Remarks, RunState};
use identity::PublicKey;
use objects::Cid;
use protocol::flow::{FlowSpec, Offset, StageCode, StageStep, StateFile, StepTask};
use serde::{Deserialize, Serialize};

/// An update of the flow with this name and id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowInput {
    /// A random number, under which [`crate::Work::flow_answer`] has the answer.
    pub request: u64,
    pub name: String,
    pub id: u64,
    pub update: FlowUpdate,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FlowUpdate {
    /// The flow has passed its checks, and every stage says how it is verified.
    Start {
        spec: Box<FlowSpec>,
        machine: PublicKey,
    },
    Remove,
    SetState(RunState),
    /// Other limits and times, and other sinks: see [`super::Flow::conflict_with`].
    Tune(Box<FlowSpec>),
    /// A standing order takes the place of the one with the same terms. `number` counts the orders
    /// of the flow before it.
    Order {
        number: u64,
        order: Box<FlowOrder>,
    },
    /// A source is reopened, which invalidates its pending appends.
    Reopen {
        source: String,
    },
    Append(Box<Append>),
    Step(Box<AcceptedStep>),
    /// Replicas agree with the early results of the steps from `first` on. Their tasks replace
    /// those of the steps.
    Confirm {
        stage: String,
        epoch: u64,
        first: u64,
        steps: Vec<Vec<StepTask>>,
    },
    /// Replicas agree on another result than the early one of this step.
    Refute {
        stage: String,
        epoch: u64,
        step: u64,
    },
    /// A sink has the lines up to this place. `closed` says that it was told of the stream's end.
    Delivered {
        sink: String,
        correction: u64,
        offset: Offset,
        closed: bool,
    },
    TakenBack {
        sink: String,
        correction: u64,
    },
    /// A block has the oldest [`super::SEGMENT_BATCHES`] of a stream's recent batches.
    Seal {
        stream: String,
        first: u64,
        corrections: u64,
        cid: Cid,
    },
    /// Drops history that is older than its retention period.
    Trim,
    Problem {
        part: String,
        problem: Option<Problem>,
    },
    /// Replaces this version of a stage's code.
    SetCode {
        stage: String,
        version: u32,
        code: Box<StageCode>,
    },
    Try(Box<TrialStart>),
    Swap {
        stage: String,
    },
    DropTrial {
        stage: String,
    },
}

/// A file of lines that a majority of the cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    pub cid: Cid,
    pub size: Offset,
}

/// The lines that a source has read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    pub source: String,
    /// [`super::Source::appends`] before it.
    pub number: u64,
    /// The lines from here on are taken back first.
    pub rewind: Option<Offset>,
    pub lines: Content,
    pub dead: Content,
    pub position: String,
    pub origin: String,
    pub ended: bool,
}

/// A step whose tasks have succeeded, or that has put a line aside.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedStep {
    pub stage: String,
    pub epoch: u64,
    pub number: u64,
    pub step: StageStep,
    /// Whether one node's results stand for those of the replicas.
    pub is_early: bool,
    pub output: Content,
    pub late: Content,
    pub dead: Content,
    /// The watermarks that the shards have reported.
    pub watermarks: Vec<(u16, i64)>,
    pub fuel: u64,
    /// A file that the program has written, and that means nothing to a flow.
    pub ignored_file: Option<String>,
    #[serde(default, skip_serializing_if = "Remarks::is_empty")]
    pub remarks: Remarks,
    /// For a trial: the first step of its stage that it has not read completely.
    #[serde(rename = "follows")]
    pub first_unread_step: Option<u64>,
}

/// Where a trial begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialStart {
    pub stage: String,
    /// The stage's epoch when `cursors` and `states` were read.
    pub epoch: u64,
    pub code: StageCode,
    /// The first step of the stage that the trial repeats.
    pub step: u64,
    pub cursors: Vec<Offset>,
    pub states: Vec<Option<StateFile>>,
}

/// Why a home did not take an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum FlowRefusal {
    #[error("the flow was removed")]
    NoFlow,
    #[error("the flow has changed meanwhile")]
    Outdated,
    #[error("the cluster has as many flows as it can run")]
    TooManyFlows,
    #[error("the lines are too old to be taken back, or a stage was swapped after them")]
    OutOfReach,
}
