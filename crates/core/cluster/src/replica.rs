//! The replica: it applies log entries to the state machine and delivers the effects.

use crate::{
    Error, Replicated,
    engine::{
        Command, Entry, LeaderId, LogId, Member, Meta, Payload, Snapshot, StoredMembership, Types,
    },
    failure::FatalError,
    record::{self, SnapshotContent},
    removed::Removed,
    snapshot::{SnapshotBuilder, SnapshotSchedule, Snapshots},
    watch,
    workers::Workers,
};
use bytes::Bytes;
use concurrency::{block_in_place, read_lock, write_lock};
use futures::{Stream, TryStreamExt};
use identity::PublicKey;
use openraft::{
    OptionalSend,
    storage::{EntryResponder, RaftStateMachine},
};
use protocol::Time;
use std::{
    any::Any,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// The state machine, and how much of the log it has applied.
pub(crate) struct State<M> {
    pub(crate) machine: M,
    /// The time of the last input, by [`Time::follow`]: the clock of a new leader may be behind the
    /// last one's, and a clock may be set back.
    now: Time,
    pub(crate) applied: Option<LogId>,
    pub(crate) members: StoredMembership,
    /// The nodes that may not join.
    removed: Removed,
    pub(crate) workers: Workers,
}

impl<M> State<M> {
    /// Whether a node was removed and may not join again yet.
    pub(crate) fn is_removed(&self, node: &PublicKey) -> bool {
        self.removed.has(node)
    }

    pub(crate) fn now(&self) -> Time {
        self.now
    }

    /// The last entry that was applied.
    pub(crate) fn index(&self) -> u64 {
        self.applied.map_or(0, |id| id.index)
    }
}

/// The state, which other tasks may read between two entries.
pub(crate) struct SharedState<M>(Arc<RwLock<State<M>>>);

impl<M> Clone for SharedState<M> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<M> SharedState<M> {
    pub(crate) fn new(machine: M) -> Self {
        let state = State {
            machine,
            now: Time::default(),
            applied: None,
            members: StoredMembership::default(),
            removed: Removed::default(),
            workers: Workers::default(),
        };
        Self(Arc::new(RwLock::new(state)))
    }

    // A state machine that panics stops the cluster before the lock is released, so no lock is
    // poisoned.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State<M>> {
        read_lock(&self.0)
    }

    fn write(&self) -> RwLockWriteGuard<'_, State<M>> {
        write_lock(&self.0)
    }
}

impl<M: Replicated> SharedState<M> {
    /// The state between two entries, encoded.
    pub(crate) fn snapshot(&self) -> SnapshotContent {
        self.snapshot_with(|_| ()).0
    }

    /// As [`Self::snapshot`], with what `inspect` returns for the same state.
    pub(crate) fn snapshot_with<T>(&self, inspect: impl FnOnce(&M) -> T) -> (SnapshotContent, T) {
        let state = self.read();
        let content = SnapshotContent {
            applied: state.applied,
            members: state.members.clone(),
            now: state.now,
            machine: record::encode_state(&state.machine),
            removed: state.removed.clone(),
            workers: state.workers.clone(),
        };
        (content, inspect(&state.machine))
    }
}

/// The effects of one applied entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied<E> {
    pub index: u64,
    /// A snapshot from another member replaced the state: this node never saw the events between
    /// its last entry and this one.
    pub jumped: bool,
    /// How long the node took to decode and apply the entry.
    pub took: Duration,
    /// While this node leads, all effects of the entry; otherwise only its events.
    pub effects: Vec<E>,
}

/// The receiving ends of a replica's channels, and its shared state.
pub(crate) struct ReplicaHandles<M: Replicated> {
    pub(crate) state: SharedState<M>,
    pub(crate) effects: mpsc::Receiver<Applied<M::Effect>>,
    pub(crate) deadline: watch::Receiver<Option<Time>>,
    pub(crate) applied: watch::Receiver<u64>,
}

/// What the previous process of this node did.
#[derive(Clone, Copy)]
pub(crate) struct PreviousRun {
    /// Its last term. It carried out the effects of the entries that it led up to this term.
    pub(crate) term: u64,
    /// Its last entry. It delivered the events up to this entry.
    pub(crate) last: Option<u64>,
}

/// Applies entries to a state machine, and delivers all effects while this node leads.
pub(crate) struct Replica<M: Replicated> {
    me: Member,
    previous_run: PreviousRun,
    /// The term of this node as leader whose effects it delivers.
    leads: Option<LeaderId>,
    state: SharedState<M>,
    effects: mpsc::Sender<Applied<M::Effect>>,
    deadline: watch::Sender<Option<Time>>,
    applied: watch::Sender<u64>,
    stop: watch::Receiver<bool>,
    snapshots: Snapshots,
    schedule: SnapshotSchedule,
    failure: FatalError,
}

