//! The command line: turns what users type into requests to a node.
//!
//! [`run`] executes a command line and returns the exit code. Data goes to stdout, everything else
//! to stderr. [`Launch`] provides the node and the Wasm engine, which this crate cannot depend on.
//!
//! The crate [`client`] does what other programs can do too: it prepares and follows jobs, moves
//! content, and verifies receipts. Here are the commands, `commands/<noun>/<verb>.rs` each, what
//! they print, and `background`, which starts a node when the user has configured none.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod advice;
mod background;
mod commands;
mod connect;
mod content;
mod device_names;
mod first_start;
mod id_lookup;
mod interruption;
mod job;
mod launch;
mod ledger_watch;
mod node_user;
mod out;
mod owner_lookup;
mod parties;
mod pasted;
mod quorum;
mod reachability;
mod secret_line;
mod step_display;

pub use background::{Background, BoundedLog, Ready};
pub use launch::{Launch, PermanentFailure, UpOptions};

use std::{ffi::OsString, process::ExitCode};

/// Executes the command line `args`.
pub fn run(args: impl IntoIterator<Item = OsString>, launch: &dyn Launch) -> ExitCode {
    ExitCode::from(commands::run(args.into_iter().collect(), launch).code())
}
