//! `polity kv lock`: runs a command while holding a lock.

use super::{guarded_command::GuardedCommand, held_failure};
use crate::{context::Context, local_node::connect, terminal::out::Out};
use api::{ApiError, Code, request::RequestHandler};
use client::{
    exit::Exit,
    failure::Failure,
    kv::{HeldLock, LockOptions},
    text,
};
use nix::{sys::signal::Signal, unistd::gethostname};
use protocol::kv::LEASE_MS;
use std::{
    ffi::OsString,
    os::unix::process::ExitStatusExt,
    process::{self, ExitStatus},
    time::Duration,
};
use tokio::{process::Command, time::timeout_at};

const HELP: &str = "\
The command gets the fencing number in $POLITY_FENCE, and the name of the lock
in $POLITY_LOCK. Programs that it leaves running end with it.

Exit codes:
  0..255  that of the command, or 128 plus the signal that ended it;
          119 stands for its codes 120..127
  124     somebody else has the lock, with --try or after --timeout
  125     the command line is wrong, or the command cannot be started
  126     the lease could not be renewed, so the command was stopped

Examples:
  polity kv lock run/backup -- ./backup.sh
  polity kv lock run/backup --timeout 10m --lease 2m -- ./backup.sh";

#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// A key below a cluster or ledger prefix. It need not exist
    name: String,
    /// Do not wait if somebody else has the lock
    #[arg(long = "try", conflicts_with = "timeout")]
    try_once: bool,
    /// Wait at most this long for the lock. Default: no limit
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// How long the lock outlives a holder that dies
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_lease)]
    lease: Duration,
    /// The name that others see. Default: this machine and process
    #[arg(long, value_name = "TEXT")]
    holder: Option<String>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

fn parse_lease(typed: &str) -> Result<Duration, String> {
    let lease = text::parse_duration(typed)?;
    if !LEASE_MS.contains(&text::as_ms(lease)) {
        return Err("a lease lasts from 1s to 1d".into());
    }
    Ok(lease)
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, out) = (connect::node(&context.data()?)?, context.out);
    let options = LockOptions {
        key: args.name,
        holder: args.holder.or_else(this_process),
        lease: args.lease,
        patience: if args.try_once { Some(Duration::ZERO) } else { args.timeout },
    };
    let on_wait = |error: &ApiError| note(out, &format!("waiting: {}", error.message));
    let acquired = HeldLock::acquire(&node, &options, on_wait).await;
    let mut lock = acquired.map_err(|error| match error.code {
        Code::Held => held_failure(Exit::Timeout, error),
        _ => Failure::from(error),
    })?;
    let info = lock.info().clone();
    // Stdout belongs to the command.
    if out.json {
        out.print_lines(&serde_json::json!(info).to_string());
    }
    note(
        out,
        &format!("{}: locked with fence {}, {}", info.key, info.fence, info.guarantee.as_str()),
    );

    let mut command = Command::new(&args.command[0]);
    command.args(&args.command[1..]);
    command.env("POLITY_FENCE", info.fence.to_string()).env("POLITY_LOCK", &info.key);
    let result = run_locked(command, &mut lock, &node, out).await;
    let released = lock.release(&node).await;
    let exit = result?;
    match released {
        Ok(()) => {}
        // The exit code stays the command's, because scripts may repeat a stopped command.
        Err(error) if error.code == Code::LockLost => out.print_message(format!(
            "The lease of {} was lost, so another holder may have run at the same time. Check the \
             command's results; a longer --lease outlasts longer pauses.",
            text::escape(&info.key)
        )),
        Err(error) => out.print_message(format!(
            "{} was not released, and ends with its lease: {}",
            text::escape(&info.key),
            text::escape(&error.message)
        )),
    }
    Ok(exit)
}

/// Neither the command nor its children run when this returns.
async fn run_locked(
    command: Command,
    lock: &mut HeldLock,
    node: &dyn RequestHandler,
    out: Out,
) -> Result<Exit, Failure> {
    let mut command = GuardedCommand::start(command)?;
    let cause = tokio::select! {
        biased;
        status = command.wait(out) => return status.map(exit_of).map_err(Failure::internal),
        cause = lock.keep(node) => cause,
    };
    // After a loss, somebody else may have the lock already, so the command gets no time to clean
    // up.
    if cause.code != Code::LockLost {
        command.signal(Signal::SIGTERM);
        // The command is killed next, whether or not it has ended in time.
        let _ = timeout_at(lock.safe_until(), command.wait(out)).await;
    }
    drop(command);
    let key = &lock.info().key;
    let message =
        format!("stopped the command, because the lock {key} was not renewed: {}", cause.message);
    Err(Failure::new(Exit::Stopped, message)
        .with_code(cause.code)
        .next("choose a longer --lease to outlast outages; look for problems with: polity doctor"))
}

fn note(out: Out, message: &str) {
    if !out.json {
        out.print_message(text::escape(message));
    }
}

fn this_process() -> Option<String> {
    let host = gethostname().ok()?.into_string().ok()?;
    Some(format!("process {} on {host}", process::id()))
}

fn exit_of(status: ExitStatus) -> Exit {
    match status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)) {
        0 => Exit::Success,
        code => Exit::Program(code.unsigned_abs()),
    }
}
