//! The short lease of a worker that owes answers. Only the leader knows it; the leases in `work`
//! limit how long a worker may renew it.

use super::workers::{ProbeReply, Replica};
use protocol::{JobId, ReplicaProgress};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// How long a worker may answer neither a probe nor a replica.
const MAX_SILENCE: Duration = Duration::from_secs(15);
/// How long a worker may answer probes without running or finishing a replica.
const LEASE: Duration = Duration::from_secs(30);
/// The maximum time that one probe counts for. More has passed only if this node itself was
/// stalled.
const MAX_STEP: Duration = Duration::from_secs(6);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(work::REPORT_INTERVAL_MS);
/// How long a replica must be missing before its messages are sent again: they or their answers
/// may be on the way. The time doubles with each repetition, up to the maximum.
const RESEND_PAUSE: Duration = Duration::from_secs(1);
const MAX_RESEND_PAUSE: Duration = Duration::from_secs(8);

pub(super) struct Lease {
    /// A worker that waits for a tier of this node keeps its lease.
    pub(super) waits_for_tier: bool,
    /// This node's count at the last report about preparing replicas.
    pub(super) reads_for_peers: Option<u64>,
    probed_at: Instant,
    /// The replicas of the last probe.
    owed: Vec<Replica>,
    runs_all: bool,
    silent_for: Duration,
    idle_for: Duration,
    heartbeat_due: Instant,
    /// The replicas that are sent again if they are still missing at `resend_due`.
    missing: BTreeSet<Replica>,
    resend_due: Instant,
    resend_pause: Duration,
}

/// What the leader does after a probe.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Actions {
    pub(super) resend: Vec<Replica>,
    pub(super) heartbeat: Vec<Replica>,
    pub(super) preparing: Vec<Replica>,
    /// A job under which to renew the node's leases in `work` without a heartbeat.
    pub(super) renew: Option<JobId>,
}

