//! Networks that services offer. A host names each slot with an offer in the catalog, for as long as its
//! instance is healthy.

use super::life::PreparedInstance;
use crate::Services;
use catalog::{CheckedRecord, EntryKey};
use futures::{StreamExt, stream};
use identity::PublicKey;
use node_catalog::PendingWrite;
use node_core::restrictions::Restrictions;
use protocol::port::Presence;
use protocol::{
    catalog::{Entry, EntryType},
    service::{
        InstanceId,
        message::{HostRequest, Origin},
    },
};
use std::{cmp::Reverse, time::Duration};

/// The maximum number of peers in an answer, and of entries that are tried for it.
const PEERS: usize = 16;
const ENTRIES: usize = 1_024;
/// Nodes that are asked if this one knows no peer.
const ASKED_NODES: usize = 3;
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A slot that offers a network.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Peer {
    pub(super) node: PublicKey,
    pub(super) instance: InstanceId,
    pub(super) slot: String,
}

impl Peer {
    fn name(&self, network: &str) -> String {
        let InstanceId { owner, service, epoch } = self.instance;
        format!(".networks/{network}/{owner}/{service}/{epoch}/{}", self.slot)
    }

    fn of(record: &CheckedRecord) -> Option<Self> {
        let [_, _, owner, service, epoch, slot] =
            record.key.name.as_str().split('/').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let instance = InstanceId {
            owner: owner.parse().ok()?,
            service: service.parse().ok()?,
            epoch: epoch.parse().ok()?,
        };
        Some(Self { node: record.writer, instance, slot: slot.into() })
    }

    pub(super) fn request(&self) -> HostRequest {
        HostRequest::Connect {
            instance: self.instance,
            slot: self.slot.clone(),
            from: Origin::Peer,
        }
    }
}

impl Services {
    fn named_peers(&self, network: &str) -> anyhow::Result<Vec<Peer>> {
        let page = self.catalog.lock().search(
            &format!("prefix=.networks/{network}/").parse()?,
            None,
            ENTRIES,
        );
        Ok(page.entries.iter().filter_map(|record| Peer::of(record)).collect())
    }

    async fn write_offer(
        &self,
        network: &str,
        peer: &Peer,
        entry: Option<Entry>,
    ) -> anyhow::Result<()> {
        let key = EntryKey {
            owner: self.catalog.owner()?,
            name: peer.name(network).parse()?,
            version: None,
        };
        self.catalog.write(PendingWrite::new(key, entry)).await?;
        Ok(())
    }
}

impl PreparedInstance {
    fn offers(&self) -> Vec<(&str, Peer)> {
        let peer = |slot: &String| Peer {
            node: self.services.me(),
            instance: self.hosted.id,
            slot: slot.clone(),
        };
        self.service
            .slots
            .iter()
            .filter_map(|(name, slot)| Some((slot.offers.as_deref()?, peer(name))))
            .collect()
    }

    pub(super) async fn announce_offers(&self) {
        let services = &self.services;
        let entry = Entry { entry_type: EntryType::Service, ..Entry::default() };
        for (network, peer) in self.offers() {
            let announce = async {
                // A node that was killed could not withdraw its offers.
                let is_stale = |it: &Peer| {
                    it.node == peer.node && services.host.instance(&it.instance).is_err()
                };
                for stale in services.named_peers(network)?.into_iter().filter(is_stale) {
                    services.write_offer(network, &stale, None).await?;
                }
                services.write_offer(network, &peer, Some(entry.clone())).await
            };
            if let Err(error) = announce.await {
                self.hosted
                    .note(None, format!("the network {network} cannot be offered: {error:#}"));
            }
        }
    }

    pub(super) async fn withdraw_offers(&self) {
        for (network, peer) in self.offers() {
            let is_named = self.services.named_peers(network).is_ok_and(|all| all.contains(&peer));
            if is_named && let Err(error) = self.services.write_offer(network, &peer, None).await {
                tracing::warn!(network, %error, "the offer of an ended instance stays in the catalog");
            }
        }
    }

    /// Other instances that offer a network, and accept a connection now. The most trusted come first.
    pub(super) async fn find_peers(&self, network: &str) -> anyhow::Result<Vec<Peer>> {
        let known = self.living_peers(network).await?;
        if !known.is_empty() {
            return Ok(known);
        }
        self.services.catalog.reconcile_with_some(ASKED_NODES).await;
        self.living_peers(network).await
    }

    async fn living_peers(&self, network: &str) -> anyhow::Result<Vec<Peer>> {
        let services = &self.services;
        let mut named = by_trust(services.named_peers(network)?, &services.context.restrictions);
        named.retain(|it| {
            it.instance != self.hosted.id
                && services.home().chain.admits(&it.node)
                && services.context.poll_presence(&it.node) != Presence::Offline
        });
        let probe = |peer: Peer| async move {
            let opened =
                tokio::time::timeout(PROBE_TIMEOUT, services.open(peer.node, peer.request())).await;
            matches!(opened, Ok(Ok(_))).then_some(peer)
        };
        Ok(stream::iter(named)
            .map(probe)
            .buffered(4 * PEERS)
            .filter_map(std::future::ready)
            .take(PEERS)
            .collect()
            .await)
    }
}

/// Drops the excluded peers, and puts the most trusted first. The host and the owner of an instance
/// can both change what it does, so the less trusted of the two counts.
fn by_trust(mut peers: Vec<Peer>, restrictions: &Restrictions) -> Vec<Peer> {
    let treatments = |peer: &Peer| [peer.node, peer.instance.owner].map(|it| restrictions.of(&it));
    peers.retain(|peer| !treatments(peer).iter().any(|it| it.is_excluded));
    peers.sort_by_cached_key(|peer| {
        let [host, owner] = treatments(peer);
        Reverse(host.preference.min(owner.preference))
    });
    peers
}

#[cfg(test)]
mod tests {
    use super::{Peer, by_trust};
    use identity::PublicKey;
    use node_core::restrictions::{Restrictions, Treatment};
    use protocol::service::InstanceId;

    #[test]
    fn peers_are_ordered_by_the_less_trusted_of_host_and_owner() {
        let [best, good, unknown, suspect, banned] =
            [1, 2, 3, 4, 5].map(|byte| PublicKey([byte; 32]));
        let preferred = |preference| Treatment { preference, ..Treatment::default() };
        let restrictions = Restrictions::default();
        let treatments = [
            (best, preferred(20)),
            (good, preferred(10)),
            (suspect, preferred(-10)),
            (banned, Treatment { is_excluded: true, ..preferred(30) }),
        ];
        restrictions.set(treatments.into());
        let peer = |(node, owner): (PublicKey, PublicKey)| Peer {
            node,
            instance: InstanceId { owner, service: 1, epoch: 1 },
            slot: "http".into(),
        };
        let named = [
            (suspect, best),
            (banned, best),
            (unknown, unknown),
            (best, good),
            (best, banned),
            (best, best),
        ];
        let expected = [(best, best), (best, good), (unknown, unknown), (suspect, best)];
        assert_eq!(by_trust(named.map(peer).into(), &restrictions), expected.map(peer));
    }
}
