//! Answers the API requests of this node's owner. The `match` in [`answer`] shows where.

mod add_tasks;
mod answer;
mod attestations;
mod cluster;
mod commands;
mod compilations;
mod devices;
pub(crate) mod disputes;
mod evidence;
mod final_tx;
pub(crate) mod finished_job;
mod flows;
mod interpreters;
pub(crate) mod jobs;
mod keyed_orders;
mod listed_tables;
pub(crate) mod live_job;
mod live_view;
mod maintenance;
mod names;
mod object_store;
mod order_job;
mod owner;
mod placement;
mod programs;
mod reach;
mod recovery;
mod results;
mod services;
mod signers;
mod validators;

pub(crate) use interpreters::StoredInterpreters;
pub(crate) use keyed_orders::KeyedOrders;
pub(crate) use order_job::table_block;
pub(crate) use programs::CheckedPrograms;

use crate::{
    catalog::CatalogService,
    chain::RecoveryExchange,
    fleet::Fleet,
    flows::{Flows, describe},
    home::{Home, blob_error, unavailable},
    job_events::Missed,
    join,
    maintenance::Maintenance,
    measure::OwnProfiles,
    peer_info_cache::PeerInfoCache,
};
use api::{
    ApiError, Code, FinalBlock, GrantToken, JobEvents, JoinLine, KnownPeer, NodeApi, NodeInfo,
    PlacedTx, Reply, Status, Submission, Totals, path, request::Caller,
};
use bytes::Bytes;
use client::data::DataDir;
use futures::{FutureExt, StreamExt, TryStreamExt};
use identity::{Digest, PublicKey, SecretKey};
use network::Network;
use objects::Cid;
use protocol::{Block, Distinct, Height, InvitationKind, JobId, port::Blobs};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// The node as the gateway sees it.
pub(crate) struct ApiService {
    pub(crate) home: Home,
    pub(crate) network: Network,
    /// Has the key of the owner, which a command can replace while the node runs.
    pub(crate) data: DataDir,
    pub(crate) recovery: RecoveryExchange,
    pub(crate) fingerprint: Digest,
    /// What peers report about themselves.
    pub(crate) peer_info: PeerInfoCache,
    /// What this node measured about itself.
    pub(crate) own_profiles: OwnProfiles,
    /// Free space that the store leaves for the journals, in bytes.
    pub(crate) reserve_bytes: u64,
    pub(crate) started: Instant,
    /// Orders whose clients may ask again.
    pub(crate) keyed_orders: KeyedOrders,
    pub(crate) checked_programs: CheckedPrograms,
    pub(crate) interpreters: StoredInterpreters,
    /// Maintains the object store, and fetches objects that are missing in it.
    pub(crate) maintenance: Maintenance,
    pub(crate) flows: Flows,
    pub(crate) services: crate::services::Services,
    pub(crate) fleet: Fleet,
    pub(crate) catalog: CatalogService,
}

impl ApiService {
    fn me(&self) -> PublicKey {
        self.home.key.public()
    }

    fn connected_nodes(&self) -> BTreeSet<PublicKey> {
        let mut connected: BTreeSet<_> = self.home.streams.peers().into_iter().collect();
        connected.insert(self.me());
        connected
    }

    async fn fetch_block(&self, cid: Cid) -> Result<Bytes, ApiError> {
        self.maintenance.block(cid).await.map_err(object_unavailable)
    }

    async fn fetch_blocks(&self, cids: Vec<Cid>) -> Result<Vec<Bytes>, ApiError> {
        if cids.is_empty() {
            return Ok(Vec::new());
        }
        let wanted = cids.clone();
        let here = self.home.store.get_some(cids, path::BLOBS_BYTES).await.map_err(blob_error)?;
        let blocks: Vec<Bytes> = here.into_iter().map_while(|block| block).collect();
        if blocks.is_empty() {
            return Ok(vec![
                self.maintenance.fetch_first(&wanted).await.map_err(object_unavailable)?,
            ]);
        }
        Ok(blocks)
    }

