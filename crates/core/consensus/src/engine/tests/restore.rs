//! Validators that start from an old copy of their disk, and peers that lie about earlier votes.

use super::{
    evidence_check::{EngineVote, contradictions},
    network::{ChannelName, Tamper},
    test_polity::others,
    world::{Scenario, World, run_scenario},
};
use crate::{
    convert,
    recall::{Answer, EMPTY_ANSWER},
    tests::{FinalBlock, keys, settings},
};
use bytes::Bytes;
use commonware_codec::{Decode, Encode, RangeCfg};
use commonware_consensus::{
    simplex::types::Nullify,
    types::{Epoch, Participant, Round, View},
};
use commonware_cryptography::sha256;
use commonware_runtime::{Blob, ReadOptions, Storage, WriteOptions};
use std::{sync::Arc, time::Duration};

/// The validator that is restored, and the one that lies or is absent.
const RESTORED: usize = 0;
const FAULTY: usize = 3;

/// Replaces an honest answer.
type Lie = fn(Answer) -> Option<Bytes>;

const KNOWS_NOTHING: Lie = |_| Some(EMPTY_ANSWER);
const LIES: [Lie; 7] = [
    KNOWS_NOTHING,
    |_| None,
    |_| Some(Bytes::from_static(b"no answer")),
    |(mut certificate, votes)| {
        certificate.as_mut()?.proposal.round = Round::new(Epoch::new(0), View::new(u64::MAX));
        Some((certificate, votes).encode())
    },
    |_| Some(skipped_views(FAULTY, FAULTY, 0)),
    |_| Some(skipped_views(FAULTY, RESTORED, 0)),
    |_| Some(skipped_views(RESTORED, RESTORED, 1)),
];

/// An answer that would keep a validator from finalizing any of the first hundred views.
fn skipped_views(signer: usize, claimed: usize, epoch: u64) -> Bytes {
    let scheme = convert::scheme(&settings(4), &keys(4)[signer]).unwrap();
    let votes = (1..=100).map(|view| {
        let round = Round::new(Epoch::new(epoch), View::new(view));
        let mut vote = Nullify::sign::<sha256::Digest>(&scheme, round).unwrap();
        vote.attestation.signer = Participant::new(claimed as u32);
        EngineVote::Nullify(vote)
    });
    Answer::encode(&(None, votes.collect()))
}

fn with_liars(liars: &[usize], lie: Lie) -> Scenario {
    let tamper: Tamper = Arc::new(move |channel, _, message| {
        if channel != ChannelName::Recall || message.is_empty() {
            return vec![message.clone()];
        }
        let answer = Answer::decode_cfg(message.clone(), &(4, (RangeCfg::from(..), ()))).unwrap();
        Vec::from_iter(lie(answer))
    });
    let tampers = liars.iter().map(|liar| (*liar, tamper.clone())).collect();
    Scenario { tampers, ..Scenario::plain(4) }
}

/// The disk of a validator: its ledger, and the partition, name and content of each file.
#[derive(Default)]
struct DiskCopy {
    ledger: Vec<FinalBlock>,
    files: Vec<(String, Vec<u8>, Vec<u8>)>,
}

impl DiskCopy {
    async fn take(world: &World) -> Self {
        let mut files = Vec::new();
        for (partition, name) in list_files(world).await {
            let (blob, size) = world.context.open(&partition, &name).await.unwrap();
            let bytes = blob.read_at(0, size as usize, ReadOptions::default()).await.unwrap();
            files.push((partition, name, bytes.coalesce().as_ref().to_vec()));
        }
        assert!(files.iter().any(|(partition, ..)| partition.ends_with("votes")));
        Self { ledger: world.validators[RESTORED].chain.blocks(), files }
    }

