//! A member's side of following the log: it holds its connections, asks the leader for the log
//! while it needs that, and otherwise detaches if it is a worker.

use crate::{
    Error, Replicated, leader_search::LeaderSearch, log_client::LogClient, record, store::DETACHED,
};
use identity::PublicKey;
use protocol::port::{Hold, Log};
use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const RENEWALS_PER_LEASE: u32 = 3;

struct Follower<M: Replicated> {
    log_client: LogClient<M>,
    log: Arc<dyn Log>,
    holds: BTreeMap<PublicKey, Hold>,
    search: LeaderSearch,
}

/// Returns only if the log cannot be written. The caller drops this future when the cluster ends.
pub(crate) async fn run<M: Replicated>(log_client: LogClient<M>, log: Arc<dyn Log>) {
    let mut follower =
        Follower { log_client, log, holds: BTreeMap::new(), search: LeaderSearch::default() };
    let Err(error) = follower.run().await;
    follower.log_client.failure.report(format!("its log cannot be written: {error}"));
}

impl<M: Replicated> Follower<M> {
    async fn run(&mut self) -> Result<Infallible, Error> {
        if !self.log_client.attachment.is_detached() {
            self.follow().await;
        }
        loop {
            self.rest().await?;
            self.follow().await;
        }
    }

    /// Waits until the log is needed or a leader sends it. A process that ends outside of this wait
    /// follows after its next start, because its stored state may lack the reason to.
    async fn rest(&mut self) -> Result<(), Error> {
        self.holds.clear();
        self.log_client.idle_streams.clear();
        self.log.set(DETACHED, record::encode_flag(true)).await?;
        let attachment = &self.log_client.attachment;
        while attachment.is_detached() && !attachment.is_needed() {
            attachment.woken.notified().await;
        }
        Ok(self.log.set(DETACHED, record::encode_flag(false)).await?)
    }

    /// Returns when this node has detached.
    async fn follow(&mut self) {
        let attachment = self.log_client.attachment.clone();
        let policy = self.log_client.voter_policy.clone();
        let silence = Duration::from_millis(policy.silence_ms);
        let renewal = attachment.linger / RENEWALS_PER_LEASE;
        let mut asked: Option<Instant> = None;
        // After a start, the leader has this long to reach a member that holds the log.
        let grace_end = Instant::now() + silence;
        loop {
            self.hold_connections();
            if self.log_client.leads().is_ok() {
                attachment.record_leader();
            }
            let (is_worker, has_leader) =
                (self.log_client.is_worker(), attachment.heard_leader_within(silence));
            // A restarted worker must see the present state before it knows what it needs.
            let is_informed =
                attachment.is_detached() || attachment.heard_leader_within(Duration::MAX);
            let is_needed = attachment.is_needed() || !is_informed;
            let was_asked_within = |time| asked.is_some_and(|at| at.elapsed() < time);
            let must_ask = match (is_worker, is_needed, has_leader) {
                (true, false, false) => break,
                (true, true, false) => true,
                (true, true, true) => !was_asked_within(renewal),
                // This node may have been made a worker while it was away.
                (false, _, false) => Instant::now() >= grace_end && !was_asked_within(2 * silence),
                (_, _, true) => false,
            };
            if must_ask && self.log_client.wire.superseded().is_none() {
                let is_granted = self.search.ask_for_log(&self.log_client).await;
                asked = (is_granted || !is_worker).then(Instant::now);
            }
            // A leader with workers must keep its record fresh, because they ask it about each
            // other.
            let may_rest =
                self.holds.is_empty() && !self.log_client.state.read().workers.are_enabled();
            let log_client = &self.log_client;
            let pause = async move {
                sleep(renewal.min(silence / 2)).await;
                if may_rest {
                    log_client.wait_while_alone().await;
                }
            };
            tokio::select! {
                biased;
                () = attachment.woken.notified() => {}
                () = pause => {}
            }
        }
        tracing::info!("this machine follows the log of its cluster again when it needs to");
        attachment.detached.send_replace(true);
    }

    /// Holds the connections to the voters and spares, so that an election needs no dial.
    fn hold_connections(&mut self) {
        let LogClient { wire, voter_policy, attachment, .. } = &self.log_client;
        let mut holders = self.log_client.holders();
        holders
            .retain(|node| *node != wire.me && !wire.has_left(node) && !attachment.is_detached());
        // There are more while a member has an older version.
        holders.truncate(voter_policy.holders());
        self.holds.retain(|node, _| holders.contains(node));
        for node in holders {
            self.holds.entry(node).or_insert_with(|| wire.streams.hold(node));
        }
    }
}
