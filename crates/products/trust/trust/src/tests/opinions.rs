//! Ranks and reputations.

use super::{node, owner};
use crate::{Input, Judge, config::DAY_MS};
use objects::{Cid, Codec};
use protocol::{
    Time,
    trust::{Opinion, Subject},
};

fn opinion(by: u8, subject: Subject, grade: u8) -> Opinion {
    Opinion { by: owner(by), subject, grade: grade.try_into().unwrap(), time: Time(1) }
}

/// Six founders and 50 invitees. Each row is author, owner and grade.
fn judged(rows: &[[u8; 3]], more: &[Opinion]) -> Judge {
    let mut judge = Judge::of(6, 50);
    let rows = rows.iter().map(|&[by, n, grade]| opinion(by, Subject::Owner(owner(n)), grade));
    judge.tell(Input::Opinions(rows.chain(more.iter().copied()).collect()));
    judge
}

fn trust(judge: &Judge) -> [u16; 6] {
    [0, 1, 2, 3, 4, 5].map(|n| judge.about(n).reputation.trust.0)
}

#[test]
fn trust_flows_through_trusted_owners_until_they_are_blocked() {
    let mut judge = judged(&[[0, 1, 2], [1, 2, 3], [2, 3, 2], [4, 5, 3]], &[]);
    assert_eq!(trust(&judge), [3_000, 2_000, 1_850, 1_361, 1_000, 1_000]);
    assert_eq!(judge.about(3).reputation.through, [owner(1), owner(2)]);
    judge.tell(Input::Block { owner: owner(1), until: None });
    assert_eq!(trust(&judge)[2..], [1_000; 4]);
}

#[test]
fn distrust_does_not_spread_and_an_own_opinion_overrules() {
    let rows = [[0, 1, 3], [1, 2, 0], [1, 3, 3], [0, 3, 0], [3, 4, 3], [3, 1, 0]];
    let judge = judged(&rows, &[opinion(1, Subject::Node(node(5)), 0)]);
    assert_eq!(trust(&judge), [3_000, 3_000, 1_000, 0, 1_000, 1_000]);
    assert_eq!(judge.judgement(&node(5)), Default::default());
}

#[test]
fn no_choice_of_opinions_changes_the_rank_of_their_author() {
    let others =
        [[0, 1, 2], [0, 2, 3], [2, 1, 2], [2, 3, 3], [3, 1, 3], [3, 4, 2], [4, 2, 3], [5, 3, 3]];
    let rank = judged(&others, &[]).about(1).rank;
    for choice in 0..64 {
        let own = [0, 1, 2, 3, 4, 5].map(|n| [1, n, (choice >> n & 1) * 3]);
        assert_eq!(judged(&[&others[..], &own].concat(), &[]).about(1).rank, rank, "{own:?}");
    }
}

#[test]
fn fifty_invited_admirers_add_nothing() {
    let service = Cid::of(Codec::Raw, b"service");
    let honest = [[0, 2, 3], [2, 1, 2], [2, 3, 3]];
    let ring = || (6..56).chain([1]);
    let rows: Vec<_> =
        ring().flat_map(|by| ring().map(move |n| [by, n, 3])).chain(honest).collect();
    let praise =
        |by| [Subject::Node(node(1)), Subject::Service(service)].map(|it| opinion(by, it, 3));
    let before = judged(&honest, &praise(1)[1..]);
    let after = judged(&rows, &Vec::from_iter(ring().flat_map(praise)));
    assert!((0..56).all(|n| after.about(n) == before.about(n)));
    assert_eq!(after.service_reputation(&service, true), before.service_reputation(&service, true));
}

#[test]
fn opinions_about_nodes_age_and_those_about_a_sealed_service_do_not() {
    let service = Cid::of(Codec::Raw, b"service");
    let more = [
        opinion(0, Subject::Node(node(2)), 3),
        opinion(1, Subject::Node(node(3)), 2),
        opinion(1, Subject::Service(service), 0),
    ];
    let mut judge = judged(&[[0, 1, 3]], &more);
    for (nodes, services) in [([3_000, 3_000, 1_850], [0, 0]), ([3_000, 2_000, 1_425], [0, 500])] {
        assert_eq!([1, 2, 3].map(|n| judge.node_reputation(&node(n)).trust.0), nodes);
        assert_eq!(
            [true, false].map(|sealed| judge.service_reputation(&service, sealed).trust.0),
            services
        );
        judge.wait(90 * DAY_MS);
    }
}

#[test]
fn an_invitation_does_not_escape_distrust() {
    let judge = judged(&[[0, 1, 0], [0, 7, 1]], &[]);
    assert_eq!([6, 7].map(|n| judge.judgement(&node(n)).trust.0), [0, 1_000]);
}
