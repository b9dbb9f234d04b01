//! A score may choose the node of the first replica if all others are drawn. Any other use is
//! refused.

use crate::fixture::{Polity, agree, public};
use identity::{PublicKey, Signed};
use ledger::Refusal;
use protocol::{
    AgreementError, Agreements, Error, Height, InvitationKind, Job, Placement, TaskIndex,
    Verification,
    draw::{Candidate, Skip, SkipReason, candidates, select_executors_excluding},
};

const TASK: TaskIndex = TaskIndex(0);

/// All candidates of the task in the order of the draw.
fn drawn(polity: &Polity, order: &Signed<Job>) -> Vec<Candidate> {
    let height = polity.height();
    let beacon = polity.ledger.beacon_at(height).unwrap();
    candidates(beacon, &order.payload.id(), TASK, &polity.ledger.roster_at(height).unwrap())
}

/// The executors that the draw gives in addition to the first one.
fn drawn_after_first(
    all: &[Candidate],
    first: &Candidate,
    skipped: &[Skip],
    count: usize,
) -> Vec<PublicKey> {
    select_executors_excluding(Some(&first.party), all, skipped, count)
}

/// An agreement of these executors, with the node that the score chose.
fn run_by(
    polity: &Polity,
    order: &Signed<Job>,
    first: PublicKey,
    executors: &[PublicKey],
) -> Agreements {
    let mut agreements = polity.agreed_by(order, &[0], |_| executors.to_vec());
    agreements.tasks[0].first = Some(first);
    agreements
}

fn lost(node: PublicKey) -> Skip {
    Skip { node, reason: SkipReason::Lost }
}

#[test]
fn any_candidate_may_run_the_first_replica_if_the_others_are_drawn() {
    let polity = Polity::new();
    let order = polity.order(2, 3);
    let all = drawn(&polity, &order);
    assert_eq!(all.len(), 5);
    for first in &all {
        let others = drawn_after_first(&all, first, &[], 1);
        let both = [first.node, others[0]];
        let tx = agree(run_by(&polity, &order, first.node, &both));
        assert_eq!(polity.refusal(tx), None);
        for other in all.iter().filter(|other| !both.contains(&other.node)) {
            let tx = agree(run_by(&polity, &order, first.node, &[first.node, other.node]));
            assert_eq!(
                polity.refusal(tx),
                Some(Refusal::Unfair(TASK)),
                "the score may choose one node only"
            );
        }
    }
}

#[test]
fn a_job_with_one_replica_needs_no_draw() {
    let polity = Polity::new();
    let order = polity.order(1, 3);
    let all = drawn(&polity, &order);
    let last = all[4];
    let alone = run_by(&polity, &order, last.node, &[last.node]);
    assert_eq!(polity.refusal(agree(alone.clone())), None);
    let mut drawn = alone.clone();
    drawn.tasks[0].first = None;
    assert_eq!(
        polity.refusal(agree(drawn)),
        Some(Refusal::Unfair(TASK)),
        "the draw gives another node"
    );
    let mut skips = alone;
    skips.tasks[0].skipped = vec![lost(all[0].node)];
    assert_eq!(
        polity.refusal(agree(skips)),
        Some(Refusal::Unfair(TASK)),
        "no candidate was skipped"
    );
}

#[test]
fn only_candidates_before_the_last_executor_can_be_skipped() {
    let polity = Polity::new();
    let order = polity.order(2, 3);
    let all = drawn(&polity, &order);
    let first = all[4];
    let skip = lost(all[0].node);
    let others = drawn_after_first(&all, &first, &[skip], 1);
    let mut good = run_by(&polity, &order, first.node, &[first.node, others[0]]);
    good.tasks[0].skipped = vec![skip];
    assert_eq!(polity.refusal(agree(good.clone())), None);
    // The first replica's node is last in the draw, but that is no reason to skip candidates before
    // it.
    let mut behind = vec![skip, lost(all[3].node)];
    behind.sort();
    good.tasks[0].skipped = behind;
    assert_eq!(polity.refusal(agree(good)), Some(Refusal::Unfair(TASK)));
}

#[test]
fn another_node_of_the_first_replicas_party_is_not_drawn() {
    let mut polity = Polity::new();
    for (owner, node) in [(1, 106), (2, 107), (3, 108), (4, 109), (5, 110)] {
        polity.block(vec![polity.admission(InvitationKind::Machine, owner, owner, node)]);
    }
    let order = polity.order(2, 3);
    let all = drawn(&polity, &order);
    assert_eq!(all.len(), 10);
    for first in &all {
        let twin = all.iter().find(|c| c.party == first.party && c.node != first.node).unwrap();
        let tx = agree(run_by(&polity, &order, first.node, &[first.node, twin.node]));
        assert_eq!(polity.refusal(tx), Some(Refusal::Unfair(TASK)));
        let others = drawn_after_first(&all, first, &[], 1);
        let tx = agree(run_by(&polity, &order, first.node, &[first.node, others[0]]));
        assert_eq!(polity.refusal(tx), None);
    }
}

#[test]
fn the_node_of_the_first_replica_must_be_an_executor() {
    let polity = Polity::new();
    let order = polity.order(2, 3);
    let all = drawn(&polity, &order);
    let refused = |agreements: Agreements| agreements.check(polity.network()).unwrap_err();
    let (first, other) = (all[0].node, all[1].node);
    let expected = Error::from(AgreementError::First { task: TASK, by: all[4].node });
    assert_eq!(refused(run_by(&polity, &order, all[4].node, &[first, other])), expected);
    // Then its reveal does not count, and the other two agree.
    let mut passed = run_by(&polity, &order, first, &[first, other, all[2].node]);
    passed.tasks[0].skipped = vec![lost(first)];
    let expected = Error::from(AgreementError::First { task: TASK, by: first });
    assert_eq!(refused(passed), expected);
}

#[test]
fn a_sealed_job_has_no_replica_that_is_chosen_by_score() {
    let polity = Polity::new();
    let order = polity.order_with(|job| {
        job.placement = Placement::Sealed;
        job.verification = Verification { k: 1, n: 3 };
    });
    let node = public(101);
    let agreements = run_by(&polity, &order, node, &[node]);
    let expected = Error::from(AgreementError::Sealed { task: TASK });
    assert_eq!(agreements.check(polity.network()).unwrap_err(), expected);
}

#[test]
fn a_node_that_could_not_be_drawn_cannot_run_the_first_replica() {
    let mut polity = Polity::new();
    let order = polity.order(1, 3);
    // The node is admitted after the draw.
    polity.block(vec![polity.admission(InvitationKind::Machine, 1, 1, 106)]);
    let node = public(106);
    let mut early = run_by(&polity, &order, node, &[node]);
    early.drawn = Height(0);
    let expected = Some(Refusal::NotEligible { task: TASK, node });
    assert_eq!(polity.refusal(agree(early)), expected);
    let now = run_by(&polity, &order, node, &[node]);
    assert_eq!(polity.refusal(agree(now)), None);
    // The owner of the node was barred before the draw.
    let mut polity = Polity::new();
    polity.refute(&polity.order(2, 3), 0, 105);
    let node = public(105);
    let barred = run_by(&polity, &order, node, &[node]);
    assert_eq!(polity.refusal(agree(barred)), Some(Refusal::NotEligible { task: TASK, node }));
}
