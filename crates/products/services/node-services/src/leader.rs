//! What the leader of a cluster does for its services: it polls their hosts, and moves their records on.
//!
//! A host's lease is renewed only with assignments from a round that has seen its report. So the leader
//! never renews an instance that it has just given to another node.

use crate::{
    Services,
    own_outage::OwnOutage,
    propagate_panic,
    state_replication::{StateTask, due_tasks},
};
use anyhow::{Context, anyhow};
use api::{ApiError, Code};
use cluster::Leading;
use concurrency::lock;
use futures::future::try_join_all;
use identity::{Digest, PublicKey, canonical};
use node_core::errors::unavailable;
use protocol::port::Presence;
use protocol::service::{
    Features, InstancePath, ServiceRecord,
    message::{Assignments, HostReply, HostRequest, Poll, Report, ReportAck},
};
use snapshot::Node;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep, timeout},
};
use work::service::{HostView, advance, assignments};

/// The longest time between two rounds.
const ROUND: Duration = Duration::from_millis(250);
/// How long a host with instances, and one without, may keep a poll waiting.
const BUSY_WAIT_MS: u64 = 500;
const IDLE_WAIT_MS: u64 = 1_200;
/// A poll that takes longer is sent again.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a new leader waits for first reports, so that it chooses among all hosts.
const FIRST_REPORTS: Duration = Duration::from_secs(1);
/// How long it waits while no host at all has reported. A host first tries whether it can run boxes.
const ANY_REPORT: Duration = Duration::from_secs(20);
/// How long hosts are still polled after the last service has stopped, so that they clean up.
const LINGER: Duration = Duration::from_secs(5);
/// The pause after the state of an instance could not be taken over.
const STATE_RETRY: Duration = Duration::from_secs(1);
/// Nodes that are polled although no service runs on them or names them: the owner's, then the nearest.
const CANDIDATES: usize = 64;

/// What a poller and the rounds share about one host.
struct Link {
    last_poll: Mutex<LastPoll>,
    outgoing: watch::Sender<Option<Outgoing>>,
}

#[derive(Clone)]
struct LastPoll {
    report: Option<Arc<Report>>,
    /// When the report came, or polling began.
    time: Instant,
    /// Why a later poll has failed.
    error: Option<String>,
}

/// The records of all services, each with its name and its revision.
type Records = Vec<(String, (u64, ServiceRecord))>;

/// An instance has at most one task that accepts a snapshot, and one that spreads one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct StateTaskKey {
    service: String,
    path: InstancePath,
    is_spread: bool,
}

#[derive(Clone)]
struct Outgoing {
    revision: u64,
    digest: Digest,
    assignments: Arc<Assignments>,
    seen: Option<ReportAck>,
}

struct Leader {
    services: Services,
    node: Node,
    began: Instant,
    own_outage: OwnOutage,
    links: BTreeMap<PublicKey, (Arc<Link>, AbortHandle)>,
    reported: Arc<Notify>,
    tasks: JoinSet<()>,
    state_tasks: BTreeMap<StateTaskKey, (StateTask, AbortHandle)>,
}

impl Services {
    pub(crate) async fn lead_when_elected(self, node: Node) -> anyhow::Result<()> {
        let mut leadership = self.home().cluster.watch_leadership();
        loop {
            let leads = matches!(leadership.now(), Leading::Yes(_));
            tokio::select! {
                changed = leadership.changed() => if !changed { return Ok(()) },
                failed = self.lead(&node), if leads => return failed,
            }
        }
    }

