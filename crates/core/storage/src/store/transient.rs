//! Frees transient blobs (see [`protocol::transient`]) without the grace time of other content.
//!
//! It works in rounds, and uses no clock. Besides what pins and roots reach, a round spares the blobs
//! that were put since the round before, the objects whose root was read since then, and what a
//! [`Hold`] covers. Nothing of this is stored: the first round after a start frees nothing.

use super::{GcReport, MaintenanceRequest, Store, index::IndexError, pack::Tail, thread_died};
use crate::Error;
use concurrency::lock;
use objects::{Cid, Codec};
use protocol::transient::is_transient;
use std::{
    collections::{BTreeMap, HashSet},
    sync::{Arc, Mutex},
};

/// Which transient blobs are in use. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct TransientUse(Arc<Mutex<Use>>);

#[derive(Debug, Default)]
struct Use {
    has_seen_any: bool,
    /// The end of the packs when the last round began.
    tail: Option<Tail>,
    /// Roots that were read or held since then.
    recent: HashSet<Cid>,
    /// The oldest first, each with the value of `tail` at its start.
    holds: BTreeMap<u64, (Option<Tail>, Option<Cid>)>,
    next_hold: u64,
}

/// Keeps transient blobs until it is dropped; see [`Store::hold`].
#[derive(Debug)]
#[must_use]
pub struct Hold {
    of: TransientUse,
    number: u64,
}

/// A round that has begun; see [`Store::begin_round`].
#[derive(Debug)]
pub struct Round {
    /// Blobs from here on are spared.
    horizon: Tail,
    recent: HashSet<Cid>,
}

impl Store {
    /// Keeps the transient blobs below `root`, and all that are put from now on.
    pub fn hold(&self, root: Option<Cid>) -> Hold {
        let of = &self.0.shared.transient;
        let usage = &mut *lock(&of.0);
        usage.next_hold += 1;
        usage.holds.insert(usage.next_hold, (usage.tail, root));
        Hold { of: of.clone(), number: usage.next_hold }
    }

    /// Begins a round; `None` if it could free nothing. List the roots after this call, so that an
    /// object which passes from a hold to a root is covered by one of them.
    ///
    /// # Errors
    /// [`Error::Blob`].
    pub async fn begin_round(&self) -> Result<Option<Round>, Error> {
        if !lock(&self.0.shared.transient.0).has_seen_any {
            return Ok(None);
        }
        self.query(|shared| {
            let tail = shared.index.tail().map_err(IndexError::into_blob_error)?;
            let usage = &mut *lock(&shared.transient.0);
            let last = std::mem::replace(&mut usage.tail, tail);
            let horizon = usage.holds.values().next().map_or(last, |(tail, _)| *tail);
            let recent = std::mem::take(&mut usage.recent);
            Ok(horizon.map(|horizon| Round { horizon, recent }))
        })
        .await
    }

    /// Frees the transient blobs that nothing needs, and no others. It does not compact.
    ///
    /// # Errors
    /// As [`Store::gc`].
    pub async fn free_transient(
        &self,
        round: Round,
        mut roots: Vec<Cid>,
    ) -> Result<GcReport, Error> {
        roots.extend(round.recent);
        let ask = |reply| MaintenanceRequest::FreeTransient(roots, round.horizon, reply);
        self.0.maintenance.ask(ask).await.unwrap_or_else(|| Ok(thread_died()?))
    }
}

impl TransientUse {
    pub(super) fn note_put(&self, bytes: &[u8]) {
        if is_transient(bytes) {
            lock(&self.0).has_seen_any = true;
        }
    }

    pub(super) fn note_read(&self, cid: Cid, bytes: &[u8]) {
        if cid.codec() != Codec::Raw && is_transient(bytes) {
            let mut usage = lock(&self.0);
            usage.has_seen_any = true;
            usage.recent.insert(cid);
        }
    }

    /// The roots that are held, or were used since the round began.
    pub(super) fn roots(&self) -> Vec<Cid> {
        let usage = lock(&self.0);
        let held = usage.holds.values().filter_map(|(_, root)| *root);
        held.chain(usage.recent.iter().copied()).collect()
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut usage = lock(&self.of.0);
        let root = usage.holds.remove(&self.number).and_then(|(_, root)| root);
        // Without rounds, nothing would empty the set.
        if usage.has_seen_any {
            usage.recent.extend(root);
        }
    }
}
