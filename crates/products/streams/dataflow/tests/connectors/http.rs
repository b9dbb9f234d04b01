//! The sink for HTTP.

use crate::{
    servers::http::HttpServer,
    support::{assert_has, batch, failure, outage, part_with_secret},
};
use dataflow::{Delivery, Error, Sink, check_sink, open_sink};
use protocol::flow::SinkAddress;
use std::path::Path;

async fn open(server: &HttpServer, path: &str, token: &str) -> Result<Box<dyn Sink>, Error> {
    let url = format!("http://127.0.0.1:{}/{path}", server.port);
    open_sink(&SinkAddress::Http { url, token: None }, &part_with_secret(Path::new("/"), token))
        .await
}

#[tokio::test]
async fn each_write_and_each_correction_is_a_request_with_a_key() {
    let server = HttpServer::start(None);
    let mut sink = open(&server, "in?a=b", "hunter2").await.unwrap();
    let early = Delivery { unverified: true, ..batch(2, "c\n") };
    sink.write(&[batch(0, "a\n"), batch(1, "b\n")], 0).await.unwrap();
    sink.write(&[early], 0).await.unwrap();
    sink.take_back(2, 1).await.unwrap();
    let requests: Vec<_> = server.requests.try_iter().collect();
    assert_eq!(requests.len(), 3);
    for (request, (body, key, headers)) in requests.iter().zip([
        ("a\nb\n", "0/1-2", [("polity-first-line", "1"), ("polity-unverified", "0")]),
        ("c\n", "0/3-3", [("polity-first-line", "3"), ("polity-unverified", "1")]),
        ("", "1/undo", [("polity-kept-lines", "2"), ("polity-correction", "1")]),
    ]) {
        assert_eq!((request.target.as_str(), request.body.as_str()), ("POST /in?a=b", body));
        assert_eq!(request.headers["idempotency-key"], format!("\"0123456789abcdef/out/{key}\""));
        assert_eq!(request.headers["authorization"], "Bearer hunter2");
        for (name, value) in headers {
            assert_eq!(request.headers[name], value);
        }
    }
}

#[tokio::test]
async fn the_status_says_whether_a_failure_lasts_and_no_redirect_is_followed() {
    let server = HttpServer::start(None);
    for (status, advice) in [
        (307, Some("final URL")),
        (401, Some("polity secret set")),
        (404, Some("Check the URL")),
        (408, None),
        (429, None),
        (503, None),
    ] {
        let mut sink = open(&server, &format!("status/{status}"), "hunter2").await.unwrap();
        let result = sink.write(&[batch(0, "a\n")], 0).await;
        let message = if advice.is_some() { failure(result) } else { outage(result) };
        assert_has(&message, advice.unwrap_or(&status.to_string()));
        assert_has(&message, "Bearer [token]");
        assert_eq!(server.requests.try_iter().count(), 1);
    }
    let mut sink = open(&server, "status/401", &"hunter2".repeat(1_000)).await.unwrap();
    assert_has(&failure(sink.write(&[batch(0, "a\n")], 0).await), "Bearer [token]");
    assert_has(&failure(open(&server, "in", "a\nb").await), "line break");
}

#[test]
fn a_wrong_url_is_refused() {
    for (url, wanted) in [("ftp://a", "scheme"), ("http://a:b@c", "a password"), ("a b", "wrong")] {
        assert_has(
            &failure(check_sink(&SinkAddress::Http { url: url.into(), token: None })),
            wanted,
        );
    }
}
