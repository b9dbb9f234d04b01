//! Sealed orders: the block that holds each of them, until it expires.

use crate::{
    jobs::key,
    trie::{Expires, Trie},
};
use identity::Digest;
use protocol::{Height, Job, JobId, Time};
use serde::{Deserialize, Serialize};

/// A sealed order on the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PlacedOrder {
    height: Height,
    expires: Time,
}

impl Expires for PlacedOrder {
    fn expires(&self) -> Time {
        self.expires
    }
}

/// Sealed orders that have not expired. About 250 bytes each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Orders {
    placed: Trie<PlacedOrder>,
    /// Height of the last block that holds a sealed order.
    last: Height,
}

impl Orders {
    /// Counts the orders one by one.
    pub(crate) fn count(&self) -> usize {
        self.placed.iter().count()
    }

    /// Height of the block that holds an order.
    pub(crate) fn height(&self, job: &JobId) -> Option<Height> {
        self.placed.get(&key(job)).map(|placed| placed.height)
    }

    /// The blocks whose beacons draw the orders.
    pub(crate) fn draws(&self) -> impl Iterator<Item = Height> {
        self.placed.iter().map(|(_, placed)| placed.height.next())
    }

    pub(crate) fn place(&mut self, id: &JobId, job: &Job, height: Height) {
        self.placed.insert(key(id), PlacedOrder { height, expires: job.expires });
        self.last = height;
    }

    /// Whether an order waits for the beacon of the block after `tip`.
    pub(crate) fn is_waiting(&self, tip: Height) -> bool {
        tip > Height(0) && self.last == tip
    }

    /// Drops orders that expired before `time`.
    pub(crate) fn prune(&mut self, time: Time) {
        self.placed.prune(time);
    }

    /// A digest of the whole content.
    pub(crate) fn root(&self) -> Digest {
        self.placed.root()
    }
}
