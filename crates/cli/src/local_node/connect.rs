//! Connects commands to a node, and starts the one in the background if there is no other.

use super::background;
use api::Client;
use client::{
    connect::{self, Tcp},
    data::{DataDir, DirOrigin},
    failure::Failure,
};

/// A client for the node of a directory. Only the background node is started if it does not run.
pub(crate) fn node(data: &DataDir) -> Result<Client<Tcp>, Failure> {
    if data.origin() != DirOrigin::Embedded {
        return connect::running(data);
    }
    let api = background::ensure(data)?;
    Ok(connect::client(data, &api, Some(start_node)))
}

/// A connector for the same node as [`node`].
pub(crate) fn connector(data: &DataDir) -> Result<Tcp, Failure> {
    node(data)?;
    Ok(Tcp::new(data, (data.origin() == DirOrigin::Embedded).then_some(start_node)))
}

/// Starts the background node again if it ended a moment ago or was killed. If somebody stopped it
/// on purpose, commands that were waiting for it do not start it again.
fn start_node(data: &DataDir, connected_before: bool) -> Result<bool, Failure> {
    if connected_before && !background::ended_unexpectedly(data) {
        return Ok(false);
    }
    background::ensure(data).map(|_| true)
}
