//! Starts and connects all parts of a node, and stops them.
//!
//! `start` starts all parts of a node from top to bottom and stops them in the reverse order.
//! `chain` keeps the ledger, `home` carries out what the state machine `work` decides about this
//! owner's jobs, `worker` runs tasks for other homes, `rerun` runs disputed and audited tasks
//! again, `flows` runs streams, `catalog` keeps names, and `api_service` answers the commands of this
//! node's owner. `misbehave` makes a node lie, for demonstrations. The rules of the protocol are in
//! other crates.
//!
//! A program that starts a node inside itself uses [`Node`] and needs no command line: see
//! `examples/embedded.rs`. The program `polity` is in `polity/`.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod api_service;
mod catalog;
mod certificates;
mod chain;
mod changes;
mod clock;
mod cluster_recovery;
pub mod compile_ahead;
mod config;
mod durability;
mod engine_settings;
mod executors;
mod fleet;
mod flows;
mod home;
mod idle;
mod ipfs;
mod job_events;
mod join;
mod known_addresses;
mod local_task;
mod maintenance;
mod measure;
mod membership;
mod memory;
mod messenger;
mod metrics;
mod misbehave;
mod peer_info_cache;
mod peer_info_protocol;
mod quotes;
mod rerun;
mod rules_upgrade;
mod schedules;
mod services;
mod simulation;
mod sources;
mod start;
mod startup;
mod stream_permits;
mod task_set;
mod vote;
mod web;
mod worker;

pub use client::node::{Confirm, NodeOptions, NodePlan, RestartedCluster, SavedCluster};
pub use cluster_recovery::{recover, restore};
pub use config::Config;
pub use containers::run_helper_if_asked;
pub use engine_settings::{engine_fingerprint, inspect};
pub use execution::make_python;
pub use local_task::{LocalEngines, compile_task, run_task, self_test};
pub use memory::limit_arenas;
pub use simulation::simulate;
pub use start::Node;
pub use startup::{check, is_permanent, plan};
pub use web::serve_view;
