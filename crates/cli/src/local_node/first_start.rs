//! Keeps commands away from the background node while the user's own node starts for the first
//! time. Until that node has stored its genesis, its directory looks unused.

use client::{
    data::{DataDir, DirOrigin},
    exit::Exit,
    failure::Failure,
    text,
};
use std::{
    fs::{File, TryLockError},
    thread,
    time::{Duration, Instant},
};

const LOCK: &str = "start.lock";
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(25);

/// Marks a first start in the user's own directory, until the returned file is closed.
pub(crate) fn announce(data: &DataDir) -> Result<Option<File>, Failure> {
    if data.origin() != DirOrigin::Own || data.genesis()?.is_some() {
        return Ok(None);
    }
    lock(data).map(Some)
}

fn lock(data: &DataDir) -> Result<File, Failure> {
    let file = data.lock_file(LOCK)?;
    file.lock_shared().map_err(Failure::internal)?;
    Ok(file)
}

/// The directory that `select` chooses, once a first start that is under way has claimed its own.
pub(crate) fn select(
    select: fn() -> Result<DataDir, client::data::Error>,
) -> Result<DataDir, Failure> {
    let selected = select()?;
    if selected.origin() == DirOrigin::Named {
        return Ok(selected);
    }
    wait(&DataDir::own()?, TIMEOUT)?;
    Ok(select()?)
}

/// Waits until the node has ended, answers, or holds the locks by which commands name its process.
fn wait(own: &DataDir, timeout: Duration) -> Result<(), Failure> {
    let end = Instant::now() + timeout;
    while is_announced(own) && matches!(own.api(), Ok(None)) && own.holder().is_none() {
        if Instant::now() >= end {
            let message = format!("your own node, in {}, is starting", text::path(own.root()));
            return Err(Failure::new(Exit::NoNode, message)
                .with_code(api::Code::Unreachable)
                .next("wait a moment, and read its messages where you started it"));
        }
        thread::sleep(PAUSE);
    }
    Ok(())
}

fn is_announced(own: &DataDir) -> bool {
    let file = File::open(own.root().join(LOCK));
    file.is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::tests::world::World;

    #[test]
    fn a_command_names_the_node_that_starts_until_it_answers() {
        let world = World::new();
        let own = DataDir::at(world.path("own"));
        assert_eq!(wait(&own, Duration::ZERO), Ok(()));
        assert!(!own.root().exists());
        let _starting = lock(&own).unwrap();
        let failure = wait(&own, Duration::ZERO).unwrap_err();
        assert!(failure.exit == Exit::NoNode && failure.message.ends_with("is starting"));
        own.set_api("127.0.0.1:1".parse().unwrap(), "token").unwrap();
        assert_eq!(wait(&own, Duration::ZERO), Ok(()));
    }
}
