//! `polity kv`: keys, counters, sets and locks that an owner's programs share.

mod commit;
mod explain;
mod guarded_command;
mod keys;
mod lock;
mod member;
mod report;
mod unlock;
mod watch;

use crate::context::Context;
use api::{ApiError, Code};
use client::{exit::Exit, failure::Failure};

/// The results that scripts tell apart.
const ABSENT: Exit = Exit::Program(1);
const STALE_VERSION: Exit = Exit::Program(2);
const HELD: Exit = Exit::Program(3);
const LOCK_LOST: Exit = Exit::Program(4);

const HELP: &str = "\
Exit codes, except for lock:
  1    the key is absent
  2    the key's version differs from --if-version
  3    a lock or an unfinished commit holds the key
  4    the lock of --fence has ended
  121  the node refused the request
  122  no node or no quorum answers; a write may have taken effect
  125  the command line or an input file is wrong

Examples:
  polity kv create run/ --consistency cluster
  polity kv set run/limit 0.7 --if-version 4
  polity kv get run/limit
  polity kv watch run/
  polity kv lock run/backup -- ./backup.sh
  polity kv commit changes.json";

#[derive(Debug, clap::Subcommand)]
#[command(after_help = HELP)]
pub(super) enum Command {
    /// Create a prefix, and choose the consistency of its keys
    Create(keys::CreateArgs),
    /// Set a key to a value
    Set(keys::SetArgs),
    /// Print the value of a key
    Get(keys::GetArgs),
    /// Add to a counter, and print its new value
    Add(keys::AddArgs),
    /// List the prefixes, or the keys below one
    List(keys::ListArgs),
    /// Remove a key, or an empty prefix
    Remove(keys::RemoveArgs),
    /// Print keys, and then each change
    Watch(watch::Args),
    /// Run a command while holding a lock
    Lock(lock::Args),
    /// Free the lock of a holder that has died
    Unlock(unlock::Args),
    /// Change several keys, all or none
    Commit(commit::Args),
    /// Add, remove and list the members of a set
    #[command(subcommand)]
    Member(member::Command),
    /// Show who holds locks and keys, and why they stay held
    Explain(explain::Args),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Create(args) => keys::create(args, context).await,
        Command::Set(args) => keys::set(args, context).await,
        Command::Get(args) => keys::get(args, context).await,
        Command::Add(args) => keys::add(args, context).await,
        Command::List(args) => keys::list(args, context).await,
        Command::Remove(args) => keys::remove(args, context).await,
        Command::Watch(args) => watch::run(args, context).await,
        Command::Lock(args) => lock::run(args, context).await,
        Command::Unlock(args) => unlock::run(args, context).await,
        Command::Commit(args) => commit::run(args, context).await,
        Command::Member(command) => member::run(command, context).await,
        Command::Explain(args) => explain::run(args, context).await,
    }
}

fn read_failure(error: ApiError) -> Failure {
    match error.code {
        Code::StaleVersion => Failure { exit: STALE_VERSION, ..Failure::from(error) },
        Code::Held => held_failure(HELD, error),
        Code::LockLost => Failure { exit: LOCK_LOST, ..Failure::from(error) },
        _ => error.into(),
    }
}

fn write_failure(error: ApiError) -> Failure {
    match error.code {
        Code::Cut => Failure::from(error)
            .next("the write may have taken effect; read the key before you repeat it"),
        _ => read_failure(error),
    }
}

fn held_failure(exit: Exit, error: ApiError) -> Failure {
    Failure { exit, ..error.into() }.next("see why it stays held with: polity kv explain")
}
