//! The entries of a stream, and how each was made.

use crate::{JobId, TaskIndex, Time};
use identity::{Digest, PublicKey};
use objects::Cid;
use serde::{Deserialize, Serialize};

/// Lines and bytes: a position in a stream, or the size of a span.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Offset {
    pub lines: u64,
    pub bytes: u64,
}

impl Offset {
    pub fn plus(self, size: Self) -> Self {
        Self { lines: self.lines + size.lines, bytes: self.bytes + size.bytes }
    }

    /// The distance from an earlier position to this one.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            lines: self.lines.saturating_sub(earlier.lines),
            bytes: self.bytes.saturating_sub(earlier.bytes),
        }
    }
}

/// The lines of a stream between two places.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Span {
    pub start: Offset,
    pub end: Offset,
}

impl Span {
    pub fn size(&self) -> Offset {
        self.end.since(self.start)
    }

    pub fn is_empty(&self) -> bool {
        self.start.lines == self.end.lines
    }
}

/// Lines that entered a stream together. Each is UTF-8 without NUL, and ends with a newline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// Its place among the batches of the stream, from 0. In the output of a stage this is the
    /// number of the step.
    pub number: u64,
    pub span: Span,
    /// A file that begins with the lines. It is longer if the source took some of them back.
    pub content: Cid,
    /// When the cluster accepted it.
    pub time: Time,
    pub origin: Origin,
}

/// Where a batch comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// A source read it; the text describes where.
    Source(String),
    /// The output of a step, which may be empty.
    Step(Box<StageStep>),
    /// It has the late or dead lines of the step with this number.
    Side(u64),
}

/// One step of a stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageStep {
    /// What it read of each input of the stage.
    pub inputs: Vec<Span>,
    /// The version of the stage's code and rules.
    pub version: u32,
    /// One for each shard that had something to do, in the order of their outputs.
    pub tasks: Vec<StepTask>,
    /// Whether the inputs had ended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
}

/// The run of a stage's program for one shard of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepTask {
    pub shard: u16,
    /// The standing order whose receipt has the task.
    pub job: JobId,
    pub task: TaskIndex,
    /// The nodes that signed its outcome.
    pub signers: Vec<PublicKey>,
    pub stdin: Cid,
    pub state_before: Option<StateFile>,
    pub state_after: Option<StateFile>,
    /// A digest of how the program ended and of all that it wrote, equal for an early run and its
    /// replicas.
    pub result: Digest,
    /// The lines that it added to the output.
    pub lines: u64,
}

/// The state of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StateFile {
    pub cid: Cid,
    pub size_bytes: u64,
}

impl Batch {
    /// The step that printed the batch.
    pub fn step(&self) -> Option<&StageStep> {
        match &self.origin {
            Origin::Step(step) => Some(step),
            Origin::Source(_) | Origin::Side(_) => None,
        }
    }
}
