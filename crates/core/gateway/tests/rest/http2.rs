//! HTTP/2 on the address of the API, where it carries gRPC and nothing else.

use super::fake::{TOKEN, TestServer};
use api::NodeApi;
use bytes::Bytes;
use gateway::Config;
use http_body_util::{BodyExt, Full};
use hyper::{
    Request,
    client::conn::http2::{SendRequest, handshake},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    task::JoinHandle,
};

type Sender = SendRequest<Full<Bytes>>;

const STATUS: &str = "http://127.0.0.1/polity.v1.Node/GetStatus";

// Types and flags of frames (RFC 9113, section 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// A connection, and a task that ends with it.
async fn connect(server: &TestServer) -> (Sender, JoinHandle<hyper::Result<()>>) {
    let stream = TokioIo::new(TcpStream::connect(server.addr()).await.unwrap());
    let (sender, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
    (sender, tokio::spawn(connection))
}

fn empty_message(url: &str, token: &str) -> Request<Full<Bytes>> {
    let request = Request::post(url).header("content-type", "application/grpc");
    let request = request.header("authorization", format!("Bearer {token}"));
    request.body(Full::new(Bytes::from_static(&[0; 5]))).unwrap()
}

/// The gRPC status of a call, followed by its stable code if it has one.
async fn call(sender: &mut Sender, url: &str, token: &str) -> String {
    let (head, body) = sender.send_request(empty_message(url, token)).await.unwrap().into_parts();
    let headers = match head.headers.contains_key("grpc-status") {
        true => head.headers,
        false => body.collect().await.unwrap().trailers().unwrap().clone(),
    };
    let values = ["grpc-status", "polity-code"].into_iter().filter_map(|name| headers.get(name));
    values.map(|value| value.to_str().unwrap()).collect::<Vec<_>>().join(" ")
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags][..], &stream.to_be_bytes()[..], payload].concat()
}

/// The frames of a call that watches the health, and so never ends.
fn watch_frames(stream: u32) -> Vec<u8> {
    // HPACK: `POST` and `http` from the static table, then its names with literal values.
    let head = [
        &b"\x83\x86\x01\x09localhost"[..],
        &b"\x04\x1c/grpc.health.v1.Health/Watch"[..],
        &b"\x0f\x10\x10application/grpc"[..],
    ];
    let message = frame(DATA, END_STREAM, stream, &[0; 5]);
    [frame(HEADERS, END_HEADERS, stream, &head.concat()), message].concat()
}

/// Sends frames in one write, and answers nothing. Gives the types of the frames that arrive, up to
/// the first of type `last` or the end of the connection.
async fn send_frames(server: &TestServer, frames: Vec<u8>, last: u8) -> Vec<u8> {
    let mut stream = TcpStream::connect(server.addr()).await.unwrap();
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    stream.write_all(&[preface, frame(SETTINGS, 0, 0, &[]), frames].concat()).await.unwrap();
    let (mut kinds, mut head) = (Vec::new(), [0_u8; 9]);
    while kinds.last() != Some(&last) && stream.read_exact(&mut head).await.is_ok() {
        let mut payload = vec![0_u8; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        stream.read_exact(&mut payload).await.unwrap();
        kinds.push(head[3]);
    }
    kinds
}

#[tokio::test]
async fn many_cancelled_calls_do_not_end_the_next_one() {
    let (server, mut frames) = (TestServer::start().await, Vec::new());
    for stream in (1..100).step_by(2) {
        frames.extend(watch_frames(stream));
        frames.extend(frame(RST_STREAM, 0, stream, &[0, 0, 0, 8]));
    }
    frames.extend(watch_frames(101));
    let kinds = send_frames(&server, frames, DATA).await;
    assert!(kinds.contains(&DATA) && !kinds.contains(&GOAWAY), "{kinds:?}");
}

#[tokio::test]
async fn a_quiet_call_ends_if_its_client_answers_no_ping() {
    let server =
        TestServer::start_with(Config { unread_ms: 1_000, ..Config::default() }, false).await;
    let mut open = server.running.connections();
    let kinds = send_frames(&server, watch_frames(1), u8::MAX).await;
    assert!(kinds.contains(&DATA) && kinds.contains(&PING), "{kinds:?}");
    open.wait_for(|count| *count == 0).await.unwrap();
}

#[tokio::test]
async fn a_call_needs_the_token_and_a_loopback_name_and_health_only_the_name() {
    let server = TestServer::start().await;
    let (mut sender, _connection) = connect(&server).await;
    for (url, token, expected) in [
        (STATUS, TOKEN, "0"),
        (STATUS, "wrong", "16 unauthorized"),
        ("http://other.test/polity.v1.Node/GetStatus", TOKEN, "7 wrong_host"),
        ("http://localhost/grpc.health.v1.Health/Check", "wrong", "0"),
        ("http://other.test/grpc.health.v1.Health/Check", TOKEN, "7 wrong_host"),
        ("http://localhost/v1/status", TOKEN, "12 unsupported"),
        ("http://localhost/v1/docs", "wrong", "12 unsupported"),
    ] {
        assert_eq!(call(&mut sender, url, token).await, expected, "{url}");
    }

    let rest = Request::get("http://localhost/v1/status").body(Full::default()).unwrap();
    let response = sender.send_request(rest).await.unwrap();
    assert_eq!(response.status().as_u16(), 415);
    let text = response.into_body().collect().await.unwrap().to_bytes();
    assert!(String::from_utf8_lossy(&text).contains("HTTP/1.1"));
    assert!(server.client().status().await.is_ok());
}

#[tokio::test]
async fn an_idle_connection_is_closed_and_a_busy_one_ends_with_the_server() {
    let server =
        TestServer::start_with(Config { head_ms: 1_000, ..Config::default() }, false).await;
    let mut open = server.running.connections();
    let _client = connect(&server).await;
    open.wait_for(|count| *count == 1).await.unwrap();
    open.wait_for(|count| *count == 0).await.unwrap();

    let mut server = TestServer::start().await;
    let (mut sender, _connection) = connect(&server).await;
    let watch = empty_message("http://localhost/grpc.health.v1.Health/Watch", "");
    let mut body = sender.send_request(watch).await.unwrap().into_body();
    assert!(body.frame().await.unwrap().unwrap().is_data());
    server.stop.take().unwrap().send(()).unwrap();
    assert!(body.collect().await.is_err());
}

#[tokio::test]
async fn a_call_without_a_token_does_not_keep_its_connection_open() {
    let config = Config { head_ms: 1_000, unread_ms: 2_000, ..Config::default() };
    let server = TestServer::start_with(config, false).await;
    let mut open = server.running.connections();
    let (mut sender, _connection) = connect(&server).await;
    let watch = empty_message("http://localhost/grpc.health.v1.Health/Watch", "");
    let body = sender.send_request(watch).await.unwrap().into_body();
    open.wait_for(|count| *count == 0).await.unwrap();
    assert!(body.collect().await.is_err());
}
