//! Finds problems of single machines that may hold up a job: wrong clocks, other engines, other
//! versions.

use super::{Explanation, JobFacts};
use api::{NodeInfo, Status};
use client::text;
use identity::PublicKey;
use std::time::Duration;

/// Clocks may differ by this much without a remark, in milliseconds.
pub(crate) const DRIFT_MS: u64 = 5_000;

impl JobFacts<'_> {
    /// If the order requires an engine that this node no longer has.
    pub(super) fn engine_problem(&self) -> Option<Explanation> {
        let wanted = self.detail.order.payload.engine;
        let own = self.status.fingerprint;
        if wanted == own || self.has_common_engine() || self.is_over() {
            return None;
        }
        let others: Vec<_> = self.nodes.iter().filter_map(|node| node.about.as_ref()).collect();
        let having = others.iter().filter(|about| about.engine == wanted).count();
        Some(
            Explanation::new(format!(
                "The job needs a different version of Polity's engine (…{}) than this node has \
                 (…{}). Of {} whose version is known, {having} can run it.",
                text::short_id(wanted),
                text::short_id(own),
                text::plural(others.len(), "other node"),
            ))
            .next("submit it again with this version: repeat your command"),
        )
    }

    /// A node accepts such an order only once all nodes have its engine.
    fn has_common_engine(&self) -> bool {
        let engines = [self.status.kernel_engine, self.status.script_engine];
        self.detail.order.payload.kind.runs_in_box()
            || engines
                .iter()
                .flatten()
                .any(|engine| engine.fingerprint == self.detail.order.payload.engine)
    }

    /// If the clock of this machine is wrong, or was ahead when the job was ordered.
    pub(super) fn clock_problem(&self) -> Option<Explanation> {
        let issued = self.detail.order.payload.issued;
        // The ledger of a single owner takes an order of any date.
        let has_others = self.nodes.iter().any(|node| node.owner != self.status.owner);
        if has_others && issued.since_ms(self.now().max(self.status.head_time)) > DRIFT_MS {
            let explanation = Explanation::new(format!(
                "The job was ordered while a clock was ahead. The ledger accepts none of its \
                 results before {}.",
                text::format_time(issued)
            ));
            return Some(explanation.next("once the job has ended, run the same command again"));
        }
        if self.is_over() {
            return None;
        }
        let text = match ClockProblem::of(self.nodes, self.status)? {
            ClockProblem::Others(ahead_ms) => {
                let off = direction(-ahead_ms);
                format!("The clock of this machine is {off} the clocks of other machines: set it.")
            }
            ClockProblem::Block(ahead_ms) => format!(
                "The last block is {} the clock of this machine: jobs that end before the block's \
                 time count as expired.",
                direction(ahead_ms)
            ),
        };
        Some(Explanation::new(text).next("polity doctor"))
    }

    /// What a node reported about itself that may keep it from running the order.
    pub(super) fn node_problem(&self, node: &PublicKey) -> Option<String> {
        let about = self.info(node)?.about.as_ref()?;
        if about.engine != self.detail.order.payload.engine && !self.has_common_engine() {
            let version = &about.version;
            return Some(format!("it has version {version} and a different engine"));
        }
        let off = about.ahead_ms.unsigned_abs() > DRIFT_MS + about.within_ms;
        off.then(|| format!("its clock is {} this one", direction(about.ahead_ms)))
    }

    pub(super) fn info(&self, node: &PublicKey) -> Option<&NodeInfo> {
        self.nodes.iter().find(|info| info.node == *node)
    }
}

/// What this machine's clock differs from by more than [`DRIFT_MS`]. The value says how far the
/// other clock is ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockProblem {
    /// The median clock of the other machines.
    Others(i64),
    /// The time of the last block, in a network of several owners. With a single owner the next
    /// block takes its time from this clock.
    Block(i64),
}

impl ClockProblem {
    pub(crate) fn of(nodes: &[NodeInfo], status: &Status) -> Option<Self> {
        let mut offsets: Vec<_> = nodes.iter().filter_map(|node| node.about.as_ref()).collect();
        offsets.retain(|about| about.within_ms < DRIFT_MS);
        offsets.sort_by_key(|about| about.ahead_ms);
        let median = offsets.get(offsets.len() / 2).map(|about| about.ahead_ms);
        let block = i64::try_from(status.head_time.since_ms(status.clock)).unwrap_or(i64::MAX);
        let far = |ms: &i64| ms.unsigned_abs() > DRIFT_MS;
        let several = nodes.iter().any(|node| node.owner != status.owner);
        let block = Some(block).filter(|ms| several && far(ms)).map(Self::Block);
        median.filter(far).map(Self::Others).or(block)
    }
}

/// Formats a difference between clocks: `2 h ahead of`, `12.0 s behind`.
pub(crate) fn direction(ahead_ms: i64) -> String {
    let by = text::format_duration(Duration::from_millis(ahead_ms.unsigned_abs()));
    if ahead_ms < 0 { format!("{by} behind") } else { format!("{by} ahead of") }
}
