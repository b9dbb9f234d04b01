//! Tells capabilities and requests which nodes are online, whether they are connected or not.

use super::NodeContext;
use crate::peer_info_cache::PATIENCE;
use identity::PublicKey;
use protocol::{Verification, port::Presence};
use std::{collections::BTreeSet, time::Duration};

/// [`NodeContext::survey_parties`] stops at this many. An order that needs more surveys all nodes.
const ENOUGH_PARTIES: usize = 5;
/// It also dials this many further parties without waiting, so a client that polls eventually sees
/// them all.
const FURTHER_PARTIES: usize = 4;
/// Nearly every command waits for that survey, so it is short.
const PARTIES_PATIENCE: Duration = Duration::from_secs(1);

impl NodeContext {
    /// The admitted nodes outside of this process.
    pub fn remote_nodes(&self) -> Vec<PublicKey> {
        let ledger = self.home.chain.ledger();
        let nodes = ledger.roster().nodes().map(|(node, _)| *node);
        nodes.filter(|node| *node != self.me() && !self.home.is_local(node)).collect()
    }

    /// This node, and those that are connected or have answered lately.
    pub fn online_nodes(&self) -> BTreeSet<PublicKey> {
        let (streams, peer_info) = (self.home.streams.as_ref(), &self.objects.peer_info);
        let mut nodes = self.remote_nodes();
        nodes.retain(|node| peer_info.presence(streams, node) == Presence::Online);
        nodes.into_iter().chain(streams.peers()).chain([self.me()]).collect()
    }

    /// What is known of a node now. An unconnected one is dialled in the background from time to
    /// time, so a caller that asks again learns of changes.
    pub fn poll_presence(&self, node: &PublicKey) -> Presence {
        let (streams, peer_info) = (self.home.streams.as_ref(), &self.objects.peer_info);
        if streams.presence(node) == Presence::Unknown {
            peer_info.request_if_due(streams, *node);
        }
        peer_info.presence(streams, node)
    }

    /// Whether a node was online at the last contact, for metrics. This never waits, and dials an
    /// unconnected node only when that contact is some minutes old.
    pub fn seems_online(&self, node: &PublicKey) -> bool {
        let (streams, peer_info) = (self.home.streams.as_ref(), &self.objects.peer_info);
        match peer_info.presence(streams, node) {
            Presence::Online => true,
            Presence::Offline => false,
            Presence::Unknown => {
                peer_info.request_if_due(streams, *node);
                !peer_info.has_failed(node)
            }
        }
    }

    /// Brings the presence and the descriptions of all nodes up to date.
    pub async fn survey_all(&self) {
        let streams = self.home.streams.as_ref();
        self.objects.peer_info.survey(streams, self.remote_nodes(), PATIENCE).await;
    }

    /// Brings the presence of these nodes up to date.
    pub async fn survey(&self, mut nodes: Vec<PublicKey>) {
        let streams = self.home.streams.as_ref();
        nodes.retain(|node| streams.presence(node) == Presence::Unknown);
        self.objects.peer_info.survey(streams, nodes, PATIENCE).await;
    }

    /// As [`Self::survey`], before a decision: trusts no earlier contact, and waits for every dial.
    pub async fn confirm_presence(&self, mut nodes: Vec<PublicKey>) {
        nodes.retain(|node| self.home.streams.presence(node) != Presence::Online);
        self.objects.peer_info.refresh(nodes).await;
    }

    /// Finds out whether enough parties are online for an order.
    pub async fn survey_for(&self, asked: Option<Verification>) {
        match asked {
            Some(asked) if usize::from(asked.k) > ENOUGH_PARTIES => self.survey_all().await,
            _ => self.survey_parties().await,
        }
    }

    /// Dials a few nodes if the connected ones are of too few parties for common orders.
    pub async fn survey_parties(&self) {
        let (streams, peer_info) = (self.home.streams.as_ref(), &self.objects.peer_info);
        let ledger = self.home.chain.ledger();
        let party = |node: &PublicKey| ledger.roster().party_of_node(node);
        let mut parties: BTreeSet<_> =
            streams.peers().iter().chain([&self.me()]).filter_map(party).collect();
        let (nodes, mut others): (Vec<_>, Vec<_>) =
            self.remote_nodes().into_iter().partition(|node| {
                parties.len() < ENOUGH_PARTIES
                    && !peer_info.has_failed(node)
                    && streams.presence(node) == Presence::Unknown
                    && party(node).is_some_and(|party| parties.insert(party))
            });
        // No command waits for nodes that were offline. A later one sees those that are back.
        parties.extend(self.online_nodes().iter().filter_map(party));
        others.sort_by_key(|node| peer_info.has_failed(node));
        others
            .into_iter()
            .filter(|node| party(node).is_some_and(|party| !parties.contains(&party)))
            .filter_map(|node| peer_info.request_if_due(streams, node))
            .take(FURTHER_PARTIES)
            .for_each(drop);
        peer_info.survey(streams, nodes, PARTIES_PATIENCE).await;
    }
}
