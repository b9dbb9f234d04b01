//! The state that products keep in the cluster's log.

pub mod buckets;
pub(crate) mod budget;
pub mod flow;
pub mod guests;
pub(crate) mod judgements;
pub mod kv;
pub mod service;