    async fn restore(self, world: &mut World) {
        world.kill_and_lose_ledger(RESTORED).await;
        world.sleep(Duration::from_millis(20)).await;
        world.validators[RESTORED].chain.copy(&self.ledger);
        for (partition, name) in list_files(world).await {
            world.context.remove(&partition, Some(&name)).await.unwrap();
        }
        for (partition, name, bytes) in self.files {
            let (blob, _) = world.context.open(&partition, &name).await.unwrap();
            blob.write_at(0, bytes, WriteOptions::default()).await.unwrap();
            blob.sync().await.unwrap();
        }
        world.restart(RESTORED).await;
    }
}

/// The simulated storage cannot list its partitions.
async fn list_files(world: &World) -> Vec<(String, Vec<u8>)> {
    let mut partitions =
        ["votes", "store-application-metadata", "store-cache-metadata"].map(String::from).to_vec();
    for archive in ["certificates", "final"] {
        partitions.extend(["metadata", "keys", "values"].map(|part| format!("{archive}-{part}")));
    }
    for cache in ["verified", "notarized", "certified", "notarizations", "finalizations"] {
        let parts = ["metadata", "key", "value"];
        partitions.extend(parts.map(|part| format!("store-cache-cache-0-{cache}-{part}")));
    }
    let mut files = Vec::new();
    for partition in partitions {
        let partition = format!("seat-{RESTORED}-{partition}");
        match world.context.scan(&partition).await {
            Err(commonware_runtime::Error::PartitionMissing(_)) => {}
            names => files.extend(names.unwrap().into_iter().map(|name| (partition.clone(), name))),
        }
    }
    files
}

/// Starts a row of blocks, and returns at a moment between proposal, votes and finality.
async fn start_load(world: &World, seed: u64) {
    world.validators.iter().for_each(|validator| validator.chain.want_up_to(10));
    world.validators[1].submit(0);
    world.validators[RESTORED].chain.reaches(2).await;
    world.sleep(Duration::from_millis(7 * seed)).await;
}

/// What happens between the copy and the restore.
#[derive(Clone, Copy)]
enum Meanwhile {
    TheLoadEnds,
    /// Only one peer receives the validator's last votes, and no block is final with them.
    TheNetworkFails,
}

/// Restores a copy that was made under load. Returns whether the validator was accused; if not,
/// checks that it votes again.
fn is_accused(seed: u64, meanwhile: Meanwhile, scenario: impl Fn() -> Scenario) -> bool {
    // Open files cannot be copied, so an equal run ends at the moment of the copy.
    let mut copy = DiskCopy::default();
    let mut moment = String::new();
    run_scenario(seed, scenario(), async |mut world| {
        start_load(&world, seed).await;
        moment = world.context.auditor().state();
        world.kill(RESTORED).await;
        world.sleep(Duration::from_millis(20)).await;
        copy = DiskCopy::take(&world).await;
        world
    });
    let mut is_accused = false;
    run_scenario(seed, scenario(), async |mut world| {
        start_load(&world, seed).await;
        assert_eq!(world.context.auditor().state(), moment);
        if let Meanwhile::TheNetworkFails = meanwhile {
            world.link(|from, to| from == RESTORED && to == 1).await;
        }
        world.sleep(Duration::from_secs(3)).await;
        copy.restore(&mut world).await;
        world.link(|from, to| from == RESTORED || to == RESTORED).await;
        world.sleep(Duration::from_secs(2)).await;
        world.link(|_, _| true).await;
        is_accused = world.validators.iter_mut().any(|validator| !validator.events().is_empty());
        if !is_accused {
            world.kill(FAULTY).await;
            assert_goes_on(&mut world).await;
        }
        world
    });
    is_accused
}

/// The three other validators finalize a block, which takes the vote of each.
async fn assert_goes_on(world: &mut World) {
    let digest = world.validators[RESTORED].submit(1);
    world.wait_for_tx(&others(&[FAULTY]), digest).await;
    let last = world.validators[RESTORED].chain.blocks().into_iter().rev();
    assert!(last.filter_map(|block| block.certificate).all(|proof| proof.view < 100));
    let found = contradictions(world.validators.iter().flat_map(|validator| validator.recorded()));
    assert!(found.is_empty(), "{found:?}");
    world.assert_only_liars_accused(&[]);
}