    async fn lead(&self, node: &Node) -> anyhow::Result<()> {
        let mut changes = self.home().watch_services();
        let has_work = || {
            self.home()
                .cluster
                .read_local(|work| {
                    work.services().any(|(_, it)| it.is_active() || it.next.is_some())
                })
                .0
        };
        loop {
            while !has_work() {
                changes.changed().await?;
            }
            let mut leader = Leader {
                services: self.clone(),
                node: node.clone(),
                began: Instant::now(),
                own_outage: OwnOutage::default(),
                links: BTreeMap::new(),
                reported: Arc::default(),
                tasks: JoinSet::new(),
                state_tasks: BTreeMap::new(),
            };
            let mut last_work = Instant::now();
            while last_work.elapsed() < LINGER || !leader.state_tasks.is_empty() {
                match leader.round().await {
                    Ok(()) => {}
                    // The cluster elects a leader, and says so itself.
                    Err(error) if error.code == Code::Unavailable => {}
                    Err(error) => tracing::warn!(%error, "no lease of a service was renewed"),
                }
                last_work = if has_work() { Instant::now() } else { last_work };
                tokio::select! {
                    changed = changes.changed() => changed?,
                    () = leader.reported.notified() => {}
                    () = sleep(ROUND) => {}
                }
            }
        }
    }

    /// Polls one host for as long as this node leads.
    async fn poll(self, host: PublicKey, link: Arc<Link>, reported: Arc<Notify>) {
        let mut outgoing = link.outgoing.subscribe();
        loop {
            let last = lock(&link.last_poll).report.clone();
            let seen = last.as_deref().map(Report::ack);
            let ready = outgoing.wait_for(|it| it.as_ref().is_some_and(|it| it.seen == seen)).await;
            let Some(Outgoing { revision, digest, assignments, .. }) =
                ready.ok().and_then(|it| it.clone())
            else {
                return;
            };
            let poll = Poll {
                cluster: self.home().cluster.status().cluster.map(|id| id.0).unwrap_or_default(),
                revision,
                digest,
                wait_ms: if assignments.instances.is_empty() { IDLE_WAIT_MS } else { BUSY_WAIT_MS },
                assignments: last
                    .is_none_or(|it| it.digest != Some(digest))
                    .then(|| (*assignments).clone()),
                seen,
            };
            let outdated = async {
                drop(
                    outgoing.wait_for(|it| it.as_ref().is_some_and(|it| it.digest != digest)).await,
                )
            };
            let answer = tokio::select! {
                answer = timeout(POLL_TIMEOUT, self.ask(host, HostRequest::Poll(poll))) => answer,
                () = outdated => continue,
            };
            let report =
                answer.context("it takes too long").flatten().and_then(|answer| match answer {
                    (HostReply::Report(report), _) => Ok(Arc::new(explain_old_host(report))),
                    _ => Err(anyhow!("it broke the protocol")),
                });
            if let Err(error) = &report {
                lock(&link.last_poll).error = Some(format!("{error:#}"));
                sleep(ROUND).await;
                continue;
            }
            *lock(&link.last_poll) =
                LastPoll { report: report.ok(), time: Instant::now(), error: None };
            reported.notify_one();
            // A host that answers at once every time must not keep the leader busy.
            sleep(ROUND / 25).await;
        }
    }
}

/// The home has read each service that it assigns, so a host that meets an unknown field is too old.
fn explain_old_host(mut report: Report) -> Report {
    for (_, status) in &mut report.instances {
        if status.reason.contains(" is no service: ") && status.reason.contains("unknown field") {
            status.reason = "its polity is too old for this service; update that node".into();
        }
    }
    report
}

fn all_records(work: &work::Work) -> (u64, Records) {
    let with_revision = |(name, _): (&String, _)| Some((name.clone(), work.service(name)?.clone()));
    (work.services_revision(), work.services().filter_map(with_revision).collect())
}

