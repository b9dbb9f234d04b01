//! A fake node that holds some blocks and can delay or falsify them, and an HTTP client that sees
//! every byte.

use api::{
    ApiError, ClusterApi, Code, NodeApi, Reply, StorageApi,
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestHandler,
        list::{GetBlock, HasBlocks},
        unsupported,
    },
};
use bytes::Bytes;
use futures::future;
use gateway::{
    ServerHandle,
    ipfs::{Config, serve},
};
use objects::{Block, Cid, DirectoryBuilder, Entry, Error, FileBuilder};
use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{Notify, oneshot},
};

/// What the node does wrong with a block.
#[derive(Clone)]
pub(crate) enum BlockFault {
    /// The block never arrives.
    Never,
    /// The block arrives after this notification.
    After(Arc<Notify>),
    /// The node returns other bytes.
    Wrong,
    /// The node returns other bytes after this notification.
    WrongAfter(Arc<Notify>),
}

#[derive(Default)]
pub(crate) struct FakeNode {
    pub(crate) blocks: Mutex<HashMap<Cid, Bytes>>,
    pub(crate) faults: Mutex<HashMap<Cid, BlockFault>>,
    /// The blocks that the gateway requested, in order.
    pub(crate) asked: Mutex<Vec<Cid>>,
}

impl FakeNode {
    pub(crate) fn add(&self, block: Block) -> Cid {
        self.blocks.lock().unwrap().insert(block.cid, block.bytes);
        block.cid
    }

    /// Adds a file, in chunks of 1 MiB.
    pub(crate) fn file(&self, content: &[u8]) -> Cid {
        let (mut builder, mut blocks) = (FileBuilder::new(), Vec::new());
        builder.push(content, &mut blocks);
        let root = builder.finish(&mut blocks);
        for block in blocks {
            self.add(block);
        }
        root.cid
    }

    pub(crate) fn directory(&self, entries: &[(&str, Cid)]) -> Cid {
        let mut builder = DirectoryBuilder::new();
        for (name, cid) in entries {
            let entry = Entry { name: (*name).into(), cid: *cid, size_bytes: 1 };
            builder.push(entry).unwrap();
        }
        let root = builder.finish::<Error>(|block| {
            self.add(block);
            Ok(())
        });
        root.unwrap().cid
    }

    pub(crate) fn set_fault(&self, cid: Cid, fault: BlockFault) {
        self.faults.lock().unwrap().insert(cid, fault);
    }

    pub(crate) fn forget(&self, cid: Cid) {
        self.blocks.lock().unwrap().remove(&cid).unwrap();
    }

    /// The blocks that the gateway requested since the last call.
    pub(crate) fn asked(&self) -> Vec<Cid> {
        std::mem::take(&mut self.asked.lock().unwrap())
    }
}

impl FakeNode {
    async fn block(&self, cid: Cid) -> Result<Bytes, ApiError> {
        self.asked.lock().unwrap().push(cid);
        let found = self.blocks.lock().unwrap().get(&cid).cloned();
        let fault = self.faults.lock().unwrap().get(&cid).cloned();
        match fault {
            None => {}
            Some(BlockFault::Never) => future::pending().await,
            Some(BlockFault::After(release)) => release.notified().await,
            Some(BlockFault::Wrong) => return Ok(Bytes::from_static(b"other bytes")),
            Some(BlockFault::WrongAfter(release)) => {
                release.notified().await;
                return Ok(Bytes::from_static(b"other bytes"));
            }
        }
        found.ok_or_else(|| ApiError::new(Code::NotFound, format!("{cid} is nowhere")))
    }
}

impl RequestHandler for FakeNode {
    fn answer(&self, _: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        match request {
            AnyRequest::GetBlock(GetBlock { cid }) => GetBlock::reply(self.block(cid)),
            AnyRequest::HasBlocks(HasBlocks { cids }) => {
                let blocks = self.blocks.lock().unwrap();
                let has = cids.iter().map(|cid| blocks.contains_key(cid)).collect();
                HasBlocks::reply(future::ready(Ok(has)))
            }
            _ => unsupported(),
        }
    }
}