#[test]
fn twenty_restores_from_copies_made_under_load_accuse_nobody() {
    for seed in 0..20 {
        assert!(!is_accused(seed, Meanwhile::TheLoadEnds, || Scenario::plain(4)), "seed {seed}");
    }
}

#[test]
fn without_the_answers_a_restored_validator_votes_twice_and_is_accused() {
    let scenario = || with_liars(&[1, 2, 3], KNOWS_NOTHING);
    assert!((0..20).any(|seed| is_accused(seed, Meanwhile::TheLoadEnds, scenario)));
}

#[test]
fn votes_after_the_newest_certificate_are_not_contradicted() {
    let without_votes: Lie = |(certificate, _)| Some(Answer::encode(&(certificate, Vec::new())));
    let meanwhile = Meanwhile::TheNetworkFails;
    let seed =
        (0..20).find(|seed| is_accused(*seed, meanwhile, || with_liars(&[1], without_votes)));
    let seed = seed.expect("the certificate alone does not suffice");
    assert!(!is_accused(seed, meanwhile, || Scenario::plain(4)), "seed {seed}");
}

#[test]
fn a_liar_neither_stalls_a_restored_validator_nor_makes_it_vote_twice() {
    for (seed, lie) in (0..).zip(LIES) {
        let scenario = || with_liars(&[FAULTY], lie);
        assert!(!is_accused(seed, Meanwhile::TheLoadEnds, scenario), "seed {seed}");
    }
}

#[test]
fn validators_killed_in_the_middle_of_a_view_go_on_with_one_absent_or_lying() {
    for (seed, lie) in (0..).zip(LIES.map(Some).into_iter().chain([None; 5])) {
        let scenario = lie.map_or_else(|| Scenario::plain(4), |lie| with_liars(&[FAULTY], lie));
        run_scenario(seed, scenario, async |mut world| {
            start_load(&world, seed).await;
            for index in 0..4 {
                world.kill(index).await;
            }
            let before: Vec<_> = world.validators.iter().flat_map(|old| old.recorded()).collect();
            for index in others(&[FAULTY]) {
                world.restart(index).await;
            }
            if lie.is_some() {
                world.restart(FAULTY).await;
                world.sleep(Duration::from_millis(200)).await;
                world.kill(FAULTY).await;
            }
            assert_goes_on(&mut world).await;
            let after = world.validators.iter().flat_map(|validator| validator.recorded());
            assert!(contradictions(before.into_iter().chain(after)).is_empty());
            world
        });
    }
}

#[test]
fn a_validator_votes_only_after_a_quorum_has_answered() {
    run_scenario(0, with_liars(&[2, 3], |_| None), async |world| {
        world.validators[0].submit(0);
        world.sleep(Duration::from_secs(10)).await;
        let votes = world.validators[3].recorded();
        assert!(!votes.is_empty());
        assert!(votes.iter().all(|(from, _)| *from == world.validators[2].key));
        world
    });
}

#[test]
fn the_only_validator_goes_on_after_its_journal_lost_the_last_view() {
    run_scenario(0, Scenario::plain(1), async |mut world| {
        for number in 0..3 {
            world.wait_for_all(world.validators[0].submit(number)).await;
        }
        world.kill(0).await;
        world.sleep(Duration::from_millis(20)).await;
        let newest = world.context.scan("seat-0-votes").await.unwrap().into_iter().max().unwrap();
        world.context.remove("seat-0-votes", Some(&newest)).await.unwrap();
        world.restart(0).await;
        world.wait_for_all(world.validators[0].submit(3)).await;
        world
    });
}

#[test]
fn the_encoding_of_an_answer_stays() {
    assert_eq!(Answer::encode(&(None, Vec::new())), EMPTY_ANSWER);
    // No certificate; 100 votes; the first one skips view 1 of epoch 7, and is from validator 2.
    assert_eq!(skipped_views(2, 2, 7)[..6], [0, 100, 1, 7, 1, 2]);
}
