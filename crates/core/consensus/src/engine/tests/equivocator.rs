//! A validator that signs two contradicting votes, and sends one or both of them to each other
//! validator.

use super::{
    evidence_check::EngineVote,
    network::{ChannelName, Tamper},
    test_polity::{TestPolity, others, work},
    world::{Scenario, World, run_scenario},
};
use crate::{convert, scheme::Scheme};
use commonware_codec::{DecodeExt, Encode};
use commonware_consensus::{
    Roundable, Viewable,
    simplex::types::{Finalize, Notarize, Nullify, Proposal, Vote},
    types::View,
};
use commonware_cryptography::sha256;
use identity::Digest;
use protocol::VoteKind;
use std::{cell::Cell, collections::BTreeSet, sync::Arc};

/// Signs a vote for the same view that no honest validator signs in addition to `vote`.
fn contradict(scheme: &Scheme, vote: &EngineVote, choice: u8) -> EngineVote {
    let (round, invented) = (vote.round(), sha256::Digest([choice; 32]));
    let other = |proposal: &Proposal<sha256::Digest>| match choice % 2 {
        // The same block with another parent, or another block.
        0 if proposal.parent > View::zero() => Proposal::new(round, View::zero(), proposal.payload),
        _ => Proposal::new(round, proposal.parent, invented),
    };
    match vote {
        Vote::Notarize(vote) => {
            Vote::Notarize(Notarize::sign(scheme, other(&vote.proposal)).expect("a signer"))
        }
        Vote::Finalize(_) if choice.is_multiple_of(3) => {
            Vote::Nullify(Nullify::sign::<sha256::Digest>(scheme, round).expect("a signer"))
        }
        Vote::Finalize(vote) => {
            Vote::Finalize(Finalize::sign(scheme, other(&vote.proposal)).expect("a signer"))
        }
        Vote::Nullify(_) => {
            let parent = round.view().previous().unwrap_or(View::zero());
            let proposal = Proposal::new(round, parent, invented);
            Vote::Finalize(Finalize::sign(scheme, proposal).expect("a signer"))
        }
    }
}

/// Sends contradicting votes from the view `from` on.
fn forked(scenario: &Scenario, liar: usize, seed: u64, from: u64) -> Tamper {
    let scheme = convert::scheme(&scenario.settings, &scenario.keys[liar]).unwrap();
    Arc::new(move |channel, to, message| {
        if channel != ChannelName::Votes {
            return vec![message.clone()];
        }
        let vote = EngineVote::decode(message.clone()).expect("our engine's vote");
        let kind = match &vote {
            Vote::Notarize(_) => 0,
            Vote::Nullify(_) => 1,
            Vote::Finalize(_) => 2,
        };
        let view = vote.view().get();
        // Each seed selects one kind of vote, or all.
        if view < from || ![kind, 3].contains(&(seed % 4)) {
            return vec![message.clone()];
        }
        let chance =
            Digest::of("a lie", &[&seed.to_be_bytes(), &view.to_be_bytes(), &[kind as u8]]);
        // The same contradicting vote for all peers, so that there are exactly two votes.
        let other = contradict(&scheme, &vote, chance.0[0]).encode();
        let of_peer = Digest::of("a listener", &[&chance.0, to]);
        match of_peer.0[0] % 5 {
            0 => vec![message.clone()],
            1 => vec![other],
            2 => vec![other, message.clone()],
            _ => vec![message.clone(), other],
        }
    })
}

/// What the honest validators reported in one run.
#[derive(Default)]
struct Evidence {
    by: Cell<usize>,
    kinds: Cell<[usize; 3]>,
}

async fn submit_evidence(world: &mut World, polity: &TestPolity, liar: usize, evidence: &Evidence) {
    let honest = others(&[liar]);
    let reports = world.assert_only_liars_accused(&[liar]);
    let accusers: BTreeSet<_> = reports.iter().map(|(index, _)| *index).collect();
    evidence.by.set(accusers.len());
    let mut kinds = [0; 3];
    for (_, pair) in &reports {
        let kind = match (pair.first.kind, pair.second.kind) {
            (VoteKind::Notarize(_), _) => 0,
            (VoteKind::Finalize(_), VoteKind::Finalize(_)) => 2,
            _ => 1,
        };
        kinds[kind] += 1;
    }
    evidence.kinds.set(kinds);
    let Some((index, pair)) = reports.into_iter().next() else { return };
    let digest = world.validators[index].submit_tx(polity.accusation(index, pair));
    world.wait_for_tx(&honest, digest).await;
    let blocks = world.validators[index].chain.blocks();
    let ledger = polity.replay(blocks.iter().map(|entry| &**entry.block));
    assert!(ledger.is_barred(&polity.owner(liar)));
    assert!(honest.iter().all(|index| !ledger.is_barred(&polity.owner(*index))));
    let key = world.scenario.settings.validators[liar];
    assert!(ledger.findings().iter().all(|finding| finding.node == key));
}

fn run(seed: u64, evidence: &Evidence) -> String {
    let (polity, liar) = (TestPolity::found(4), (seed / 4) as usize % 4);
    let mut scenario = polity.honest();
    scenario.tampers = vec![(liar, forked(&scenario, liar, seed, 1 + seed % 7))];
    run_scenario(seed, scenario, |mut world| async move {
        work(&world, &polity, &others(&[liar]), 0..6).await;
        submit_evidence(&mut world, &polity, liar, evidence).await;
        work(&world, &polity, &others(&[liar]), 6..8).await;
        world.assert_only_liars_accused(&[liar]);
        world
    })
}

#[test]
fn an_equivocator_is_accused_and_forks_nothing() {
    let (mut witnesses, mut kinds) = (0, [0; 3]);
    for seed in 0..20 {
        let evidence = Evidence::default();
        run(seed, &evidence);
        witnesses += evidence.by.get();
        for (sum, more) in kinds.iter_mut().zip(evidence.kinds.get()) {
            *sum += more;
        }
    }
    assert!(witnesses > 20, "{witnesses}");
    assert!(kinds.iter().all(|kind| *kind > 0), "{kinds:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let evidence = Evidence::default();
    assert_eq!(run(7, &evidence), run(7, &evidence));
}
