//! Tests the REST server over loopback with the real client; the node behind it is a fake.

mod accounts;
mod boot;
mod buckets;
mod catalog;
mod cluster;
mod datasets;
mod fake;
mod files;
mod fleet;
mod flows;
mod http2;
mod kv;
mod ledger_samples;
mod lending;
mod live;
mod node_samples;
mod openapi;
mod orders;
mod schema;
mod services;
mod slurm;
mod storage;
mod tiers;
mod trust;

use api::{ApiError, Code, NodeApi, Submission, blobs_of, frame::Frame, path};
use bytes::Bytes;
use fake::{TOKEN, TestServer, blob, job, order};
use futures::{StreamExt, stream};
use gateway::{Config, Error, serve};
use identity::{Digest, PublicKey};
use objects::{Cid, Codec};
use protocol::{Height, InvitationKind, JobId, TaskIndex, TaskKey, limits};
use std::{net::SocketAddr, sync::Arc};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::oneshot,
};

fn other_job() -> JobId {
    JobId(Cid::of(Codec::DagCbor, b"another job"))
}

fn blobs() -> Vec<(Cid, Bytes)> {
    let large = Bytes::from(vec![7; limits::BLOB_BYTES]);
    let empty = Bytes::new();
    [blob(), large, empty].into_iter().map(|b| (Cid::of(Codec::Raw, &b), b)).collect()
}

/// Sends bytes as they are and returns the whole response.
async fn send_raw(addr: SocketAddr, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    stream.write_all(request).await.unwrap();
    let mut answer = Vec::new();
    // A connection may be reset after its response was sent.
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8_lossy(&answer).into_owned()
}

/// A valid request with this method, path and body.
fn request(method: &str, path: &str, body: &[u8]) -> Vec<u8> {
    let length = body.len();
    let mut bytes = format!(
        "{method} {path} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\
         connection: close\r\ncontent-length: {length}\r\n\r\n"
    )
    .into_bytes();
    bytes.extend(body);
    bytes
}

/// Like [`request`], with a content type.
fn request_of_type(method: &str, path: &str, media: &str, body: &[u8]) -> Vec<u8> {
    let mut bytes = request(method, path, body);
    let first_header = bytes.iter().position(|byte| *byte == b'\n').unwrap() + 1;
    bytes.splice(first_header..first_header, format!("content-type: {media}\r\n").bytes());
    bytes
}

fn assert_fails(answer: &str, status: u16, code: Code) {
    assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
    assert!(answer.contains(&format!("\"code\":\"{code}\"")), "{answer}");
}

#[tokio::test]
async fn every_request_returns_the_answer_of_the_node() {
    let server = TestServer::start().await;
    let client = server.client();
    assert_eq!(client.jobs().await, Ok(vec![fake::summary()]));
    assert_eq!(client.job(job(), TaskIndex(5)).await, Ok(fake::detail(TaskIndex(5))));
    assert_eq!(client.receipt(job()).await, Ok(Bytes::from_static(b"receipt")));
    let there = Cid::of(Codec::Raw, &blob());
    assert_eq!(client.blob(there).await, Ok(blob()));
    let gone = Cid::of(Codec::Raw, b"gone");
    assert_eq!(client.has(vec![gone, there]).await, Ok(vec![false, true]));
    assert_eq!(client.has(Vec::new()).await, Ok(Vec::new()));
    assert_eq!(client.blobs(Vec::new()).await, Ok(Vec::new()));
    assert_eq!(client.blobs(vec![there; 3]).await.map(|blobs| blobs.len()), Ok(2), "the first");
    let other = client.blobs(vec![there, gone]).await.unwrap_err();
    assert_eq!(other.code, Code::ContentMismatch, "other bytes are noticed");
    let keys = vec![TaskKey(Digest([1; 32])), fake::known_key()];
    assert_eq!(client.known(keys).await, Ok(vec![None, Some(fake::known_task())]));
    let many = vec![fake::known_key(); path::KEYS];
    assert_eq!(client.known(many).await, Ok(vec![Some(fake::known_task()); path::KEYS]));
    let error = client.known(vec![fake::known_key(); path::KEYS + 1]).await.unwrap_err();
    assert_eq!(error.code, Code::TooLarge);
    assert_eq!(client.status().await, Ok(node_samples::status()));
    assert_eq!(client.metrics().await, Ok("polity_peers 3\n".into()));
    assert_eq!(client.nodes().await, Ok(vec![node_samples::info()]));
    assert_eq!(client.head().await, Ok(fake::header()));
    assert_eq!(client.block(Height(0)).await.unwrap().block.header, fake::header());
    assert_eq!(client.tx(fake::tx().digest()).await.unwrap().tx, fake::tx());
    assert_eq!(client.disputes().await, Ok(vec![ledger_samples::dispute()]));
    assert_eq!(client.sanctions().await, Ok(vec![ledger_samples::sanction()]));
    assert_eq!(client.evidence().await, Ok(vec![ledger_samples::proven()]));
    let file = client.evidence_file(ledger_samples::proven().id).await;
    assert_eq!(file, Ok(Bytes::from_static(b"evidence")));
    assert_eq!(client.endorse(PublicKey([3; 32])).await, Ok(fake::tx().digest()));
    client.cancel(job()).await.unwrap();
    assert_eq!(*server.node.cancelled.lock().unwrap(), [job()]);
    client.pause(job(), true).await.unwrap();
    client.pause(job(), false).await.unwrap();
    assert_eq!(*server.node.paused.lock().unwrap(), [(job(), true), (job(), false)]);
    for kind in [InvitationKind::Owner, InvitationKind::Machine] {
        let line = client.invite(kind, 77).await.unwrap();
        assert_eq!(line.to_string(), fake::join_line(kind, 77).to_string());
    }
    let received: Vec<_> = client.events(job()).await.unwrap().collect().await;
    assert_eq!(received, fake::events().into_iter().map(Ok).collect::<Vec<_>>());
}

