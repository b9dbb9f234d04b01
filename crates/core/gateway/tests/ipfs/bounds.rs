//! Tests the time and size limits of the IPFS gateway, with slow nodes and slow clients.

use super::fake::{BlockFault, FakeNode, TestServer, config};
use gateway::{
    Error,
    ipfs::{Config, serve},
};
use objects::{CHUNK_BYTES, Cid, Codec};
use std::sync::Arc;
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    sync::{Notify, oneshot},
};

#[tokio::test]
async fn the_gateway_is_off_without_an_address() {
    let (_stop, stopped) = oneshot::channel();
    let off = serve(&Config::default(), Arc::new(FakeNode::default()), stopped).await.unwrap();
    assert!(off.is_none());
    let server = TestServer::start().await;
    let taken = Config { addr: Some(server.running.addr()), ..Config::default() };
    let (_stop, stopped) = oneshot::channel();
    let error = serve(&taken, server.node.clone(), stopped).await.unwrap_err();
    assert!(matches!(error, Error::Listen { .. }));
    assert!(serde_json::from_str::<Config>("{\"adress\": null}").is_err());
    assert_eq!(serde_json::from_str::<Config>("{}").unwrap(), Config::default());
}

#[tokio::test]
async fn on_loopback_only_loopback_and_configured_host_names_are_accepted() {
    let server =
        TestServer::start_with(Config { hosts: vec!["gw.example".into()], ..config() }).await;
    let path = format!("/ipfs/{}", server.node.file(b"x"));
    for (host, status) in [
        ("localhost:80", 200),
        ("[::1]:80", 200),
        ("gw.example", 200),
        ("gw.example:443", 200),
        ("evil.example", 403),
        ("gw.example.evil.example", 403),
        ("127.0.0.1.evil.example:80", 403),
        ("", 403),
    ] {
        let response = server.request("GET", &path, &[("host", host)]).await;
        assert_eq!(response.status, status, "{host}");
    }
}

#[tokio::test]
async fn a_block_that_takes_too_long_is_a_timeout() {
    let server = TestServer::start_with(Config { block_ms: 20, ..config() }).await;
    let leaf = server.node.file(b"leaf");
    let root = server.node.directory(&[("a", leaf)]);
    server.node.set_fault(leaf, BlockFault::Never);
    for path in [format!("{leaf}?format=raw"), format!("{root}/a"), format!("{leaf}?format=car")] {
        let response = server.get(format!("/ipfs/{path}")).await;
        assert_eq!((response.status, response.header("retry-after")), (504, "5"), "{path}");
    }
    // Once a stream has begun, the status can no longer change.
    let response = server.get(format!("/ipfs/{root}?format=car")).await;
    assert_eq!((response.status, response.whole), (200, false));
}

#[tokio::test]
async fn a_path_that_takes_too_long_to_resolve_is_a_timeout() {
    let server = TestServer::start_with(Config { begin_ms: 20, ..config() }).await;
    let leaf = server.node.file(b"leaf");
    server.node.set_fault(leaf, BlockFault::Never);
    assert_eq!(server.get(format!("/ipfs/{leaf}")).await.status, 504);
}

#[tokio::test]
async fn requests_over_the_response_limit_get_429_until_another_response_ends() {
    let server = TestServer::start_with(Config { answers: 1, ..config() }).await;
    let (slow, other) = (server.node.file(b"slow"), server.node.file(b"other"));
    let release = Arc::new(Notify::new());
    server.node.set_fault(slow, BlockFault::After(release.clone()));
    let mut held = server.send("GET", &format!("/ipfs/{slow}"), &[]).await;
    while server.node.asked.lock().unwrap().is_empty() {
        tokio::task::yield_now().await;
    }
    let response = server.get(format!("/ipfs/{other}")).await;
    assert_eq!((response.status, response.header("retry-after")), (429, "5"));
    release.notify_one();
    let mut bytes = Vec::new();
    held.read_to_end(&mut bytes).await.unwrap();
    assert!(bytes.ends_with(b"slow"));
    assert_eq!(server.get(format!("/ipfs/{other}")).await.status, 200);
}

#[tokio::test]
async fn a_client_that_disconnects_frees_its_response_slot() {
    let server = TestServer::start_with(Config { answers: 1, ..config() }).await;
    let (slow, other) = (server.node.file(b"slow"), server.node.file(b"other"));
    server.node.set_fault(slow, BlockFault::Never);
    let held = server.send("GET", &format!("/ipfs/{slow}"), &[]).await;
    while server.node.asked.lock().unwrap().is_empty() {
        tokio::task::yield_now().await;
    }
    drop(held);
    while server.get(format!("/ipfs/{other}")).await.status != 200 {
        tokio::task::yield_now().await;
    }
}

/// A file that does not fit the buffers of a connection: 96 different chunks.
fn large(node: &FakeNode) -> Cid {
    let bytes: Vec<u8> =
        (0..96u8).flat_map(|chunk| std::iter::repeat_n(chunk, CHUNK_BYTES)).collect();
    node.file(&bytes)
}

#[tokio::test]
async fn a_client_that_reads_nothing_is_disconnected() {
    let server = TestServer::start_with(Config { silence_ms: 50, ..config() }).await;
    let file = large(&server.node);
    for query in ["", "?format=car"] {
        let held = server.send("GET", &format!("/ipfs/{file}{query}"), &[]).await;
        let mut open = server.running.connections();
        open.wait_for(|connections| *connections == 1).await.unwrap();
        open.wait_for(|connections| *connections == 0).await.unwrap();
        let asked = server.node.asked();
        assert!(!asked.contains(&Cid::of(Codec::Raw, &vec![95; CHUNK_BYTES])), "it was not read");
        drop(held);
    }
}

#[tokio::test]
async fn only_a_few_blocks_are_fetched_ahead() {
    let server = TestServer::start().await;
    let file = large(&server.node);
    // The second chunk does not arrive yet, so the gateway fetches the following ones up to its
    // limit.
    let release = Arc::new(Notify::new());
    let second = Cid::of(Codec::Raw, &vec![1; CHUNK_BYTES]);
    server.node.set_fault(second, BlockFault::After(release.clone()));
    let mut stream: TcpStream =
        server.send("GET", &format!("/ipfs/{file}?filename=a.tar"), &[]).await;
    let mut first = vec![0; CHUNK_BYTES];
    stream.read_exact(&mut first).await.unwrap();
    // The root, the first chunk, the second one, and seven after it.
    let all = 10;
    while server.node.asked.lock().unwrap().len() < all {
        tokio::task::yield_now().await;
    }
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(server.node.asked.lock().unwrap().len(), all);
    release.notify_one();
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).await.unwrap();
    assert!(rest.len() > 95 * CHUNK_BYTES);
}

#[tokio::test]
async fn a_service_worker_is_limited_to_its_directory() {
    let server = TestServer::start().await;
    let script = server.node.file(b"self");
    let root = server.node.directory(&[("sw.js", script)]);
    let header = [("service-worker", "script")];
    assert_eq!(server.request("GET", format!("/ipfs/{script}"), &header).await.status, 400);
    let below = server.request("GET", format!("/ipfs/{root}/sw.js"), &header).await;
    assert_eq!(below.status, 200);
}
