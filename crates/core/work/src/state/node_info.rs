//! Profiles, cordons, windows and measurements of nodes.

use super::{Link, NodeClass, NodeHistory, Window, Workers, node_state::WINDOWS};
use identity::PublicKey;
use objects::Cid;
use protocol::{Profile, Time};

/// The latest speed has the weight `1 / SMOOTHING` in the moving average.
const SMOOTHING: u64 = 8;

impl Workers {
    /// Stores the profile of a node. Returns whether anything but its time has changed, or `None`
    /// if there are too many nodes to remember this one.
    pub(crate) fn set_profile(
        &mut self,
        node: PublicKey,
        profile: Box<Profile>,
        rtt_ms: Option<u32>,
    ) -> Option<bool> {
        let info = &mut self.state_for(node)?.info;
        let rtt_ms = rtt_ms.or(info.rtt_ms);
        let fresh = |before: &Profile| Profile { at: profile.at, ..before.clone() } != *profile;
        let new = rtt_ms != info.rtt_ms || info.profile.as_deref().is_none_or(fresh);
        info.profile = Some(profile);
        info.rtt_ms = rtt_ms;
        Some(new)
    }

    /// Cordons a node, or ends its cordon. Returns false if there are too many nodes to remember
    /// this one.
    pub(crate) fn set_cordon(&mut self, node: PublicKey, reason: Option<String>) -> bool {
        let Some(state) = self.state_for(node) else { return false };
        state.info.cordon = reason;
        self.forget_idle(&node);
        true
    }

    /// Replaces the maintenance windows of a node. Keeps the ones that end first, up to the limit.
    /// Returns false if there are too many nodes to remember this one.
    pub(crate) fn set_windows(
        &mut self,
        node: PublicKey,
        mut windows: Vec<Window>,
        now: Time,
    ) -> bool {
        windows.retain(|window| window.until > now && window.from < window.until);
        windows.sort_unstable_by_key(|window| (window.until, window.from));
        windows.truncate(WINDOWS);
        let Some(state) = self.state_for(node) else { return false };
        state.info.windows = windows;
        self.forget_idle(&node);
        true
    }

    /// When the next window of a node begins or ends.
    pub(crate) fn next_change(&self, node: &PublicKey, now: Time) -> Option<Time> {
        let windows = &self.state(node)?.info.windows;
        let times = windows.iter().flat_map(|window| [window.from, window.until]);
        times.filter(|at| *at > now).min()
    }

    /// Why a node is cordoned, if it is.
    pub(crate) fn cordon(&self, node: &PublicKey) -> Option<&str> {
        self.state(node)?.info.cordon.as_deref()
    }

    /// Whether a window of a node is open, or begins within a span of time.
    pub(crate) fn in_window(
        &self,
        node: &PublicKey,
        now: Time,
        span_ms: impl FnOnce() -> u64,
    ) -> bool {
        self.state(node).is_some_and(|state| state.in_window(now, span_ms))
    }

    /// Slots of all connected nodes.
    pub(crate) fn up_slots(&self) -> u64 {
        let up = self.nodes().filter(|(_, state)| state.link == Link::Up).count();
        up as u64 * u64::from(self.slots())
    }

    pub(crate) fn profile(&self, node: &PublicKey) -> Option<&Profile> {
        self.state(node)?.info.profile.as_deref()
    }

    pub(crate) fn rtt_ms(&self, node: &PublicKey) -> Option<u32> {
        self.state(node)?.info.rtt_ms
    }

    pub(crate) fn history(&self, node: &PublicKey) -> Option<&NodeHistory> {
        self.state(node).map(|state| &state.info.history)
    }

    /// `None` for unknown nodes.
    pub(crate) fn history_mut(&mut self, node: &PublicKey) -> Option<&mut NodeHistory> {
        self.state_mut(node).map(|state| &mut state.info.history)
    }

    pub(crate) fn has_run(&self, node: &PublicKey, program: &Cid) -> bool {
        self.state(node).is_some_and(|state| state.info.run.contains(program))
    }

    pub(crate) fn record_run(&mut self, node: &PublicKey, program: Cid) {
        if let Some(state) = self.state_mut(node) {
            state.record_run(program);
        }
    }

    /// Speed of a node in units of fuel per millisecond.
    pub(crate) fn fuel_ms(&self, node: &PublicKey) -> Option<u64> {
        self.state(node)?.fuel_ms()
    }

    /// Updates the average speed of a node with a measurement in units of fuel per millisecond.
    pub(crate) fn record_fuel_rate(&mut self, node: &PublicKey, fuel_ms: u64) {
        if let Some(state) = self.state_mut(node) {
            let before = state.info.seen_fuel_ms.unwrap_or(fuel_ms);
            state.info.seen_fuel_ms = Some(before - before / SMOOTHING + fuel_ms / SMOOTHING);
        }
    }

    /// The highest measured speed of any node, in units of fuel per millisecond. The speeds that
    /// nodes report count only while there is no measurement, so a false report does not make a
    /// node better than the fastest one.
    pub(crate) fn fastest(&self) -> u64 {
        let seen = self.nodes().filter_map(|(_, state)| state.info.seen_fuel_ms);
        let reported = || self.nodes().filter_map(|(_, state)| state.fuel_ms()).max();
        seen.max().or_else(reported).unwrap_or(0)
    }

    pub(crate) fn class_of(&self, node: &PublicKey) -> NodeClass {
        self.state(node).map(super::node_state::NodeState::class).unwrap_or_default()
    }

    /// The free share of a node, in thousandths.
    pub(crate) fn free_share(&self, node: &PublicKey) -> u32 {
        self.state(node).map_or(0, |state| state.free_share(self.slots()))
    }
}
