//! Gets blobs from a peer other than their source, to spare the source's link. The detour ends
//! when the source would be much faster, so a slow or lying peer costs little.

use super::{FetchError, arrivals::Arrivals, peer::Peer, request::request};
use identity::PublicKey;
use objects::Cid;
use std::{pin::pin, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// A detour may take this many times as long as a request to the source, because the other peer
/// may have to get the blobs first.
const MAX_SLOWDOWN: u32 = 4;
const MIN_PATIENCE: Duration = Duration::from_secs(3);
/// While the source sends other blobs, giving up gains little, so a detour gets this much more.
const BUSY_SOURCE_PATIENCE: Duration = Duration::from_secs(60);
/// The pause before a peer is asked again doubles from the first to the second.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(320);

pub(super) struct Detour<'a> {
    pub(super) source: &'a Peer,
    pub(super) arrivals: &'a Arrivals<'a>,
    pub(super) is_bulk: bool,
    /// Whether the source says that the blobs are on their way to the other peer.
    pub(super) is_referral: bool,
}

impl Detour<'_> {
    /// The blobs that the peer does not deliver stay missing.
    pub(super) async fn ask(&self, peer: PublicKey, wants: &[Cid]) -> Result<(), FetchError> {
        let peer = self.arrivals.fetcher.inner.peer(peer);
        // Excludes the waits for a slot, during which the peer sends other blobs.
        let mut spent = Duration::ZERO;
        let mut pause = MIN_PAUSE;
        loop {
            let slot = peer.slot(self.is_bulk).await;
            let start = Instant::now();
            let mut requesting = pin!(request(slot, wants, false, self.arrivals));
            let reply = loop {
                if self.gives_up(&peer, spent + start.elapsed()) {
                    return Ok(());
                }
                if let Ok(reply) = timeout(MAX_PAUSE, &mut requesting).await {
                    break reply?;
                }
            };
            self.arrivals.keep(reply.blobs).await?;
            if let Some(error) = reply.failure {
                tracing::debug!(peer = %peer.key.short(), %error, "a peer does not pass blobs on");
                peer.set_avoided(true);
                return Ok(());
            }
            if !self.is_referral || self.arrivals.missing(wants).is_empty() {
                return Ok(());
            }
            sleep(pause).await;
            pause = MAX_PAUSE.min(2 * pause);
            spent += start.elapsed();
        }
    }

    fn gives_up(&self, peer: &Peer, spent: Duration) -> bool {
        let source_time = self.source.bulk_time();
        let mut patience = MIN_PATIENCE.max(MAX_SLOWDOWN * source_time.unwrap_or_default());
        if self.source.is_sending_bulk() {
            patience += BUSY_SOURCE_PATIENCE;
        }
        if spent < patience {
            return peer.avoided_until().is_some();
        }
        tracing::debug!(peer = %peer.key.short(), ?spent, ?source_time, "a detour takes too long");
        // Avoid the peer only if the source's speed is known. The next request measures it.
        if source_time.is_some() {
            peer.set_avoided(true);
        }
        true
    }
}
