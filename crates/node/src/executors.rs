//! Further executors in this process. For the ledger, each one is a separate node of the same
//! owner.
//!
//! Each has its own key and signs its own statements, and every replica of each one really runs.
//! They share engine, store and chain, and they use no network between each other.

use anyhow::Context;
use client::data::DataDir;
use futures::{FutureExt, StreamExt, future, stream};
use identity::{PublicKey, SecretKey};
use node_core::{
    chain::{Chain, Submit},
    join,
};
use protocol::port::{
    Answer, Clock, Events, Hold, Incoming, Offence, PeerEvent, Presence, Protocol, Stream,
    StreamError, Streams,
};
use std::sync::Arc;

/// The keys of the further executors. Missing keys are created.
///
/// # Errors
/// If a key file cannot be used or created.
pub(crate) fn keys(data: &DataDir, executors: u8) -> anyhow::Result<Vec<SecretKey>> {
    (2..=executors)
        .map(|number| {
            let mut entropy = [0; 32];
            getrandom::fill(&mut entropy).context("no randomness")?;
            Ok(data.executor_key_or_new(number, entropy)?)
        })
        .collect()
}

/// Has the owner invite the executors that are not admitted yet, as machines of its own.
///
/// # Errors
/// If an executor can never be admitted.
pub(crate) async fn admit(
    keys: &[SecretKey],
    owner: Option<&SecretKey>,
    chain: &Chain,
    clock: &dyn Clock,
    streams: &Arc<dyn Streams>,
    submit: &Submit,
) -> anyhow::Result<()> {
    let ledger = chain.ledger();
    let roster = ledger.roster();
    let is_new = |key: &&SecretKey| {
        let key = key.public();
        roster.node(&key).or(roster.removed_node(&key)).is_none()
    };
    let missing: Vec<_> = keys.iter().filter(is_new).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let owner = owner.context(
        "additional executors need the owner's key, and owner.key is not here; remove \
         'executors' from config.toml",
    )?;
    let record = ledger.owner_of_key(&owner.public()).and_then(|owner| roster.owner(&owner));
    let name = record.map(|record| record.name.clone());
    let name = name.context("the owner is not admitted yet, so its executors cannot join")?;
    let mut admissions = Vec::with_capacity(missing.len());
    for key in missing {
        let line = join::invite_own(chain, clock, owner)?;
        let admission = join::admission(&line, None, key, name.clone())?;
        admissions.push(join::join(chain, clock, streams, submit, admission));
    }
    future::try_join_all(admissions).await?;
    Ok(())
}

/// The network as the home sees it: executors of this process are peers that are always connected.
/// Messages to them go through [`node_core::messenger::Messenger`].
pub(crate) struct LoopbackStreams {
    pub(crate) network: Arc<dyn Streams>,
    pub(crate) executors: Vec<PublicKey>,
}

impl Streams for LoopbackStreams {
    fn me(&self) -> PublicKey {
        self.network.me()
    }

    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>> {
        if self.executors.contains(&peer) {
            return future::ready(Err(StreamError::Unsupported(peer, protocol))).boxed();
        }
        self.network.open(peer, protocol)
    }

    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError> {
        self.network.accept(protocol)
    }

    fn peers(&self) -> Vec<PublicKey> {
        self.executors.iter().copied().chain(self.network.peers()).collect()
    }

    fn neighbours(&self) -> Vec<PublicKey> {
        self.network.neighbours()
    }

    fn presence(&self, peer: &PublicKey) -> Presence {
        if self.executors.contains(peer) { Presence::Online } else { self.network.presence(peer) }
    }

    fn connect(&self, peer: PublicKey) -> Answer<'static, bool> {
        if self.executors.contains(&peer) {
            return future::ready(true).boxed();
        }
        self.network.connect(peer)
    }

    fn hold(&self, peer: PublicKey) -> Hold {
        if self.executors.contains(&peer) { Hold::default() } else { self.network.hold(peer) }
    }

    fn events(&self) -> Events<PeerEvent> {
        let connected: Vec<_> = self.executors.iter().copied().map(PeerEvent::Up).collect();
        stream::iter(connected).chain(self.network.events()).boxed()
    }

    fn share_subnet(&self, one: &PublicKey, other: &PublicKey) -> bool {
        self.network.share_subnet(one, other)
    }

    fn location_of(&self, node: &PublicKey) -> Option<PublicKey> {
        self.network.location_of(node)
    }

    fn know(&self, peer: PublicKey, addresses: Vec<String>) {
        self.network.know(peer, addresses);
    }

    fn penalise(&self, peer: PublicKey, offence: Offence) {
        if self.executors.contains(&peer) {
            // The offender is this program itself.
            tracing::error!(
                peer = %peer.short(), ?offence,
                "an executor of this node violates the protocol"
            );
        } else {
            self.network.penalise(peer, offence);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim::streams::Mesh;

    fn key(n: u8) -> PublicKey {
        SecretKey::from_seed([n; 32]).public()
    }

    #[tokio::test]
    async fn executors_of_this_process_are_always_connected_peers() {
        let mesh = Mesh::new();
        let network: Arc<dyn Streams> = mesh.node(key(1));
        mesh.node(key(9));
        let streams = LoopbackStreams { network, executors: vec![key(2), key(3)] };
        assert_eq!(streams.me(), key(1));
        assert_eq!(streams.peers(), [key(2), key(3), key(9)]);
        assert_eq!(streams.neighbours(), [key(9)]);
        assert_eq!(streams.presence(&key(2)), Presence::Online);
        assert!(streams.connect(key(2)).await);
        let events: Vec<_> = streams.events().take(3).collect().await;
        assert_eq!(events, [key(2), key(3), key(9)].map(PeerEvent::Up));
        // Messages to executors go through memory, so opening a stream to one fails at once.
        let opened = streams.open(key(2), Protocol("/polity/test/1")).await;
        assert!(matches!(opened, Err(StreamError::Unsupported(peer, _)) if peer == key(2)));
    }

    #[test]
    fn keys_are_made_once() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::at(dir.path());
        let public = |keys: Vec<SecretKey>| keys.iter().map(SecretKey::public).collect::<Vec<_>>();
        let two = public(keys(&data, 3).unwrap());
        assert_eq!(two.len(), 2);
        assert_eq!(public(keys(&data, 3).unwrap()), two);
        assert_eq!(public(keys(&data, 4).unwrap())[..2], two[..]);
        assert!(keys(&data, 1).unwrap().is_empty());
    }
}
