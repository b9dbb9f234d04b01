//! Asks workers about replicas that they have not answered, while this node leads. Messages that
//! were lost are sent again, and a worker that still runs a replica, or prepares its program, keeps
//! its lease.

use super::{
    Home, HomeError, resume_panic,
    workers::{ProbeReply, Replica},
};
use identity::PublicKey;
use protocol::{JobId, ReplicaProgress, Time, limits};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use work::{Input, Work};

/// Pause between two checks for unanswered replicas.
const CHECK_MS: u64 = 500;
/// How long a replica may go without an answer before this node asks about it.
const UNANSWERED_MS: u64 = 1_500;
/// Time between two heartbeats of a node in the replicated log: less than the shortest lease.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// Time before the same messages are sent to a node again: it may be busy, and its answer on the
/// way.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// Pause before a node that did not answer is asked again. The pause doubles each time, up to the
/// maximum.
const RETRY_MS: u64 = 100;
const RETRY_MAX_MS: u64 = 1_000;
/// Pause before the members of the cluster are asked again whether they can read heartbeats.
const MEMBERS_MS: u64 = 5_000;

/// When this node last acted for another one.
#[derive(Clone, Copy, Default)]
struct LastSent {
    /// When a heartbeat of the node went into the replicated log.
    heartbeat: Option<Instant>,
    /// When messages were sent to the node again.
    resend: Option<Instant>,
}

impl Home {
    /// Asks nodes about the replicas that they have not answered, as long as this node leads.
    pub(super) async fn check_progress(self) -> Result<(), HomeError> {
        let mut checks: JoinSet<Result<(PublicKey, LastSent), HomeError>> = JoinSet::new();
        let (mut in_progress, mut sent) = (BTreeSet::new(), BTreeMap::new());
        loop {
            self.clock.pause(CHECK_MS).await;
            let now = self.clock.now();
            while let Some(ended) = checks.try_join_next() {
                let (node, last_sent) = ended.map_err(resume_panic)??;
                in_progress.remove(&node);
                sent.insert(node, last_sent);
            }
            let until = Time(now.0.saturating_sub(UNANSWERED_MS));
            let (unanswered, _) = self.cluster.read_local(|work| work.unanswered(until));
            sent.retain(|node, _| unanswered.contains_key(node));
            for (node, mut replicas) in unanswered {
                if in_progress.insert(node) {
                    replicas.truncate(limits::PROGRESS_REPLICAS);
                    let last_sent = sent.get(&node).copied().unwrap_or_default();
                    checks.spawn(self.clone().check_node(node, replicas, last_sent));
                }
            }
        }
    }

    /// Asks one node for its progress. Sends messages again for replicas that it does not know, and
    /// submits a heartbeat for those that it runs or prepares.
    async fn check_node(
        self,
        node: PublicKey,
        replicas: Vec<Replica>,
        mut last_sent: LastSent,
    ) -> Result<(PublicKey, LastSent), HomeError> {
        let mut preparing = None;
        let (unknown, running) = match self.workers.request_progress(node, &replicas).await {
            ProbeReply::Progress(all) => {
                let (mut unknown, mut running) = (Vec::new(), Vec::new());
                for (replica, progress) in replicas.into_iter().zip(all) {
                    match progress {
                        ReplicaProgress::AtWork => running.push(replica),
                        ReplicaProgress::Preparing => preparing = Some(replica.0),
                        ReplicaProgress::Unknown | ReplicaProgress::Done => unknown.push(replica),
                    }
                }
                (unknown, running)
            }
            // A node of an earlier version cannot report its progress. It gets all messages again
            // at intervals.
            ProbeReply::Alive => (replicas.clone(), replicas),
            ProbeReply::NoReply => (Vec::new(), Vec::new()),
        };
        let is_due =
            |last_sent: Option<Instant>, pause| last_sent.is_none_or(|at| at.elapsed() >= pause);
        if !unknown.is_empty() && is_due(last_sent.resend, RESEND_INTERVAL) {
            self.resend_messages(node, &unknown).await;
            last_sent.resend = Some(Instant::now());
        }
        let at_work = preparing.is_some() || !running.is_empty();
        if at_work && is_due(last_sent.heartbeat, HEARTBEAT_INTERVAL) {
            if let Some(job) = preparing {
                self.submit_sign_of_life(node, job).await?;
            }
            if !running.is_empty() {
                self.submit_heartbeat(node, running).await?;
            }
            last_sent.heartbeat = Some(Instant::now());
        }
        Ok((node, last_sent))
    }

    /// Sends the messages about these replicas again: the node never got them, or its answer was
    /// lost.
    async fn resend_messages(&self, node: PublicKey, replicas: &[Replica]) {
        let replicas: Vec<_> = replicas.iter().map(|(job, task, _)| (*job, *task)).collect();
        let (messages, _) =
            self.cluster.read_local(|work| work.messages_to_resend(&node, &replicas));
        for message in messages {
            self.workers.send(node, message).await;
        }
    }

    async fn submit_heartbeat(
        &self,
        node: PublicKey,
        replicas: Vec<Replica>,
    ) -> Result<(), HomeError> {
        let (reads, _) = self.cluster.read_local(Work::reads_heartbeats);
        match replicas.first() {
            // Members of earlier versions cannot read heartbeats.
            Some((job, ..)) if !reads => self.submit_sign_of_life(node, *job).await,
            _ => Ok(self.submit_input_as_leader(Input::Heartbeat { node, replicas }).await?),
        }
    }

    /// Renews the leases of a node. Unlike a heartbeat, this does not limit how long it may take for
    /// the tasks that it has now.
    async fn submit_sign_of_life(&self, node: PublicKey, job: JobId) -> Result<(), HomeError> {
        let input = Input::NoResult { node, job, replicas: Vec::new() };
        Ok(self.submit_input_as_leader(input).await?)
    }

    /// Submits the first heartbeat once every member of the cluster can read heartbeats. `work`
    /// uses them from then on.
    pub(super) async fn enable_heartbeats(self) -> Result<(), HomeError> {
        let me = self.key.public();
        while !self.cluster.read_local(Work::reads_heartbeats).0 {
            let members = self.cluster.status().members;
            let others = members.iter().map(|member| member.node).filter(|node| *node != me);
            let requests = others.map(|node| self.workers.request_progress(node, &[]));
            let replies = futures::future::join_all(requests).await;
            if replies.iter().all(|reply| matches!(reply, ProbeReply::Progress(_))) {
                let replicas = Vec::new();
                self.submit_input_as_leader(Input::Heartbeat { node: me, replicas }).await?;
            }
            // This pauses also after the input: if this node has lost the lead meanwhile, the input
            // was not submitted.
            self.clock.pause(MEMBERS_MS).await;
        }
        // A leader's task that ends would be started again.
        std::future::pending().await
    }

    pub(super) async fn wait_until_reachable(&self, node: PublicKey) {
        let mut pause_ms = RETRY_MS;
        while !self.workers.responds(node).await {
            self.clock.pause(pause_ms).await;
            pause_ms = (2 * pause_ms).min(RETRY_MAX_MS);
        }
    }
}
