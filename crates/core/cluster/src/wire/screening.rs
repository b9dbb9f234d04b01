//! An idle worker misses removals, so it asks the holders of the log about a peer before it follows
//! that peer or votes for it. The majority decides, because a removed holder can answer too.

use super::{MemberStream, Request, Response, Server, trust::removed};
use crate::{
    Replicated,
    engine::Member,
    leader_search::{CONCURRENT_REQUESTS, MAX_CONTACTS, own_nodes},
};
use concurrency::lock;
use futures::{StreamExt, stream};
use identity::PublicKey;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{Instant, timeout_at};

/// One entry for each node of the owner at most. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Screenings(Arc<Mutex<BTreeMap<PublicKey, SharedScreening>>>);

/// Locked while the holders are asked, so that all streams of a peer share one result.
type SharedScreening = Arc<tokio::sync::Mutex<Screening>>;

#[derive(Default)]
struct Screening {
    is_removed: bool,
    valid_until: Option<Instant>,
}

impl<M: Replicated> Server<M> {
    /// Checks that `peer` was not removed while this node did not follow the log.
    ///
    /// # Errors
    /// The refusal to send.
    pub(super) async fn screen(&self, peer: PublicKey) -> Result<(), Response> {
        if !self.may_miss_removals() {
            return Ok(());
        }
        let shared = lock(&self.screenings.0).entry(peer).or_default().clone();
        let mut screening = shared.lock().await;
        let is_due = screening.valid_until.is_none_or(|until| until <= Instant::now());
        // Without an answer the last result stands: the leader may be the only holder left.
        if is_due && let Some(is_removed) = self.ask_holders(peer).await {
            screening.is_removed = is_removed;
        }
        // A leader that keeps sending is not checked again.
        if is_due || !screening.is_removed {
            screening.valid_until = Some(Instant::now() + self.wire().response_timeout(0));
        }
        if screening.is_removed { Err(removed(peer)) } else { Ok(()) }
    }

    /// Answers [`Request::Screen`].
    pub(super) fn answer_screening(&self, node: PublicKey) -> Response {
        let silence = Duration::from_millis(self.log_client.voter_policy.silence_ms);
        let has_leader = self.log_client.attachment.heard_leader_within(silence);
        let is_holder = !self.may_miss_removals();
        // An idle worker also misses that a node is temporary, and so may not lead.
        if is_holder && (self.is_removed(&node) || self.is_temporary(&node)) {
            Response::Dismissed { reason: removed(node).reason() }
        } else if is_holder && has_leader && self.is_member(&node) {
            Response::Managed
        } else {
            Response::Refused { reason: "it cannot tell".into() }
        }
    }

    fn may_miss_removals(&self) -> bool {
        let (log_client, me) = (&self.log_client, Member(self.wire().me));
        // The second case is a worker that has yet to apply the entry that made it one.
        log_client.is_worker()
            || (log_client.attachment.was_worker
                && log_client.state.read().members.membership().get_node(&me).is_none())
    }

    /// Whether the peer was removed. The holders that this node knows may all have been replaced.
    async fn ask_holders(&self, peer: PublicKey) -> Option<bool> {
        let mut known = BTreeSet::new();
        known.extend(self.log_client.holders().into_iter().take(MAX_CONTACTS));
        known.extend(self.wire().initial_contacts().into_iter().take(MAX_CONTACTS));
        match self.ask_majority(Vec::from_iter(known), peer).await {
            None => self.ask_majority(own_nodes(&self.log_client), peer).await,
            decided => decided,
        }
    }

    /// Whether most of the nodes that can tell say that the peer was removed; `None` if none can.
    async fn ask_majority(&self, mut nodes: Vec<PublicKey>, peer: PublicKey) -> Option<bool> {
        let (wire, request) = (self.wire(), &Request::Screen { node: peer });
        nodes.retain(|node| *node != peer && *node != wire.me && !self.is_removed(node));
        let deadline = Instant::now() + wire.response_timeout(0);
        let (mut pending, mut in_favour, mut against) = (nodes.len(), 0_usize, 0_usize);
        let ask = |node: PublicKey| MemberStream::ask_once(wire, node, request);
        let mut answers = stream::iter(nodes).map(ask).buffer_unordered(CONCURRENT_REQUESTS);
        while in_favour < against + pending && against <= in_favour + pending {
            let Ok(Some(answer)) = timeout_at(deadline, answers.next()).await else { break };
            pending -= 1;
            match answer {
                Ok(Response::Managed) => in_favour += 1,
                Ok(Response::Dismissed { .. }) => against += 1,
                answer => tracing::debug!(?answer, "a node cannot tell whether a peer was removed"),
            }
        }
        (in_favour + against > 0).then_some(against > in_favour)
    }
}
