//! Tests the responses with single raw blocks.

use super::fake::{BlockFault, TestServer};
use objects::{Block, Cid, Codec, Hash};

const RAW: &str = "application/vnd.ipld.raw";

#[tokio::test]
async fn a_raw_block_is_selected_by_format_or_accept_header() {
    let server = TestServer::start().await;
    let bytes = b"hello application/vnd.ipld.raw";
    for hash in [Hash::Sha2_256, Hash::Sha3_256, Hash::Blake3] {
        let cid = Cid::with(hash, Codec::Raw, bytes);
        server.node.add(Block { cid, bytes: bytes.as_slice().into() });
        let path = format!("/ipfs/{cid}");
        let by_format = server.get(format!("{path}?format=raw")).await;
        let by_accept = server.request("GET", &path, &[("accept", RAW)]).await;
        for response in [&by_format, &by_accept] {
            assert_eq!((response.status, response.body.as_slice()), (200, &bytes[..]));
            assert_eq!(response.header("content-type"), RAW);
            assert_eq!(response.header("content-length"), "30");
            assert_eq!(response.header("x-content-type-options"), "nosniff");
            let name = format!("attachment; filename=\"{cid}.bin\"");
            assert_eq!(response.header("content-disposition"), name);
            assert_eq!(response.header("etag"), format!("\"{cid}.raw\""));
            let cache = "public, max-age=29030400, immutable";
            assert_eq!(response.header("cache-control"), cache);
            assert_eq!(response.header("x-ipfs-path"), path);
            assert_eq!(response.header("x-ipfs-roots"), cid.to_string());
        }
        assert_eq!(by_format.header("content-location"), "");
        assert_eq!(by_accept.header("content-location"), format!("{path}?format=raw"));
        let named = server.get(format!("{path}?format=raw&filename=a%20b.bin")).await;
        let name = "attachment; filename=\"a b.bin\"";
        assert_eq!(named.header("content-disposition"), name);
    }
}

#[tokio::test]
async fn the_format_parameter_takes_precedence_over_the_accept_header() {
    let server = TestServer::start().await;
    let cid = server.node.file(b"hello");
    let path = format!("/ipfs/{cid}?format=raw");
    let response = server.request("GET", path, &[("accept", "application/vnd.ipld.car")]).await;
    assert_eq!(response.header("content-type"), RAW);
    assert_eq!(response.header("content-location"), format!("/ipfs/{cid}?format=raw"));
}

#[tokio::test]
async fn raw_blocks_support_ranges_head_and_conditional_requests() {
    let server = TestServer::start().await;
    let cid = server.node.file(b"0123456789");
    let path = format!("/ipfs/{cid}?format=raw");
    for (range, status, body, content_range) in [
        ("bytes=2-4", 206, "234", "bytes 2-4/10"),
        ("bytes=-3", 206, "789", "bytes 7-9/10"),
        ("bytes=8-", 206, "89", "bytes 8-9/10"),
        ("bytes=0-1, 4-5", 206, "01", "bytes 0-1/10"),
        ("bytes=x", 200, "0123456789", ""),
        ("bytes=10-", 416, "there are 10 bytes\n", "bytes */10"),
    ] {
        let response = server.request("GET", &path, &[("range", range)]).await;
        assert_eq!((response.status, response.text()), (status, body), "{range}");
        assert_eq!(response.header("content-range"), content_range);
    }
    let head = server.request("HEAD", &path, &[("range", "bytes=2-4")]).await;
    assert_eq!((head.status, head.header("content-length"), head.body.len()), (200, "10", 0));
    for tag in [format!("\"{cid}.raw\""), "*".into(), format!("\"x\", W/\"{cid}.raw\"")] {
        let known = server.request("GET", &path, &[("if-none-match", &tag)]).await;
        assert_eq!((known.status, known.body.len()), (304, 0), "{tag}");
        assert_eq!(known.header("etag"), format!("\"{cid}.raw\""));
    }
    let other = server.request("GET", &path, &[("if-none-match", &format!("\"{cid}\""))]).await;
    assert_eq!(other.status, 200);
}

#[tokio::test]
async fn raw_blocks_may_have_any_codec_and_be_named_by_a_path() {
    let server = TestServer::start().await;
    let odd = server.node.add(Block::of(Codec::DagPb, vec![0xff; 20]));
    let response = server.get(format!("/ipfs/{odd}?format=raw")).await;
    assert_eq!((response.status, response.body), (200, vec![0xff; 20]));
    let leaf = server.node.file(b"leaf");
    let root = server.node.directory(&[("a", leaf)]);
    let response = server.get(format!("/ipfs/{root}/a?format=raw")).await;
    assert_eq!(response.text(), "leaf");
    assert_eq!(response.header("x-ipfs-roots"), format!("{root},{leaf}"));
    let directory = server.get(format!("/ipfs/{root}/?format=raw")).await;
    assert_eq!(Cid::of(Codec::DagPb, &directory.body), root);
}

#[tokio::test]
async fn bytes_that_do_not_match_their_cid_are_not_sent() {
    let server = TestServer::start().await;
    let cid = server.node.file(b"right");
    server.node.set_fault(cid, BlockFault::Wrong);
    for query in ["?format=raw", "?format=car", ""] {
        let response = server.get(format!("/ipfs/{cid}{query}")).await;
        assert_eq!((response.status, response.header("retry-after")), (502, "5"), "{query}");
    }
}

#[tokio::test]
async fn only_if_cached_never_fetches() {
    let server = TestServer::start().await;
    let cid = server.node.file(b"here");
    let gone = Cid::of(Codec::Raw, b"gone");
    let cached = [("cache-control", "only-if-cached")];
    for method in ["GET", "HEAD"] {
        let response = server.request(method, format!("/ipfs/{cid}?format=raw"), &cached).await;
        assert_eq!(response.status, 200);
        server.node.asked();
        let response = server.request(method, format!("/ipfs/{gone}?format=raw"), &cached).await;
        assert_eq!(response.status, 412);
        assert_eq!(server.node.asked(), [], "nothing is fetched");
    }
}
