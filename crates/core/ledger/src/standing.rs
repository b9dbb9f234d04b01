//! The standing of owners: faults of their nodes, and the rights that they lost for them, with the
//! end of each sanction.

use crate::{Effect, hashed::Rooted};
use identity::{Digest, PublicKey, canonical};
use protocol::{Cause, Finding, Height, Params, Right, Sanction, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of stored findings, and of stored sanctions. Older ones are in the blocks.
const MAX_RECORDS: usize = 10_000;
/// Maximum number of contradictions that are recorded for one node during a sanction.
const CONTRADICTIONS: usize = 16;

/// Findings and sanctions, the oldest first, and failed disputes and accusations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    findings: Vec<Finding>,
    sanctions: Vec<Sanction>,
    /// Failed disputes and accusations of each party since one succeeded, or since the party lost
    /// the right to file them.
    failures: BTreeMap<String, u32>,
    /// Failed accusations, by a digest of their signed content, until they expire.
    failed: BTreeMap<String, Time>,
}

impl Standing {
    pub(crate) fn findings(&self) -> &[Finding] {
        &self.findings
    }

    pub(crate) fn sanctions(&self) -> &[Sanction] {
        &self.sanctions
    }

    /// The active sanction that takes this right from an owner, if there is one.
    pub(crate) fn active(&self, owner: &PublicKey, right: Right) -> Option<&Sanction> {
        self.sanctions
            .iter()
            .rev()
            .find(|s| s.owner == *owner && s.right == right && s.released.is_none())
    }

    /// Whether this fault of the node is recorded already.
    pub(crate) fn has_finding(&self, node: &PublicKey, cause: &Cause) -> bool {
        self.findings.iter().any(|finding| finding.node == *node && finding.cause == *cause)
    }

    /// Records a finding and sanctions the owner, unless it has lost the right already: findings
    /// during a sanction cause no further one. If the owner can no longer be drawn from now on,
    /// returns until when.
    pub(crate) fn record_finding(
        &mut self,
        finding: Finding,
        strike: u32,
        params: &Params,
        effects: &mut Vec<Effect>,
    ) -> Option<Time> {
        let (owner, right) = (finding.owner, finding.cause.right());
        effects.push(Effect::Found(finding.clone()));
        self.findings.push(finding.clone());
        drop_oldest(&mut self.findings, |_| true);
        if self.active(&owner, right).is_some() {
            return None;
        }
        let before = strike.saturating_sub(1) as usize;
        let last = params.sanctions_ms.len() - 1;
        let until = finding.time.after_ms(params.sanctions_ms[before.min(last)]);
        let sanction = Sanction { owner, right, finding, strike, until, released: None };
        effects.push(Effect::Sanctioned(sanction.clone()));
        self.sanctions.push(sanction);
        drop_oldest(&mut self.sanctions, |sanction| sanction.released.is_some());
        (right == Right::Execute).then_some(until)
    }

    /// Restores the rights whose sanctions have ended, and returns them.
    pub(crate) fn release(&mut self, height: Height, time: Time) -> Vec<(PublicKey, Right)> {
        let due = |s: &&mut Sanction| s.released.is_none() && s.until <= time;
        let release = |sanction: &mut Sanction| {
            sanction.released = Some(height);
            (sanction.owner, sanction.right)
        };
        self.sanctions.iter_mut().filter(due).map(release).collect()
    }

    /// Counts a failed dispute or accusation of a party. Returns the number of failures if it has
    /// reached the limit.
    pub(crate) fn record_failure(&mut self, party: &PublicKey, params: &Params) -> Option<u32> {
        let failures = self.failures.entry(party.to_string()).or_default();
        *failures += 1;
        let failed = *failures;
        if failed < params.failed_disputes {
            return None;
        }
        self.failures.remove(&party.to_string());
        Some(failed)
    }

    /// The number of failed disputes and accusations of a party since one succeeded.
    pub(crate) fn failures(&self, party: &PublicKey) -> u32 {
        self.failures.get(&party.to_string()).copied().unwrap_or(0)
    }

    /// Clears the failures of a party, because one of its disputes or accusations succeeded.
    pub(crate) fn reset_failures(&mut self, party: &PublicKey) {
        self.failures.remove(&party.to_string());
    }

    /// Stores a failed accusation. Returns false if it is stored already.
    pub(crate) fn add_failed_accusation(&mut self, accusation: Digest, until: Time) -> bool {
        self.failed.insert(accusation.to_string(), until).is_none()
    }

    /// Drops failed accusations that have expired.
    pub(crate) fn prune(&mut self, time: Time) {
        self.failed.retain(|_, until| *until >= time);
    }

    /// Whether [`Self::prune`] would drop anything.
    pub(crate) fn is_stale(&self, time: Time) -> bool {
        self.failed.values().any(|until| *until < time)
    }

