//! Tests orders in JSON, uploads of whole files, and results.

use super::{
    assert_fails,
    fake::{self, TestServer, blob, job, order},
    request, send_raw,
};
use api::{
    Code, JobOrder, StoredFile,
    frame::Frame,
    path,
    request::{
        call,
        list::{ListResults, OrderJob},
    },
};
use objects::{Cid, Codec};
use protocol::TaskIndex;

fn program() -> Cid {
    Cid::of(Codec::Raw, b"program")
}

/// A submission with this content type.
pub(crate) fn submission(media: &str, body: &[u8]) -> Vec<u8> {
    super::request_of_type("POST", path::JOBS_PATH, media, body)
}

fn json(answer: &str) -> serde_json::Value {
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[tokio::test]
async fn the_client_orders_a_job_and_lists_its_results() {
    let server = TestServer::start().await;
    let client = server.client();
    let order = JobOrder { seed: Some("s".into()), ..JobOrder::of(program()) };
    let ordered = call(&client, OrderJob { order: order.clone() }).await;
    assert_eq!(ordered, Ok(fake::ordered_job()));
    assert_eq!(*server.node.ordered.lock().unwrap(), [order]);
    let results = call(&client, ListResults { job: job(), from: TaskIndex(3) }).await;
    assert_eq!(results, Ok(vec![fake::task_result(TaskIndex(3))]));
}

#[tokio::test]
async fn an_order_is_read_as_json_with_the_types_that_people_send() {
    let server = TestServer::start().await;
    let text = format!(r#" {{"program":"{}"}}"#, program());
    // The second type is that of `curl -d`.
    let types = [
        "application/json",
        "application/x-www-form-urlencoded",
        "Application/JSON; charset=utf-8",
    ];
    for media in types {
        let answer = send_raw(server.addr(), &submission(media, text.as_bytes())).await;
        let answer = json(&answer);
        assert_eq!(answer["verify"], "2of3");
        assert_eq!(answer["paths"]["events"], format!("/v1/jobs/{}/events", job()));
    }
    assert_eq!(*server.node.ordered.lock().unwrap(), vec![JobOrder::of(program()); types.len()]);
}

#[tokio::test]
async fn a_signed_order_is_read_as_frames_whatever_type_is_not_json() {
    let mut server = TestServer::start().await;
    let frames = [Frame::Order(Box::new(order())).encode(), Frame::End.encode()].concat();
    for media in [path::FRAMES, path::BYTES, "application/x-www-form-urlencoded"] {
        let answer = send_raw(server.addr(), &submission(media, &frames)).await;
        assert!(answer.contains(r#""event":"admitted""#), "{answer}");
        assert_eq!(server.submitted.recv().await.unwrap().0, order());
    }
    let answer = send_raw(server.addr(), &submission(path::JSON, &frames)).await;
    assert_fails(&answer, 400, Code::Malformed);
}

#[tokio::test]
async fn a_wrong_order_is_refused_by_the_name_of_the_field() {
    let server = TestServer::start().await;
    let cid = program();
    for (body, named) in [
        (format!(r#"{{"program":"{cid}","verfy":"2of3"}}"#), "verfy"),
        (format!(r#"{{"program":"{cid}","idempotency_key":""}}"#), "idempotency key"),
        ("{".into(), "EOF"),
        (String::new(), "EOF"),
    ] {
        let answer = send_raw(server.addr(), &submission(path::JSON, body.as_bytes())).await;
        assert_fails(&answer, 400, Code::Malformed);
        assert!(answer.contains(named), "{answer}");
    }
    assert!(server.node.ordered.lock().unwrap().is_empty());
}

#[tokio::test]
async fn an_order_may_be_larger_than_other_requests() {
    let server = TestServer::start().await;
    let seed = "s".repeat(path::REQUEST_BYTES);
    let order = JobOrder { seed: Some(seed), ..JobOrder::of(program()) };
    let client = server.client();
    call(&client, OrderJob { order: order.clone() }).await.unwrap();
    let seed = "s".repeat(path::ORDER_BYTES);
    let order = JobOrder { seed: Some(seed), ..order };
    let error = call(&client, OrderJob { order }).await.unwrap_err();
    assert_eq!(error.code, Code::TooLarge);
}

#[tokio::test]
async fn a_file_is_stored_as_it_is_sent() {
    let server = TestServer::start().await;
    // Three blocks: two chunks and their node.
    let large = vec![7; objects::CHUNK_BYTES + 1];
    for content in [&blob()[..], b"", &large] {
        let answer = send_raw(server.addr(), &request("POST", path::FILES_PATH, content)).await;
        let stored: StoredFile = serde_json::from_value(json(&answer)).unwrap();
        let (root, blocks) = objects::file(&content.to_vec().into());
        assert_eq!((stored.cid, stored.size_bytes), (root.cid, content.len() as u64));
        let mut recorded = server.node.recorded.lock().unwrap();
        let arrived = std::mem::take(&mut recorded.blocks);
        assert!(arrived.into_iter().eq(blocks.into_iter().map(|block| (block.cid, block.bytes))));
    }
    let mut cut = request("POST", path::FILES_PATH, &large);
    cut.truncate(1_000);
    let mut stream = tokio::net::TcpStream::connect(server.addr()).await.unwrap();
    tokio::io::AsyncWriteExt::write_all(&mut stream, &cut).await.unwrap();
    tokio::io::AsyncWriteExt::shutdown(&mut stream).await.unwrap();
    let mut answer = String::new();
    // The server may close the connection without an answer.
    let _ = tokio::io::AsyncReadExt::read_to_string(&mut stream, &mut answer).await;
    assert!(!answer.contains("200 OK"), "{answer}");
}
