//! Network partitions and bad links, with the real ledger.

use super::{
    test_polity::{TestPolity, others, work},
    world::{World, run_scenario, simulate},
};
use commonware_p2p::simulated::Link;
use commonware_utils::probability;
use identity::Digest;
use std::time::Duration;

fn leader_timeout(world: &World) -> Duration {
    Duration::from_millis(world.scenario.settings.leader_timeout_ms)
}

/// A number below `bound` that depends only on the seed and on `what`.
fn chance(seed: u64, what: &[u64], bound: u8) -> u8 {
    let what: Vec<_> = what.iter().flat_map(|number| number.to_be_bytes()).collect();
    Digest::of("dice", &[&seed.to_be_bytes(), &what]).0[0] % bound
}

fn run_split(seed: u64) -> String {
    let polity = TestPolity::found(4);
    run_scenario(seed, polity.honest(), |mut world| async move {
        work(&world, &polity, &others(&[]), 0..2).await;
        // One of the three ways to split four validators into halves.
        let other = 1 + seed as usize % 3;
        let side = move |index: usize| index == 0 || index == other;
        world.link(|i, j| side(i) == side(j)).await;
        // Messages that are on their way still arrive.
        world.sleep(Duration::from_secs(1)).await;
        let before = world.heights();
        let there = (1..4).find(|index| *index != other).unwrap();
        let waiting = [
            world.validators[0].submit_tx(polity.admission(0, 10)),
            world.validators[there].submit_tx(polity.admission(1, 11)),
        ];
        world.sleep(Duration::from_secs(120)).await;
        assert_eq!(world.heights(), before, "seed {seed}");
        world.link(|_, _| true).await;
        let timeout = leader_timeout(&world);
        let took = world.time(async {
            for digest in waiting {
                world.wait_for_all(digest).await;
            }
        });
        let took = took.await;
        assert!(took < 10 * timeout, "seed {seed}: {took:?}");
        work(&world, &polity, &others(&[]), 2..3).await;
        assert_eq!(world.assert_only_liars_accused(&[]), []);
        world
    })
}

#[test]
fn a_split_network_finalizes_nothing_and_continues_after_it_heals() {
    for seed in 0..6 {
        run_split(seed);
    }
}

#[test]
fn a_partitioned_validator_catches_up_with_the_other_three() {
    for seed in 0..4 {
        let (polity, lone) = (TestPolity::found(4), seed as usize % 4);
        run_scenario(seed, polity.honest(), |mut world| async move {
            work(&world, &polity, &others(&[]), 0..1).await;
            world.link(|i, j| i != lone && j != lone).await;
            world.sleep(Duration::from_secs(1)).await;
            let before = world.heights()[lone];
            work(&world, &polity, &others(&[lone]), 1..5).await;
            assert_eq!(world.heights()[lone], before);
            world.link(|_, _| true).await;
            work(&world, &polity, &others(&[]), 5..6).await;
            assert_eq!(world.assert_only_liars_accused(&[]), []);
            world
        });
    }
}

/// Links of one direction that come and go, lose messages and delay them. At the end all links
/// work.
fn storm(seed: u64) -> String {
    let polity = TestPolity::found(4);
    run_scenario(seed, polity.honest(), |mut world| async move {
        let mut waiting = Vec::new();
        for round in 0..8 {
            world
                .link_by(|i, j| {
                    let chance = |bound| chance(seed, &[round, i as u64, j as u64], bound);
                    let lossy = Link {
                        latency: Duration::from_millis(5 + u64::from(chance(200))),
                        jitter: Duration::from_millis(u64::from(chance(50))),
                        success_rate: match chance(3) {
                            0 => probability!(0.5),
                            _ => probability!(0.9),
                        },
                    };
                    (chance(4) > 0).then_some(lossy)
                })
                .await;
            let at = usize::from(chance(seed, &[round], 4));
            waiting.push(world.validators[at].submit_tx(polity.admission(at, round)));
            let span = 100 * u64::from(chance(seed, &[round, 99], 40));
            world.sleep(Duration::from_millis(span)).await;
            world.assert_one_chain();
        }
        world.link(|_, _| true).await;
        let timeout = leader_timeout(&world);
        let took = world.time(async {
            for digest in waiting {
                world.wait_for_all(digest).await;
            }
        });
        let took = took.await;
        assert!(took < 20 * timeout, "seed {seed}: {took:?}");
        assert_eq!(world.assert_only_liars_accused(&[]), []);
        world
    })
}

#[test]
fn bad_links_cause_neither_forks_nor_accusations() {
    for seed in 0..8 {
        storm(seed);
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run_split(2), run_split(2));
    assert_eq!(storm(2), storm(2));
}

#[test]
fn validators_that_are_slower_than_the_timeout_still_make_blocks() {
    simulate(3, |world| async move {
        world.link(|_, _| false).await;
        world.link_with_latency(2 * leader_timeout(&world), |_, _| true).await;
        for number in 0..3 {
            world.wait_for_all(world.validators[0].submit(number)).await;
        }
        world
    });
}
