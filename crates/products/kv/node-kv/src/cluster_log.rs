//! Puts steps into the cluster's log, and reads its table. Steps that wait at the same time share one
//! entry.

use crate::{
    Kv, QUORUM_TIMEOUT,
    errors::{outcome_unknown, stopping},
    route::Route,
};
use api::{ApiError, Code};
use cluster::Error;
use node_core::errors::{internal, unavailable};
use protocol::kv::{Outcome, Rejection, View};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout, timeout_at},
};
use work::{
    Input,
    kv::{KvInput, Step},
};

pub(crate) const QUEUE_STEPS: usize = 256;
/// An entry of the log takes no further step once it has this size.
const ENTRY_BYTES: usize = 1 << 20;
/// Pause before a proposal is repeated that found no leader.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a read waits for the end of a commit that writes its keys.
const UNDECIDED_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct QueuedStep {
    step: Step,
    reply: oneshot::Sender<Result<Outcome, ApiError>>,
}

impl Kv {
    /// Applies a step once. The caller has checked that every member can read it.
    pub(crate) async fn propose(&self, step: Step) -> Result<Outcome, ApiError> {
        let (reply, outcome) = oneshot::channel();
        self.queue.send(QueuedStep { step, reply }).await.map_err(|_| stopping())?;
        outcome.await.map_err(|_| outcome_unknown("the node is stopping"))?
    }

    pub(crate) async fn run_proposals(
        self: Arc<Self>,
        mut queue: mpsc::Receiver<QueuedStep>,
    ) -> anyhow::Result<()> {
        let mut waiting = Vec::new();
        while queue.recv_many(&mut waiting, QUEUE_STEPS).await > 0 {
            waiting.retain(|queued| !queued.reply.is_closed());
            while !waiting.is_empty() {
                let (mut steps, mut replies) = (Vec::new(), Vec::new());
                let count = steps_of_entry(&waiting);
                for QueuedStep { step, reply } in waiting.drain(..count) {
                    steps.push(step);
                    replies.push(reply);
                }
                // A client may be gone before its reply.
                match self.propose_entry(steps).await {
                    Ok(outcomes) => {
                        for (reply, outcome) in replies.into_iter().zip(outcomes) {
                            drop(reply.send(Ok(outcome)));
                        }
                    }
                    Err(error) => {
                        replies.into_iter().for_each(|reply| drop(reply.send(Err(error.clone()))));
                        // Otherwise each further entry would wait as long again.
                        waiting.drain(..).for_each(|it| drop(it.reply.send(Err(no_answer()))));
                    }
                }
            }
        }
        Ok(())
    }

    async fn propose_entry(&self, steps: Vec<Step>) -> Result<Vec<Outcome>, ApiError> {
        let cluster = &self.home().cluster;
        let _following = cluster.follow();
        let (by, id) = (self.context.me(), getrandom::u64().map_err(internal)?.max(1));
        let previous = self.cluster_table(|table| table.last_input(&by));
        let mut input = KvInput { by, previous, id, steps };
        let deadline = Instant::now() + QUORUM_TIMEOUT;
        let mut may_be_in_log = false;
        loop {
            let proposed = timeout_at(deadline, cluster.propose(Input::Kv(input.clone()))).await;
            let error = match proposed {
                Err(_) => return Err(outcome_unknown("the cluster did not answer in time")),
                Ok(Err(error)) => error,
                Ok(Ok(())) => {
                    let outcomes = self.cluster_table(|it| it.outcomes(&input).map(<[_]>::to_vec));
                    if let Some(outcomes) = outcomes {
                        return Ok(outcomes);
                    }
                    // An earlier input of this node came in between, so no copy of this one can apply.
                    input.previous = self.cluster_table(|table| table.last_input(&by));
                    may_be_in_log = false;
                    continue;
                }
            };
            may_be_in_log |= !matches!(
                error,
                Error::NotLeader { .. } | Error::Unreachable { .. } | Error::TooLarge { .. }
            );
            if !error.is_transient() || Instant::now() + RETRY_PAUSE >= deadline {
                return Err(match may_be_in_log {
                    true => outcome_unknown("the cluster lost its leader during the write"),
                    false => unavailable(error),
                });
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits until this node's copy has every write that any member has acknowledged.
    pub(crate) async fn await_latest(&self) -> Result<(), ApiError> {
        let read = timeout(QUORUM_TIMEOUT, self.home().cluster.read(|_| ())).await;
        read.map_err(|_| no_answer())?.map_err(unavailable)
    }

    /// A linearizable read, which waits for the commits that write these keys. `None` if the route is
    /// outdated.
    pub(crate) async fn read_cluster<T>(
        &self,
        route: &Route,
        read: impl Fn(View<'_>) -> T,
    ) -> Result<Option<T>, ApiError> {
        let _following = self.home().cluster.follow();
        self.await_latest().await?;
        let mut applied = self.home().cluster.watch_applied();
        let deadline = Instant::now() + UNDECIDED_TIMEOUT;
        loop {
            applied.mark_unchanged();
            let found = self.cluster_table(|table| match table.undecided(&route.keys) {
                _ if table.is_rerouted(route.routes) => Ok(None),
                Some(key) => Err(key),
                None => Ok(Some(read(table.view()))),
            });
            let key = match found {
                Ok(found) => return Ok(found),
                Err(key) => key,
            };
            // A busy log would otherwise keep the wait from ever timing out.
            let is_in_time = Instant::now() < deadline;
            if !is_in_time || !matches!(timeout_at(deadline, applied.changed()).await, Ok(Ok(()))) {
                return Err(self.rejected(Rejection::Prepared(key)));
            }
        }
    }
}

/// How many of the first steps share an entry: at least one.
fn steps_of_entry(waiting: &[QueuedStep]) -> usize {
    let mut size_bytes = 0;
    let last = waiting.iter().position(|queued| {
        size_bytes += queued.step.size_bytes();
        size_bytes >= ENTRY_BYTES
    });
    last.map_or(waiting.len(), |last| last + 1)
}

fn no_answer() -> ApiError {
    ApiError::new(Code::Unavailable, "the cluster does not answer")
        .next("see which machines are offline: polity cluster status")
}
