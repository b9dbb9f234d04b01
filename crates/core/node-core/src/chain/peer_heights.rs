//! Tracks the heights that validators report and certificates prove, to tell whether this node is
//! behind.

use api::LedgerSync;
use identity::PublicKey;
use protocol::{Certificate, Height};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
    time::Instant,
};

/// The heights of the last final blocks, as validators report them and certificates prove them.
pub struct PeerHeights {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    validators: BTreeSet<PublicKey>,
    /// Height of the last final block on this node.
    head: Height,
    /// Height of the highest block with a known certificate.
    certified: Height,
    reports: BTreeMap<PublicKey, Report>,
    /// Since when this node got no block although others have more.
    behind_since: Option<Instant>,
    /// The last height at which this node sent a valid transaction, and when it first did so there.
    pending: Option<(Height, Instant)>,
    /// The last height at which the validators were found to have certified another block.
    fork: Option<Height>,
}

/// The report of a validator.
#[derive(Clone, Copy)]
struct Report {
    height: Height,
    /// Blocks that this node had and the validator lacked, at the time of the report.
    lacked: u64,
}

impl PeerHeights {
    pub(super) fn new(validators: &[PublicKey], head: Height) -> Self {
        let validators = validators.iter().copied().collect();
        Self { state: Mutex::new(State { validators, head, ..State::default() }) }
    }

    /// Counts the reports of these validators from now on.
    pub(super) fn set_validators(&self, validators: &[PublicKey]) {
        let mut state = self.lock();
        state.validators = validators.iter().copied().collect();
        let State { validators, reports, .. } = &mut *state;
        reports.retain(|validator, _| validators.contains(validator));
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        let before = state.head;
        change(&mut state);
        state.behind_since = match self.tip_in(&state) > state.head {
            true if state.head > before => Some(Instant::now()),
            true => state.behind_since.or_else(|| Some(Instant::now())),
            false => None,
        };
    }

    /// Updates the height of this node.
    pub(super) fn set_head(&self, head: Height) {
        self.update(|state| state.head = head);
    }

    /// Records that this node sends a transaction which is valid after the block at `tip`.
    pub fn expect_block_after(&self, tip: Height) {
        let mut state = self.lock();
        if state.pending.is_none_or(|(earlier, _)| earlier < tip) {
            state.pending = Some((tip, Instant::now()));
        }
    }

    /// Records the height that a peer reports; only validators count.
    pub(crate) fn report(&self, peer: PublicKey, height: Height) {
        self.update(|state| {
            if state.validators.contains(&peer) {
                let lacked = state.head.0.saturating_sub(height.0);
                state.reports.insert(peer, Report { height, lacked });
            }
        });
    }

    /// Records that a certificate proves a final block at this height.
    pub(crate) fn report_certified(&self, height: Height) {
        self.update(|state| state.certified = state.certified.max(height));
    }

    /// Records that the validators certified another block at this height. True if that is news.
    pub(super) fn report_fork(&self, height: Height) -> bool {
        self.lock().fork.replace(height) != Some(height)
    }

    /// Whether any validator reports more blocks than this node has, which is reason enough to ask
    /// for them.
    pub(crate) fn are_ahead(&self) -> bool {
        let state = self.lock();
        let highest = state.reports.values().map(|report| report.height).max();
        highest.max(Some(state.certified)) > Some(state.head)
    }

    /// The highest known final height. At least one of the validators that report it is honest.
    fn tip_in(&self, state: &State) -> Height {
        let mut heights: Vec<_> = state.reports.values().map(|report| report.height).collect();
        heights.sort_unstable_by(|a, b| b.cmp(a));
        let validators = state.validators.len();
        let faults = Certificate::tolerated_faults(validators);
        let reported = heights.get(faults).copied().unwrap_or_default();
        reported.max(state.certified).max(state.head)
    }

    /// The height of the last final block of the polity, as far as this node knows.
    pub fn tip(&self) -> Height {
        self.tip_in(&self.lock())
    }

    /// The validators that last reported fewer blocks than this node has, and how many they lack.
    pub fn all_behind(&self) -> BTreeMap<PublicKey, u64> {
        let state = self.lock();
        let behind = state.reports.iter().filter(|(_, report)| report.height < state.head);
        behind.map(|(peer, report)| (*peer, state.head.0 - report.height.0)).collect()
    }

    /// The synchronisation status for users.
    pub fn sync_status(&self, connected: &BTreeSet<PublicKey>) -> LedgerSync {
        let state = self.lock();
        let behind = |(peer, report): (&PublicKey, &Report)| {
            (report.lacked > LedgerSync::IN_TRANSIT_BLOCKS && connected.contains(peer))
                .then_some((*peer, report.lacked))
        };
        let ms = |since: Instant| u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        let pending = state.pending.filter(|(tip, _)| *tip >= state.head);
        LedgerSync {
            pending_ms: pending.map_or(0, |(_, since)| ms(since)),
            tip: self.tip_in(&state),
            forked: state.fork == Some(state.head),
            waiting_ms: state.behind_since.map_or(0, ms),
            lagging: state.reports.iter().filter_map(behind).collect(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds the lock on the heights")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::SecretKey;

    fn key(n: u8) -> PublicKey {
        SecretKey::from_seed([n; 32]).public()
    }

    fn peer_heights(head: u64) -> PeerHeights {
        PeerHeights::new(&[1, 2, 3, 4].map(key), Height(head))
    }

    #[test]
    fn one_faulty_validator_cannot_make_a_node_look_behind() {
        let heights = peer_heights(10);
        heights.report(key(2), Height(u64::MAX));
        heights.report(key(9), Height(u64::MAX));
        heights.report(key(3), Height(10));
        assert_eq!(heights.sync_status(&BTreeSet::new()).tip, Height(10));
        assert!(heights.are_ahead(), "the node still asks for these blocks");
        heights.report(key(3), Height(17));
        assert_eq!(heights.sync_status(&BTreeSet::new()).tip, Height(17));
        heights.report_certified(Height(20));
        assert_eq!(heights.sync_status(&BTreeSet::new()).tip, Height(20));
    }

    #[test]
    fn a_validator_that_lacks_many_blocks_is_listed_while_it_is_connected() {
        let heights = peer_heights(500);
        heights.report(key(2), Height(490));
        heights.report(key(3), Height(143));
        let connected = [key(2), key(3)].into();
        assert_eq!(heights.sync_status(&connected).lagging, [(key(3), 357)].into());
        assert!(heights.sync_status(&BTreeSet::new()).lagging.is_empty());
        heights.set_head(Height(501));
        heights.report(key(3), Height(501));
        assert!(heights.sync_status(&connected).lagging.is_empty());
        heights.report(key(3), Height(143));
        heights.set_validators(&[1, 2, 4].map(key));
        assert!(heights.sync_status(&connected).lagging.is_empty(), "it is no longer a validator");
    }
}
