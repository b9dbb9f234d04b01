//! A flow as its owner describes it.

use super::{Format, SinkAddress, SourceAddress};
use crate::{DAY_MS, Limits, NodeRequirements, Verification, accounts::Amount};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The parts of a flow by their names. Each source and each stage writes a stream of its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct FlowSpec {
    pub sources: BTreeMap<String, SourceSpec>,
    pub stages: BTreeMap<String, StageSpec>,
    pub sinks: BTreeMap<String, SinkSpec>,
    /// How long agreed steps are collected for one transaction of the ledger.
    pub period_ms: u64,
    /// How long each standing order lasts. Default: as long as the network allows.
    pub order_ms: Option<u64>,
    /// Whether the node removes the flow when no client has asked about it for ten minutes.
    pub temporary: bool,
}

impl Default for FlowSpec {
    fn default() -> Self {
        Self {
            sources: BTreeMap::new(),
            stages: BTreeMap::new(),
            sinks: BTreeMap::new(),
            period_ms: 10_000,
            order_ms: None,
            temporary: false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SourceSpec {
    pub from: SourceAddress,
    #[serde(default)]
    pub format: Format,
    /// A line that consists of this text and a number takes back that many lines before it.
    #[serde(default)]
    pub undo: Option<String>,
    #[serde(default)]
    pub retention: Retention,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StageSpec {
    pub code: StageCode,
    /// With several inputs, the program gets each line after the name of its stream and a tab.
    pub inputs: Vec<StageInput>,
    /// Each shard has a state of its own, and gets the lines of some keys.
    #[serde(default = "one_shard")]
    pub shards: u16,
    /// Default: the strongest that is possible with the owners connected at the start.
    #[serde(default)]
    pub verify: Option<Verification>,
    /// Whether the result of one node is passed on at once, before the replicas have confirmed it.
    #[serde(default)]
    pub early: bool,
    #[serde(default)]
    pub limits: Limits,
    #[serde(default)]
    pub needs: NodeRequirements,
    /// What the owner pays to other owners for a billion units of fuel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Amount>,
    /// The largest state of a shard.
    #[serde(default = "default_state_bytes")]
    pub state_bytes: u64,
    /// The minimum time from one step to the next while few lines wait. Default: it grows with the
    /// state.
    #[serde(default)]
    pub every_ms: Option<u64>,
    #[serde(default)]
    pub retention: Retention,
}

/// What a stage runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StageCode {
    /// The display name, such as `minute.py`.
    pub label: String,
    pub program: Cid,
    /// The program gets them as they are.
    #[serde(default)]
    pub arguments: Vec<String>,
    /// Files that the program finds in `/in`, by path.
    #[serde(default)]
    pub files: BTreeMap<String, Cid>,
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// The file `/in/rules`.
    #[serde(default)]
    pub rules: Option<Cid>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StageInput {
    pub stream: String,
    /// The value that chooses the shard of a line: a field of a JSON object, with dots for objects
    /// inside it, or the number of a column between commas, from 1.
    #[serde(default)]
    pub key: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkSpec {
    /// The stream that it reads.
    pub input: String,
    pub to: SinkAddress,
    #[serde(default)]
    pub wait: Wait,
    /// The maximum size of one write. A longer line is written alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_write_bytes: Option<u64>,
    /// The numbers of lines that the sink leaves out if its receiver does not take them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub skip: BTreeSet<u64>,
    /// Makes a sink for files or for a client write CSV with these columns. `*` stands for all
    /// other fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub csv_columns: Option<Vec<String>>,
}

/// Which lines a reader does not want yet, because they may be taken back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Wait {
    /// Whether it waits until the replicas have confirmed early results.
    pub agreed: bool,
    /// The reader holds back everything derived from this many of the latest lines of a source that
    /// can undo.
    pub depth: u32,
}

/// How much of a stream the cluster keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Retention {
    /// How long lines are kept after all readers have read them.
    pub keep_ms: u64,
    /// The writer of the stream waits while its slowest reader is this far behind.
    pub buffer_bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self { keep_ms: DAY_MS, buffer_bytes: 256 << 20 }
    }
}

/// Everything that a standing order fixes for its tasks. Stages with equal terms share an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderTerms {
    pub program: Cid,
    pub verification: Verification,
    pub limits: Limits,
    pub needs: NodeRequirements,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Amount>,
}

impl FlowSpec {
    /// The names of the secrets that its sources and sinks need.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let of_sources = self.sources.values().filter_map(|source| source.from.secret());
        of_sources.chain(self.sinks.values().filter_map(|sink| sink.to.secret()))
    }
}

impl SourceSpec {
    /// A source with every default.
    pub fn of(from: SourceAddress) -> Self {
        Self { from, format: Format::default(), undo: None, retention: Retention::default() }
    }
}

impl SinkSpec {
    /// A sink with every default.
    pub fn of(input: String, to: SinkAddress) -> Self {
        Self {
            input,
            to,
            wait: Wait::default(),
            max_write_bytes: None,
            csv_columns: None,
            skip: BTreeSet::new(),
        }
    }
}

impl StageSpec {
    /// A stage with every default.
    pub fn of(code: StageCode, inputs: Vec<StageInput>) -> Self {
        Self {
            code,
            inputs,
            shards: one_shard(),
            verify: None,
            early: false,
            limits: Limits::default(),
            needs: NodeRequirements::default(),
            price: None,
            state_bytes: default_state_bytes(),
            every_ms: None,
            retention: Retention::default(),
        }
    }
}

impl StageCode {
    /// The stages that come with Polity.
    pub const READY_MADE: [&str; 6] = ["window", "aggregate", "join", "dedup", "rules", "select"];

    /// Whether it is one of [`Self::READY_MADE`], of any release.
    pub fn is_ready_made(&self) -> bool {
        Self::READY_MADE.contains(&self.label.as_str())
            && self.arguments.first() == Some(&self.label)
    }

    /// A program without arguments and files.
    pub fn of(label: impl Into<String>, program: Cid) -> Self {
        Self {
            label: label.into(),
            program,
            arguments: Vec::new(),
            files: BTreeMap::new(),
            environment: BTreeMap::new(),
            rules: None,
        }
    }

    /// The CIDs of all files that it names.
    pub fn objects(&self) -> impl Iterator<Item = Cid> + '_ {
        self.files.values().copied().chain(self.rules).chain([self.program])
    }
}

fn one_shard() -> u16 {
    1
}

fn default_state_bytes() -> u64 {
    32 << 20
}
