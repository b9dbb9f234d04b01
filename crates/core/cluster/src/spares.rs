//! The leader keeps the number of members that hold the log: surplus spares become workers, and
//! workers replace lost spares. It stops sending the log to workers that no longer ask for it.

use crate::{
    Error, Replicated,
    admission::CONCURRENT_PROBES,
    engine::{Command, LeaderId, Member, Tags},
    log_client::LogClient,
    membership_controller::{CHECK_INTERVAL_MS, candidates, is_at_rest, silent_ms},
    role::Role,
    voters::{VoterCandidate, shared_domains},
};
use futures::future::join_all;
use identity::PublicKey;
use openraft::{ChangeMembers, async_runtime::watch::WatchReceiver};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep};

/// The pause between two passes over all workers, while no spare is missing.
const REVIEW_PAUSE: Duration = Duration::from_secs(10);
/// The maximum number of holders whose failure domains are compared with those of a spare.
const MAX_COMPARED: usize = 32;

/// Returns when the cluster ends.
pub(crate) async fn run<M: Replicated>(log_client: LogClient<M>) {
    let mut role = log_client.role.clone();
    loop {
        let now = *role.borrow_and_update();
        let lead = async {
            let Role::Leads(leader) = now else { return std::future::pending().await };
            let (next_review, silent) = (Instant::now(), BTreeSet::new());
            Spares { log_client: &log_client, leader, next_review, silent }.run().await
        };
        tokio::select! {
            biased;
            changed = role.changed() => if changed.is_err() { return },
            () = lead => {}
        }
    }
}

struct Spares<'a, M: Replicated> {
    log_client: &'a LogClient<M>,
    leader: LeaderId,
    next_review: Instant,
    /// Workers that did not answer. They are asked again after all others.
    silent: BTreeSet<PublicKey>,
}

/// The members that get the log now.
struct Replicas {
    /// The voters, and the spares that answer.
    holders: Vec<VoterCandidate>,
    lost_spares: Vec<VoterCandidate>,
    workers: Vec<VoterCandidate>,
}

