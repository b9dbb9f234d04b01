//! What this node knows of the other members' disks and processes. It refuses a member whose key
//! runs twice, and one whose disk lost what the member had already confirmed.

use crate::{
    engine::{LogId, Vote},
    members::REJOIN,
    record::Position,
};
use concurrency::lock;
use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Mutex, time::Duration};
use tokio::time::Instant;

/// Maximum number of members that are remembered; a cluster has at most as many.
const MEMBERS: usize = 1_024;
/// Maximum number of processes of one member that are remembered.
const MAX_PROCESSES: usize = 8;
/// A process that was silent for this long has ended, and an earlier one may take its place again.
const ENDED_AFTER: Duration = Duration::from_secs(5);

/// The log state of a member, which must never go back.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Standing {
    /// A random number that identifies the process.
    pub(crate) life: u64,
    /// The last term in which the member voted.
    pub(crate) term: u64,
    /// The last entry of the member.
    pub(crate) last: Option<Position>,
}

/// Why a member must not take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberFault {
    /// Two processes use its key.
    DuplicateProcess,
    /// It has lost a vote that it gave.
    ForgottenVote { known: u64, reported: u64 },
    /// It has lost entries that it had made durable.
    ForgottenEntries { known: u64, reported: u64 },
}

const LOST_DATA: &str = "its disk has lost data";

impl MemberFault {
    /// The refusal with its cure. Both machines show it, so it names the faulty one.
    pub(crate) fn refusal(self, member: PublicKey) -> String {
        let short = member.short();
        let refusal = format!("the machine {short} is refused: {self}");
        if self == Self::DuplicateProcess {
            return refusal;
        }
        format!(
            "{refusal}. If a copy of its directory also runs, stop the copy. Otherwise, on another \
             member, run 'polity cluster remove {short}' and 'polity cluster \
             add {member}'. Then stop {short}, {REJOIN}"
        )
    }
}

impl std::fmt::Display for MemberFault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::DuplicateProcess => f.write_str(
                "two processes use its key: a copy of its directory runs elsewhere; stop one \
                 of them, and give each machine a key of its own",
            ),
            Self::ForgottenVote { known, reported } => {
                write!(f, "it voted in term {known} but is back at term {reported}: {LOST_DATA}")
            }
            Self::ForgottenEntries { known, reported } => {
                write!(f, "it had entry {known} but its log ends at {reported}: {LOST_DATA}")
            }
        }
    }
}

#[derive(Default)]
struct MemberRecord {
    current: DurableState,
    /// What it had confirmed before its latest process began. One process forgets nothing, but its
    /// messages on two streams may arrive in any order. So only a later process can prove that the
    /// disk is older than it was.
    before: DurableState,
    /// The `life` numbers of its processes, the latest last.
    processes: Vec<u64>,
    /// When its latest process last sent something.
    heard: Option<Instant>,
    /// When it last answered a request.
    answered: Option<Instant>,
}

/// What a member is known to have made durable.
#[derive(Clone, Copy, Default)]
struct DurableState {
    /// The latest term that it knew.
    term: u64,
    /// The last entry that it acknowledged to the leader with this vote.
    acked: Option<(Vote, LogId)>,
}

impl DurableState {
    /// Checks that a member still has all of this.
    fn check(&self, standing: &Standing, vote: Option<Vote>) -> Result<(), MemberFault> {
        if standing.term < self.term {
            return Err(MemberFault::ForgottenVote { known: self.term, reported: standing.term });
        }
        // Another leader may have replaced entries that were not committed.
        let acked = self.acked.filter(|(by, _)| Some(*by) == vote).map(|(_, id)| id);
        let last = standing.last.map(LogId::from);
        match acked {
            Some(acked) if last < Some(acked) => {
                let reported = last.map_or(0, |id| id.index);
                Err(MemberFault::ForgottenEntries { known: acked.index, reported })
            }
            _ => Ok(()),
        }
    }
}

