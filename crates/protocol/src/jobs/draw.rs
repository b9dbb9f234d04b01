//! The draw: which nodes run a task. Every node that knows the beacon gets the same result.
//!
//! Parties are ranked by a digest of (beacon, job, task, party), and so are the nodes of each
//! party. The home asks the candidates in this order. It chooses a node, skips it for a stated
//! reason, or passes over it because its party runs a replica already. Barred nodes are not
//! candidates. So no node can choose its jobs, and a home that skips too often shows it in every
//! receipt.
//!
//! Skips have no limit, because any number of parties may be offline or unfit for a job. A lying
//! home can therefore choose all executors, also of a sealed job.
//!
//! The home may choose the executor of one replica by score, if all others are drawn. The draw then
//! treats the party of that executor as already chosen.

use crate::{JobId, Roster, TaskIndex};
use identity::{Digest, Hasher, PublicKey};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeSet, BinaryHeap},
};

/// Why the home skipped a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SkipReason {
    /// It was not connected when the home wanted to ask it.
    Offline,
    /// It had too much to do.
    Busy,
    /// It did not accept the order.
    Refused,
    /// It accepted and did not answer in time, or went away.
    Lost,
    /// It answered that it has no result.
    NoResult,
    /// A verdict refuted its outcome.
    Refuted,
    /// Its owner was sanctioned after the draw. The ledger checks this reason.
    Sanctioned,
    /// It does not meet the requirements of the job, or its owner does not let it take work now.
    Unfit,
}

/// A candidate that the home skipped. The reason is the home's claim, which other nodes cannot
/// check except for [`SkipReason::Sanctioned`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Skip {
    pub node: PublicKey,
    /// Why.
    pub reason: SkipReason,
}

/// A node that can be drawn for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The party of its owner: see [`Roster::party`].
    pub party: PublicKey,
    pub node: PublicKey,
}

/// All candidates of a task, in the order in which the home has to ask them.
pub fn candidates(
    beacon: &Digest,
    job: &JobId,
    task: TaskIndex,
    roster: &Roster,
) -> Vec<Candidate> {
    ranked("polity draw", beacon, job, task, roster).collect()
}

/// Whether a node is among the [`candidates`], which are the same for all tasks.
pub fn is_candidate(roster: &Roster, node: &PublicKey) -> bool {
    roster.eligible_parties().any(|(_, nodes)| nodes.contains(node))
}

/// The first candidates of a task, until all `named` nodes are among them. They are enough to check
/// whether the named nodes were chosen fairly.
pub fn first_candidates(
    beacon: &Digest,
    (job, task): (&JobId, TaskIndex),
    roster: &Roster,
    named: impl Iterator<Item = PublicKey>,
) -> Vec<Candidate> {
    let mut missing: BTreeSet<_> = named.collect();
    let mut ranked = ranked("polity draw", beacon, job, task, roster);
    let mut first = Vec::new();
    while !missing.is_empty()
        && let Some(candidate) = ranked.next()
    {
        missing.remove(&candidate.node);
        first.push(candidate);
    }
    first
}

/// The candidates in order. The nodes of a party are ranked only when the iterator reaches the
/// party.
fn ranked(
    domain: &str,
    beacon: &Digest,
    job: &JobId,
    task: TaskIndex,
    roster: &Roster,
) -> impl Iterator<Item = Candidate> {
    // All ranks begin with the same parts, which are hashed once.
    let mut common = Hasher::new(domain);
    common.part(beacon.as_bytes());
    common.part(&job.0.to_bytes());
    common.part(&task.0.to_be_bytes());
    let rank = move |key: &PublicKey| {
        let mut hasher = common.clone();
        hasher.part(&key.0);
        hasher.finish()
    };
    let parties = roster.eligible_parties().map(|(party, nodes)| (rank(party), party, nodes));
    ascending(parties.collect()).flat_map(move |(_, party, nodes)| {
        let has_several = nodes.len() > 1;
        let nodes = nodes.iter().map(|node| (has_several.then(|| rank(node)), *node)).collect();
        ascending(nodes).map(|(_, node)| Candidate { party: *party, node })
    })
}