impl<M: Replicated> Spares<'_, M> {
    async fn run(mut self) {
        loop {
            sleep(Duration::from_millis(CHECK_INTERVAL_MS)).await;
            if let Err(error) = self.check().await {
                tracing::info!(%error, "the spares could not be changed; the next check tries again");
            }
            let has_workers = self.log_client.state.read().workers.are_enabled();
            if !has_workers {
                tokio::select! {
                    biased;
                    () = self.log_client.wait_while_alone() => {}
                    () = sleep(REVIEW_PAUSE) => {}
                }
            }
        }
    }

    async fn check(&mut self) -> Result<(), Error> {
        let Some(replicas) = self.replicas() else { return Ok(()) };
        // A worker votes after it has taken the cluster over.
        if let Some(voter) = replicas.workers.iter().find(|it| it.votes) {
            return self.propose(Command::Spare { node: voter.key }).await;
        }
        self.release_idle_workers(&replicas.workers).await?;
        let is_review = Instant::now() >= self.next_review;
        let has_workers = self.log_client.state.read().workers.are_enabled();
        let is_missing = replicas.holders.len() < self.log_client.voter_policy.holders();
        if self.surplus_spare(&replicas).is_some() {
            if has_workers || is_review {
                self.demote_surplus().await?;
            }
        } else if is_missing || is_review {
            let is_recruiting = self.recruit(&replicas).await?;
            if is_recruiting || !is_review {
                return Ok(());
            }
            self.next_review = Instant::now() + REVIEW_PAUSE;
            self.silent.clear();
            self.remove_departed_workers().await?;
        }
        Ok(())
    }

    /// `None` during a change of members.
    fn replicas(&self) -> Option<Replicas> {
        let LogClient { engine, wire, voter_policy: policy, state, leases, .. } = self.log_client;
        let (metrics, history) = (engine.metrics().borrow_watched().clone(), &wire.member_history);
        let all = candidates(history, &metrics, Member(wire.me), policy.silence_ms);
        let (workers, others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|it| state.read().workers.has(&it.key));
        let is_new_leader = history.time_as_leader() <= Duration::from_millis(policy.replace_ms);
        let (holders, lost_spares) = others.into_iter().partition(|it| {
            let silent = silent_ms(history, &metrics, &Member(it.key));
            let answers = silent.map_or_else(|| leases.has(&it.key), |ms| ms <= policy.replace_ms);
            it.votes || is_new_leader || answers
        });
        is_at_rest(&metrics).then_some(Replicas { holders, lost_spares, workers })
    }

    async fn propose(&self, command: Command) -> Result<(), Error> {
        self.log_client.propose_command(self.leader, command).await.map(drop)
    }

    async fn release_idle_workers(&self, workers: &[VoterCandidate]) -> Result<(), Error> {
        let LogClient { engine, wire, leases, attachment, .. } = self.log_client;
        // A new leader does not know the leases of the last one.
        if workers.is_empty() || wire.member_history.time_as_leader() <= attachment.linger {
            return Ok(());
        }
        let _permit = self.log_client.begin_change().await?;
        let idle: BTreeSet<_> =
            workers.iter().filter(|it| !leases.has(&it.key)).map(|it| Member(it.key)).collect();
        if idle.is_empty() {
            return Ok(());
        }
        let changed = engine.change_membership(ChangeMembers::RemoveNodes(idle), true).await;
        changed.map(drop).map_err(|error| self.log_client.change_error(error))
    }

    /// The spare that shares the most failure domains with the other holders.
    fn most_crowded<'r>(&self, holders: &'r [VoterCandidate]) -> Option<&'r VoterCandidate> {
        holders.iter().filter(|it| !it.votes).max_by_key(|spare| {
            let others = holders.iter().filter(|it| it.key != spare.key).take(MAX_COMPARED);
            let domains = &self.log_client.voter_policy.domains;
            (shared_domains(&spare.labels, &others.collect::<Vec<_>>(), domains), !spare.ready)
        })
    }

    fn surplus_spare(&self, replicas: &Replicas) -> Option<VoterCandidate> {
        let Replicas { holders, lost_spares, .. } = replicas;
        if holders.len() + lost_spares.len() <= self.log_client.voter_policy.holders() {
            return None;
        }
        lost_spares.first().or_else(|| self.most_crowded(holders)).cloned()
    }

    async fn demote_surplus(&mut self) -> Result<(), Error> {
        let LogClient { leases, voter_policy, .. } = self.log_client;
        let probed = self.log_client.holders();
        if let Some(node) = self.log_client.outdated_member().await {
            tracing::debug!(member = %node.short(),
                "all members hold the log until this one runs the same version");
            self.next_review = Instant::now() + REVIEW_PAUSE;
            return Ok(());
        }
        let _permit = self.log_client.begin_change().await?;
        // An older version may have joined meanwhile.
        if self.log_client.holders() != probed {
            return Ok(());
        }
        while let Some(spare) = self.replicas().and_then(|all| self.surplus_spare(&all)) {
            let (node, tags) = (spare.key, Tags(spare.labels));
            // The member has this long to learn of the change and to ask for a lease.
            leases.grant(node, voter_policy.silence_ms * 2);
            self.propose(Command::Worker { node, tags }).await?;
            tracing::info!(member = %node.short(), "a spare of the cluster becomes a worker");
        }
        Ok(())
    }

    /// The workers that should hold the log, the best first: any while a spare is missing, and
    /// otherwise those that would spread the holders over more failure domains.
    fn wanted_workers(&self, replicas: &Replicas) -> Vec<PublicKey> {
        let LogClient { state, voter_policy: policy, .. } = self.log_client;
        let is_full = replicas.holders.len() >= policy.holders();
        let replaced = self.most_crowded(&replicas.holders).filter(|_| is_full);
        let staying: Vec<_> = replicas.holders.iter().filter(|it| Some(*it) != replaced).collect();
        if is_full && replaced.is_none() {
            return Vec::new();
        }
        let to_beat = replaced.map(|it| shared_domains(&it.labels, &staying, &policy.domains));
        let mut ranked = Vec::new();
        for (node, tags) in state.read().workers.iter() {
            if protocol::temporary_until(&tags.0).is_some() {
                continue;
            }
            let shared = shared_domains(&tags.0, &staying, &policy.domains);
            if !self.silent.contains(node) && to_beat.as_ref().is_none_or(|most| shared < *most) {
                let follows = replicas.workers.iter().any(|it| it.key == *node);
                ranked.push((shared, !follows, *node));
            }
        }
        ranked.sort_unstable();
        ranked.into_iter().take(CONCURRENT_PROBES).map(|(.., node)| node).collect()
    }

    /// Takes the next step towards a new spare: a worker first follows, and becomes a spare when it
    /// has caught up. Returns false if no worker is wanted.
    async fn recruit(&mut self, replicas: &Replicas) -> Result<bool, Error> {
        let (log_client, wanted) = (self.log_client, self.wanted_workers(replicas));
        let Some(&best) = wanted.first() else { return Ok(false) };
        if replicas.workers.iter().any(|it| it.key == best && it.ready) {
            self.propose(Command::Spare { node: best }).await?;
            tracing::info!(member = %best.short(), "a worker of the cluster becomes a spare");
            return Ok(true);
        }
        let probes: Vec<_> = wanted.iter().map(|node| log_client.answers_probe(*node)).collect();
        for (node, answers) in wanted.iter().zip(join_all(probes).await) {
            if !answers {
                self.silent.insert(*node);
            }
        }
        let alive = wanted.iter().copied().find(|node| !self.silent.contains(node));
        if let Some(node) = alive {
            log_client.grant_lease(node, log_client.voter_policy.change_ms()).await?;
        }
        Ok(true)
    }

    async fn remove_departed_workers(&self) -> Result<(), Error> {
        let LogClient { state, wire, .. } = self.log_client;
        let mut departed: Vec<_> = state.read().workers.iter().map(|(node, _)| *node).collect();
        departed.retain(|node| wire.has_left(node));
        for node in departed {
            self.log_client.remove(node).await?;
        }
        Ok(())
    }
}