    fn current_status(&self, totals: Totals) -> Status {
        let ledger = self.home.chain.ledger();
        let roster = ledger.roster();
        let genesis = self.home.chain.genesis();
        let me = self.me();
        let connected = self.connected_nodes();
        let parties: BTreeSet<_> =
            connected.iter().filter_map(|node| roster.party_of_node(node)).collect();
        let owner = roster.node(&me).map(|record| record.owner);
        // Requests that need the key say why it cannot be read.
        let configured_owner = || {
            let key = self.data.owner_key().ok()??.public();
            Some(ledger.owner_of_key(&key).unwrap_or(key))
        };
        let mut sync = self.home.chain.peer_heights().sync_status(&connected);
        sync.lagging.extend(self.validators_yet_to_agree());
        Status {
            node: me,
            owner: owner.or_else(configured_owner).unwrap_or(me),
            network: ledger.network(),
            network_name: genesis.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_string(),
            addresses: self.network.addresses().iter().map(ToString::to_string).collect(),
            validator: ledger.validators().contains(&me),
            admitted: owner.is_some(),
            validators: u32::try_from(ledger.validators().len()).unwrap_or(u32::MAX),
            height: ledger.tip().height,
            head_time: ledger.tip().time,
            clock: self.home.clock.now(),
            peers: u32::try_from(connected.len() - 1).unwrap_or(u32::MAX),
            parties: u32::try_from(parties.len()).unwrap_or(u32::MAX),
            fingerprint: self.fingerprint,
            job_lifetime_ms: ledger.params().job_lifetime_ms,
            distinct: ledger.params().distinct,
            heartbeat_ms: ledger.params().heartbeat_ms,
            reserve_bytes: self.reserve_bytes,
            totals,
            sync,
            uptime_ms: u64::try_from(self.started.elapsed().as_millis()).ok(),
            reachability: reach::of_this_node(&self.network),
            owner_keys: owner
                .filter(|_| ledger.allows_key_changes())
                .map(|owner| owner::keys_of(&ledger, owner)),
            ledger_recovery: self.home.chain.recovery_to_report(),
        }
    }

    async fn render_metrics(&self) -> String {
        let home = &self.home;
        let counts = |work: &work::Work| (work.totals(), work.counts().copies);
        let ((totals, copies), _) = home.cluster.read_local(counts);
        let store = home.store.status().await.ok();
        let now = home.clock.now();
        let flows = |work: &work::Work| {
            work.flows().map(|(name, flow)| describe(work, name, flow, now)).collect::<Vec<_>>()
        };
        let flows = crate::metrics::flows::render(&home.cluster.read_local(flows).0);
        let peers = home.streams.peers().len();
        home.metrics.render((&totals, copies), store, (&home.chain, now), peers) + &flows
    }

    fn list_nodes(&self) -> Vec<NodeInfo> {
        let (ledger, connected) = (self.home.chain.ledger(), self.connected_nodes());
        let (nodes, _) =
            self.home.cluster.read_local(|work| admitted_nodes(&ledger, work, &connected));
        let addresses_of = |node: &PublicKey| {
            if *node == self.me() {
                return self.network.addresses().iter().map(ToString::to_string).collect();
            }
            self.network.addresses_of(node)
        };
        let measured = |node: &PublicKey| {
            let own_profile = self.own_profiles.profile(node).map(|signed| (signed.payload, 0));
            own_profile.or_else(|| {
                let info = self.peer_info.of(node)?;
                Some((info.profile?, info.rtt_ms))
            })
        };
        let with_peer_details = |info: NodeInfo| {
            let node = &info.node;
            let (reach, relay) = reach::of_peer(&self.network, node);
            NodeInfo {
                addresses: addresses_of(node),
                reach,
                relay,
                about: self.peer_info.of(node).map(|info| info.about),
                profile: measured(node).map(|(profile, _)| profile),
                rtt_ms: measured(node).map(|(_, rtt_ms)| rtt_ms),
                ..info
            }
        };
        nodes.into_iter().map(with_peer_details).collect()
    }

