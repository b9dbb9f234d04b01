//! Asks workers about replicas that they have not answered, while this node leads. Messages that
//! were lost are sent again, and a worker that still runs a replica, or waits for its files, keeps
//! its lease. The replicas of a silent worker go to other nodes.

use super::{
    Home, HomeError,
    lease::{Actions, Lease},
    resume_panic,
    workers::{ProbeReply, Replica},
};
use identity::PublicKey;
use protocol::{JobId, Time, limits, port::Hold};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};
use tokio::task::JoinSet;
use work::{Input, Work};

/// Pause between two checks for unanswered replicas.
const CHECK_MS: u64 = 500;
/// How long a replica may go without an answer before this node asks about it.
const UNANSWERED_MS: u64 = 1_500;
/// Pause before the members of the cluster are asked again whether they can read heartbeats.
const MEMBERS_MS: u64 = 5_000;

impl Home {
    /// Asks nodes about the replicas that they have not answered, as long as this node leads.
    pub(super) async fn check_progress(self) -> Result<(), HomeError> {
        let mut checks: JoinSet<Result<(PublicKey, Lease), HomeError>> = JoinSet::new();
        let mut in_progress = BTreeSet::new();
        let mut leases = BTreeMap::new();
        let mut holds = BTreeMap::new();
        let mut applied = self.cluster.watch_applied();
        loop {
            applied.mark_unchanged();
            let watches_nothing = checks.is_empty() && leases.is_empty() && holds.is_empty();
            let is_idle =
                watches_nothing && self.cluster.read_local(Work::nodes_with_replicas).0.is_empty();
            if is_idle && applied.changed().await.is_err() {
                return Ok(());
            }
            self.clock.pause(CHECK_MS).await;
            self.hold_busy_workers(&mut holds);
            while let Some(ended) = checks.try_join_next() {
                let (node, lease) = ended.map_err(resume_panic)??;
                in_progress.remove(&node);
                leases.insert(node, lease);
            }
            let until = Time(self.clock.now().0.saturating_sub(UNANSWERED_MS));
            let (unanswered, _) = self.cluster.read_local(|work| work.unanswered(until));
            leases.retain(|node, lease| unanswered.contains_key(node) && !lease.has_expired());
            let now = Instant::now();
            for (node, mut replicas) in unanswered {
                let is_due = leases.get(&node).is_none_or(|lease| lease.needs_probe(now));
                if is_due && in_progress.insert(node) {
                    replicas.truncate(limits::PROGRESS_REPLICAS);
                    let lease = leases.remove(&node).unwrap_or_else(|| Lease::new(now));
                    checks.spawn(self.clone().check_node(node, replicas, lease));
                }
            }
        }
    }

    /// Stays connected to the nodes that have replicas, so that the loss of one is noticed at once.
    fn hold_busy_workers(&self, holds: &mut BTreeMap<PublicKey, Hold>) {
        let (busy, _) = self.cluster.read_local(Work::nodes_with_replicas);
        holds.retain(|node, _| busy.contains(node));
        for node in busy.into_iter().filter(|node| !self.is_local(node)) {
            holds.entry(node).or_insert_with(|| self.streams.hold(node));
        }
    }

    /// Asks one node for its progress, and acts on the reply.
    async fn check_node(
        self,
        node: PublicKey,
        replicas: Vec<Replica>,
        mut lease: Lease,
    ) -> Result<(PublicKey, Lease), HomeError> {
        let reply = self.workers.request_progress(node, &replicas).await;
        lease.waits_for_tier = self.waits_for_tier(node, &reply).await;
        let Actions { mut resend, heartbeat, preparing, renew } =
            lease.update(replicas, &reply, Instant::now());
        resend.extend(concurrency::lock(&self.excused).remove(&node).unwrap_or_default());
        if !resend.is_empty() {
            self.resend_messages(node, &resend).await;
        }
        if let Some(job) = renew {
            self.submit_sign_of_life(node, job).await?;
        }
        if !preparing.is_empty() {
            let reads = self.store.reads_for_peers() + self.private.reads_for_peers();
            let is_uploading =
                lease.reads_for_peers.replace(reads).is_some_and(|last| last != reads);
            self.submit_preparing(node, preparing, is_uploading).await?;
        }
        if !heartbeat.is_empty() {
            self.submit_heartbeat(node, heartbeat).await?;
        }
        if lease.has_expired() {
            self.report_gone(node).await?;
        }
        Ok((node, lease))
    }

    /// Reports a node as gone, so that its short tasks go to others. [`Self::watch_peers`] reports
    /// it as connected once it answers.
    async fn report_gone(&self, node: PublicKey) -> Result<(), HomeError> {
        tracing::warn!(node = %node.short(),
            "a node does not answer; others take over unless it returns");
        let gone = match self.cluster.read_local(Work::reads_heartbeats).0 {
            true => Input::Gone(node),
            false => Input::Disconnected(node),
        };
        Ok(self.submit_input_as_leader(gone).await?)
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

    async fn submit_preparing(
        &self,
        node: PublicKey,
        replicas: Vec<Replica>,
        is_uploading: bool,
    ) -> Result<(), HomeError> {
        let (is_readable, _) = self.cluster.read_local(Work::has_wide_area_rules);
        if !is_readable && let Some((job, ..)) = replicas.first() {
            return self.submit_sign_of_life(node, *job).await;
        }
        Ok(self.submit_input_as_leader(Input::Preparing { node, replicas, is_uploading }).await?)
    }

    /// Renews the leases of a node. Unlike a heartbeat, this does not limit how long it may take
    /// for the tasks that it has now.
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
}
