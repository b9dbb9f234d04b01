//! Flows on real nodes.

mod changes;
mod chaos;
mod commands;
mod corrections;
mod failures;
mod flow_client;
mod lifetime;
mod measurements;
#[path = "../../../products/streams/dataflow/tests/connectors/servers/mosquitto.rs"]
pub(crate) mod mosquitto;
mod nginx;
#[path = "../../../products/streams/dataflow/tests/connectors/servers/postgres.rs"]
pub(crate) mod postgres;
mod sinks;

use crate::test_network::ports;