impl ClusterApi for FakeNode {}
impl StorageApi for FakeNode {}
impl NodeApi for FakeNode {}

/// An IPFS gateway with a fake node behind it.
pub(crate) struct TestServer {
    pub(crate) node: Arc<FakeNode>,
    pub(crate) running: ServerHandle,
    _stop: oneshot::Sender<()>,
}

/// A configuration that listens on loopback, on any free port.
pub(crate) fn config() -> Config {
    Config { addr: Some(SocketAddr::from(([127, 0, 0, 1], 0))), ..Config::default() }
}

impl TestServer {
    pub(crate) async fn start() -> Self {
        Self::start_with(config()).await
    }

    pub(crate) async fn start_with(config: Config) -> Self {
        let node = Arc::new(FakeNode::default());
        let (stop, stopped) = oneshot::channel();
        let running = serve(&config, node.clone(), stopped).await.unwrap().unwrap();
        Self { node, running, _stop: stop }
    }

    pub(crate) async fn get(&self, path: impl AsRef<str>) -> HttpResponse {
        self.request("GET", path, &[]).await
    }

    pub(crate) async fn request(
        &self,
        method: &str,
        path: impl AsRef<str>,
        headers: &[(&str, &str)],
    ) -> HttpResponse {
        let mut stream = self.send(method, path.as_ref(), headers).await;
        let mut bytes = Vec::new();
        // A connection may be reset after the response was sent.
        let _ = stream.read_to_end(&mut bytes).await;
        HttpResponse::read(&bytes)
    }

    /// Sends a request without reading the response.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
    ) -> TcpStream {
        let mut request = format!("{method} {path} HTTP/1.1\r\nconnection: close\r\n");
        if headers.iter().all(|(name, _)| *name != "host") {
            request += "host: 127.0.0.1\r\n";
        }
        headers.iter().for_each(|(name, value)| request += &format!("{name}: {value}\r\n"));
        request += "\r\n";
        let mut stream = TcpStream::connect(self.running.addr()).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }
}

/// A response as it arrived.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    headers: HashMap<String, String>,
    pub(crate) body: Vec<u8>,
    /// Whether the body is complete.
    pub(crate) whole: bool,
}

impl HttpResponse {
    pub(crate) fn read(bytes: &[u8]) -> Self {
        let end = bytes.windows(4).position(|four| four == b"\r\n\r\n").unwrap();
        let mut lines = std::str::from_utf8(&bytes[..end]).unwrap().lines();
        let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        let headers: HashMap<_, _> = lines
            .map(|line| line.split_once(": ").unwrap())
            .map(|(name, value)| (name.to_ascii_lowercase(), value.to_string()))
            .collect();
        let rest = &bytes[end + 4..];
        let (body, whole) = if headers.contains_key("transfer-encoding") {
            chunks(rest)
        } else {
            let length = headers.get("content-length").map(|length| length.parse().unwrap());
            (rest.to_vec(), length.is_none_or(|length: usize| length == rest.len()))
        };
        Self { status, headers, body, whole }
    }

    /// The value of a header; empty if the response has none.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }
}

/// Decodes a chunked body; `false` if its last chunk is missing.
fn chunks(mut rest: &[u8]) -> (Vec<u8>, bool) {
    let mut body = Vec::new();
    while let Some(at) = rest.windows(2).position(|two| two == b"\r\n") {
        let length = usize::from_str_radix(std::str::from_utf8(&rest[..at]).unwrap(), 16).unwrap();
        if length == 0 {
            return (body, true);
        }
        let Some(chunk) = rest.get(at + 2..at + 2 + length) else { break };
        body.extend(chunk);
        let Some(next) = rest.get(at + 4 + length..) else { break };
        rest = next;
    }
    (body, false)
}