    /// Whether [`Self::release`] would restore a right.
    pub(crate) fn is_over(&self, time: Time) -> bool {
        self.sanctions.iter().any(|s| s.released.is_none() && s.until <= time)
    }

    /// Whether the maximum number of contradictions of a node is recorded for the current sanction.
    /// Further proofs would only use up space, because the owner is sanctioned for them already.
    pub(crate) fn has_enough_contradictions(&self, node: &PublicKey, owner: &PublicKey) -> bool {
        let Some(sanction) = self.active(owner, Right::Execute) else { return false };
        let since = sanction.finding.height;
        let theirs = self.findings.iter().rev().take_while(|found| found.height >= since);
        let contradictions = theirs
            .filter(|found| found.node == *node && !matches!(found.cause, Cause::Refuted { .. }));
        contradictions.count() >= CONTRADICTIONS
    }
}

impl Rooted for Standing {
    fn root(&self) -> Digest {
        Digest::of("polity standing", &[&canonical::encode(self)])
    }
}

/// Drops the oldest entry that `may` allows, if there are too many.
fn drop_oldest<T>(list: &mut Vec<T>, may: impl Fn(&T) -> bool) {
    if list.len() > MAX_RECORDS
        && let Some(oldest) = list.iter().position(may)
    {
        list.remove(oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{Attempt, JobId, TaskIndex};

    fn finding(owner: u8, view: u64) -> Finding {
        let cause = Cause::Votes { epoch: 0, view };
        let (node, owner) = (PublicKey([100 + owner; 32]), PublicKey([owner; 32]));
        let (tx, height, time) = (Digest([view as u8; 32]), Height(view), Time(view));
        Finding { node, owner, cause, tx, height, time }
    }

    #[test]
    fn the_oldest_finding_is_dropped_first() {
        let (mut standing, params) = (Standing::default(), Params::default());
        let many = MAX_RECORDS as u64 + 5;
        for view in 0..many {
            standing.record_finding(finding(1, view), 1, &params, &mut Vec::new());
        }
        assert_eq!(standing.findings().len(), MAX_RECORDS);
        assert_eq!(standing.findings()[0].cause, Cause::Votes { epoch: 0, view: 5 });
        assert!(!standing.has_finding(&PublicKey([101; 32]), &Cause::Votes { epoch: 0, view: 4 }));
        assert_eq!(standing.sanctions().len(), 1);
    }

    #[test]
    fn a_sanction_is_not_dropped_before_it_ends() {
        let (mut standing, params) = (Standing::default(), Params::default());
        standing.record_finding(finding(1, 0), 1, &params, &mut Vec::new());
        let mut ended = standing.sanctions[0].clone();
        ended.owner = PublicKey([2; 32]);
        ended.released = Some(Height(1));
        standing.sanctions.extend(std::iter::repeat_n(ended, MAX_RECORDS));
        standing.record_finding(finding(3, 9), 1, &params, &mut Vec::new());
        assert_eq!(standing.sanctions().len(), MAX_RECORDS + 1);
        assert!(standing.active(&PublicKey([1; 32]), Right::Execute).is_some());
        assert!(standing.active(&PublicKey([3; 32]), Right::Execute).is_some());
        assert_eq!(standing.release(Height(9), Time(u64::MAX)).len(), 2);
    }

    #[test]
    fn each_right_is_lost_and_restored_separately() {
        let (mut standing, params) = (Standing::default(), Params::default());
        let owner = PublicKey([1; 32]);
        let drawn = standing.record_finding(finding(1, 0), 1, &params, &mut Vec::new());
        assert_eq!(drawn, Some(Time(params.sanctions_ms[0])));
        let unfounded = Finding { cause: Cause::Unfounded { failed: 3 }, ..finding(1, 10) };
        assert_eq!(
            standing.record_finding(unfounded, 1, &params, &mut Vec::new()),
            None,
            "the owner can still be drawn"
        );
        assert_eq!(standing.sanctions()[1].strike, 1);
        let first = Time(params.sanctions_ms[0]);
        assert_eq!(standing.release(Height(5), first), [(owner, Right::Execute)]);
        assert!(standing.active(&owner, Right::Dispute).is_some());
    }

    #[test]
    fn a_finding_is_identified_by_its_node_and_cause() {
        let mut standing = Standing::default();
        let job = JobId(objects::Cid::of(objects::Codec::Raw, b"job"));
        let at = |task| Cause::Commits { job, task: TaskIndex(task), attempt: Attempt(0) };
        let finding_of_task = Finding { cause: at(1), ..finding(1, 0) };
        standing.record_finding(finding_of_task, 1, &Params::default(), &mut Vec::new());
        assert!(standing.has_finding(&PublicKey([101; 32]), &at(1)));
        assert!(!standing.has_finding(&PublicKey([101; 32]), &at(2)));
        assert!(!standing.has_finding(&PublicKey([102; 32]), &at(1)));
    }
}