impl Leader {
    async fn round(&mut self) -> Result<(), ApiError> {
        while self.tasks.try_join_next().map(propagate_panic).is_some() {}
        let cluster = self.services.home().cluster.clone();
        let ((_, records), _) = cluster.read_local(all_records);
        self.link_hosts(records.iter().map(|(_, (_, record))| record));
        let polls: BTreeMap<_, _> = self
            .links
            .iter()
            .map(|(node, (link, _))| (*node, lock(&link.last_poll).clone()))
            .collect();
        self.detect_own_outage(&polls);
        let mut hosts =
            polls.iter().filter_map(|(node, poll)| Some((*node, self.view(node, poll)?))).collect();
        let reports = polls.values().filter(|poll| poll.report.is_some()).count();
        let patience = if reports == 0 { ANY_REPORT } else { FIRST_REPORTS };
        if self.began.elapsed() >= patience || reports == polls.len() {
            self.advance_records(records, &mut hosts).await?;
        }
        // The leases rest on this node having led after the reports came.
        let (revision, records) = cluster.read(all_records).await.map_err(unavailable)?;
        if !matches!(cluster.watch_leadership().now(), Leading::Yes(_)) {
            return Ok(());
        }
        let mut assigned = self.assignments(&records, &hosts);
        for (node, (link, _)) in &self.links {
            let seen = polls[node].report.as_deref().map(Report::ack);
            link.send(revision, assigned.remove(node).unwrap_or_default(), seen);
        }
        self.start_state_tasks(&records);
        Ok(())
    }

    fn detect_own_outage(&mut self, polls: &BTreeMap<PublicKey, LastPoll>) {
        let services = &self.services;
        let own_owner = services.owner_of(&services.me());
        let reports = polls
            .iter()
            .filter(|(_, poll)| poll.report.is_some())
            .filter_map(|(node, poll)| Some((services.owner_of(node)?, poll.time)))
            .filter(|(owner, _)| Some(*owner) != own_owner);
        self.own_outage.observe(Instant::now(), reports);
    }

    async fn advance_records(
        &self,
        records: Records,
        hosts: &mut BTreeMap<PublicKey, HostView>,
    ) -> Result<(), ApiError> {
        let now = self.services.home().clock.now();
        let mut changes = Vec::new();
        for (name, (revision, record)) in &records {
            let mut next = record.clone();
            self.services.stop_if_revoked(&mut next);
            advance(&mut next, hosts, now);
            if next != *record {
                changes.push(self.services.replace(name, Some(*revision), Some(next)));
            }
        }
        try_join_all(changes).await.map(drop)
    }

    fn assignments(
        &self,
        records: &Records,
        hosts: &BTreeMap<PublicKey, HostView>,
    ) -> BTreeMap<PublicKey, Assignments> {
        let mut assigned = BTreeMap::new();
        let mut secrets = BTreeMap::new();
        // The host reports a secret that cannot be read as a missing one.
        let read = |name: &String| {
            self.services.context.data.secret(name).ok().flatten().map(|value| value.to_string())
        };
        let mut secret =
            |name: &str| secrets.entry(name.to_string()).or_insert_with_key(read).clone();
        for (name, (_, record)) in records {
            assignments(name, record, hosts, &mut secret, &mut assigned);
        }
        assigned
    }