    async fn final_block(&self, height: Height) -> Result<FinalBlock, ApiError> {
        let chain = &self.home.chain;
        if height == Height(0) {
            let header = ledger::Ledger::genesis(chain.genesis()).tip().clone();
            return Ok(FinalBlock { block: Block { header, txs: Vec::new() }, finality: None });
        }
        if height < chain.first_block() {
            return Err(self.pruned(&format!("block {height}")));
        }
        let found = chain.block(height).await.map_err(internal)?;
        let (block, _) = found.ok_or_else(|| {
            let head = *chain.head().borrow();
            ApiError::new(Code::NotFound, format!("there is no block {height}; the last is {head}"))
                .next("see the last one with: polity ledger head")
        })?;
        let finality = chain.finality(height).await.map_err(internal)?;
        Ok(FinalBlock { block, finality })
    }

    /// The error for something that is in none of the blocks that this node has kept.
    fn pruned(&self, what: &str) -> ApiError {
        let first = self.home.chain.first_block();
        let message =
            format!("this node keeps the blocks from {first} on, and does not have {what}");
        ApiError::new(Code::NotFound, message)
            .next("ask on a node with archive = true under [chain] in its config.toml")
    }

    async fn find_tx(&self, digest: Digest) -> Result<PlacedTx, ApiError> {
        let found = self.home.chain.find(&digest).await.map_err(internal)?;
        let (block, index) = found.ok_or_else(|| match self.home.chain.first_block() {
            Height(1) => {
                ApiError::new(Code::NotFound, format!("no final transaction is named {digest}"))
            }
            _ => self.pruned(&format!("a transaction named {digest}")),
        })?;
        let height = block.header.height;
        let tx = block
            .txs
            .into_iter()
            .nth(index)
            .expect("the chain found the transaction at this index");
        Ok(PlacedTx { height, index: u32::try_from(index).unwrap_or(u32::MAX), tx })
    }

    fn create_invitation(
        &self,
        kind: InvitationKind,
        lifetime_ms: u64,
    ) -> Result<JoinLine, ApiError> {
        let chain = &self.home.chain;
        let ((_, sponsor), ledger) = (self.owner_key()?, chain.ledger());
        let is_background_polity = ledger.params().distinct == Distinct::Nodes;
        if is_background_polity
            && (kind == InvitationKind::Owner || self.network.addresses().is_empty())
        {
            let message = "nobody can join the polity of the node in the background: it is this \
                           machine's alone, and listens nowhere";
            return Err(ApiError::new(Code::Refused, message)
                .next("found one with others, see: polity found --help"));
        }
        let longest = ledger.params().invitation_lifetime_ms;
        if lifetime_ms == 0 || lifetime_ms > longest {
            return Err(lifetime_too_long(longest));
        }
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)
            .map_err(|error| ApiError::new(Code::Internal, format!("no randomness: {error}")))?;
        // Block time stands still while there are no new blocks. The invitation must not last too
        // long by block time either.
        let now = self.home.clock.now();
        let expires = ledger.next_time(now).after_ms(lifetime_ms);
        let expires = expires.min(ledger.tip().time.after_ms(longest));
        if expires <= now {
            let message = format!("the last block here is of {}", ledger.tip().time);
            return Err(ApiError::new(Code::Unavailable, message)
                .next("invite once this node has the newest block: polity status"));
        }
        let mut peers = vec![KnownPeer {
            node: self.me(),
            addresses: self.network.addresses().iter().map(ToString::to_string).take(8).collect(),
        }];
        // A stranger cannot reach this node over its relays, but can join with their help.
        let relays = self.network.reachability().relays.into_iter();
        peers.extend(relays.map(|node| KnownPeer {
            node,
            addresses: self.network.addresses_of(&node).into_iter().take(8).collect(),
        }));
        peers.extend(chain.genesis().founders.iter().filter(|f| f.payload.node != self.me()).map(
            |founder| KnownPeer {
                node: founder.payload.node,
                addresses: founder.payload.addresses.clone(),
            },
        ));
        let one_time = SecretKey::from_seed(seed);
        Ok(join::invite(chain, &sponsor, one_time, kind, expires, peers))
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
            owner_name: roster.owner(&record.owner).map(|o| o.name.clone()).unwrap_or_default(),
            party,
            barred_until: roster.barred_until(&party),
            lost: disputes::lost_rights(ledger, &record.owner),
            validator: ledger.validators().contains(node),
            connected: connected.contains(node),
            addresses: Vec::new(),
            reach: None,
            relay: None,
            about: None,
            profile: None,
            rtt_ms: None,
            load: loads.remove(node),
        })
        .collect()
}

