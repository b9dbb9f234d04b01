//! Serves the streams of one protocol, within limits that favour the nodes of the roster.

use super::Chain;
use concurrency::{StreamLimits, StreamPermit, StreamPermits};
use futures::future::BoxFuture;
use protocol::port::{Incoming, Protocol, StreamError, Streams};
use std::sync::Arc;

impl Chain {
    /// Accepts `protocol` at once. The returned task runs `answer` for each stream and logs its
    /// errors. The task never fails: it ends when the network closes.
    ///
    /// # Errors
    /// If the protocol has an acceptor already.
    pub fn serve_peers<F, E>(
        &self,
        streams: Arc<dyn Streams>,
        protocol: Protocol,
        limits: StreamLimits,
        answer: impl Fn(Incoming) -> F + Send + 'static,
    ) -> Result<BoxFuture<'static, Result<(), E>>, StreamError>
    where
        F: Future<Output = anyhow::Result<()>> + Send + 'static,
        E: Send + 'static,
    {
        let incoming = streams.accept(protocol)?;
        let permits = StreamPermits::new(self.is_admitted(), limits);
        let handle = move |next: Incoming, permit: StreamPermit| {
            let peer = next.peer;
            let answering = answer(next);
            async move {
                if let Err(error) = answering.await {
                    tracing::debug!(?peer, protocol = protocol.0, %error, "a stream ended early");
                }
                drop(permit);
            }
        };
        Ok(Box::pin(async move {
            permits.serve(incoming, |next| next.peer, handle).await;
            Ok(())
        }))
    }
}
