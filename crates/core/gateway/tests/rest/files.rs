//! Tests file downloads and directory listings by path, with plain HTTP requests.

use super::{
    assert_fails,
    fake::{TOKEN, TestServer},
    send_raw,
};
use api::{Code, FileEntry, StorageApi, blobs_of, path};
use futures::{StreamExt, TryStreamExt};
use gateway::Config;
use objects::{Block, CHUNK_BYTES, Cid, Codec, DirectoryBuilder, Entry, Error, file, symlink};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// The content of a file of several blocks.
fn large() -> Vec<u8> {
    (0..5 * CHUNK_BYTES / 2).map(|at| (at * 31 + at / 997) as u8).collect()
}

fn directory(entries: &[(&str, Cid)]) -> (Cid, Vec<Block>) {
    let (mut builder, mut blocks) = (DirectoryBuilder::new(), Vec::new());
    for (name, cid) in entries {
        builder.push(Entry { name: (*name).into(), cid: *cid, size_bytes: 7 }).unwrap();
    }
    let root = builder.finish(|block| {
        blocks.push(block);
        Ok::<_, Error>(())
    });
    (root.unwrap().cid, blocks)
}

/// A node that holds a directory: `sub/Icon\r` and `sub/é b?` are the large file, `empty` is an
/// empty file, `link` is a symbolic link to it, the block of `lost` is missing, and `value` is a
/// DAG-CBOR value.
async fn filled() -> (TestServer, Cid) {
    let server = TestServer::start().await;
    let (root, mut blocks) = file(&large().into());
    let empty = Block::of(Codec::Raw, &b""[..]);
    let (link, value) = (symlink("empty"), Block::of(Codec::DagCbor, &b"\x80"[..]));
    let (sub, more) = directory(&[("Icon\r", root.cid), ("é b?", root.cid)]);
    blocks.extend(more);
    let entries = [
        ("sub", sub),
        ("empty", empty.cid),
        ("link", link.cid),
        ("lost", Cid::of(Codec::Raw, b"gone")),
        ("value", value.cid),
    ];
    let (root, more) = directory(&entries);
    blocks.extend(more.into_iter().chain([empty, link, value]));
    let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
    server.client().put(blobs_of(blocks)).await.unwrap();
    (server, root)
}

/// Sends a request and returns the head of the response in lower case, and its body.
async fn send_request(
    server: &TestServer,
    method: &str,
    path: &str,
    more: &str,
) -> (String, Vec<u8>) {
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\
         connection: close\r\n{more}\r\n"
    );
    let mut stream = TcpStream::connect(server.addr()).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    let end = answer.windows(4).position(|four| four == b"\r\n\r\n").unwrap() + 4;
    let body = answer.split_off(end);
    (String::from_utf8(answer).unwrap().to_lowercase(), body)
}