/// Sorts only as far as the caller reads: most need the first few of hundreds.
fn ascending<T: Ord>(items: Vec<T>) -> impl Iterator<Item = T> {
    let mut heap: BinaryHeap<_> = items.into_iter().map(Reverse).collect();
    std::iter::from_fn(move || heap.pop().map(|item| item.0))
}

/// Whether a final task is audited, which means that other nodes run it again. This happens to
/// `per_mille` of a thousand tasks. The beacon is that of the block after the one that made the
/// task final, so that no node knows it before.
pub fn is_audited(beacon: &Digest, job: &JobId, task: TaskIndex, per_mille: u16) -> bool {
    let parts: [&[u8]; 3] = [beacon.as_bytes(), &job.0.to_bytes(), &task.0.to_be_bytes()];
    let digest = Digest::of("polity audit", &parts);
    let number = digest.as_bytes().iter().take(8).fold(0, |n, byte| n << 8 | u64::from(*byte));
    number % 1_000 < u64::from(per_mille)
}

/// The nodes that run an audited task again: the first `count` nodes of a draw for this purpose,
/// all of different parties, and none of an executor's party.
pub fn auditors(
    beacon: &Digest,
    (job, task): (&JobId, TaskIndex),
    roster: &Roster,
    executors: &[PublicKey],
    count: usize,
) -> Vec<PublicKey> {
    let theirs: Vec<_> = executors.iter().filter_map(|node| roster.party_of_node(node)).collect();
    let others = ranked("polity auditors", beacon, job, task, roster)
        .filter(|candidate| !theirs.contains(&candidate.party));
    let mut chosen: Vec<Candidate> = Vec::new();
    for candidate in others {
        if chosen.len() == count {
            break;
        }
        if chosen.last().is_none_or(|last| last.party != candidate.party) {
            chosen.push(candidate);
        }
    }
    chosen.into_iter().map(|candidate| candidate.node).collect()
}

/// The first `count` candidates of different parties, without those that `skipped` names.
pub fn select_executors(
    candidates: &[Candidate],
    skipped: &[Skip],
    count: usize,
) -> Vec<PublicKey> {
    select_executors_excluding(None, candidates, skipped, count)
}

/// As [`select_executors`], but without nodes of `party`, which runs a replica already.
pub fn select_executors_excluding(
    party: Option<&PublicKey>,
    candidates: &[Candidate],
    skipped: &[Skip],
    count: usize,
) -> Vec<PublicKey> {
    let mut chosen: Vec<Candidate> = Vec::new();
    for candidate in candidates {
        if chosen.len() == count {
            break;
        }
        let is_excluded = skipped.iter().any(|skip| skip.node == candidate.node)
            || party == Some(&candidate.party)
            || chosen.iter().any(|other| other.party == candidate.party);
        if !is_excluded {
            chosen.push(*candidate);
        }
    }
    chosen.into_iter().map(|candidate| candidate.node).collect()
}

/// The earlier name of [`select_executors`].
#[deprecated(note = "use `select_executors`")]
pub fn walk(candidates: &[Candidate], skipped: &[Skip], count: usize) -> Vec<PublicKey> {
    select_executors(candidates, skipped, count)
}

/// The earlier name of [`select_executors_excluding`].
#[deprecated(note = "use `select_executors_excluding`")]
pub fn walk_beside(
    party: Option<&PublicKey>,
    candidates: &[Candidate],
    skipped: &[Skip],
    count: usize,
) -> Vec<PublicKey> {
    select_executors_excluding(party, candidates, skipped, count)
}

/// Whether `chosen` are the nodes that [`select_executors`] gives, and no candidate after the last
/// of them was skipped. They may be in any order, because a node that replaces a lost one may start
/// later than nodes that rank after it.
pub fn is_fair(candidates: &[Candidate], skipped: &[Skip], chosen: &[PublicKey]) -> bool {
    !chosen.is_empty() && are_drawn(None, candidates, skipped, chosen)
}

