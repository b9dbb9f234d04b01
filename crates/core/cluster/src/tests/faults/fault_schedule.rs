//! The faults of one run: crashes, partitions, disk errors and changes of members, chosen by the
//! seed.

use super::world::{Expected, MEMBERS, World};
use crate::{Cluster, Error, tests::key, watch};
use sim::{Random, disk::ProcessEnd};
use std::time::Duration;

/// Faults of machines, links and disks in one run.
const FAULTS: u64 = 12;
/// Changes of members in one run.
const CHANGES: u64 = 7;
/// Timeout for a change of members.
const CHANGE: Duration = Duration::from_millis(600);

/// Crashes machines and breaks links and disks.
pub(super) async fn inject_faults(world: &World, mut random: Random) {
    for _ in 0..FAULTS {
        tokio::time::sleep(random.ms(20, 220)).await;
        match random.below(13) {
            0 | 1 => crash(world, &mut random),
            2 => part(world, &mut random),
            3 => {
                let (from, to) = two_members(&mut random);
                world.cut_one_way(from, to);
                world.count("one-way partitions");
            }
            4 => {
                // One member can send and not receive, or the other way round.
                let (one, hears) = (two_members(&mut random).0, random.below(2) == 0);
                for other in (1..=MEMBERS).filter(|other| *other != one) {
                    let (from, to) = if hears { (one, other) } else { (other, one) };
                    world.cut_one_way(from, to);
                }
                world.count("one-way partitions");
            }
            5 | 6 => world.heal(),
            7 => {
                if let Some(n) = random.choose(&world.up()) {
                    world.pause_disk(n, true);
                    world.count("disks that stood still");
                }
            }
            8 => (1..=MEMBERS).for_each(|n| world.pause_disk(n, false)),
            9 => {
                for n in world.up() {
                    world.crash(n, ProcessEnd::PowerLost);
                    world.count("crashes");
                }
            }
            10 | 11 => damage_disk(world, &mut random).await,
            _ => {
                if let Some(n) = random.choose(&world.up()) {
                    world.crash(n, end(&mut random));
                    world.flip(n, &mut random);
                    world.count("flipped bits");
                }
            }
        }
    }
}

fn two_members(random: &mut Random) -> (u8, u8) {
    let all: Vec<u8> = (1..=MEMBERS).collect();
    let one = random.choose(&all).unwrap();
    let others: Vec<u8> = all.into_iter().filter(|other| *other != one).collect();
    (one, random.choose(&others).unwrap())
}

fn crash(world: &World, random: &mut Random) {
    if let Some(n) = random.choose(&world.up()) {
        world.crash(n, end(random));
        world.count("crashes");
    }
}

/// In half of all crashes the disk keeps what the process had written, synced or not.
fn end(random: &mut Random) -> ProcessEnd {
    if random.below(2) == 0 { ProcessEnd::Killed } else { ProcessEnd::PowerLost }
}

/// A member dies in the middle of a write, or its disk reports an error. Its process ends a little
/// later, like a node whose cluster has failed.
async fn damage_disk(world: &World, random: &mut Random) {
    let Some(n) = random.choose(&world.up()) else { return };
    let after = random.below(12);
    match random.below(4) {
        0 => {
            world.damage_disk(n, |disk| disk.fail_sync_after(after));
            world.count("disks that refused a sync");
        }
        1 => {
            world.damage_disk(n, |disk| disk.fail_read_after(after / 4));
            world.count("disks that refused a read");
        }
        _ => {
            world.damage_disk(n, |disk| disk.kill_after(after));
            world.count("crashes in the middle of a write");
        }
    }
    tokio::time::sleep(random.ms(5, 120)).await;
    if world.up().contains(&n) {
        world.crash(n, end(random));
    }
}

fn part(world: &World, random: &mut Random) {
    // In half of all cases the leader is among those that are cut off.
    let some: Vec<u8> = (1..=MEMBERS).filter(|_| random.below(2) == 0).collect();
    world.part(&some);
    world.count("partitions");
}

/// Restarts, adds and removes members, and transfers leadership.
pub(super) async fn change_members(world: &World, mut random: Random) {
    for _ in 0..CHANGES {
        tokio::time::sleep(random.ms(20, 200)).await;
        for n in world.down() {
            if random.below(4) > 0 {
                world.try_to_begin(n).await;
            }
        }
        let member = random.choose(&world.up()).and_then(|n| world.member(n));
        let Some((cluster, died)) = member else { continue };
        match random.below(5) {
            0 | 1 => {
                if let Some(n) = random.choose(&world.all_expected(Expected::Out)) {
                    // The node may have been removed before. Without this it would wait to join.
                    drop(tokio::time::timeout(CHANGE, cluster.allow_rejoin(key(n))).await);
                    world.try_to_begin(n).await;
                    world.count("members that came");
                }
            }
            2 => remove(world, (cluster, died), &mut random).await,
            _ => {
                let handed = tokio::time::timeout(CHANGE, cluster.transfer_leadership(None)).await;
                if matches!(handed, Ok(Ok(()))) {
                    world.count("times that leadership was handed over");
                }
            }
        }
    }
}

async fn remove(
    world: &World,
    (by, died): (Cluster<super::registers::Registers>, watch::Receiver<bool>),
    random: &mut Random,
) {
    let members = world.all_expected(Expected::In);
    // At least three members remain.
    if members.len() <= 3 {
        return;
    }
    let Some(n) = random.choose(&members) else { return };
    match tokio::time::timeout(CHANGE, by.remove(key(n))).await {
        Ok(Ok(())) => {
            world.wipe(n);
            world.count("members that were removed");
        }
        // Only a member that died meanwhile may report a failure.
        Ok(Err(error @ Error::Failed(_))) if !*died.borrow() && by.failed().borrow().is_none() => {
            panic!("a member could not be removed: {error}")
        }
        // The node may or may not be a member now; it keeps running.
        Ok(Err(_)) | Err(_) => {}
    }
}