/// One record for each member.
#[derive(Default)]
pub(crate) struct MemberHistory {
    records: Mutex<BTreeMap<PublicKey, MemberRecord>>,
    leads_since: Mutex<Option<Instant>>,
}

impl MemberHistory {
    /// Records that a member made entries durable for the leader with this vote.
    pub(crate) fn acked(&self, member: PublicKey, vote: Vote, last: Option<LogId>) {
        let mut all = lock(&self.records);
        let (Some(last), Some(known)) = (last, all.get_mut(&member)) else { return };
        match &mut known.current.acked {
            Some((by, id)) if *by == vote => *id = last.max(*id),
            other => *other = Some((vote, last)),
        }
    }

    /// Records that a member answered a request.
    pub(crate) fn answered(&self, member: PublicKey) {
        if let Some(known) = lock(&self.records).get_mut(&member) {
            known.answered = Some(Instant::now());
        }
    }

    /// Records that this process of a member still runs.
    pub(crate) fn heard(&self, member: PublicKey, life: u64) {
        let mut all = lock(&self.records);
        if let Some(known) = all.get_mut(&member).filter(|it| it.processes.last() == Some(&life)) {
            known.heard = Some(Instant::now());
        }
    }

    /// How long ago a member last answered a request.
    pub(crate) fn silence(&self, member: &PublicKey) -> Option<Duration> {
        lock(&self.records).get(member)?.answered.map(|at| at.elapsed())
    }

    /// Records that this node begins to lead. Only from now on does it ask every member regularly.
    pub(crate) fn begin_to_lead(&self) {
        *lock(&self.leads_since) = Some(Instant::now());
    }

