//! Whether peers can be reached. A node is connected to only a few of them.

use super::Streams;
use futures::{StreamExt as _, future::ready, stream};
use identity::PublicKey;
use std::{any::Any, collections::BTreeSet};

/// The maximum number of nodes that [`reachable`] dials at once.
const MAX_DIALS: usize = 256;

/// Whether a peer can be reached, as far as this node knows without asking.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Presence {
    /// There is a connection.
    Online,
    /// A short time ago its connection broke, or a dial failed.
    Offline,
    /// Nothing has needed the peer lately. [`Streams::connect`] finds out.
    Unknown,
}

/// Keeps a connection until it is dropped: see [`Streams::hold`].
#[derive(Default)]
#[must_use = "the connection is held only until this is dropped"]
pub struct Hold {
    _release: Option<Box<dyn Any + Send + Sync>>,
}

impl Hold {
    /// A hold that ends by dropping `release`.
    pub fn new(release: impl Any + Send + Sync) -> Self {
        Self { _release: Some(Box::new(release)) }
    }
}

/// The `nodes` that are connected or answer a dial. The node of `streams` always counts.
pub async fn reachable(
    streams: &(impl Streams + ?Sized),
    nodes: Vec<PublicKey>,
) -> BTreeSet<PublicKey> {
    let dials = stream::iter(nodes).map(|node| {
        let dial = (node != streams.me()).then(|| streams.connect(node));
        async move {
            match dial {
                Some(dial) => dial.await.then_some(node),
                None => Some(node),
            }
        }
    });
    dials.buffer_unordered(MAX_DIALS).filter_map(ready).collect().await
}
