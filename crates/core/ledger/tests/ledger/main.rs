//! Tests of the ledger on blocks with real keys and signatures.

#![allow(clippy::unwrap_used)]

mod accusations;
mod admissions;
mod agreements;
mod audits;
mod blocks;
mod catalog;
mod checkpoints;
mod disputed_tasks;
mod disputes;
mod draws;
mod expulsions;
mod first_replica;
mod fixture;
mod fleet;
mod hostile_disputes;
mod keys;
mod kv;
mod linux;
mod parties;
mod private_jobs;
mod proofs;
mod random;
mod recoveries;
mod removals;
mod roster_history;
mod rules;
mod sanctions;
mod sealed;
mod standing;
mod temporary_nodes;
mod time;
mod validators;
mod verdicts;