    /// How long ago this node last began to lead.
    pub(crate) fn time_as_leader(&self) -> Duration {
        lock(&self.leads_since).map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Compares the state that a member reports with what it had confirmed before. `vote` is the
    /// last vote of this node.
    ///
    /// # Errors
    /// Why the member must not take part.
    pub(crate) fn check(
        &self,
        member: PublicKey,
        standing: &Standing,
        vote: Option<Vote>,
    ) -> Result<(), MemberFault> {
        let mut all = lock(&self.records);
        if !all.contains_key(&member) && all.len() >= MEMBERS {
            return Ok(());
        }
        let known = all.entry(member).or_default();
        if known.processes.last() == Some(&standing.life) {
            known.before.check(standing, vote)?;
        } else {
            let other_runs = known.heard.is_some_and(|at| at.elapsed() < ENDED_AFTER);
            if other_runs && known.processes.contains(&standing.life) {
                return Err(MemberFault::DuplicateProcess);
            }
            // An outdated copy must not displace the original.
            known.current.check(standing, vote)?;
            known.processes.retain(|life| *life != standing.life);
            if known.processes.len() == MAX_PROCESSES {
                known.processes.remove(0);
            }
            known.processes.push(standing.life);
            known.before = known.current;
        }
        known.heard = Some(Instant::now());
        known.current.term = known.current.term.max(standing.term);
        Ok(())
    }

    /// Forgets a removed member, which may join again with an empty disk.
    pub(crate) fn forget(&self, member: &PublicKey) {
        lock(&self.records).remove(member);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{LeaderId, Member};

    const MEMBER: PublicKey = PublicKey([1; 32]);

    fn says(life: u64, term: u64) -> Standing {
        Standing { life, term, last: None }
    }

    fn check(member_history: &MemberHistory, life: u64, term: u64) -> Result<(), MemberFault> {
        member_history.check(MEMBER, &says(life, term), None)
    }

    #[test]
    fn a_restart_is_accepted() {
        let member_history = MemberHistory::default();
        for (life, term) in [(1, 3), (1, 4), (2, 4), (3, 9)] {
            assert_eq!(check(&member_history, life, term), Ok(()));
        }
    }

    #[test]
    fn a_second_process_is_found_when_the_first_returns() {
        let member_history = MemberHistory::default();
        assert_eq!(check(&member_history, 1, 3), Ok(()));
        assert_eq!(check(&member_history, 2, 3), Ok(()));
        assert_eq!(check(&member_history, 1, 3), Err(MemberFault::DuplicateProcess));
    }

    #[tokio::test(start_paused = true)]
    async fn the_original_is_refused_only_while_its_copy_runs() {
        let history = MemberHistory::default();
        assert_eq!((check(&history, 1, 3), check(&history, 2, 3)), (Ok(()), Ok(())));
        tokio::time::advance(ENDED_AFTER).await;
        history.heard(MEMBER, 2);
        assert_eq!(check(&history, 1, 3), Err(MemberFault::DuplicateProcess));
        tokio::time::advance(ENDED_AFTER).await;
        history.heard(MEMBER, 1);
        assert_eq!(check(&history, 1, 3), Ok(()));
        assert_eq!(check(&history, 2, 3), Err(MemberFault::DuplicateProcess));
    }

    #[test]
    fn an_outdated_copy_does_not_displace_the_original() {
        let history = MemberHistory::default();
        assert_eq!(check(&history, 1, 3), Ok(()));
        assert!(check(&history, 2, 2).is_err());
        assert_eq!(check(&history, 1, 3), Ok(()));
    }

    #[test]
    fn a_forgotten_vote_is_refused_until_the_member_is_removed() {
        let member_history = MemberHistory::default();
        assert_eq!(check(&member_history, 1, 7), Ok(()));
        assert_eq!(
            check(&member_history, 2, 5),
            Err(MemberFault::ForgottenVote { known: 7, reported: 5 })
        );
        member_history.forget(&MEMBER);
        assert_eq!(check(&member_history, 3, 0), Ok(()));
    }

    #[test]
    fn a_forgotten_entry_is_refused_while_the_leader_is_the_same() {
        let member_history = MemberHistory::default();
        let vote = |term| Vote {
            leader_id: LeaderId { term, node_id: Member(PublicKey([9; 32])) },
            committed: true,
        };
        let at = |index| LogId { leader_id: vote(3).leader_id, index };
        let has = |life, index| Standing { life, term: 3, last: Some(at(index).into()) };
        assert_eq!(member_history.check(MEMBER, &has(1, 5), Some(vote(3))), Ok(()));
        member_history.acked(MEMBER, vote(3), Some(at(8)));
        member_history.acked(MEMBER, vote(3), Some(at(6)));
        let odd = MemberFault::ForgottenEntries { known: 8, reported: 7 };
        assert_eq!(member_history.check(MEMBER, &has(2, 7), Some(vote(3))), Err(odd));
        assert_eq!(
            member_history.check(MEMBER, &has(2, 7), Some(vote(3))),
            Err(odd),
            "it stays odd"
        );
        assert_eq!(member_history.check(MEMBER, &has(2, 8), Some(vote(3))), Ok(()));
        assert_eq!(member_history.check(MEMBER, &has(2, 7), Some(vote(4))), Ok(()));
    }

    #[test]
    fn reports_of_one_process_may_arrive_out_of_order() {
        let member_history = MemberHistory::default();
        let leader_id = LeaderId { term: 4, node_id: Member(PublicKey([9; 32])) };
        let vote = Vote { leader_id, committed: true };
        let at = |index| LogId { leader_id, index };
        let says = |term, index| Standing { life: 1, term, last: Some(at(index).into()) };
        assert_eq!(member_history.check(MEMBER, &says(4, 5), Some(vote)), Ok(()));
        member_history.acked(MEMBER, vote, Some(at(9)));
        assert_eq!(member_history.check(MEMBER, &says(4, 7), Some(vote)), Ok(()));
        assert_eq!(member_history.check(MEMBER, &says(3, 7), Some(vote)), Ok(()));
    }
}