#[tokio::test]
async fn a_file_of_many_blocks_is_sent_whole_or_as_a_range() {
    let (server, root) = filled().await;
    let (cid, size_bytes) = (file(&large().into()).0.cid, large().len());
    for path in
        [format!("{root}/sub/Icon%0D"), format!("{root}/sub/%C3%A9%20b%3F"), cid.to_string()]
    {
        let path = format!("{}/{path}", path::FILES_PATH);
        let (head, body) = send_request(&server, "GET", &path, "").await;
        assert!(head.starts_with("http/1.1 200 ") && body == large(), "{head}");
        for line in [
            format!("content-length: {size_bytes}"),
            format!("etag: \"{cid}\""),
            "content-type: application/octet-stream".into(),
            "accept-ranges: bytes".into(),
        ] {
            assert!(head.contains(&format!("\r\n{line}\r\n")), "{line}: {head}");
        }
        let (head, body) = send_request(&server, "HEAD", &path, "range: bytes=1-2\r\n").await;
        assert!(head.starts_with("http/1.1 200 ") && body.is_empty(), "{head}");
        assert!(head.contains(&format!("content-length: {size_bytes}\r\n")), "{head}");
        let (head, body) =
            send_request(&server, "GET", &path, "range: bytes=1048570-1048585\r\n").await;
        assert!(
            head.starts_with("http/1.1 206 ") && body == large()[1_048_570..1_048_586],
            "{head}"
        );
        let part = format!("content-range: bytes 1048570-1048585/{size_bytes}\r\n");
        assert!(head.contains(&part) && head.contains("content-length: 16\r\n"), "{head}");
        let (head, body) = send_request(&server, "GET", &path, "range: bytes=9999999-\r\n").await;
        assert!(head.starts_with("http/1.1 416 "), "{head}");
        assert!(head.contains(&format!("content-range: bytes */{size_bytes}\r\n")), "{head}");
        assert!(serde_json::from_slice::<api::ApiError>(&body).is_ok());
        // A client that holds a part of other content gets the whole file.
        for (tag, status) in [(cid.to_string(), 206), (root.to_string(), 200)] {
            let resume = format!("range: bytes=5-\r\nif-range: \"{tag}\"\r\n");
            let (head, _) = send_request(&server, "GET", &path, &resume).await;
            assert!(head.starts_with(&format!("http/1.1 {status} ")), "{head}");
        }
        let known = format!("if-none-match: \"{cid}\"\r\n");
        let (head, body) = send_request(&server, "GET", &path, &known).await;
        assert!(head.starts_with("http/1.1 304 ") && body.is_empty(), "{head}");
    }
    // The path of single blocks returns the root block, not the file.
    let (head, body) =
        send_request(&server, "GET", &format!("{}/{cid}", path::BLOBS_PATH), "").await;
    assert!(head.starts_with("http/1.1 200 ") && Cid::of(Codec::DagPb, &body) == cid, "{head}");
}

#[tokio::test]
async fn the_client_reads_files_by_their_names() {
    let (server, root) = filled().await;
    let client = server.client();
    for names in ["sub/Icon\r", "sub/é b?"] {
        let pieces = client.file(root, names).await.unwrap();
        let bytes = pieces.try_fold(Vec::new(), |mut all, piece| async move {
            all.extend_from_slice(&piece);
            Ok(all)
        });
        assert!(bytes.await.unwrap() == large(), "{names:?}");
    }
    assert_eq!(client.file(root, "empty").await.unwrap().count().await, 0);
    let leaf = Cid::of(Codec::Raw, &large()[..CHUNK_BYTES]);
    assert!(
        client.file(leaf, "").await.unwrap().next().await.unwrap().unwrap().starts_with(&[0, 31])
    );
    assert_eq!(client.file(root, "sub").await.err().unwrap().code, Code::NotFound);
    let listing: Vec<_> = client.file(root, "sub/").await.unwrap().try_collect().await.unwrap();
    let listing: Vec<FileEntry> = serde_json::from_slice(&listing.concat()).unwrap();
    let cid = file(&large().into()).0.cid;
    let entry = |name: &str| FileEntry { name: name.into(), cid, dag_bytes: 7 };
    assert_eq!(listing, [entry("Icon\r"), entry("é b?")]);
}

#[tokio::test]
async fn large_and_empty_directories_are_listed_completely() {
    let server = TestServer::start().await;
    let leaf = Cid::of(Codec::Raw, b"gone");
    for count in [0, 10_000] {
        let names: Vec<_> = (0..count).map(|at| format!("{at:06}")).collect();
        let entries: Vec<_> = names.iter().map(|name| (name.as_str(), leaf)).collect();
        let (root, blocks) = directory(&entries);
        let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
        server.client().put(blobs_of(blocks)).await.unwrap();
        let listing = server.client().file(root, "/").await.unwrap();
        let listing: Vec<_> = listing.try_collect().await.unwrap();
        let mut listed: Vec<FileEntry> = serde_json::from_slice(&listing.concat()).unwrap();
        listed.sort_by(|a, b| a.name.cmp(&b.name));
        assert!(listed.iter().map(|entry| &entry.name).eq(&names), "{count}");
    }
}