fn object_unavailable(error: storage::exchange::FetchError) -> ApiError {
    ApiError::new(Code::ObjectUnavailable, error.to_string())
        .next("try again when more nodes are connected: polity node list")
}

pub(crate) fn internal(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::Internal, error.to_string()).next("look at the node's log")
}

impl NodeApi for ApiService {
    fn connect_service(
        &self,
        service: String,
        slot: Option<String>,
    ) -> api::Reply<'_, protocol::port::Stream> {
        Box::pin(async move {
            self.services.connect(&service, slot.as_deref().unwrap_or_default()).await
        })
    }

    fn submit(&self, submission: Submission) -> Reply<'_, JobEvents> {
        async move {
            let job = self.admit_and_log(submission).await?;
            self.follow_job(job).await
        }
        .boxed()
    }

    fn events(&self, job: JobId) -> Reply<'_, JobEvents> {
        self.follow_job(job).boxed()
    }

    fn changes(&self) -> Reply<'_, api::ChangeEvents> {
        std::future::ready(Ok(self.follow_changes())).boxed()
    }

    fn authenticate(&self, token: &GrantToken) -> Result<Caller, ApiError> {
        self.caller_of(token)
    }
}

impl ApiService {
    async fn admit_and_log(&self, submission: Submission) -> Result<JobId, ApiError> {
        let (tasks, by) = (submission.order.payload.tasks, submission.order.by);
        let job = submission.order.payload.id();
        let admitted = self.home.admit(submission).await;
        match &admitted {
            Ok(_) => tracing::info!(%job, by = %by.short(), tasks, "accepted a job"),
            Err(error) => {
                tracing::info!(%job, by = %by.short(), tasks, %error, "refused a job");
            }
        }
        admitted
    }

    /// Gives the queue an input about a job that it knows.
    async fn change_job(&self, job: JobId, input: work::Input) -> Result<(), ApiError> {
        if let jobs::FoundJob::Finished(_) = self.find_job(job).await? {
            return Err(ApiError::new(Code::NotFound, format!("the job {job} has ended already"))
                .next(format!("see how: polity job describe {job}")));
        }
        self.home.submit_input_with_timeout(input).await.map_err(unavailable)
    }

    async fn follow_job(&self, job: JobId) -> Result<JobEvents, ApiError> {
        let job_events = &self.home.job_events;
        job_events.restored().await;
        if let Some(events) = job_events.subscribe(&job) {
            return Ok(events.map_err(missed_events).boxed());
        }
        Ok(match self.past_events(job).await? {
            Some(told) => futures::stream::iter(told.into_iter().map(Ok)).boxed(),
            None => job_events.follow(&job).map_err(missed_events).boxed(),
        })
    }
}

/// A second request gets the events from the receipt.
fn missed_events(Missed: Missed) -> ApiError {
    ApiError::new(Code::Cut, "this member of the cluster was behind while the job ended; ask again")
}

/// The requested lifetime of an invitation is 0, or longer than the genesis allows.
fn lifetime_too_long(longest_ms: u64) -> ApiError {
    // Rounded down, so that the suggested lifetime is accepted.
    let (number, unit, short) = match longest_ms {
        86_400_000.. => (longest_ms / 86_400_000, "day", "d"),
        3_600_000.. => (longest_ms / 3_600_000, "hour", "h"),
        _ => (longest_ms, "ms", "ms"),
    };
    let plural = if number == 1 || unit == "ms" { "" } else { "s" };
    let message = format!("an invitation is valid for {number} {unit}{plural} at most here");
    ApiError::new(Code::Refused, message)
        .next(format!("type: polity invite --lifetime {number}{short}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_lifetime_is_shown_as_it_is_typed() {
        for (longest_ms, info, typed) in [
            (604_800_000, "7 days", "--lifetime 7d"),
            (90_000_000, "1 day at most", "--lifetime 1d"),
            (7_200_000, "2 hours", "--lifetime 2h"),
            (1_500, "1500 ms", "--lifetime 1500ms"),
        ] {
            let error = lifetime_too_long(longest_ms);
            assert!(error.message.contains(info), "{}", error.message);
            assert!(error.next.unwrap().ends_with(typed), "{typed}");
        }
    }
}
