//! A node that loses a random tenth of all messages between homes and workers.

use node_core::messenger::MessageLoss;
use std::{
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

const ONE_IN: u64 = 10;

pub(super) fn random_loss() -> MessageLoss {
    let (random, count) = (RandomState::new(), AtomicU64::new(0));
    Arc::new(move |kind| {
        let drops = random.hash_one(count.fetch_add(1, Ordering::Relaxed)).is_multiple_of(ONE_IN);
        if drops {
            tracing::debug!(?kind, "dropped a message on purpose");
        }
        drops
    })
}
