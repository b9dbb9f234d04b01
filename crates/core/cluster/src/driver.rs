//! The background task of a cluster: it tells the state machine when this node begins to lead, and
//! sends it ticks at its deadlines.

use crate::{
    Error, Replicated,
    alone::leads_alone,
    attachment::Attachment,
    engine::{Command, LeaderId, Member, Types},
    failure::FatalError,
    log_client::propose,
    record,
    replica::SharedState,
    role::{Engine, Role},
    watch,
    wire::Wire,
};
use openraft::{
    Instant, ServerState, async_runtime::watch::WatchReceiver, errors::Fatal,
    metrics::RaftServerMetrics, type_config::alias::WatchReceiverOf,
};
use protocol::{Time, port::Clock};
use std::{sync::Arc, time::Duration};

/// Pause before the next attempt to begin leading.
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// Pause between two checks whether a majority still answers.
const POLL_PAUSE: Duration = Duration::from_millis(100);
/// The engine's timer stops after this long without a possible election.
const REST_AFTER: Duration = Duration::from_secs(5);
/// Pause between two checks of the clock, and two reports of the engine, while its timer is
/// stopped.
const REST_PAUSE: Duration = Duration::from_secs(2);

/// The state of the background task.
pub(crate) struct Driver<M: Replicated> {
    pub(crate) engine: Engine<M>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) attachment: Arc<Attachment>,
    pub(crate) me: Member,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) state: SharedState<M>,
    pub(crate) deadline: watch::Receiver<Option<Time>>,
    pub(crate) role: watch::Sender<Role>,
    pub(crate) failure: FatalError,
    /// Becomes true when the engine is asked to stop.
    pub(crate) stop: watch::Receiver<bool>,
    /// Shortest time between two ticks.
    pub(crate) tick_ms: u64,
    /// This node counts as leader only if a majority answered within this time.
    pub(crate) quorum_timeout: Duration,
}

type ServerMetrics = WatchReceiverOf<Types, RaftServerMetrics<Types>>;

impl<M: Replicated> Driver<M> {
    /// Runs until the engine stops.
    pub(crate) async fn run(mut self) {
        let mut metrics = self.engine.server_metrics();
        let mut earliest = Time::default();
        let mut detached = self.attachment.detached.subscribe();
        let mut superseded = self.wire.watch_superseded();
        let mut may_elect = false;
        let mut quiet_since: Option<tokio::time::Instant> = None;
        loop {
            let is_detached = *detached.borrow_and_update();
            if !may_elect && self.wire.has_join_entry() {
                self.engine.runtime_config().elect(true);
                may_elect = true;
            }
            let role = self.role_in(&metrics.borrow_watched());
            if let Role::Leads(leader) = role
                && *self.role.borrow() != role
            {
                // Until the state machine has taken the input, other tasks see no leader.
                self.set_role(Role::Follows(None));
                self.wire.member_history.begin_to_lead();
                self.attachment.record_leader();
                match self.submit_input(leader, M::lead(self.me.0), true, &mut metrics).await {
                    Ok(()) => tracing::info!(term = leader.term, "this node leads its cluster"),
                    // Leadership is changing again, or the cluster is stopping, or the engine
                    // reported the election shortly before it acts on it.
                    Err(error) => {
                        tracing::debug!(term = leader.term, %error, "cannot begin to lead yet");
                        tokio::select! {
                            biased;
                            changed = metrics.changed() => if changed.is_err() { break },
                            () = tokio::time::sleep(RETRY_PAUSE) => {}
                        }
                        continue;
                    }
                }
            }
            self.set_role(role);
            let leads = matches!(role, Role::Leads(_));
            let state_time = self.state.read().now();
            if leads && state_time.follow(self.clock.now()) < state_time {
                // The clock was set back, so the deadline of the state machine may be far in the
                // future now. A tick tells it the new time.
                self.tick(role, &mut metrics).await;
            }
            // If the clock was set back, the last tick lies in the future, also when another input
            // has told the state machine first.
            if earliest > self.clock.now().after_ms(self.tick_ms) {
                earliest = Time::default();
            }
            let elected = metrics.borrow_watched().state == ServerState::Leader;
            let is_quiet = if elected {
                leads && may_elect && leads_alone(&metrics.borrow_watched())
            } else {
                is_detached && !self.is_voter(&metrics.borrow_watched())
            };
            quiet_since = is_quiet.then(|| quiet_since.unwrap_or_else(tokio::time::Instant::now));
            let rests = quiet_since.is_some_and(|since| since.elapsed() >= REST_AFTER);
            self.engine.runtime_config().tick(!rests);
            let pause = if elected && !leads {
                // The first answer of a majority arrives soon after an election.
                RETRY_PAUSE
            } else if rests || (is_detached && !elected) {
                REST_PAUSE
            } else {
                POLL_PAUSE
            };
            tokio::select! {
                biased;
                // Deadlines are rare, but a tick must happen however busy the engine is: it comes
                // first.
                () = due(&mut self.deadline, &*self.clock, earliest), if leads => {
                    earliest = self.clock.now().after_ms(self.tick_ms);
                    self.tick(role, &mut metrics).await;
                }
                changed = metrics.changed() => if changed.is_err() { break },
                Ok(()) = detached.changed() => {}
                Ok(()) = superseded.changed() => {}
                () = tokio::time::sleep(pause) => {
                    // This heartbeat goes to nobody, but wakes the tasks that wait for the engine's
                    // next report.
                    if rests && self.engine.trigger().heartbeat().await.is_err() {
                        break;
                    }
                }
            }
        }
        self.report_end();
    }

