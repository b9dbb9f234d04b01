//! What a node shares with its owner's programs: the data directory, and the rules that both apply
//! to jobs.
//!
//! [`data`] lists the files of the directory, and [`job`] has the rules. Programs outside this
//! workspace use these items through `client`, which re-exports them.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod data;
pub mod job;
pub mod machine;
pub mod owner_key;
pub mod private_dir;
pub mod stall;
pub mod text_file;
pub mod tls;
pub mod whole_file;

pub use data::DataDir;
pub use machine::environments_dir;

use offline::{exit, failure, text};
