//! Shares the slow TPM among parties: each has one request at the TPM, and then pauses.

use concurrency::lock;
use identity::PublicKey;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Mutex as AsyncMutex, OwnedMutexGuard},
    time::Instant,
};

const MAX_REQUESTS_OF_PARTY: usize = 4;
/// A party pauses for as long as its request took, within these bounds.
const MIN_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(3);

/// When each party of the roster may use the TPM again.
#[derive(Default)]
pub(super) struct PartyTurns(Mutex<BTreeMap<PublicKey, Arc<AsyncMutex<Instant>>>>);

/// Dropping it begins the pause.
pub(super) struct PartyTurn {
    next: OwnedMutexGuard<Instant>,
    began: Instant,
}

impl PartyTurns {
    /// `None` at once if the party has too many requests under way.
    pub(super) async fn wait(&self, party: PublicKey) -> Option<PartyTurn> {
        let queue =
            lock(&self.0).entry(party).or_insert_with(|| Arc::new(Instant::now().into())).clone();
        // The map has one reference, and each request another.
        if Arc::strong_count(&queue) > 1 + MAX_REQUESTS_OF_PARTY {
            return None;
        }
        let next = queue.lock_owned().await;
        tokio::time::sleep_until(*next).await;
        Some(PartyTurn { next, began: Instant::now() })
    }
}

impl Drop for PartyTurn {
    fn drop(&mut self) {
        *self.next = Instant::now() + self.began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_party_with_many_requests_is_slowed_and_refused_and_delays_no_other() {
        let (turns, start) = (&PartyTurns::default(), Instant::now());
        let request = |party| async move {
            let turn = turns.wait(PublicKey([party; 32])).await?;
            tokio::time::sleep(Duration::from_secs(1)).await;
            Some((turn.began - start).as_secs())
        };
        let began = futures::future::join_all([1, 1, 1, 1, 1, 2].map(request)).await;
        assert_eq!(began, [Some(0), Some(2), Some(4), Some(6), None, Some(0)]);
    }
}
