//! Reports the status of this node, and the other nodes that it knows.

use super::reach;
use crate::api_service::{
    ApiService,
    members::{disputes, owner},
};
use api::{
    NodeInfo, Status, Totals,
    request::list::{GetLoadHistory, GetMetrics, GetStatus, ListNodes},
};
use futures::FutureExt;
use identity::PublicKey;
use node_core::{RoutesTo, engine_settings::engine_fingerprint, peer_info_cache::PATIENCE};
use protocol::port::Streams;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, GetStatus {}, _| api.survey_status().map(Ok).boxed());
    routes.on_sync(|api, GetLoadHistory {}, _| Ok(api.load_history.hours(api.home().clock.now())));
    routes.on(|api, GetMetrics {}, _| api.render_metrics().map(Ok).boxed());
    routes.on(|api, ListNodes { dial }, _| api.list_nodes(dial.unwrap_or(true)).map(Ok).boxed());
}

impl ApiService {
    async fn survey_status(&self) -> Status {
        self.context.survey_parties().await;
        // This reads the local state, because a node has a status also while its cluster has no
        // leader.
        let totals = self.home().cluster.read_if_attached(work::Work::totals);
        self.current_status(totals)
    }

    pub(crate) fn current_status(&self, totals: Totals) -> Status {
        let ledger = self.home().chain.ledger();
        let roster = ledger.roster();
        let genesis = self.home().chain.genesis();
        let me = self.me();
        let connected = self.connected_nodes();
        let parties: BTreeSet<_> =
            connected.iter().filter_map(|node| roster.party_of_node(node)).collect();
        let lost = self.context.objects.peer_info.lost_lately();
        let mut earlier_parties = parties.clone();
        earlier_parties.extend(lost.iter().filter_map(|node| roster.party_of_node(node)));
        // The loss of a single party says nothing about this node's link.
        let is_cut_off = parties.len() == 1 && earlier_parties.len() > 2;
        let owner = roster.owner_of(&me);
        // Requests that need the key say why it cannot be read.
        let configured_owner = || {
            let key = self.context.data.owner_key().ok()??.public();
            Some(ledger.owner_of_key(&key).unwrap_or(key))
        };
        let mut sync = self.home().chain.peer_heights().sync_status(&connected);
        sync.lagging.extend(self.validators_yet_to_agree());
        Status {
            node: me,
            owner: owner.or_else(configured_owner).unwrap_or(me),
            network: ledger.network(),
            network_name: genesis.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_string(),
            addresses: self.context.network.addresses().iter().map(ToString::to_string).collect(),
            validator: ledger.validators().contains(&me),
            admitted: owner.is_some(),
            exclusion: api::Exclusion::of(&me, roster),
            validators: u32::try_from(ledger.validators().len()).unwrap_or(u32::MAX),
            height: ledger.tip().height,
            head_time: ledger.tip().time,
            clock: self.home().clock.now(),
            peers: u32::try_from(self.home().streams.peers().len()).unwrap_or(u32::MAX),
            parties: u32::try_from(parties.len()).unwrap_or(u32::MAX),
            parties_before_outage: u32::try_from(earlier_parties.len()).ok().filter(|_| is_cut_off),
            fingerprint: engine_fingerprint(),
            job_lifetime_ms: ledger.params().job_lifetime_ms,
            distinct: ledger.params().distinct,
            heartbeat_ms: ledger.params().heartbeat_ms,
            reserve_bytes: self.reserve_bytes,
            totals,
            sync,
            uptime_ms: u64::try_from(self.started.elapsed().as_millis()).ok(),
            reachability: reach::of_this_node(&self.context.network),
            owner_keys: owner
                .filter(|_| ledger.allows_key_changes())
                .map(|owner| owner::keys_of(&ledger, owner)),
            ledger_recovery: self.home().chain.recovery_to_report(),
            kernel_engine: Some(self.home().kernel_engine()),
            script_engine: Some(self.home().script_engine()),
        }
    }

    async fn render_metrics(&self) -> String {
        let of_capabilities: String = self.capabilities.iter().map(|it| it.metrics()).collect();
        let (mut traffic, name) =
            (node_core::metrics::MetricsText::default(), "polity_received_bytes_total");
        traffic.header(name, "Bytes from other nodes since this node started", "counter");
        traffic.line(name, &[], self.context.network.received_bytes());
        self.home().render_metrics().await
            + &traffic.into_string()
            + &self.quorum_metrics()
            + &of_capabilities
    }

    pub(crate) async fn list_nodes(&self, dial: bool) -> Vec<NodeInfo> {
        if dial {
            self.context.survey_all().await;
            let outdated = self.peer_info.compared_before_jump(self.home().clock.now());
            let _late = tokio::time::timeout(PATIENCE, self.peer_info.refresh(outdated)).await;
        }
        let outdated = self.peer_info.compared_before_jump(self.home().clock.now());
        let (ledger, connected) = (self.home().chain.ledger(), self.connected_nodes());
        let (nodes, _) =
            self.home().cluster.read_local(|work| admitted_nodes(&ledger, work, &connected));
        let addresses_of = |node: &PublicKey| {
            if *node == self.me() {
                return self.context.network.addresses().iter().map(ToString::to_string).collect();
            }
            self.context.network.addresses_of(node)
        };
        let measured = |node: &PublicKey| {
            let own_profile = self.own_profiles.profile(node).map(|signed| (signed.payload, 0));
            own_profile.or_else(|| {
                let info = self.peer_info.of(node)?;
                Some((info.profile?, info.rtt_ms))
            })
        };
        let neighbours = self.context.network.neighbours();
        let with_peer_details = |info: NodeInfo| {
            let node = &info.node;
            let (reach, relay) = reach::of_peer(&self.context.network, node);
            NodeInfo {
                addresses: addresses_of(node),
                reach,
                relay,
                about: self
                    .peer_info
                    .of(node)
                    .map(|info| info.about)
                    .filter(|_| !outdated.contains(node)),
                features: match *node == self.me() {
                    true => Some(self.services.features()),
                    false => self.peer_info.of(node).and_then(|info| info.features),
                },
                profile: measured(node).map(|(profile, _)| profile),
                rtt_ms: measured(node).map(|(_, rtt_ms)| rtt_ms),
                location: self.context.network.location_of(node),
                neighbour: neighbours.contains(node),
                ..info
            }
        };
        nodes.into_iter().map(with_peer_details).collect()
    }
}

/// All admitted nodes, with what the ledger and the queue know about them.
pub(crate) fn admitted_nodes(
    ledger: &ledger::Ledger,
    work: &work::Work,
    connected: &BTreeSet<PublicKey>,
) -> Vec<NodeInfo> {
    let roster = ledger.roster();
    let mut loads: BTreeMap<_, _> = work.nodes().map(|view| (view.node, view.load)).collect();
    roster
        .nodes()
        .map(|(node, record)| (node, record, roster.party_of_node(node).unwrap_or(*node)))
        .map(|(node, record, party)| NodeInfo {
            node: *node,
            owner: record.owner,
            owner_name: disputes::owner_name(ledger, &record.owner),
            party,
            barred_until: roster.node_barred_until(node),
            lost: disputes::lost_rights(ledger, &record.owner),
            validator: ledger.validators().contains(node),
            connected: connected.contains(node),
            addresses: Vec::new(),
            reach: None,
            relay: None,
            about: None,
            features: None,
            profile: None,
            rtt_ms: None,
            location: None,
            neighbour: false,
            load: loads.remove(node),
        })
        .collect()
}
