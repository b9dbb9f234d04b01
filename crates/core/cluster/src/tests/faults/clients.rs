//! Clients that read and write through random members, and record every result for the checker.

use super::{
    registers::{Input, KEYS, Registers},
    world::World,
};
use crate::{Cluster, Error, watch};
use sim::{Random, history::Action};
use std::time::Duration;

/// How clients read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reads {
    Linearizable,
    /// From the local state of a member: the error that the checker must find.
    Stale,
}

type Member = (Cluster<Registers>, watch::Receiver<bool>);

/// Reads and writes until the run is over.
pub(super) async fn run(world: &World, reads: Reads, mut random: Random) {
    while !world.finished.get() {
        let member = random.choose(&world.up()).and_then(|n| world.member(n));
        if let Some(member) = member {
            let key = u8::try_from(random.below(u64::from(KEYS))).unwrap();
            let timeout = random.ms(100, 900);
            if random.below(2) == 0 {
                write(world, member, key, timeout).await;
            } else if reads == Reads::Stale {
                read_stale(world, &member.0, key);
            } else {
                read(world, member, key, timeout).await;
            }
        }
        tokio::time::sleep(random.ms(1, 12)).await;
    }
}

/// The result of a call, or `None` if the timeout has passed or the member died meanwhile.
async fn answer<T>(
    mut died: watch::Receiver<bool>,
    timeout: Duration,
    call: impl Future<Output = Result<T, Error>>,
) -> Option<Result<T, Error>> {
    tokio::select! {
        biased;
        // The process also drops the sender when it ends.
        _ = died.wait_for(|died| *died) => None,
        answer = tokio::time::timeout(timeout, call) => answer.ok(),
    }
}

/// Writes a new value. Returns the value if the write was acknowledged.
pub(super) async fn write(
    world: &World,
    (cluster, died): Member,
    key: u8,
    timeout: Duration,
) -> Option<u64> {
    let value = world.value();
    let invoked = world.history.borrow_mut().next_event();
    let call = cluster.propose(Input::Write { key, value });
    let answer = answer(died, timeout, call).await;
    let mut history = world.history.borrow_mut();
    match answer {
        Some(Ok(())) => {
            history.record_answer(key, Action::Write(value), invoked);
            world.count("writes");
            Some(value)
        }
        Some(Err(Error::NotLeader { .. } | Error::Unreachable { .. })) => {
            history.refused.insert(value);
            world.count("writes that were refused");
            None
        }
        Some(Err(Error::Unknown | Error::Stopped)) | None => {
            history.record_unanswered(key, value, invoked);
            world.count("writes that nobody knows of");
            None
        }
        // The value may be on some disks. The world knows whether this member was allowed to fail.
        Some(Err(_)) if cluster.failed().borrow().is_some() => {
            history.record_unanswered(key, value, invoked);
            world.count("writes that failed with a member");
            None
        }
        Some(Err(error)) => panic!("a write failed: {error}"),
    }
}

/// Reads a register. Returns all values that were ever written, if the read succeeded.
pub(super) async fn read(
    world: &World,
    (cluster, died): Member,
    key: u8,
    timeout: Duration,
) -> Option<Vec<u64>> {
    let invoked = world.history.borrow_mut().next_event();
    let call = cluster.read(|machine| (machine.values[usize::from(key)], machine.written.clone()));
    let answer = answer(died, timeout, call).await;
    match answer {
        Some(Ok((value, written))) => {
            world.history.borrow_mut().record_answer(key, Action::Read(value), invoked);
            world.count("reads");
            Some(written)
        }
        Some(Err(Error::Failed(reason))) if cluster.failed().borrow().is_none() => {
            panic!("a read failed: {reason}")
        }
        Some(Err(_)) | None => {
            world.count("reads without an answer");
            None
        }
    }
}

/// Reads the local state of a member.
pub(super) fn read_stale(world: &World, cluster: &Cluster<Registers>, key: u8) {
    let invoked = world.history.borrow_mut().next_event();
    let (value, _) = cluster.read_local(|machine| machine.values[usize::from(key)]);
    world.history.borrow_mut().record_answer(key, Action::Read(value), invoked);
    world.count("stale reads");
}
