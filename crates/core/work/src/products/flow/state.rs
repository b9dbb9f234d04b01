//! The state of one flow.

use super::{FlowOrder, Stage, Stream};
use identity::PublicKey;
use protocol::{
    Time,
    flow::{FlowSpec, Offset, StageSpec, TRIAL, producer_of, side_name},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The key in [`Flow::problems`] for the standing orders. No part can have this name.
pub const ORDERS_PART: &str = ".orders";
/// Likewise for the segments of the streams.
pub const HISTORY_PART: &str = ".history";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flow {
    pub id: u64,
    pub spec: FlowSpec,
    /// The node that has the flow's files and programs.
    pub machine: PublicKey,
    pub started: Time,
    pub state: RunState,
    pub streams: BTreeMap<String, Stream>,
    pub sources: BTreeMap<String, Source>,
    /// Includes trials.
    pub stages: BTreeMap<String, Stage>,
    pub sinks: BTreeMap<String, Sink>,
    /// The current problem of each failing part.
    pub problems: BTreeMap<String, Problem>,
    /// The standing orders that take steps now.
    pub orders: Vec<FlowOrder>,
    /// The oldest first.
    pub closed_orders: VecDeque<FlowOrder>,
    /// The number of all orders so far.
    pub order_count: u64,
    /// The latest [`Stage::epoch`].
    pub(super) epochs: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunState {
    Running,
    Paused,
    /// Paused, and without open orders.
    Stopped,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// How often it has added something, or was opened.
    pub appends: u64,
    /// Where its connector resumes.
    pub position: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sink {
    /// It has at least the lines before this place.
    pub cursor: Offset,
    /// How often it had to take lines back.
    pub correction: u64,
    /// It must take back the lines after this many before it gets new ones.
    pub take_back: Option<u64>,
    /// Lines that it may have had before the latest lines of its stream were taken back.
    pub(super) offered_lines: u64,
    /// Whether it has all lines of a stream that has ended.
    pub closed: bool,
    /// Whether it was added or moved, and has not yet set the position that is stored at its
    /// address. A delivery without new lines says that it has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_new_address: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Whether the problem needs a person to fix it.
    pub is_permanent: bool,
    pub message: String,
    pub next: Option<String>,
}

impl Flow {
    pub(super) fn new(id: u64, spec: FlowSpec, machine: PublicKey, now: Time) -> Self {
        let stage = |(name, stage): (&String, &StageSpec)| {
            let cursors = vec![Offset::default(); stage.inputs.len()];
            let states = vec![None; usize::from(stage.shards)];
            (name.clone(), Stage::new(stage.code.clone(), cursors, states))
        };
        Self {
            id,
            machine,
            started: now,
            state: RunState::Running,
            streams: spec.streams().into_iter().map(|name| (name, Stream::default())).collect(),
            sources: spec.sources.keys().map(|name| (name.clone(), Source::default())).collect(),
            stages: spec.stages.iter().map(stage).collect(),
            sinks: spec.sinks.keys().map(|name| (name.clone(), Sink::default())).collect(),
            spec,
            problems: BTreeMap::new(),
            orders: Vec::new(),
            closed_orders: VecDeque::new(),
            order_count: 0,
            epochs: 0,
        }
    }

    /// The stage that a trial repeats; any other name stays.
    pub fn original_of(part: &str) -> &str {
        part.split_once('.').map_or(part, |(stage, _)| stage)
    }

    /// The description of a stage, which its trial shares.
    ///
    /// # Panics
    /// If [`Self::stages`] lacks the stage.
    pub fn stage_spec(&self, stage: &str) -> &StageSpec {
        &self.spec.stages[Self::original_of(stage)]
    }

    pub fn trial_of(&self, stage: &str) -> Option<&Stage> {
        self.stages.get(&side_name(stage, TRIAL))
    }

    /// The limits of a stream.
    pub fn retention_of(&self, stream: &str) -> protocol::flow::Retention {
        let part = Self::original_of(producer_of(stream));
        let of_source = self.spec.sources.get(part).map(|source| source.retention);
        of_source.unwrap_or_else(|| self.stage_spec(part).retention)
    }

    /// Whether all sources have ended, and the stages and sinks are done with their lines.
    pub fn is_finished(&self) -> bool {
        let mut writers = self.sources.keys().chain(self.spec.stages.keys());
        writers.all(|name| self.streams[name].ended) && self.sinks.values().all(|sink| sink.closed)
    }

    /// Whether its node has work to do now, or will have.
    pub fn is_active(&self) -> bool {
        self.state == RunState::Running && !self.is_finished()
    }

    pub(super) fn stream_mut(&mut self, name: &str) -> &mut Stream {
        self.streams.get_mut(name).expect("each source and stage has its streams")
    }

    pub(super) fn stage_mut(&mut self, name: &str) -> &mut Stage {
        self.stages.get_mut(name).expect("the caller has found the stage")
    }

    /// Invalidates any step of the stage that is in progress.
    pub(super) fn next_epoch(&mut self, stage: &str) {
        self.epochs += 1;
        self.stage_mut(stage).epoch = self.epochs;
    }
}
