//! The progress and the code of a stage.

use super::Remarks;
use protocol::flow::{Offset, StageCode, StateFile};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Earlier versions of a stage's code that the home remembers.
const MAX_VERSIONS: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage {
    /// The version that runs.
    pub current: CodeVersion,
    /// Oldest first.
    pub earlier: VecDeque<CodeVersion>,
    /// How far it has read each input.
    pub cursors: Vec<Offset>,
    /// The state of each shard.
    pub states: Vec<Option<StateFile>>,
    /// The watermark of each shard, in milliseconds since 1970.
    pub watermarks: Vec<Option<i64>>,
    pub fuel: u64,
    /// The latest file that this version has written and the flow ignores.
    pub ignored_file: Option<String>,
    /// The remarks on all lines that this version has read.
    #[serde(default, skip_serializing_if = "Remarks::is_empty")]
    pub remarks: Remarks,
    /// Changes when a step that has begun would be wrong: with the code, and when lines are taken
    /// back.
    pub epoch: u64,
    /// The steps before this one have agreed results.
    pub confirmed: u64,
    /// A step whose early result was wrong. It runs again without one.
    pub refuted: Option<u64>,
    /// The steps before this one cannot be taken back, because their states are those of other
    /// code.
    pub(super) first_reversible: u64,
    /// Only in the trial of a stage.
    pub trial: Option<Trial>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeVersion {
    /// Starts at 1.
    pub number: u32,
    pub code: StageCode,
    pub first_step: u64,
    /// Lines of the output before that step.
    pub lines_before: u64,
}

/// A trial repeats the steps of a stage with other code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The first step of the stage that it has not read completely.
    #[serde(rename = "follows")]
    pub first_unread_step: u64,
    /// Whether the stage waits for the trial, and then takes its code and states.
    pub swaps: bool,
}

impl Stage {
    pub(super) fn new(
        code: StageCode,
        cursors: Vec<Offset>,
        states: Vec<Option<StateFile>>,
    ) -> Self {
        Self {
            current: CodeVersion { number: 1, code, first_step: 0, lines_before: 0 },
            earlier: VecDeque::new(),
            cursors,
            watermarks: vec![None; states.len()],
            states,
            fuel: 0,
            ignored_file: None,
            remarks: Remarks::default(),
            epoch: 0,
            confirmed: 0,
            refuted: None,
            first_reversible: 0,
            trial: None,
        }
    }

    pub fn versions(&self) -> impl Iterator<Item = &CodeVersion> {
        self.earlier.iter().chain([&self.current])
    }

    pub fn version(&self, number: u32) -> Option<&CodeVersion> {
        self.versions().find(|version| version.number == number)
    }

    /// The total size of the states of all shards.
    pub fn state_bytes(&self) -> u64 {
        self.states.iter().flatten().map(|state| state.size_bytes).sum()
    }

    pub(super) fn push_version(&mut self, code: StageCode, first_step: u64, lines_before: u64) {
        let next = CodeVersion { number: self.current.number + 1, code, first_step, lines_before };
        self.ignored_file = None;
        self.remarks = Remarks::default();
        let previous = std::mem::replace(&mut self.current, next);
        // No step names a version that was replaced before its first one.
        if previous.first_step < first_step {
            self.earlier.push_back(previous);
        }
        if self.earlier.len() > MAX_VERSIONS {
            self.earlier.pop_front();
        }
    }
}
