//! Serves a protocol to peers: each stream in a task of its own, with limits for all peers together
//! and for each peer.

use concurrency::StreamPermits;
use futures::{StreamExt, stream};
use identity::PublicKey;
use protocol::port::{Events, Incoming, Protocol, Stream, StreamError, Streams};
use std::{future::Future, io, panic::resume_unwind, sync::Arc};
use tokio::task::JoinHandle;

/// A running server of a protocol. Dropping it ends the server and all its streams.
#[derive(Debug)]
pub struct Server {
    task: JoinHandle<()>,
}

impl Server {
    /// Runs `work` in the background. Must be called on a tokio runtime.
    pub(crate) fn start(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { task: tokio::spawn(work) }
    }

    /// Waits until the server ends by itself, which it does only when the network is gone. Dropping
    /// the future ends the server.
    ///
    /// # Errors
    /// [`StreamError::Closed`] when the network is gone.
    ///
    /// # Panics
    /// If the server panicked.
    pub async fn ended(mut self) -> Result<(), StreamError> {
        match (&mut self.task).await {
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            _ => Err(StreamError::Closed),
        }
    }

    /// Ends the server and waits until all its tasks are gone.
    ///
    /// # Panics
    /// If the server panicked.
    pub async fn stop(self) {
        self.task.abort();
        // The server ends with `Closed`, which is the expected result here.
        let _closed = self.ended().await;
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Accepts streams of some protocols and serves them.
pub(crate) struct StreamServer {
    incoming: Events<Incoming>,
    permits: StreamPermits,
}

impl StreamServer {
    /// Serves at most `total` streams at once, and `per_peer` of one peer.
    ///
    /// # Errors
    /// [`StreamError::Taken`] if a protocol is served already, [`StreamError::Closed`].
    pub(crate) fn open(
        streams: &Arc<dyn Streams>,
        protocols: &[Protocol],
        total: usize,
        per_peer: usize,
    ) -> Result<Self, StreamError> {
        let incoming: Result<Vec<_>, _> =
            protocols.iter().map(|protocol| streams.accept(*protocol)).collect();
        let incoming = stream::select_all(incoming?).boxed();
        let permits = StreamPermits::without_roster(total, per_peer);
        Ok(Self { incoming, permits })
    }

    /// Runs [`Self::run`] in the background.
    pub(crate) fn serve<A>(self, answer: impl Fn(PublicKey, Stream) -> A + Send + 'static) -> Server
    where
        A: Future<Output = io::Result<()>> + Send + 'static,
    {
        Server::start(self.run(answer))
    }

    /// Serves every stream with `answer` until the network is gone. Dropping the future ends the
    /// streams that are open.
    pub(crate) async fn run<A>(self, answer: impl Fn(PublicKey, Stream) -> A)
    where
        A: Future<Output = io::Result<()>> + Send + 'static,
    {
        let handle = move |Incoming { peer, stream }, permit| {
            let answering = answer(peer, stream);
            async move {
                if let Err(error) = answering.await {
                    tracing::debug!(peer = %peer.short(), %error, "a stream ended");
                }
                drop(permit);
            }
        };
        self.permits.serve(self.incoming, |next| next.peer, handle).await;
    }
}
