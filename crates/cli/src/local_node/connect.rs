//! Connects commands to a node, and starts the one in the background if there is no other.

use super::background;
use api::{Client, NodeApi};
use client::{
    connect::{self, Tcp},
    data::{DataDir, DirOrigin},
    failure::Failure,
};
use futures::StreamExt;
use std::{convert::Infallible, future, time::Duration};

const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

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

/// Keeps a stream of the node open, because the node in the background ends when nobody uses it.
pub(crate) async fn hold(data: Option<DataDir>) -> Infallible {
    let Some(data) = data else { return future::pending().await };
    loop {
        // The server that holds the node tells its users when the node is away.
        if let Ok(node) = connect::running(&data)
            && let Ok(changes) = node.changes().await
        {
            changes.count().await;
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
    }
}