/// Whether the executors are fair if the home chose `first` by score: `first` is one of `chosen`
/// and a candidate that was not skipped, and the others are the nodes that
/// [`select_executors_excluding`] gives for its party. If there are no others, no candidate may be
/// skipped.
pub fn is_fair_with_first(
    first: &PublicKey,
    candidates: &[Candidate],
    skipped: &[Skip],
    chosen: &[PublicKey],
) -> bool {
    let Some(Candidate { party, .. }) = candidates.iter().find(|c| c.node == *first) else {
        return false;
    };
    let others: Vec<_> = chosen.iter().copied().filter(|node| node != first).collect();
    others.len() + 1 == chosen.len()
        && skipped.iter().all(|skip| skip.node != *first)
        && are_drawn(Some(party), candidates, skipped, &others)
}

/// The earlier name of [`is_fair_with_first`].
#[deprecated(note = "use `is_fair_with_first`")]
pub fn is_fair_beside(
    first: &PublicKey,
    candidates: &[Candidate],
    skipped: &[Skip],
    chosen: &[PublicKey],
) -> bool {
    is_fair_with_first(first, candidates, skipped, chosen)
}

fn are_drawn(
    beside: Option<&PublicKey>,
    candidates: &[Candidate],
    skipped: &[Skip],
    chosen: &[PublicKey],
) -> bool {
    let place = |node: &PublicKey| candidates.iter().position(|c| c.node == *node);
    let Some(places) = chosen.iter().map(place).collect::<Option<Vec<_>>>() else { return false };
    let end = places.iter().max();
    let before_end = |skip: &Skip| place(&skip.node).is_some_and(|at| Some(&at) < end);
    let distinct = skipped.windows(2).all(|pair| pair[0].node < pair[1].node);
    let mut sorted = chosen.to_vec();
    sorted.sort_by_key(place);
    distinct
        && skipped.iter().all(before_end)
        && select_executors_excluding(beside, candidates, skipped, chosen.len()) == sorted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Height, NodeRecord, OwnerRecord};
    use objects::{Cid, Codec};
    use std::collections::BTreeMap;

    fn key(n: u8) -> PublicKey {
        PublicKey([n; 32])
    }

    /// Owners 1 to 4 with nodes 11 to 14; owner 1 has node 21 too; owner 5 (node 15) is 1's.
    fn roster() -> Roster {
        let mut roster = Roster::default();
        for n in 1..=5 {
            let sponsor = (n == 5).then_some(key(1));
            let record = OwnerRecord {
                name: n.to_string(),
                sponsor,
                seconds: Default::default(),
                barred: None,
            };
            roster.set_owner(key(n), record);
            roster.set_node(key(10 + n), NodeRecord { owner: key(n), since: Height(0) });
        }
        roster.set_node(key(21), NodeRecord { owner: key(1), since: Height(0) });
        roster
    }

    fn order(task: u32) -> Vec<Candidate> {
        let job = JobId(Cid::of(Codec::Raw, b"job"));
        candidates(&Digest([9; 32]), &job, TaskIndex(task), &roster())
    }

    #[test]
    fn sponsored_owners_and_second_machines_are_one_party() {
        for task in 0..200 {
            let chosen = select_executors(&order(task), &[], 9);
            assert_eq!(chosen.len(), 4, "four parties");
            let of_one = chosen.iter().filter(|n| [key(11), key(21), key(15)].contains(n));
            assert_eq!(of_one.count(), 1);
        }
    }

    #[test]
    fn an_endorsement_from_another_party_makes_an_owner_its_own_party() {
        let mut roster = roster();
        assert_eq!(roster.parties(), 4);
        assert!(roster.endorse(&key(5), key(2)));
        assert_eq!(roster.parties(), 5);
    }

    #[test]
    fn every_party_is_chosen_first_equally_often() {
        let mut first = BTreeMap::new();
        for task in 0..4_000 {
            *first.entry(order(task)[0].party).or_insert(0) += 1;
        }
        assert!(first.values().all(|n| (850..1_150).contains(n)), "{first:?}");
    }

    #[test]
    fn the_first_candidates_are_enough_to_check_fairness() {
        let (beacon, job, roster) = (Digest([9; 32]), JobId(Cid::of(Codec::Raw, b"job")), roster());
        let skip = |node| Skip { node, reason: SkipReason::Busy };
        for task in 0..50 {
            let all = order(task);
            let (task, unknown) = (TaskIndex(task), key(99));
            let nodes = || all.iter().map(|candidate| candidate.node).chain([unknown]);
            for (one, other) in nodes().flat_map(|one| nodes().map(move |other| (one, other))) {
                let first =
                    first_candidates(&beacon, (&job, task), &roster, [one, other].into_iter());
                assert_eq!(first, all[..first.len()]);
                for (skips, chosen) in [(vec![], vec![one, other]), (vec![skip(one)], vec![other])]
                {
                    let fair = is_fair(&first, &skips, &chosen);
                    assert_eq!(fair, is_fair(&all, &skips, &chosen), "{task} {one} {other}");
                }
            }
        }
    }

    #[test]
    fn a_party_is_not_drawn_after_it_is_barred() {
        let mut roster = roster();
        let (beacon, job) = (Digest([9; 32]), JobId(Cid::of(Codec::Raw, b"job")));
        let parties = |roster: &Roster| {
            let drawn = candidates(&beacon, &job, TaskIndex(0), roster);
            drawn.iter().map(|candidate| candidate.party).collect::<BTreeSet<_>>()
        };
        assert_eq!(parties(&roster).len(), 4);
        let before = roster.clone();
        roster.bar(&key(2), Some(crate::Time(5)));
        assert!(!parties(&roster).contains(&key(2)));
        let listed = [21, 12, 30].map(|node| is_candidate(&roster, &key(node)));
        assert_eq!(listed, [true, false, false]);
        roster.set_node(key(30), NodeRecord { owner: key(9), since: Height(1) });
        assert!(parties(&roster).contains(&key(9)));
        assert_eq!(parties(&before).len(), 4);
    }

    #[test]
    fn only_the_selected_executors_are_fair() {
        let order = order(1);
        let chosen = select_executors(&order, &[], 2);
        assert!(is_fair(&order, &[], &chosen));
        assert!(!is_fair(&order, &[], &[chosen[0], chosen[0]]), "no node runs two replicas");
        let further = select_executors(&order, &[], 3)[2];
        assert!(
            !is_fair(&order, &[], &[chosen[0], further]),
            "no candidate is passed over without a skip"
        );
        let skip = [Skip { node: order[0].node, reason: SkipReason::Offline }];
        assert!(!is_fair(&order, &skip, &chosen), "a skipped node cannot be chosen");
        assert!(is_fair(&order, &skip, &select_executors(&order, &skip, 2)));
        assert!(!is_fair(&order, &[], &[]));
    }

    #[test]
    fn one_executor_may_be_chosen_by_score_if_all_others_are_drawn() {
        let skip = |node| Skip { node, reason: SkipReason::Lost };
        for task in 0..50 {
            let order = order(task);
            for first in &order {
                let others: Vec<_> =
                    order.iter().filter(|other| other.party != first.party).copied().collect();
                let drawn = select_executors(&others, &[], 2);
                let fair = |skipped: &[Skip], others: &[PublicKey]| {
                    let chosen: Vec<_> = [&[first.node], others].concat();
                    is_fair_with_first(&first.node, &order, skipped, &chosen)
                };
                assert!(fair(&[], &drawn) && fair(&[], &drawn[..1]) && fair(&[], &[]));
                let lost = [skip(drawn[0])];
                assert!(fair(&lost, &select_executors(&others, &lost, 1)), "one was lost");
                assert!(!fair(&[], &drawn[1..]), "no candidate is passed over without a skip");
                assert!(
                    !fair(&[skip(drawn[1])], &drawn[..1]),
                    "no candidate after the last executor is skipped"
                );
                assert!(!fair(&[skip(drawn[0])], &[]), "no other candidate was asked");
                assert!(!fair(&[], &[drawn[0], drawn[0]]), "no node runs two replicas");
                assert!(!fair(&[], &[first.node]), "not itself");
                assert!(!fair(&[skip(first.node)], &drawn), "not if it was passed over");
                assert!(!is_fair_with_first(&key(99), &order, &[], &[key(99), drawn[0]]));
                assert!(!is_fair_with_first(&first.node, &order, &[], &drawn), "it ran the task");
                for second in order.iter().filter(|other| other.party == first.party) {
                    assert!(!fair(&[], &[drawn[0], second.node]), "a party runs one replica");
                }
            }
        }
    }
}
