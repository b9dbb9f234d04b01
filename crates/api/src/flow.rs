//! The state of a node's flows, and the changes that clients make to them.

use identity::PublicKey;
use objects::Cid;
use protocol::{
    Height, JobId, TaskIndex, Time, Verification,
    flow::{FlowSpec, StageCode, StateFile},
};
use serde::{Deserialize, Serialize};

/// A flow and its progress. Lines are numbered from 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FlowInfo {
    pub name: String,
    /// Distinguishes this flow from earlier ones with the same name. Sinks have it in their keys.
    pub id: String,
    pub state: FlowState,
    /// As given at the latest start; `stages` has the code that runs now.
    pub spec: FlowSpec,
    pub started: Time,
    /// The node's time of this answer.
    pub now: Time,
    /// The node that reads and writes the flow's files, and runs the programs of its sources and
    /// sinks.
    pub machine: PublicKey,
    pub streams: Vec<StreamInfo>,
    pub stages: Vec<StageInfo>,
    pub sinks: Vec<SinkInfo>,
    /// Why parts wait or have failed, and what will go wrong; the most serious first.
    pub notices: Vec<FlowNotice>,
    /// Standing orders that have no receipt yet.
    pub open_orders: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FlowState {
    Running,
    /// No part works, and the orders stay open.
    Paused,
    /// No part works, and the orders are closed, so that all steps get their receipts.
    Stopped,
    /// All sources have ended, and the sinks have everything.
    Finished,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StreamInfo {
    pub name: String,
    pub lines: u64,
    pub bytes: u64,
    /// Lines at its start that the cluster does not keep.
    pub dropped_lines: u64,
    /// Lines that depend on no unconfirmed early result.
    pub agreed_lines: u64,
    /// Over the last ten seconds.
    pub lines_per_second: u64,
    /// Bytes that its slowest reader has not read yet.
    pub backlog_bytes: u64,
    /// How often lines were taken back.
    pub corrections: u64,
    pub ended: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StageInfo {
    /// The name of a trial ends with `.trial`.
    pub name: String,
    /// The code that it runs now.
    pub code: StageCode,
    /// Counts changes of code and rules, from 1.
    pub version: u32,
    pub verification: Verification,
    pub steps: u64,
    /// Lines of its inputs that it has not read.
    pub lag_lines: u64,
    /// How long the oldest of these has waited.
    pub lag_ms: u64,
    /// The earliest that a shard has reported, in milliseconds since 1970.
    pub watermark_ms: Option<i64>,
    pub late_lines: u64,
    pub dead_lines: u64,
    /// Units of work of one replica of all steps.
    pub fuel: u64,
    /// Of all shards together.
    pub state_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SinkInfo {
    pub name: String,
    /// Lines that it has received.
    pub lines: u64,
    pub lag_lines: u64,
    pub lag_ms: u64,
}

/// Something that the owner of a flow should know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FlowNotice {
    pub level: NoticeLevel,
    /// The source, stage or sink; none if it is about the whole flow.
    pub part: Option<String>,
    /// A sentence without a full stop. Further lines are what a program printed.
    pub message: String,
    /// What to run or do next.
    pub next: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NoticeLevel {
    /// A part has failed, and waits until its owner changes something.
    Failed,
    /// A part cannot work now, and tries again.
    Retrying,
    /// A part works now, but will stop eventually.
    Warning,
    /// A part waits for another one.
    Waiting,
}

/// A change of a flow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FlowChange {
    Pause {},
    /// Resumes a paused or stopped flow, and retries failed parts.
    Resume {},
    Stop {},
    /// Gives a stage other rules from its next step on. The node first runs the stage's program
    /// with them, and refuses them if it fails.
    Rules {
        stage: String,
        rules: Cid,
    },
    /// Gives a stage other code from its next step on. The stage keeps its state.
    SetCode {
        stage: String,
        code: StageCode,
    },
    /// Runs other code beside a stage, over the same steps, in place of an earlier trial. No sink
    /// gets its output.
    Try {
        stage: String,
        code: StageCode,
        /// Begins with a step of this time or before, if the cluster keeps one. Default: with the
        /// next.
        #[serde(default)]
        since: Option<Time>,
        /// Begins without a state, instead of the one that the stage had then.
        #[serde(default)]
        fresh: bool,
    },
    /// Gives a stage the code and the state of its trial, once the trial has caught up.
    Swap {
        stage: String,
    },
    DropTrial {
        stage: String,
    },
    /// Confirms that a client has read this many lines of a sink of the kind `api`.
    Acknowledge {
        sink: String,
        lines: u64,
        /// The value from the page that had these lines. Without it, lines that were taken back
        /// since then count as read.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        corrections: Option<u64>,
    },
}

/// Lines of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StreamPage {
    /// If lines that the reader has read were taken back: how many remain. The batches follow
    /// these.
    pub kept_lines: Option<u64>,
    pub batches: Vec<StreamLines>,
    /// For the next request.
    pub after: u64,
    /// For the next request.
    pub corrections: u64,
    /// Whether the stream has more for this reader now.
    pub more: bool,
    /// Whether no line will follow.
    pub ended: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StreamLines {
    pub first_line: u64,
    pub time: Time,
    /// Whether they depend on an early result that the replicas have not confirmed.
    pub unverified: bool,
    /// Each line ends with a newline.
    pub text: String,
}

/// The provenance of a line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LineTrace {
    pub stream: String,
    pub line: u64,
    pub text: String,
    /// The batch that has the line, then the batches that its step read, and so on to the sources.
    pub batches: Vec<TracedBatch>,
    /// Whether the list lacks batches, because there are too many or the cluster does not keep
    /// them.
    pub incomplete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TracedBatch {
    pub lines: LineRange,
    pub time: Time,
    /// Where a source read it.
    pub origin: Option<String>,
    /// The step that wrote it.
    pub step: Option<TracedStep>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LineRange {
    pub stream: String,
    pub first_line: u64,
    pub count: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TracedStep {
    pub stage: String,
    /// From 1.
    pub number: u64,
    pub inputs: Vec<LineRange>,
    pub version: u32,
    /// Absent if the cluster does not keep this version.
    pub code: Option<StageCode>,
    pub version_since: Option<VersionStart>,
    /// For the traced line, only the task that printed it.
    pub tasks: Vec<TracedTask>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TracedTask {
    pub shard: u16,
    pub job: JobId,
    pub task: TaskIndex,
    pub signers: Vec<PublicKey>,
    pub stdin: Cid,
    pub state_before: Option<StateFile>,
    pub state_after: Option<StateFile>,
    /// Whether it is an early result that the replicas have not confirmed.
    pub unverified: bool,
    /// The block of the ledger that made it final.
    pub height: Option<Height>,
}

/// Where a version of a stage's code and rules begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VersionStart {
    pub step: u64,
    /// The first line that it has written, or will write.
    pub line: u64,
}

/// How the output of a trial differs from that of its stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TrialComparison {
    /// Steps of the stage that were compared: the latest that the trial has done.
    pub steps: u64,
    pub differing_steps: u64,
    /// Input lines that the trial must still read to catch up.
    pub behind_lines: u64,
    /// The first of the differing steps.
    pub differences: Vec<StepDifference>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StepDifference {
    /// From 1.
    pub step: u64,
    /// The first lines that only the stage printed. Both lists are empty if only the order differs.
    pub only_running: Vec<String>,
    /// The first lines that only the trial printed.
    pub only_trial: Vec<String>,
}

/// A standing order of a flow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FlowOrderInfo {
    pub job: JobId,
    pub program: Cid,
    pub verification: Verification,
    pub issued: Time,
    pub expires: Time,
    /// The receipt, once the order is closed and its tasks have ended.
    pub receipt: Option<Cid>,
}

/// The answer of a source that has accepted lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AppendedLines {
    /// Lines that its stream has now.
    pub lines: u64,
}