    /// A voter may start elections until its removal is committed.
    fn is_voter(&self, metrics: &RaftServerMetrics<Types>) -> bool {
        [&metrics.membership_config, &metrics.committed_membership_config]
            .iter()
            .any(|stored| stored.membership().voter_ids().any(|voter| voter == self.me))
    }

    fn set_role(&self, role: Role) {
        self.role.send_if_modified(|known| std::mem::replace(known, role) != role);
    }

    fn role_in(&self, metrics: &RaftServerMetrics<Types>) -> Role {
        let vote = metrics.vote;
        if self.wire.superseded().is_some() {
            return Role::Follows(None);
        }
        if metrics.state == ServerState::Leader
            && vote.committed
            && vote.leader_id.node_id == self.me
        {
            // Without a majority this node cannot commit anything, so it does not claim to lead.
            let has_quorum = self.has_quorum(metrics);
            return if has_quorum { Role::Leads(vote.leader_id) } else { Role::Follows(None) };
        }
        if self.attachment.is_detached() {
            return Role::Follows(None);
        }
        let leader = metrics.current_leader.map(|member| member.0);
        Role::Follows(leader.filter(|leader| *leader != self.me.0 && !self.wire.has_left(leader)))
    }

    /// Whether a majority of the voters answered within `quorum_timeout`.
    fn has_quorum(&self, metrics: &RaftServerMetrics<Types>) -> bool {
        let is_only_voter = metrics.membership_config.membership().voter_ids().count() < 2;
        let acked = self.engine.data_metrics().borrow_watched().last_quorum_acked;
        is_only_voter || acked.is_some_and(|acked| acked.elapsed() <= self.quorum_timeout)
    }

    async fn tick(&self, role: Role, metrics: &mut ServerMetrics) {
        let Role::Leads(leader) = role else { return };
        if let Err(error) = self.submit_input(leader, M::tick(), false, metrics).await {
            // The engine reports the same in its metrics, which the loop reads next.
            tracing::debug!(%error, "the cluster did not take a tick");
        }
    }

    /// Proposes an input for the state machine and waits until it is applied, or until this node no
    /// longer leads.
    async fn submit_input(
        &self,
        leader: LeaderId,
        input: M::Input,
        leads: bool,
        metrics: &mut ServerMetrics,
    ) -> Result<(), Error> {
        let input = record::encode_input(&input);
        let command = Command::Input { at: self.clock.now(), leads, input };
        let deposed = async {
            loop {
                tokio::select! {
                    biased;
                    changed = metrics.changed() => if changed.is_err() { return },
                    () = tokio::time::sleep(POLL_PAUSE) => {}
                }
                if self.role_in(&metrics.borrow_watched()) != Role::Leads(leader) {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            proposed = propose(&self.engine, &self.failure, leader, command) => proposed.map(drop),
            () = deposed => Err(Error::Unknown),
        }
    }

    /// Reports why the engine ended. An engine that panicked leaves no reason.
    fn report_end(&self) {
        let end = self.engine.metrics().borrow_watched().running_state.clone();
        match end {
            Ok(()) | Err(Fatal::Stopped) if *self.stop.borrow() => {}
            Ok(()) | Err(Fatal::Stopped) => self.failure.report("its Raft engine crashed"),
            Err(fatal) => self.failure.report(fatal),
        }
        self.set_role(Role::Stopped);
    }
}

/// Resolves at the deadline, but not before `earliest`: a state machine that keeps a deadline in
/// the past must not cause a busy loop.
async fn due(deadline: &mut watch::Receiver<Option<Time>>, clock: &dyn Clock, earliest: Time) {
    loop {
        let at = *deadline.borrow_and_update();
        let come = async {
            match at {
                Some(at) => clock.until(at.max(earliest)).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = come => if *deadline.borrow() == at { return },
            // The replica is gone, so the deadline cannot change. The loop above notices the end of
            // the engine.
            changed = deadline.changed() => if changed.is_err() {
                std::future::pending::<()>().await;
            },
        }
    }
}
