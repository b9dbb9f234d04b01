//! Tests the IPFS gateway over loopback; the node behind it is a fake.

mod bounds;
mod car;
mod cors;
mod fake;
mod plain;
mod raw;
mod spelling;

use fake::TestServer;
use objects::{Cid, Codec};

#[tokio::test]
async fn impossible_requests_get_the_right_status() {
    let server = TestServer::start().await;
    let gone = Cid::of(Codec::Raw, b"gone");
    for (status, path) in [
        (404, "/".to_string()),
        (404, "/ipfs/".into()),
        (404, "/ipns/example.com".into()),
        (400, "/ipfs/nonsense".into()),
        (400, "/ipfs/QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdl".into()),
        // The codec git-raw is not supported.
        (400, "/ipfs/baf4bcfg4ep767tjp5lxyanx5urpjjgx5q2volvy".into()),
        (400, format!("/ipfs/{gone}?format=tar")),
        (400, format!("/ipfs/{gone}?format=")),
        (400, format!("/ipfs/{gone}?format=car&car-version=2")),
        (400, format!("/ipfs/{gone}?format=car&car-order=bfs")),
        (400, format!("/ipfs/{gone}?format=car&car-dups=maybe")),
        (400, format!("/ipfs/{gone}?format=car&dag-scope=some")),
        (400, format!("/ipfs/{gone}?format=car&entity-bytes=all")),
        (404, format!("/ipfs/{gone}")),
        (404, format!("/ipfs/{gone}?format=raw")),
        (404, format!("/ipfs/{gone}?format=car")),
        (404, format!("/ipfs/{gone}/a?format=car")),
    ] {
        for method in ["GET", "HEAD"] {
            let response = server.request(method, &path, &[]).await;
            assert_eq!(response.status, status, "{method} {path}: {response:?}");
            assert_eq!(response.header("cache-control"), "no-store");
        }
    }
    for accept in ["application/vnd.ipld.dag-json", "application/vnd.ipld.car;version=2"] {
        let response = server.request("GET", format!("/ipfs/{gone}"), &[("accept", accept)]).await;
        assert_eq!(response.status, 406);
    }
    let response =
        server.request("POST", format!("/ipfs/{gone}"), &[("content-length", "0")]).await;
    assert_eq!((response.status, response.header("allow")), (405, "GET, HEAD, OPTIONS"));
}

#[tokio::test]
async fn relative_parts_of_a_path_are_resolved_first() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let inner = server.node.directory(&[("b", leaf)]);
    let root = server.node.directory(&[("a", inner)]);
    for path in ["a/b", "a/./b", "/a//b", "a/x/../b", "x/%2e%2e/a/b"] {
        assert_eq!(server.get(format!("/ipfs/{root}/{path}")).await.text(), "leaf", "{path}");
    }
    for path in ["a/b/..", "a/."] {
        let listing = server.get(format!("/ipfs/{root}/{path}")).await;
        assert!(listing.text().contains("Index of"), "{path}");
    }
}

#[tokio::test]
async fn paths_that_try_to_escape_are_refused_before_any_block_is_fetched() {
    let server = TestServer::start().await;
    let root = server.node.directory(&[("a", Cid::of(Codec::Raw, b"a"))]);
    let long = "/a".repeat(300);
    for path in ["/../a", "/%2e%2e/a", "/a/../../a", "/a%2fb", "/%00", "/%ff", "/a%00b", &long] {
        for format in ["", "?format=car", "?format=raw"] {
            let response = server.get(format!("/ipfs/{root}{path}{format}")).await;
            assert_eq!(response.status, 400, "{path}");
        }
    }
    assert_eq!(server.node.asked(), []);
}

#[tokio::test]
async fn content_in_a_cid_is_answered_without_the_node() {
    let server = TestServer::start().await;
    for (query, body) in [("?format=raw", 0), ("?format=car", 26), ("", 0)] {
        for method in ["GET", "HEAD"] {
            let response = server.request(method, format!("/ipfs/bafkqaaa{query}"), &[]).await;
            let expected = if method == "HEAD" { 0 } else { body };
            assert_eq!((response.status, response.body.len()), (200, expected), "{query}");
        }
    }
    let car = server.get("/ipfs/bafkqaaa?format=car").await;
    let mut reader = objects::car::Reader::new();
    reader.push(&car.body);
    let roots = objects::car::Part::Roots(Vec::new());
    assert_eq!(reader.next_part(), Ok(Some(roots)));
    reader.finish().unwrap();
    assert_eq!(server.get("/ipfs/bafkqaaa/a").await.status, 404);
    assert_eq!(server.get("/ipfs/bafkqaaly").await.text(), "x");
    let car = server.get("/ipfs/bafkqaaly?format=car&car-dups=y").await;
    let mut reader = objects::car::Reader::new();
    reader.push(&car.body);
    let x = Cid::of(Codec::Raw, b"x");
    // The reader gives the block from the root; the stream itself has none.
    assert_eq!(reader.next_part(), Ok(Some(objects::car::Part::Roots(vec![x]))));
    assert_eq!(car.body.len(), 27);
    let cached = [("cache-control", "only-if-cached")];
    assert_eq!(server.request("GET", "/ipfs/bafkqaaly", &cached).await.status, 200);
    assert_eq!(server.node.asked(), []);
}
