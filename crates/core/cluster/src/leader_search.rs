//! Finds the leader and asks it for the log, also when all holders that this node knew are gone.

use crate::{
    Replicated,
    log_client::LogClient,
    role::Role,
    wire::{MemberStream, Request, Response},
};
use futures::{StreamExt, stream::FuturesUnordered};
use identity::PublicKey;
use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};
use tokio::time::{Instant, sleep};

pub(crate) const CONCURRENT_REQUESTS: usize = 32;
/// The maximum number of known nodes that one attempt asks.
pub(crate) const MAX_CONTACTS: usize = 16;
/// The minimum pause between two searches among all nodes of the owner.
const SCAN_PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct LeaderSearch {
    /// The nodes that followed the log, or tried to, at the last attempt.
    contacts: Vec<PublicKey>,
    failing_since: Option<Instant>,
    last_scan: Option<Instant>,
}

impl LeaderSearch {
    /// Returns whether a leader has agreed to send the log.
    pub(crate) async fn ask_for_log<M: Replicated>(&mut self, log_client: &LogClient<M>) -> bool {
        let LogClient { wire, attachment, voter_policy, .. } = log_client;
        let began = *self.failing_since.get_or_insert_with(Instant::now);
        let lease_ms = u64::try_from(attachment.linger.as_millis()).unwrap_or(u64::MAX);
        let ask = |node| async move {
            (node, MemberStream::ask_once(wire, node, &Request::Follow { lease_ms }).await)
        };
        let role = *log_client.role.borrow();
        let mut waiting = VecDeque::new();
        if let Role::Follows(Some(leader)) = role {
            waiting.push_back(leader);
        }
        let mut known = std::mem::take(&mut self.contacts);
        known.extend(log_client.holders().into_iter().take(MAX_CONTACTS));
        known.extend(wire.initial_contacts().into_iter().take(MAX_CONTACTS));
        let (mut asked, mut asking) = (BTreeSet::from([wire.me]), FuturesUnordered::new());
        let mut has_scanned = false;
        let is_granted = loop {
            while asking.len() < CONCURRENT_REQUESTS
                && let Some(node) = waiting.pop_front()
            {
                if asked.insert(node) {
                    asking.push(ask(node));
                }
            }
            // A dial to a lost machine takes seconds, so the search widens without waiting for it.
            let answer = tokio::select! {
                biased;
                answer = asking.next() => answer,
                () = sleep(Duration::from_millis(voter_policy.election_ms * 2)) => None,
            };
            match answer {
                Some((_, Ok(Response::Managed))) => break true,
                Some((node, Ok(Response::NotLeader { leader }))) => {
                    self.contacts.push(node);
                    self.contacts.truncate(MAX_CONTACTS);
                    leader.into_iter().for_each(|leader| waiting.push_front(leader));
                }
                Some((_, Ok(Response::Dismissed { reason }))) => {
                    let reason = protocol::printable(&reason, 400);
                    wire.problems.report(wire.me, Some(wire.standing().life), reason);
                    break false;
                }
                Some((node, answer)) => {
                    tracing::debug!(node = %node.short(), ?answer, "a node knows no leader");
                }
                None if !known.is_empty() => waiting.extend(known.drain(..)),
                None if !has_scanned && self.may_scan(log_client, began) => {
                    has_scanned = true;
                    waiting.extend(own_nodes(log_client));
                }
                None if asking.is_empty() => break false,
                None => {}
            }
        };
        if is_granted {
            (self.failing_since, self.last_scan) = (None, None);
        } else if has_scanned {
            self.last_scan = Some(Instant::now());
        }
        is_granted
    }

    fn may_scan<M: Replicated>(&self, log_client: &LogClient<M>, began: Instant) -> bool {
        let election = Duration::from_millis(log_client.voter_policy.change_ms());
        let awaits_election = !self.contacts.is_empty() && began.elapsed() < election;
        !awaits_election && self.last_scan.is_none_or(|at| at.elapsed() >= SCAN_PAUSE)
    }
}

/// The nodes of the owner, if the cluster can have workers. Each node begins at its own key, which
/// spreads the requests.
pub(crate) fn own_nodes<M: Replicated>(log_client: &LogClient<M>) -> Vec<PublicKey> {
    let mut nodes = (log_client.wire.roster.own_nodes)();
    if !log_client.is_worker() && nodes.len() <= log_client.voter_policy.holders() {
        return Vec::new();
    }
    nodes.sort_by_key(|node| (*node < log_client.wire.me, *node));
    nodes
}