    /// Polls the nodes that have an instance, or could get one.
    fn link_hosts<'a>(&mut self, records: impl Iterator<Item = &'a ServiceRecord>) {
        let services = &self.services;
        let me = self.services.me();
        let mut peers = services.context.remote_nodes();
        let rtt_ms =
            |peer: &PublicKey| services.peer_info.of(peer).map_or(u64::MAX, |info| info.rtt_ms);
        peers.sort_by_cached_key(|peer| {
            (
                !services.home().chain.has_same_owner(peer, &me),
                !self.links.contains_key(peer),
                rtt_ms(peer),
            )
        });
        let may_answer =
            |peer: &PublicKey| services.context.poll_presence(peer) != Presence::Offline;
        let mut wanted: BTreeSet<_> =
            peers.into_iter().filter(may_answer).take(CANDIDATES).chain([me]).collect();
        for deployment in records.flat_map(ServiceRecord::deployments) {
            wanted.extend(deployment.instances.values().filter_map(|it| Some(it.host?.node)));
            wanted.extend(&deployment.order.payload.terms.needs.nodes);
        }
        self.links
            .extract_if(.., |node, _| !wanted.contains(node))
            .for_each(|(_, (_, task))| task.abort());
        for node in wanted {
            self.links.entry(node).or_insert_with(|| {
                let link = Arc::new(Link {
                    last_poll: Mutex::new(LastPoll {
                        report: None,
                        time: Instant::now(),
                        error: None,
                    }),
                    outgoing: watch::Sender::new(None),
                });
                (
                    link.clone(),
                    self.tasks.spawn(services.clone().poll(node, link, self.reported.clone())),
                )
            });
        }
    }

    /// None for a node that was removed from the network.
    fn view(
        &self,
        node: &PublicKey,
        LastPoll { report, time, error }: &LastPoll,
    ) -> Option<HostView> {
        let home = self.services.home();
        let ledger = self.services.home().chain.ledger();
        let barred_until = ledger.roster().node_barred_until(node);
        let is_home = home.chain.has_same_owner(node, &self.services.me());
        Some(HostView {
            owner: self.services.owner_of(node)?,
            is_home,
            silent_ms: client::text::as_ms(time.elapsed()),
            is_excused: !is_home && self.own_outage.excuses(*time),
            rtt_ms: self.services.peer_info.of(node).map_or(0, |info| info.rtt_ms),
            is_excluded: barred_until.is_some_and(|until| until > home.clock.now())
                || self.services.context.restrictions.of(node).is_excluded
                || home.cluster.read_local(|work| work.is_cordoned(node)).0,
            judgement: home.cluster.read_local(|work| work.judgement(node)).0,
            capacity: report.as_ref().map(|report| report.capacity.clone()),
            features: match *node == self.services.me() {
                true => Some(self.services.features()),
                false => self
                    .services
                    .peer_info
                    .of(node)
                    .map(|info| info.features.unwrap_or_else(Features::of_old_host)),
            },
            poll_error: error.clone(),
            instances: report.iter().flat_map(|report| report.instances.iter().cloned()).collect(),
        })
    }

    /// A snapshot is taken over to its end, even if the host has made a newer one meanwhile.
    fn start_state_tasks(&mut self, records: &Records) {
        let mut due = BTreeMap::new();
        for (name, (_, record)) in records {
            for (path, task) in due_tasks(record) {
                due.insert(
                    StateTaskKey { service: name.clone(), path, is_spread: task.is_spread() },
                    task,
                );
            }
        }
        self.state_tasks.retain(|key, (task, handle)| {
            if let StateTask::Accept(old_host, _) = task
                && let Some(StateTask::Accept(host, _)) = due.get(key)
                && host != old_host
            {
                handle.abort();
            }
            !handle.is_finished()
        });
        for (key, task) in due {
            let services = self.services.clone();
            let node = self.node.clone();
            let StateTaskKey { service, path, .. } = key.clone();
            let run = async move {
                if let Err(error) = services.run_state_task(&node, &service, &path, task).await {
                    tracing::warn!(service, instance = %path, %error, "a snapshot is not safe yet");
                    sleep(STATE_RETRY).await;
                }
            };
            self.state_tasks.entry(key).or_insert_with(|| (task, self.tasks.spawn(run)));
        }
    }
}

impl Link {
    fn send(&self, revision: u64, assignments: Assignments, seen: Option<ReportAck>) {
        self.outgoing.send_modify(|outgoing| {
            let (digest, assignments) =
                match outgoing.take().filter(|last| *last.assignments == assignments) {
                    Some(last) => (last.digest, last.assignments),
                    None => (
                        Digest::of("polity assignments", &[&canonical::encode(&assignments)]),
                        Arc::new(assignments),
                    ),
                };
            *outgoing = Some(Outgoing { revision, digest, assignments, seen });
        });
    }
}