impl<M: Replicated> Replica<M> {
    pub(crate) fn new(
        me: Member,
        previous_run: PreviousRun,
        machine: M,
        effect_queue: usize,
        stop: watch::Receiver<bool>,
        snapshots: Snapshots,
    ) -> (Self, ReplicaHandles<M>) {
        let (effects, carried) = mpsc::channel(effect_queue);
        let (deadline, due) = watch::channel(None);
        let (applied, reached) = watch::channel(0);
        let state = SharedState::new(machine);
        let handles = ReplicaHandles {
            state: state.clone(),
            effects: carried,
            deadline: due,
            applied: reached,
        };
        let failure = snapshots.failure.clone();
        let leads = None;
        let replica = Self {
            me,
            previous_run,
            leads,
            state,
            effects,
            deadline,
            applied,
            stop,
            snapshots,
            schedule: SnapshotSchedule::default(),
            failure,
        };
        (replica, handles)
    }

    /// Applies one entry and returns the effects to deliver.
    fn apply_entry(&mut self, entry: Entry) -> Result<Vec<M::Effect>, io::Error> {
        let leader = entry.log_id.leader_id;
        let mut effects = Vec::new();
        let mut guard = self.state.write();
        let state = &mut *guard;
        state.workers.apply(&entry.payload, state.members.membership(), &mut state.removed);
        match entry.payload {
            Payload::Membership(members) => {
                state.members = StoredMembership::new(Some(entry.log_id), members);
            }
            Payload::Normal(Command::Input { at, leads, input }) => {
                if leads && leader.node_id == self.me && leader.term > self.previous_run.term {
                    self.leads = Some(leader);
                }
                let input = record::decode_input(&input).map_err(|e| self.failure.fail(e))?;
                state.now = state.now.follow(at);
                let (machine, now) = (&mut state.machine, state.now);
                let step =
                    catch_unwind(AssertUnwindSafe(|| machine.step(now, input, &mut effects)));
                step.map_err(|panic| {
                    let (index, reason) = (entry.log_id.index, panic_message(&*panic));
                    self.failure
                        .fail(format!("its state machine panicked at entry {index}: {reason}"))
                })?;
            }
            Payload::Normal(_) | Payload::Blank => {}
        }
        state.applied = Some(entry.log_id);
        let deadline = state.machine.next_deadline();
        drop(guard);
        // Most inputs postpone the deadline. The driver sees that when it wakes at the earlier one.
        self.deadline.send_if_modified(|known| {
            let before = std::mem::replace(known, deadline);
            deadline.is_some_and(|at| before.is_none_or(|before| at < before))
        });
        if self.leads != Some(leader) {
            let is_new = self.previous_run.last.is_none_or(|last| entry.log_id.index > last);
            // The last entries of the previous run apply only once a leader confirms them, and
            // tasks may have read the state by then. Earlier ones must not fill a queue that nobody
            // reads yet.
            let has_room = self.effects.capacity() > self.effects.max_capacity() / 2;
            effects
                .retain(|it| if is_new { M::is_event(it) } else { has_room && M::is_wake_up(it) });
        }
        Ok(effects)
    }

    /// Waits until the queue has space. No effect is dropped unless this node stops; then the next
    /// leader requests it again.
    async fn send_effects(&mut self, applied: Applied<M::Effect>) -> Result<(), io::Error> {
        tokio::select! {
            biased;
            _ = self.stop.wait_for(|stop| *stop) => Ok(()),
            sent = self.effects.send(applied) => {
                sent.map_err(|_| self.failure.fail("the task that handles its effects has ended"))
            }
        }
    }
}

/// The message of a panic.
fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it panicked")
}

impl<M: Replicated> RaftStateMachine<Types> for Replica<M> {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let state = self.state.read();
        Ok((state.applied, state.members.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let index = entry.log_id.index;
            let begun = Instant::now();
            let effects = self.apply_entry(entry)?;
            let took = begun.elapsed();
            self.applied.send_replace(index);
            if let Some(responder) = responder {
                responder.send(());
            }
            if !effects.is_empty() {
                self.send_effects(Applied { index, jumped: false, took, effects }).await?;
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        match self.schedule.is_due(force) {
            true => Some(self.get_snapshot_builder().await),
            false => None,
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let content = block_in_place(|| self.state.snapshot());
        self.schedule.written(content.machine.len());
        SnapshotBuilder::new(self.snapshots.clone(), content)
    }

    async fn install_snapshot(&mut self, meta: &Meta, snapshot: Bytes) -> Result<(), io::Error> {
        let read = || -> Result<State<M>, Error> {
            let SnapshotContent { applied, members, now, machine, removed, workers } =
                record::decode_snapshot(&snapshot)?;
            Ok(State {
                machine: record::decode_state(&machine)?,
                now,
                applied,
                members,
                removed,
                workers,
            })
        };
        let state = block_in_place(read).map_err(|e| self.failure.fail(e))?;
        self.snapshots.keep(meta, snapshot).await?;
        self.deadline.send_replace(state.machine.next_deadline());
        *self.state.write() = state;
        let index = meta.last_log_id.map_or(0, |id| id.index);
        self.applied.send_replace(index);
        // At a start the engine installs the snapshot that this node already had.
        if self.previous_run.last.is_some_and(|last| index <= last) {
            return Ok(());
        }
        let (took, effects) = (Duration::ZERO, Vec::new());
        self.send_effects(Applied { index, jumped: true, took, effects }).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.snapshots.current().await
    }
}