impl Lease {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            waits_for_tier: false,
            reads_for_peers: None,
            probed_at: now,
            owed: Vec::new(),
            runs_all: false,
            silent_for: Duration::ZERO,
            idle_for: Duration::ZERO,
            heartbeat_due: now,
            missing: BTreeSet::new(),
            resend_due: now,
            resend_pause: RESEND_PAUSE,
        }
    }

    pub(super) fn needs_probe(&self, now: Instant) -> bool {
        !self.runs_all || now >= self.heartbeat_due
    }

    pub(super) fn has_expired(&self) -> bool {
        self.silent_for >= MAX_SILENCE || self.idle_for >= LEASE
    }

    /// Takes the reply to a probe about the replicas in `owed`.
    pub(super) fn update(
        &mut self,
        owed: Vec<Replica>,
        reply: &ProbeReply,
        now: Instant,
    ) -> Actions {
        let mut missing = Vec::new();
        let mut running = Vec::new();
        let mut preparing = Vec::new();
        match reply {
            ProbeReply::Progress(all) => {
                for (replica, progress) in owed.iter().zip(all) {
                    match progress {
                        ReplicaProgress::AtWork => running.push(*replica),
                        ReplicaProgress::Preparing => preparing.push(*replica),
                        ReplicaProgress::Unknown | ReplicaProgress::Done => missing.push(*replica),
                    }
                }
            }
            // A node of an earlier version cannot report its progress.
            ProbeReply::Alive => (missing, running) = (owed.clone(), owed.clone()),
            ProbeReply::NoReply => missing.clone_from(&owed),
        }
        if self.waits_for_tier {
            preparing.clear();
            running.clear();
        }
        let is_silent = matches!(reply, ProbeReply::NoReply);
        let still_owed: BTreeSet<_> = owed.iter().collect();
        let has_finished_one = self.owed.iter().any(|replica| !still_owed.contains(replica));
        let is_busy = !(preparing.is_empty() && running.is_empty());
        let works = has_finished_one || is_busy || self.waits_for_tier;
        let step = (now - self.probed_at).min(MAX_STEP);
        self.idle_for = if works { Duration::ZERO } else { self.idle_for + step };
        self.silent_for = if works || !is_silent { Duration::ZERO } else { self.silent_for + step };
        // `work` counts the end of its own lease as a fault, but silence may be the network's.
        let renew =
            owed.first().map(|replica| replica.0).filter(|_| is_silent || self.waits_for_tier);
        (self.probed_at, self.owed, self.runs_all) = (now, owed, missing.is_empty());

        let resend = self.select_resend(missing, now);
        if now < self.heartbeat_due || (renew.is_none() && !is_busy) {
            return Actions { resend, ..Actions::default() };
        }
        self.heartbeat_due = now + HEARTBEAT_INTERVAL;
        Actions { resend, heartbeat: running, preparing, renew }
    }

    fn select_resend(&mut self, mut missing: Vec<Replica>, now: Instant) -> Vec<Replica> {
        if now < self.resend_due {
            return Vec::new();
        }
        let before = std::mem::replace(&mut self.missing, missing.iter().copied().collect());
        missing.retain(|replica| before.contains(replica));
        self.resend_pause = match missing.is_empty() {
            true => RESEND_PAUSE,
            false => (2 * self.resend_pause).min(MAX_RESEND_PAUSE),
        };
        self.resend_due = now + self.resend_pause;
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::{Attempt, TaskIndex};

    fn owed(task: u32) -> Vec<Replica> {
        vec![(JobId(Cid::of(Codec::Raw, b"job")), TaskIndex(task), Attempt(0))]
    }

    fn says(progress: ReplicaProgress) -> ProbeReply {
        ProbeReply::Progress(vec![progress])
    }

    /// Probes every second for an hour. `at` gives the task that is owed and the reply. Returns
    /// when the lease expired, and when messages were sent again.
    fn probe(at: impl Fn(u32) -> (u32, ProbeReply)) -> (Option<u32>, Vec<u32>) {
        let start = Instant::now();
        let (mut lease, mut resent) = (Lease::new(start), Vec::new());
        let expired = (1..3_600).find(|second| {
            let (task, reply) = at(*second);
            let now = start + Duration::from_secs(u64::from(*second));
            resent.extend(lease.update(owed(task), &reply, now).resend.iter().map(|_| *second));
            lease.has_expired()
        });
        (expired, resent)
    }

    #[test]
    fn a_worker_that_is_silent_or_runs_nothing_is_asked_again_and_then_loses_its_lease() {
        assert_eq!(probe(|_| (0, ProbeReply::NoReply)), (Some(15), vec![2, 4, 8]));
        let unknown = probe(|_| (0, says(ReplicaProgress::Unknown)));
        assert_eq!(unknown, (Some(30), vec![2, 4, 8, 16, 24]));
    }

    #[test]
    fn long_tasks_and_busy_or_slow_workers_keep_their_lease() {
        assert_eq!(probe(|_| (0, says(ReplicaProgress::AtWork))), (None, vec![]));
        assert_eq!(probe(|_| (0, says(ReplicaProgress::Preparing))), (None, vec![]));
        assert_eq!(probe(|_| (0, ProbeReply::Alive)).0, None);
        assert_eq!(probe(|second| (second / 14, ProbeReply::NoReply)).0, None, "it finishes tasks");
        let rarely = |second: u32| match second % 14 {
            0 => (0, says(ReplicaProgress::AtWork)),
            _ => (0, ProbeReply::NoReply),
        };
        assert_eq!(probe(rarely).0, None);
    }

    #[test]
    fn a_worker_that_waits_for_a_tier_keeps_its_lease_and_is_asked_again() {
        let start = Instant::now();
        let mut lease = Lease { waits_for_tier: true, ..Lease::new(start) };
        for round in 1..100 {
            let now = start + MAX_RESEND_PAUSE * round;
            let actions = lease.update(owed(0), &says(ReplicaProgress::Unknown), now);
            assert!(actions.renew.is_some() && !lease.has_expired());
            assert_eq!(actions.resend.is_empty(), round == 1);
        }
    }

    #[test]
    fn a_stall_of_the_home_ends_no_lease() {
        let start = Instant::now();
        let mut lease = Lease::new(start);
        let actions = lease.update(owed(0), &ProbeReply::NoReply, start + 10 * LEASE);
        assert!(actions.renew.is_some() && !lease.has_expired());
    }
}