#[tokio::test]
async fn errors_of_the_node_reach_the_client_with_their_advice() {
    let server = TestServer::start().await;
    let client = server.client();
    let expected = ApiError::new(Code::NotFound, "there is none").next("look elsewhere");
    assert_eq!(client.receipt(other_job()).await, Err(expected.clone()));
    assert_eq!(client.blob(Cid::of(Codec::Raw, b"gone")).await, Err(expected.clone()));
    assert_eq!(client.block(Height(7)).await, Err(expected.clone()));
    assert_eq!(client.tx(Digest([1; 32])).await, Err(expected.clone()));
    assert_eq!(client.evidence_file(Digest([1; 32])).await, Err(expected.clone()));
    assert_eq!(client.endorse(PublicKey([1; 32])).await, Err(expected));
}

#[tokio::test]
async fn the_client_refuses_a_blob_that_does_not_match_its_cid() {
    let server = TestServer::start().await;
    let error = server.client().blob(Cid::of(Codec::Raw, b"other")).await.unwrap_err();
    assert_eq!(error.code, Code::ContentMismatch);
}

#[tokio::test]
async fn a_submission_arrives_complete_and_returns_the_events() {
    let mut server = TestServer::start().await;
    let submission = Submission { order: order(), after: vec![job(); 3], blobs: blobs_of(blobs()) };
    let received: Vec<_> = server.client().submit(submission).await.unwrap().collect().await;
    assert_eq!(received, fake::events().into_iter().map(Ok).collect::<Vec<_>>());
    let (ordered, after, arrived) = server.submitted.recv().await.unwrap();
    assert_eq!((ordered, after), (order(), vec![job(); 3]));
    assert_eq!(arrived, blobs().into_iter().map(Ok).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_client_that_still_sends_receives_the_refusal() {
    let server = TestServer::start_with(Config::default(), true).await;
    let (cid, bytes) = blobs().swap_remove(1);
    let endless = stream::repeat_with(move || Ok((cid, bytes.clone()))).boxed();
    let submission = Submission { order: order(), after: Vec::new(), blobs: endless };
    let error = server.client().submit(submission).await.err().unwrap();
    assert_eq!(error, ApiError::new(Code::Expired, "too late").next("send it again"));
}

#[tokio::test]
async fn a_failing_blob_source_cuts_the_submission_on_both_sides() {
    let mut server = TestServer::start().await;
    let failure = ApiError::new(Code::Refused, "a.csv: it changed while it was sent");
    let pieces = vec![Ok((Cid::of(Codec::Raw, &blob()), blob())), Err(failure.clone())];
    let blobs = stream::iter(pieces).boxed();
    let submission = Submission { order: order(), after: Vec::new(), blobs };
    assert_eq!(server.client().submit(submission).await.err(), Some(failure));
    let (_, _, arrived) = server.submitted.recv().await.unwrap();
    assert_eq!(arrived.last().unwrap().as_ref().unwrap_err().code, Code::Cut);
}

#[tokio::test]
async fn the_node_learns_that_a_submission_broke_off() {
    let mut server = TestServer::start().await;
    let whole: Vec<u8> = [
        Frame::Order(Box::new(order())),
        Frame::Blob(Cid::of(Codec::Raw, &blob()), blob()),
        Frame::End,
    ]
    .iter()
    .flat_map(Frame::encode)
    .collect();
    let announced = request("POST", path::JOBS_PATH, &whole);
    let mut stream = TcpStream::connect(server.addr()).await.unwrap();
    stream.write_all(&announced[..announced.len() - 7]).await.unwrap();
    drop(stream);
    let (_, _, arrived) = server.submitted.recv().await.unwrap();
    assert_eq!(arrived.last().unwrap().as_ref().unwrap_err().code, Code::Cut);
}

#[tokio::test]
async fn malformed_frames_are_refused_with_the_right_code() {
    let server = TestServer::start().await;
    let first = Frame::Order(Box::new(order())).encode();
    let malformed: [&[u8]; 3] = [&[0, 0, 0, 1, 9], &[0, 0, 0, 2, 1, 0], &Frame::End.encode()];
    for body in malformed {
        let answer = send_raw(server.addr(), &request("POST", path::JOBS_PATH, body)).await;
        assert_fails(&answer, 400, Code::Malformed);
    }
    let large = [255, 255, 255, 255, 1];
    let answer = send_raw(server.addr(), &request("POST", path::JOBS_PATH, &large)).await;
    assert_fails(&answer, 413, Code::TooLarge);
    let answer = send_raw(server.addr(), &request("POST", path::JOBS_PATH, &first[..20])).await;
    assert_fails(&answer, 400, Code::Cut);
    let after = [&first[..], &[255, 255, 255, 255, 2]].concat();
    let answer = send_raw(server.addr(), &request("POST", path::JOBS_PATH, &after)).await;
    assert_fails(&answer, 413, Code::TooLarge);
    let more = [&first[..], &Frame::End.encode(), b"more"].concat();
    let answer = send_raw(server.addr(), &request("POST", path::JOBS_PATH, &more)).await;
    assert_fails(&answer, 400, Code::Malformed);
}

#[tokio::test]
async fn requests_without_the_token_or_for_another_host_are_refused() {
    let server = TestServer::start().await;
    let addr = server.addr().to_string();
    for token in ["", "another token", &TOKEN[1..], &format!("{TOKEN}x")] {
        let error = server.client_with(&addr, token).status().await.unwrap_err();
        assert_eq!(error.code, Code::Unauthorized, "{token}");
    }
    for host in ["evil.example", "127.0.0.1.evil.example:80", "", "localhost.evil.example"] {
        let error = server.client_with(host, TOKEN).status().await.unwrap_err();
        assert_eq!(error.code, Code::WrongHost, "{host}");
    }
    for host in ["localhost:80", "127.0.0.1", "[::1]:80", "[::1]"] {
        server.client_with(host, TOKEN).status().await.unwrap();
    }
    let none = b"GET /v1/status HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n\r\n";
    assert_fails(&send_raw(server.addr(), none).await, 401, Code::Unauthorized);
}

#[tokio::test]
async fn oversized_requests_are_refused_before_they_reach_the_node() {
    let server = TestServer::start().await;
    let cids = vec![Cid::of(Codec::Raw, b"x"); path::CIDS + 1];
    assert_eq!(server.client().has(cids).await.unwrap_err().code, Code::TooLarge);
    let body = vec![b' '; path::REQUEST_BYTES + 1];
    let answer = send_raw(server.addr(), &request("POST", path::HAS_PATH, &body)).await;
    assert_fails(&answer, 413, Code::TooLarge);
}

#[tokio::test]
async fn unknown_paths_methods_and_malformed_parameters_are_refused() {
    let server = TestServer::start().await;
    let ask = |method: &'static str, path: &'static str, body: &'static [u8]| {
        let addr = server.addr();
        async move { send_raw(addr, &request(method, path, body)).await }
    };
    assert_fails(&ask("GET", "/", b"").await, 404, Code::NotFound);
    assert_fails(&ask("GET", "/v2/status", b"").await, 404, Code::NotFound);
    for path in [
        "/v1/status",
        "/v1/blobs/x",
        "/v1/ledger/blocks/1",
        "/v1/ledger/txs/x",
        "/v1/ledger/evidence",
    ] {
        assert_fails(&ask("DELETE", path, b"").await, 405, Code::Unsupported);
    }
    for path in [
        "/v1/jobs/nonsense",
        "/v1/jobs/%ff",
        "/v1/jobs/nonsense/events",
        "/v1/blobs/nonsense",
        "/v1/ledger/blocks/-1",
        "/v1/ledger/blocks/99999999999999999999",
        "/v1/ledger/txs/nonsense",
        "/v1/ledger/evidence/nonsense",
    ] {
        assert_fails(&ask("GET", path, b"").await, 400, Code::Malformed);
    }
    for body in [&b""[..], b"{}", b"[1]", b"\xff", b"{\"kind\":\"owner\"}"] {
        for path in ["/v1/invitations", "/v1/secondings"] {
            assert_fails(&ask("POST", path, body).await, 400, Code::Malformed);
        }
    }
    let job = job();
    let from = format!("/v1/jobs/{job}?from=x");
    let answer = send_raw(server.addr(), &request("GET", &from, b"")).await;
    assert_fails(&answer, 400, Code::Malformed);
}

#[tokio::test]
async fn an_event_stream_without_a_last_event_is_reported_as_cut() {
    let server = TestServer::start().await;
    let received: Vec<_> = server.client().events(other_job()).await.unwrap().collect().await;
    assert_eq!(received.len(), 3);
    assert_eq!(received[2].as_ref().unwrap_err().code, Code::Cut);
}

#[tokio::test]
async fn a_client_that_does_not_finish_its_request_head_is_disconnected() {
    let config = Config { head_ms: 50, ..Config::default() };
    let server = TestServer::start_with(config, false).await;
    let mut stream = TcpStream::connect(server.addr()).await.unwrap();
    stream.write_all(b"GET /v1/status HTTP/1.1\r\nhost:").await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    assert!(!String::from_utf8_lossy(&answer).contains("200"));
}

#[tokio::test]
async fn a_submission_that_stalls_is_cut() {
    let config = Config { silence_ms: 50, ..Config::default() };
    let mut server = TestServer::start_with(config, false).await;
    let first = Frame::Order(Box::new(order())).encode();
    let mut announced = request("POST", path::JOBS_PATH, &[&first[..], &[0; 64]].concat());
    announced.truncate(announced.len() - 64);
    let mut stream = TcpStream::connect(server.addr()).await.unwrap();
    stream.write_all(&announced).await.unwrap();
    let (_, _, arrived) = server.submitted.recv().await.unwrap();
    assert_eq!(arrived.last().unwrap().as_ref().unwrap_err().code, Code::Cut);
}

#[tokio::test]
async fn a_request_that_stalls_or_announces_too_much_gets_an_error() {
    let config = Config { silence_ms: 50, ..Config::default() };
    let server = TestServer::start_with(config, false).await;
    let head = |length: usize| {
        format!(
            "POST {} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\
             connection: close\r\ncontent-length: {length}\r\n\r\n[",
            path::HAS_PATH
        )
    };
    // The client keeps the connection open, so only the idle timeout can end the request.
    assert_fails(&send_raw(server.addr(), head(100).as_bytes()).await, 400, Code::Cut);
    let server = TestServer::start().await;
    for length in [path::REQUEST_BYTES + 1, 1 << 60] {
        assert_fails(&send_raw(server.addr(), head(length).as_bytes()).await, 413, Code::TooLarge);
    }
}

#[tokio::test]
async fn connections_over_the_limit_are_closed_until_another_one_ends() {
    let config = Config { connections: 1, ..Config::default() };
    let server = TestServer::start_with(config, false).await;
    let mut held = TcpStream::connect(server.addr()).await.unwrap();
    // A response shows that the server has accepted the connection and counts it.
    let keep = format!(
        "GET /v1/status HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\r\n"
    );
    held.write_all(keep.as_bytes()).await.unwrap();
    assert!(held.read(&mut [0; 16]).await.unwrap() > 0);
    assert_eq!(send_raw(server.addr(), b"").await, "");
    drop(held);
    while server.client().status().await.is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn stopping_the_server_closes_open_connections() {
    let mut server = TestServer::start().await;
    let mut held = TcpStream::connect(server.addr()).await.unwrap();
    server.stop.take().unwrap().send(()).unwrap();
    server.running.ended().await;
    assert_eq!(held.read(&mut [0; 1]).await.unwrap_or(0), 0);
    assert_eq!(server.client().status().await.unwrap_err().code, Code::Unreachable);
}

#[tokio::test]
async fn it_refuses_other_addresses_than_loopback_and_ports_in_use() {
    let server = TestServer::start().await;
    for addr in ["0.0.0.0:0".parse().unwrap(), server.addr()] {
        let (_stop, stopped) = oneshot::channel();
        let config = Config { addr, ..Config::default() };
        let error = serve(config, Arc::clone(&server.node) as _, TOKEN, stopped).await.unwrap_err();
        match error {
            Error::NotLoopback(not) => assert_eq!(not, addr),
            Error::Listen { addr: taken, .. } => assert_eq!(taken, server.addr()),
        }
    }
}
