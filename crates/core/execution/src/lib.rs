//! Runs WebAssembly programs deterministically and under limits.
//!
//! A program is a WASI command: a module (preview 1) or a component (0.2). Everything it sees
//! depends on its request alone: a virtual filesystem, a virtual clock, and randomness from the
//! request's seed. So two engines with equal [`Engine::fingerprint`]s give equal [`RunOutput`]s, on
//! any machine. The exception is a request with files or devices of its machine
//! ([`RunRequest::host`]).
//!
//! Read in this order: [`RunRequest`] and [`RunResult`] (input and output), [`Engine`], `settings`
//! (the configuration that results depend on), `task` (one run), `wasi` (the system interface of
//! the programs).
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod aot;
mod carried;
mod ceiling;
mod compilations;
mod compile_progress;
mod config;
mod engine;
mod error;
mod inspect;
mod known_answers;
mod limiter;
mod mapped_input;
mod measure;
mod memory_budget;
mod packaged;
mod pool;
mod preinitialize;
mod priority;
mod program_cache;
mod python;
mod settings;
mod stop_reason;
mod task;
mod ticker;
mod warm_images;
mod wasi;
mod watch;

pub use ceiling::Ceiling;
pub use compile_progress::with_progress;
pub use config::Config;
pub use engine::Engine;
pub use error::Error;
pub use inspect::{PROGRAM_BYTES, inspect, inspect_for};
pub use mapped_input::map_input;
pub use memory_budget::{MemoryBudget, MemoryShare};
pub use packaged::{check_package_directory, is_packaged, package};
pub use preinitialize::{Interpreter, preinitialize};
pub use priority::ThreadPriority;
pub use protocol::port::{ProgramInfo, RunOutput, RunRequest, RunResult};
pub use python::make_python;
pub use wasi::GuestInterface;
