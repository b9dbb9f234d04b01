//! Decides which peers this node follows and votes for. The engine checks only the term, so it
//! would accept entries, snapshots and ballots from any peer, also from a removed one.
//!
//! This node's list of members may be out of date. An unknown peer may have joined since. A peer
//! that this node knows as removed may have joined again, and may lead by now. So this node follows
//! a removed peer only if a member with more entries confirms that the peer leads.

use super::{MemberStream, Request, RequestError, Response, Server};
use crate::{
    Replicated,
    engine::{LogId, Vote},
};
use concurrency::lock;
use futures::future;
use identity::PublicKey;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::time::Instant;

/// Maximum number of terms that a leader or candidate may be ahead: each term takes an election.
const MAX_TERMS_AHEAD: u64 = 1 << 32;
/// Maximum number of members that are asked about a peer.
const MAX_ASKED: usize = 16;

type Answers = BTreeMap<PublicKey, (Instant, bool)>;

/// Recent confirmations by other members that a peer leads, or does not. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct LeaderConfirmations(Arc<Mutex<Answers>>);

impl LeaderConfirmations {
    fn with<T>(&self, f: impl FnOnce(&mut Answers) -> T) -> T {
        f(&mut lock(&self.0))
    }
}

impl<M: Replicated> Server<M> {
    pub(super) fn is_member(&self, peer: &PublicKey) -> bool {
        let engine = &self.log_client.engine;
        engine.voter_ids().chain(engine.learner_ids()).any(|member| member.0 == *peer)
    }

    pub(super) fn is_worker(&self, peer: &PublicKey) -> bool {
        self.log_client.state.read().workers.has(peer)
    }

    pub(super) fn is_temporary(&self, peer: &PublicKey) -> bool {
        (self.wire().roster.is_temporary)(peer)
            || self.log_client.state.read().workers.is_temporary(peer)
    }

    /// Whether a peer was removed, as far as this node knows.
    pub(super) fn is_removed(&self, peer: &PublicKey) -> bool {
        if self.is_member(peer) {
            return false;
        }
        let state = self.log_client.state.read();
        let is_behind = self.last.is_some_and(|last| state.index() < last);
        state.is_removed(peer) || (is_behind && self.removed_before.has(peer))
    }

    fn knows_nobody(&self) -> bool {
        let engine = &self.log_client.engine;
        engine.voter_ids().chain(engine.learner_ids()).next().is_none()
    }

    /// Checks whether this node follows `peer` as the leader of this term.
    ///
    /// # Errors
    /// The refusal to send.
    pub(super) async fn may_lead(&self, peer: PublicKey, vote: Vote) -> Result<(), Response> {
        self.check_sender(peer, vote)?;
        if self.is_trusted(peer).await {
            return self.screen(peer).await;
        }
        if self.is_removed(&peer) {
            return Err(removed(peer));
        }
        let reason = "this node has just joined, and no known member confirms this leader".into();
        Err(Response::Refused { reason })
    }

    /// Checks whether `peer` may get a vote in this term, if its log is good enough.
    ///
    /// # Errors
    /// The refusal to send.
    pub(super) async fn may_stand(&self, peer: PublicKey, vote: Vote) -> Result<(), Response> {
        self.check_sender(peer, vote)?;
        if self.is_removed(&peer) {
            return Err(removed(peer));
        }
        if self.knows_nobody() && !self.wire().initial_contacts().contains(&peer) {
            let reason = "this node has just joined, and does not know the candidate".into();
            return Err(Response::Refused { reason });
        }
        self.screen(peer).await
    }

    fn check_sender(&self, peer: PublicKey, vote: Vote) -> Result<(), Response> {
        let refused = |reason: String| Err(Response::Refused { reason });
        if self.wire().has_left(&peer) {
            return refused(RequestError::Left.to_string());
        }
        if self.is_temporary(&peer) {
            return Err(only_runs_tasks());
        }
        let leader = vote.leader_id;
        if leader.node_id.0 != peer {
            return refused(format!("{peer} speaks as {}", leader.node_id));
        }
        let (known, _) = self.wire().log_status.standing();
        if leader.term > known.saturating_add(MAX_TERMS_AHEAD) {
            return refused(format!("term {} is too far from {known}", leader.term));
        }
        Ok(())
    }

    /// Whether this node takes entries and snapshots from a peer.
    pub(super) async fn is_trusted(&self, peer: PublicKey) -> bool {
        // A leader that this node already follows may send old entries in which that leader itself
        // was removed.
        let follows = self.wire().log_status.vote().filter(|vote| vote.committed);
        if follows.is_some_and(|vote| vote.leader_id.node_id.0 == peer) {
            return true;
        }
        // The entries that a new member has so far may describe members of long ago.
        // But all contacts of a worker may be gone before it first gets the log.
        let is_new = !self.wire().has_join_entry() && !self.log_client.attachment.was_worker;
        if is_new && self.wire().initial_contacts().contains(&peer) {
            return true;
        }
        if !self.is_removed(&peer) && (!is_new || self.is_member(&peer)) {
            return true;
        }
        self.is_confirmed_leader(peer).await
    }

    /// Whether a member with more entries than this node confirms that the peer leads.
    async fn is_confirmed_leader(&self, peer: PublicKey) -> bool {
        let (now, fresh) = (Instant::now(), self.wire().response_timeout(0));
        let known = self.confirmations.with(|all| {
            all.retain(|_, (at, _)| now.duration_since(*at) < fresh);
            let known = all.get(&peer).map(|(_, leads)| *leads);
            // Only one check for each peer runs at a time, however often the peer asks.
            all.entry(peer).or_insert((now, false));
            known
        });
        if let Some(leads) = known {
            return leads;
        }
        let engine = &self.log_client.engine;
        let members = engine.voter_ids().chain(engine.learner_ids()).map(|member| member.0);
        let mut asked: Vec<PublicKey> = Vec::new();
        for other in self.wire().initial_contacts().into_iter().chain(members) {
            let fits = other != peer && other != self.wire().me && !self.is_removed(&other);
            if fits && !asked.contains(&other) && asked.len() < MAX_ASKED {
                asked.push(other);
            }
        }
        let asking = asked.into_iter().map(|member| self.confirms_leader(member, peer));
        let leads = future::join_all(asking).await.contains(&true);
        self.confirmations.with(|all| all.insert(peer, (Instant::now(), leads)));
        leads
    }

    async fn confirms_leader(&self, member: PublicKey, peer: PublicKey) -> bool {
        let asking = async {
            let mut member_stream = MemberStream::open(self.wire(), member).await?;
            let standing = member_stream.request(self.wire(), &Request::Standing).await?;
            Ok::<_, RequestError>((
                standing,
                member_stream.request(self.wire(), &Request::ReadIndex).await?,
            ))
        };
        let (_, mine) = self.wire().log_status.standing();
        // A member with fewer entries than this node may not know of the removal.
        matches!(asking.await, Ok((Response::Standing(its), Response::NotLeader { leader }))
            if leader == Some(peer) && its.last.map(LogId::from) > mine)
    }
}

/// The refusal for a temporary node that tries to write or to lead.
pub(super) fn only_runs_tasks() -> Response {
    let reason = "a temporary node only runs tasks; use another machine of the cluster".into();
    Response::Refused { reason }
}

/// The refusal for a removed node.
pub(super) fn removed(node: PublicKey) -> Response {
    let reason = format!(
        "this machine was removed from the cluster; to add it again, run 'polity cluster add \
         {node}' on a member. Then stop this machine, {}",
        crate::members::REJOIN
    );
    Response::Refused { reason }
}
