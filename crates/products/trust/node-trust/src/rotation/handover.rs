//! Passes `owner.key` to a machine of the same owner that proves that it has an earlier key.
//!
//! Only a key that a schedule replaced counts, and only from a machine that was admitted before that.

use super::{FIRST_RETRY_MS, KeyRotation};
use anyhow::{Context, bail, ensure};
use concurrency::StreamLimits;
use identity::{PublicKey, SecretKey, Sign, Signed, canonical};
use protocol::port::{Incoming, Presence, Protocol, StreamError, read_frame, write_frame};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

const OWNER_KEY: Protocol = Protocol("/polity/owner-key/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 64, strangers: 0, per_peer: 4 };
const FRAME_BYTES: usize = 1 << 10;
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RETRY_MS: u64 = 300_000;

/// Signed by the earlier key. It names both ends, so a machine that is asked cannot use it itself.
#[derive(PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyRequest {
    from: PublicKey,
    to: PublicKey,
}

impl Sign for KeyRequest {
    const DOMAIN: &'static str = "request for the owner's key";
}

impl KeyRotation {
    pub(super) fn serve(
        self: Arc<Self>,
    ) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (chain, streams) =
            (self.context.home.chain.clone(), self.context.objects.streams.clone());
        chain.serve_peers(streams, OWNER_KEY, STREAM_LIMITS, move |incoming| {
            let keys = self.clone();
            async move { timeout(TIMEOUT, keys.hand_over(incoming)).await? }
        })
    }

    async fn hand_over(&self, Incoming { peer, mut stream }: Incoming) -> anyhow::Result<()> {
        let (home, me) = (&self.context.home, self.context.me());
        ensure!(home.chain.acts_for(&peer, &me), "it does not act for this owner");
        ensure!(self.schedule().is_some(), "the key has no schedule");
        let frame = read_frame(&mut stream, FRAME_BYTES).await?.context("no request")?;
        let request: Signed<KeyRequest> = canonical::decode(&frame, FRAME_BYTES)?;
        request.check(home.chain.network())?;
        ensure!(request.payload == KeyRequest { from: peer, to: me }, "it names other machines");
        ensure!(!home.cluster.has_removed(&peer).await?, "the cluster has removed it");
        // One state of the ledger judges both keys, so no request gets past a manual rotation.
        let (ledger, owner) = (home.chain.ledger(), self.catalog.owner()?);
        ensure!(ledger.may_follow_rotations(&peer, &request.by), "its key does not entitle it");
        let file = self.context.data.export_owner_key(ledger.present_key(&owner))?;
        write_frame(&mut stream, file.context("this machine lacks the key")?.as_bytes()).await?;
        tracing::info!(node = %peer.short(), "passed the new owner key to a machine that had the old one");
        Ok(())
    }

    pub(super) async fn follow_rotations(self: Arc<Self>) -> anyhow::Result<()> {
        let home = &self.context.home;
        let present = || self.catalog.owner().ok().map(|it| home.chain.ledger().present_key(&it));
        let (mut head, mut retry_ms) = (home.chain.head(), FIRST_RETRY_MS);
        loop {
            let seen = present();
            if let Err(error) = self.update_key().await {
                if retry_ms == MAX_RETRY_MS {
                    tracing::warn!(%error, "owner.key is outdated; see: polity doctor");
                }
                home.clock.pause(retry_ms).await;
                retry_ms = (retry_ms * 2).min(MAX_RETRY_MS);
                continue;
            }
            retry_ms = FIRST_RETRY_MS;
            while present() == seen {
                head.changed().await?;
            }
        }
    }

    /// This machine's key and the owner's present one, if it may trade the first for the second.
    fn outdated_key(&self) -> anyhow::Result<Option<(SecretKey, PublicKey)>> {
        let Ok(owner) = self.catalog.owner() else { return Ok(None) };
        let (key, ledger) = (self.context.data.owner_key()?, self.context.home.chain.ledger());
        let key = key.filter(|key| ledger.may_follow_rotations(&self.context.me(), &key.public()));
        Ok(key.map(|key| (key, ledger.present_key(&owner))))
    }

    async fn update_key(&self) -> anyhow::Result<()> {
        let Some((old, present)) = self.outdated_key()? else { return Ok(()) };
        let (chain, me) = (&self.context.home.chain, self.context.me());
        let streams = &self.context.objects.streams;
        // If the rotation takes place on this machine, it holds the lock until it has ended.
        drop(client::owner_key::lock(&self.context.data).await?);
        if self.outdated_key()?.is_none() {
            return Ok(());
        }
        let mut machines: Vec<_> = chain.ledger().roster().nodes().map(|(node, _)| *node).collect();
        machines
            .retain(|it| *it != me && !self.context.home.is_local(it) && chain.acts_for(it, &me));
        let scheduled =
            self.schedule().context("the schedule has ended; copy the key by hand")?.node;
        machines
            .sort_by_cached_key(|it| (*it != scheduled, streams.presence(it) != Presence::Online));
        for machine in machines {
            match async { timeout(TIMEOUT, self.fetch_key(machine, &old, present)).await? }.await {
                Ok(()) => return Ok(()),
                Err(error) => tracing::debug!(%machine, %error, "a machine did not give the key"),
            }
        }
        bail!("no other machine of yours has given the new key")
    }

    async fn fetch_key(
        &self,
        to: PublicKey,
        old: &SecretKey,
        present: PublicKey,
    ) -> anyhow::Result<()> {
        let request = KeyRequest { from: self.context.me(), to };
        let request = Signed::new(request, self.context.home.chain.network(), old);
        let mut stream = self.context.objects.streams.open(to, OWNER_KEY).await?;
        write_frame(&mut stream, &canonical::encode(&request)).await?;
        let file = read_frame(&mut stream, FRAME_BYTES).await?.context("it refused")?;
        let _lock = client::owner_key::lock(&self.context.data).await?;
        // The owner may have put a newer key here meanwhile.
        if self.outdated_key()?.is_some_and(|(_, wanted)| wanted == present) {
            self.context.data.import_owner_key(&file, present)?;
            tracing::info!(from = %to.short(), "this machine has the owner's new key");
        }
        Ok(())
    }
}
