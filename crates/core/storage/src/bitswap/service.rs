//! Starts bitswap and runs its tasks.

use super::{Bitswap, Config, OLDER_PROTOCOLS, PROTOCOL, engine::Engine, reader::Reader, writer};
use crate::{
    exchange::Serve,
    stream_server::{Server, StreamServer},
};
use protocol::port::{Blobs, Clock, Protocol, StreamError, Streams};
use std::{pin::pin, sync::Arc};
use tokio::task::JoinSet;

/// Serves `blobs` over bitswap to the peers that `gate` allows. Returns the server and a handle
/// that fetches from peers into `blobs`. When the server ends, fetches fail. Must be called on a
/// tokio runtime.
///
/// # Errors
/// [`StreamError::Taken`] if the protocol is served already, [`StreamError::Closed`].
pub fn start(
    blobs: Arc<dyn Blobs>,
    streams: Arc<dyn Streams>,
    clock: Arc<dyn Clock>,
    gate: Arc<dyn Serve>,
    config: Config,
) -> Result<(Bitswap, Server), StreamError> {
    let protocols: Vec<Protocol> = [PROTOCOL].into_iter().chain(OLDER_PROTOCOLS).collect();
    let stream_server =
        StreamServer::open(&streams, &protocols, config.streams, config.streams_per_peer)?;
    let engine = Arc::new(Engine::new(blobs, streams, clock, gate, config));
    let running = Running { engine: engine.clone() };
    let server = Server::start(async move { running.run(stream_server).await });
    Ok((Bitswap { engine }, server))
}

/// The main task. Closes the engine whenever it ends, also by abort or panic.
struct Running {
    engine: Arc<Engine>,
}

impl Running {
    async fn run(self, stream_server: StreamServer) {
        let engine = &self.engine;
        let mut writers = JoinSet::new();
        let mut check_pending = next_check(engine);
        let read = |peer, stream| {
            let reader = Reader::new(engine, peer);
            async move {
                match reader {
                    Some(reader) => reader.run(stream).await,
                    None => Ok(()),
                }
            }
        };
        let mut serving = pin!(stream_server.run(read));
        loop {
            tokio::select! {
                () = &mut serving => break,
                () = engine.to_write.notified() => {
                    for peer in engine.to_write() {
                        writers.spawn(writer::run(engine.clone(), peer));
                    }
                }
                () = &mut check_pending => {
                    engine.check_pending().await;
                    check_pending = next_check(engine);
                }
                Some(done) = writers.join_next() => {
                    if let Err(error) = done {
                        tracing::error!(%error, "writing to a peer panicked");
                    }
                }
            }
        }
    }
}

fn next_check(engine: &Engine) -> protocol::port::Answer<'static, ()> {
    engine.clock.pause(engine.config.look_ms)
}

impl Drop for Running {
    fn drop(&mut self) {
        self.engine.close();
    }
}
