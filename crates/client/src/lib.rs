//! What a program needs to use a node: prepare and follow jobs, put and get content, verify
//! receipts.
//!
//! ```no_run
//! use client::{DataDir, Session, job::order::Plan};
//! use std::path::Path;
//!
//! # async fn example() -> Result<(), client::Failure> {
//! let plan = Plan::sweep(Path::new("cycles.wasm"), &["{}"], &["data/*.csv".to_string()])?;
//! let session = Session::connect(&DataDir::select()?).await?;
//! let options = session.default_options()?;
//! let job = session.run(plan, &options, Path::new("results"), &mut ()).await?;
//! println!("the receipt is {}", job.receipt.display());
//! # Ok(()) }
//! ```
//!
//! [`data`] is the directory that a node shares with its owner's programs, and [`connect`] reaches
//! the node that runs there. A [`Session`] submits jobs to it, and [`run`] orders only the tasks
//! that are neither known nor running. [`job`] turns files into a signed order and its results back
//! into files, [`flow`] does the same for streams and [`fleet`] for commands to devices,
//! [`content`] moves files into and out of the node's store, and [`verify`] checks receipts and
//! evidence without any node. Every error is a [`Failure`], which says what to do next.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod buckets;
pub mod connect;
pub mod content;
pub mod embargo;
pub mod fleet;
pub mod flow;
pub mod founding;
pub mod job;
pub mod kv;
pub mod ledger;
pub mod local_time;
pub mod model;
pub mod names;
pub mod node;
pub mod nodes;
pub mod opinions;
pub mod owner_key;
pub mod page;
pub mod period;
pub mod pins;
pub mod publish;
pub mod record;
pub mod request_body;
pub mod run;
pub mod service;
pub mod session;
pub mod training;
pub mod unzip;
pub mod witness;

pub use data_dir::{
    DataDir, data, environments_dir, machine, private_dir, stall, text_file, tls, whole_file,
};
pub use offline::{Exit, Failure, exit, failure, lazy_json, text, thread_pool, verify};
pub use session::Session;

use offline::spelling;
