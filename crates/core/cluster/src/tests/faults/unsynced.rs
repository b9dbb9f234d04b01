//! The worst case for one entry: the followers are killed between its write and its sync, confirm
//! it after their restart, and then lose power, while the leader never returns.

use super::{GUARD, PAUSE, TIMEOUT, clients, simulate, start_three_members, world::World};
use futures::future::join_all;
use sim::{Random, disk::ProcessEnd};
use std::time::Duration;

const SEEDS: u64 = 12;
/// Timeout for the death of the followers, and then for the write.
const SOON: Duration = Duration::from_secs(1);

/// Whether the cluster acknowledged a write although both followers were killed during it.
async fn run(seed: u64) -> bool {
    let world = start_three_members(&mut Random::new(seed)).await;
    let leader = loop {
        match (1..=3).find(|n| needs_others(&world, *n)) {
            Some(leader) => break leader,
            None => tokio::time::sleep(PAUSE).await,
        }
    };
    let followers: Vec<u8> = (1..=3).filter(|n| *n != leader).collect();
    let begin = async || {
        let begun = join_all(followers.iter().map(|n| world.begin(*n, GUARD))).await;
        assert!(begun.into_iter().all(|begun| begun), "seed {seed}: a member did not begin again");
    };
    for n in &followers {
        // The write of the entry is the last operation of these disks.
        world.damage_disk(*n, |disk| disk.kill_after(1));
    }
    let kills = async {
        // If the member no longer leads, the followers get nothing to write.
        let dead = async {
            while !followers.iter().all(|n| world.is_dead(*n)) {
                tokio::time::sleep(PAUSE).await;
            }
        };
        let _both_are = tokio::time::timeout(SOON, dead).await.is_ok();
        followers.iter().for_each(|n| world.crash(*n, ProcessEnd::Killed));
        begin().await;
    };
    let member = world.member(leader).expect("it runs");
    let (written, ()) = tokio::join!(clients::write(&world, member, 0, SOON * 2), kills);
    let Some(written) = written.filter(|_| needs_others(&world, leader)) else { return false };
    (1..=3).for_each(|n| world.crash(n, ProcessEnd::PowerLost));
    begin().await;
    let found = loop {
        let member = world.member(followers[0]).expect("it runs");
        if let Some(found) = clients::read(&world, member, 0, TIMEOUT).await {
            break found;
        }
        tokio::time::sleep(PAUSE).await;
    };
    assert!(found.contains(&written), "seed {seed}: an acknowledged write is lost: {found:?}");
    true
}

/// Whether this member leads, and all three members vote for good.
fn needs_others(world: &World, n: u8) -> bool {
    world.leads(n)
        && world.member(n).is_some_and(|(cluster, _)| {
            let status = cluster.status();
            let voters = status.members.iter().filter(|member| member.votes).count();
            status.at_rest && voters == 3
        })
}

#[test]
fn an_entry_that_followers_acknowledge_after_a_kill_survives_the_loss_of_power() {
    let acknowledged = (0..SEEDS).filter(|seed| simulate(*seed, run(*seed))).count();
    println!("{acknowledged} of {SEEDS} writes were acknowledged after the kills");
    assert!(acknowledged > 0, "no write was acknowledged after the kills");
}