#[tokio::test]
async fn requests_for_something_else_than_a_file_say_what_to_request() {
    let (server, root) = filled().await;
    for (names, status, code, received) in [
        ("sub", 404, Code::NotFound, "a slash at its end lists it"),
        ("empty/", 404, Code::NotFound, "not a directory"),
        ("empty/x", 404, Code::NotFound, "nothing called"),
        ("none", 404, Code::NotFound, "nothing called"),
        ("link", 404, Code::NotFound, "a link to"),
        ("value", 404, Code::NotFound, path::BLOBS_PATH),
        ("lost", 404, Code::NotFound, "look elsewhere"),
        ("..", 400, Code::Malformed, "cannot be a name"),
        ("sub%2Fx", 400, Code::Malformed, "cannot be a name"),
        ("%FF", 400, Code::Malformed, "UTF-8"),
    ] {
        let path = format!("{}/{root}/{names}", path::FILES_PATH);
        let (head, body) = send_request(&server, "GET", &path, "").await;
        let answer = head.to_uppercase() + std::str::from_utf8(&body).unwrap();
        assert_fails(&answer, status, code);
        assert!(answer.contains(received), "{names}: {answer}");
    }
    let path = format!("{}/nonsense/x", path::FILES_PATH);
    let (head, body) = send_request(&server, "GET", &path, "").await;
    assert_fails(
        &(head.to_uppercase() + std::str::from_utf8(&body).unwrap()),
        400,
        Code::Malformed,
    );
    // File requests need the token and a loopback host name, as all others do.
    let path = format!("{}/{root}/empty", path::FILES_PATH);
    let none = format!("GET {path} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n\r\n");
    assert_fails(&send_raw(server.addr(), none.as_bytes()).await, 401, Code::Unauthorized);
    let foreign = none.replace("127.0.0.1", "files.example");
    assert_fails(&send_raw(server.addr(), foreign.as_bytes()).await, 403, Code::WrongHost);
}

#[tokio::test]
async fn a_client_that_stops_reading_a_file_is_disconnected() {
    let config = Config { unread_ms: 50, ..Config::default() };
    let server = TestServer::start_with(config, false).await;
    // More than the buffers of a connection hold.
    let (root, blocks) = file(&vec![7; 32 * CHUNK_BYTES].into());
    let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
    server.client().put(blobs_of(blocks)).await.unwrap();
    let mut open = server.running.connections();
    open.wait_for(|connections| *connections == 0).await.unwrap();
    let mut held = TcpStream::connect(server.addr()).await.unwrap();
    let request = format!(
        "GET {}/{} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\r\n",
        path::FILES_PATH,
        root.cid
    );
    held.write_all(request.as_bytes()).await.unwrap();
    open.wait_for(|connections| *connections == 1).await.unwrap();
    open.wait_for(|connections| *connections == 0).await.unwrap();
}

#[tokio::test]
async fn the_bearer_scheme_has_any_case_and_a_refusal_names_it() {
    let server = TestServer::start().await;
    for (scheme, status) in [("bearer", 200), ("BEARER", 200), ("Basic", 401)] {
        let request = format!(
            "GET /v1/status HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: {scheme} {TOKEN}\r\n\
             connection: close\r\n\r\n"
        );
        let response = send_raw(server.addr(), request.as_bytes()).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
        assert_eq!(response.contains("www-authenticate: Bearer\r\n"), status == 401, "{response}");
    }
}

#[tokio::test]
async fn a_block_may_take_longer_than_a_client_may_be_silent() {
    let config = Config { silence_ms: 50, ..Config::default() };
    let server = TestServer::start_with(config, false).await;
    let path = format!("{}/{}", path::FILES_PATH, Cid::of(Codec::Raw, b"slow"));
    let (head, body) = send_request(&server, "GET", &path, "").await;
    assert_eq!(body, b"slow", "{head}");
}
