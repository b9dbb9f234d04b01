//! The leader lets nodes join, and lets workers follow the log for a time.

use crate::{
    Error, MEMBERS, Replicated,
    config::MAX_FOLLOW_MS,
    engine::{Command, LogId, Member, Tags},
    log_client::LogClient,
    wire::{MemberStream, Request, Response},
};
use concurrency::lock;
use futures::{StreamExt, future::ready, stream};
use identity::PublicKey;
use std::{collections::BTreeMap, sync::Mutex, time::Duration};
use tokio::{
    sync::SemaphorePermit,
    time::{Instant, timeout},
};

pub(crate) const CONCURRENT_PROBES: usize = 16;

/// The time until which the leader keeps each learner. At most one entry for each member.
#[derive(Default)]
pub(crate) struct Leases(Mutex<BTreeMap<PublicKey, Instant>>);

impl Leases {
    pub(crate) fn grant(&self, node: PublicKey, lease_ms: u64) {
        let now = Instant::now();
        let end = now + Duration::from_millis(lease_ms.min(MAX_FOLLOW_MS));
        let mut all = lock(&self.0);
        all.retain(|_, end| *end > now);
        all.entry(node).and_modify(|known| *known = end.max(*known)).or_insert(end);
    }

    pub(crate) fn has(&self, node: &PublicKey) -> bool {
        lock(&self.0).get(node).is_some_and(|end| *end > Instant::now())
    }
}

/// How a node has joined.
pub(crate) struct Admission {
    /// The entry that added the node, or a later one.
    pub(crate) at: Option<LogId>,
    pub(crate) is_worker: bool,
}

impl<M: Replicated> LogClient<M> {
    /// Waits until no other change of members is in progress on this node, but gives up before a
    /// forwarding member would.
    pub(crate) async fn begin_change(&self) -> Result<SemaphorePermit<'_>, Error> {
        let limit = Duration::from_millis(self.voter_policy.election_ms * 2);
        let permit = timeout(limit, self.member_change.acquire()).await;
        permit.map_err(|_| Error::UnderWay)?.map_err(|_| self.failure.error())
    }

    /// Adds a node, as a worker if it is temporary or enough members hold the log. The caller has
    /// begun a change.
    pub(crate) async fn admit(
        &self,
        node: PublicKey,
        tags: Tags,
        knows_workers: bool,
    ) -> Result<Admission, Error> {
        let (leader, holders) = (self.leads()?, self.holders());
        let (has_workers, is_worker, members, tags) = {
            let state = self.state.read();
            let workers = &state.workers;
            // A temporary node cannot drop its label by joining again.
            let kept = workers.get(&node).filter(|_| workers.is_temporary(&node));
            let tags = kept.cloned().unwrap_or(tags);
            (workers.are_enabled(), workers.has(&node), holders.len() + workers.count(), tags)
        };
        if has_workers && !knows_workers {
            let reason = "this cluster needs a newer polity; update this machine";
            return Err(Error::Members(reason.into()));
        }
        let is_new = !is_worker && !holders.contains(&node);
        if is_new && members >= MEMBERS {
            let reason = format!("the cluster has {members} members; the maximum is {MEMBERS}");
            return Err(Error::Members(reason));
        }
        let has_end = protocol::temporary_until(&tags.0).is_some();
        if !has_end && (self.wire.roster.is_temporary)(&node) {
            let reason = "this node was invited as a Slurm worker, and only runs tasks; for a full \
                          machine, start in an empty directory, with an invitation from \
                          'polity cluster add'";
            return Err(Error::Members(reason.into()));
        }
        let is_temporary = is_new && has_end;
        if is_temporary && let Some(member) = self.outdated_member().await {
            let member = member.short();
            let reason =
                format!("a temporary node cannot join until …{member} is running and updated");
            return Err(Error::Members(reason));
        }
        let is_surplus = knows_workers && is_new && holders.len() >= self.voter_policy.holders();
        let patience = Duration::from_millis(self.voter_policy.election_ms);
        if is_worker
            || is_temporary
            || (is_surplus && timeout(patience, self.outdated_member()).await == Ok(None))
        {
            self.propose_command(leader, Command::Worker { node, tags }).await?;
            return Ok(Admission { at: self.state.read().applied, is_worker: true });
        }
        self.leases.grant(node, self.voter_policy.replace_ms);
        Ok(Admission { at: Some(self.add_learner(node, tags).await?), is_worker: false })
    }

    /// Sends the log to a member for at least `lease_ms`.
    pub(crate) async fn grant_lease(&self, node: PublicKey, lease_ms: u64) -> Result<(), Error> {
        self.leads()?;
        self.leases.grant(node, lease_ms);
        let _permit = self.begin_change().await?;
        let tags = {
            let state = self.state.read();
            let follows = state.members.membership().get_node(&Member(node)).is_some();
            state.workers.get(&node).filter(|_| !follows).cloned()
        };
        match tags {
            Some(tags) => self.add_learner(node, tags).await.map(drop),
            None => Ok(()),
        }
    }

    async fn add_learner(&self, node: PublicKey, tags: Tags) -> Result<LogId, Error> {
        let added = self.engine.add_learner(Member(node), tags, false).await;
        added.map(|written| written.log_id).map_err(|error| self.change_error(error))
    }

    /// A member that may be unable to read entries about workers.
    pub(crate) async fn outdated_member(&self) -> Option<PublicKey> {
        if self.state.read().workers.are_enabled() {
            return None;
        }
        let mut others = self.holders();
        others.retain(|node| *node != self.wire.me);
        let probe = |node| async move { (!self.answers_probe(node).await).then_some(node) };
        let answers = stream::iter(others).map(probe).buffer_unordered(CONCURRENT_PROBES);
        answers.filter_map(ready).next().await
    }

    pub(crate) async fn answers_probe(&self, node: PublicKey) -> bool {
        let answer = MemberStream::ask_once(&self.wire, node, &Request::Probe).await;
        matches!(answer, Ok(Response::Managed))
    }
}
