//! How many open files a node needs.

use client::Failure;
use rustix::process::{Resource, getrlimit};

/// With a lower limit a node cannot start.
pub(crate) const MIN_FILES: u64 = 128;
pub(crate) const RAISE_ADVICE: &str = "raise the limit before starting the node: ulimit -n 4096, \
    or LimitNOFILE=4096 in a systemd unit";

/// Fails if the open-file limit is too low. A node inherits the limit from this process.
pub(crate) fn check_limit() -> Result<(), Failure> {
    let Some(limit @ ..MIN_FILES) = getrlimit(Resource::Nofile).current else { return Ok(()) };
    Err(Failure::usage(format!(
        "there is a limit of {limit} open files, but a node needs at least {MIN_FILES}"
    ))
    .next(RAISE_ADVICE))
}
