//! Which recoveries of the ledger this node follows: only those that its owner has agreed to.
//!
//! A validator that has agreed to a recovery stops voting before it gives out its signature. Enough
//! signatures therefore leave the old validators without a quorum, also if the lost ones return.

use super::{Chain, ChainError};
use identity::{Digest, canonical};
use protocol::{Header, Recovery};
use std::collections::BTreeSet;
use tokio::sync::watch;

/// Key of the last agreed recovery in the journal.
pub(super) const AGREED: &str = "recovery";

/// What this node knows about recoveries beyond its ledger.
#[derive(Default)]
pub struct RecoveryState {
    /// The last one that the owner has agreed to with a command.
    pub(super) agreed: Option<Recovery>,
    /// The ids that the invitation or the options of this start name.
    agreed_at_start: BTreeSet<Digest>,
    /// Whether a consensus engine runs, or is about to.
    pub(super) is_voting: bool,
    /// Whether a peer has sent a recovery that this node does not follow.
    pub(super) needs_survey: bool,
    /// The first one that peers reported when they were last asked.
    pub(super) reported: Option<Digest>,
}

impl RecoveryState {
    pub(super) fn new(agreed: Option<Recovery>) -> Self {
        Self { agreed, ..Self::default() }
    }
}

impl Chain {
    /// Lets this node follow recoveries that other nodes have gone through.
    pub fn accept_recoveries(&self, ids: impl IntoIterator<Item = Digest>) {
        self.0.recovery.send_modify(|state| state.agreed_at_start.extend(ids));
    }

    /// Stores that the owner agrees to a recovery, and waits until this node no longer votes.
    pub(super) async fn store_agreement(&self, recovery: Recovery) -> Result<(), ChainError> {
        self.0.log.set(AGREED, canonical::encode(&recovery).into()).await?;
        self.0.recovery.send_modify(|state| {
            // Those may be rivals of this one, for which a validator would wait for ever.
            state.agreed_at_start.clear();
            state.agreed = Some(recovery);
        });
        let (mut changes, mut head) = (self.recovery_changes(), self.head());
        while self.agreed_recovery().is_some() && self.0.recovery.borrow().is_voting {
            tokio::select! {
                _ = changes.changed() => {}
                _ = head.changed() => {}
            }
        }
        Ok(())
    }

    /// The recovery that the owner has agreed to, until the ledger has a block in its place.
    pub(super) fn agreed_recovery(&self) -> Option<Recovery> {
        let tip = self.ledger().tip().height;
        self.0.recovery.borrow().agreed.clone().filter(|recovery| recovery.after >= tip)
    }

    /// A recovery that this node would follow, and that its ledger has not reached yet.
    pub fn awaited_recovery(&self) -> Option<Digest> {
        self.agreed_recovery().map(|recovery| recovery.id()).or_else(|| {
            let done: BTreeSet<_> = self.ledger().recoveries().collect();
            self.0.recovery.borrow().agreed_at_start.difference(&done).next().copied()
        })
    }

    /// A recovery that the owner of this node should know about.
    pub fn recovery_to_report(&self) -> Option<Digest> {
        let (ledger, reported) = (self.ledger(), self.0.recovery.borrow().reported);
        let is_open = |id: &Digest| ledger.recoveries().all(|done| done != *id);
        reported.filter(is_open).or_else(|| self.awaited_recovery())
    }

    /// Whether the ledger may take a block: any block but that of a recovery without agreement. If
    /// it may not, the next survey asks peers for that recovery.
    pub(super) fn may_follow(&self, header: &Header) -> bool {
        let is_declined = header.recovery_id().is_some_and(|id| !self.has_agreed_to(id));
        if is_declined {
            self.0.recovery.send_modify(|state| state.needs_survey = true);
        }
        !is_declined
    }

    pub(super) fn has_agreed_to(&self, id: Digest) -> bool {
        let is_done = self.ledger().recoveries().any(|done| done == id);
        let state = self.0.recovery.borrow();
        is_done
            || state.agreed_at_start.contains(&id)
            || state.agreed.as_ref().map(Recovery::id) == Some(id)
    }

    /// Records that a consensus engine starts. False if it must not, because of a recovery.
    pub fn begin_voting(&self) -> bool {
        // In this order, an agreement at the same time either is seen here or waits for the engine.
        self.0.recovery.send_modify(|state| state.is_voting = true);
        let may_vote = self.awaited_recovery().is_none();
        if !may_vote {
            self.end_voting();
        }
        may_vote
    }

    /// Records that no consensus engine runs.
    pub fn end_voting(&self) {
        self.0.recovery.send_modify(|state| state.is_voting = false);
    }

    /// Changes with every update of [`RecoveryState`].
    pub fn recovery_changes(&self) -> watch::Receiver<RecoveryState> {
        self.0.recovery.subscribe()
    }
}
