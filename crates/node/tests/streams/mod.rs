//! Flows on real nodes.

mod commands;
mod corrections;
mod failures;
mod flow_client;
mod lifetime;
