//! Serves single blocks over HTTP to edge devices, which check them against their CIDs.

use crate::{
    ServerHandle,
    server::{self, ConnectionLimits},
};
use axum::{
    Router,
    extract::{Path, State},
    http::StatusCode,
    routing::get,
};
use bytes::Bytes;
use objects::Cid;
use protocol::port::{Answer, BlobError};
use std::{io, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    net::TcpSocket,
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
};

/// Blocks that are in memory at the same time. Further requests wait.
const BLOCKS_IN_FLIGHT: usize = 64;
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);

/// Reads a block; `None` if it is missing or not for devices.
pub type BlockSource =
    Arc<dyn Fn(Cid) -> Answer<'static, Result<Option<Bytes>, BlobError>> + Send + Sync>;

/// Answers `GET /DIRECTORY/CID` until it is dropped.
#[derive(Debug)]
pub struct BlockServer {
    handle: ServerHandle,
    _stop: oneshot::Sender<()>,
}

impl BlockServer {
    /// `directory` consists of letters and digits. The server closes connections beyond
    /// `connections`.
    ///
    /// # Errors
    /// If it cannot listen on `addr`.
    pub fn start(
        addr: SocketAddr,
        directory: &str,
        connections: usize,
        source: BlockSource,
    ) -> io::Result<Self> {
        let state = (source, Arc::new(Semaphore::new(BLOCKS_IN_FLIGHT)));
        let router = Router::new().route(&format!("/{directory}/{{cid}}"), get(block));
        let limits = ConnectionLimits {
            connections,
            head_timeout: HEAD_TIMEOUT,
            write_timeout: WRITE_TIMEOUT,
        };
        let (stop, stopped) = oneshot::channel();
        let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(addr)?;
        // All devices of a command connect at the same moment, and the usual backlog is 128.
        let listener = socket.listen(u32::try_from(connections).unwrap_or(u32::MAX))?;
        let router: Router = router.with_state(state);
        let handle = server::start(listener, None, router, limits, stopped)?;
        Ok(Self { handle, _stop: stop })
    }

    pub fn addr(&self) -> SocketAddr {
        self.handle.addr()
    }
}

/// Holds its permit until the last byte is written.
struct BlockInFlight {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for BlockInFlight {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

async fn block(
    State((source, permits)): State<(BlockSource, Arc<Semaphore>)>,
    Path(cid): Path<String>,
) -> Result<Bytes, StatusCode> {
    let cid: Cid = cid.parse().map_err(|_| StatusCode::NOT_FOUND)?;
    let permit = permits.acquire_owned().await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let read = source(cid).await.map_err(|error| {
        tracing::warn!(%cid, %error, "a block for an edge device cannot be read");
        StatusCode::SERVICE_UNAVAILABLE
    });
    let bytes = read?.ok_or(StatusCode::NOT_FOUND)?;
    Ok(Bytes::from_owner(BlockInFlight { bytes, _permit: permit }))
}
