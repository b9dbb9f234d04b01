//! Tests files, directories and symbolic links in the form that browsers get.

use super::fake::{BlockFault, HttpResponse, TestServer};
use objects::{Block, CHUNK_BYTES, Cid, Codec, symlink};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{io::AsyncReadExt, sync::Notify};

fn content(size_bytes: usize) -> Vec<u8> {
    (0..size_bytes).map(|at| (at * 31 + at / 997) as u8).collect()
}

#[tokio::test]
async fn a_file_is_sent_with_its_media_type_and_etag() {
    let server = TestServer::start().await;
    let bytes = content(5 * CHUNK_BYTES / 2);
    let file = server.node.file(&bytes);
    let root = server.node.directory(&[("data.csv", file)]);
    let path = format!("/ipfs/{root}/data.csv");
    let response = server.get(&path).await;
    assert_eq!((response.status, response.whole), (200, true));
    assert!(response.body == bytes);
    assert_eq!(response.header("content-type"), "text/csv; charset=utf-8");
    assert_eq!(response.header("content-length"), bytes.len().to_string());
    assert_eq!(response.header("accept-ranges"), "bytes");
    assert_eq!(response.header("etag"), format!("\"{file}\""));
    assert_eq!(response.header("x-ipfs-path"), path);
    assert_eq!(response.header("x-ipfs-roots"), format!("{root},{file}"));
    assert_eq!(response.header("content-disposition"), "");

    server.node.asked();
    let head = server.request("HEAD", &path, &[]).await;
    assert_eq!(head.header("content-length"), bytes.len().to_string());
    assert_eq!((head.status, head.body.len()), (200, 0));
    assert_eq!(server.node.asked(), [root, file], "no content is fetched for a head");
    let known = server.request("GET", &path, &[("if-none-match", &format!("\"{file}\""))]).await;
    assert_eq!((known.status, server.node.asked().len()), (304, 2));
}

#[tokio::test]
async fn a_range_of_a_file_fetches_only_the_blocks_of_the_range() {
    let server = TestServer::start().await;
    let bytes = content(4 * CHUNK_BYTES + 10);
    let file = server.node.file(&bytes);
    let path = format!("/ipfs/{file}");
    for (range, from, to, blocks) in [
        ("bytes=1048570-1048585", 1_048_570, 1_048_586, 3),
        ("bytes=-4", 4 * CHUNK_BYTES + 6, 4 * CHUNK_BYTES + 10, 2),
        ("bytes=2097152-3145727", 2 * CHUNK_BYTES, 3 * CHUNK_BYTES, 2),
        // The first leaf is also read for the media type.
        ("bytes=0-", 0, bytes.len(), 7),
    ] {
        server.node.asked();
        let response = server.request("GET", &path, &[("range", range)]).await;
        assert_eq!(response.status, 206);
        assert!(response.body == bytes[from..to], "{range}");
        let content_range = format!("bytes {from}-{}/{}", to - 1, bytes.len());
        assert_eq!(response.header("content-range"), content_range);
        assert_eq!(server.node.asked().len(), blocks, "{range}");
    }
    // A client that holds a part of other content gets the whole file.
    let resume = [("range", "bytes=5-"), ("if-range", "\"other\"")];
    let response = server.request("GET", &path, &resume).await;
    assert!(response.status == 200 && response.body == bytes);
    let response = server.request("GET", &path, &[("range", "bytes=9999999999-")]).await;
    assert_eq!((response.status, response.header("content-range")), (416, "bytes */4194314"));
}

#[tokio::test]
async fn a_missing_block_of_a_file_breaks_the_connection() {
    let server = TestServer::start().await;
    let bytes = content(3 * CHUNK_BYTES);
    let file = server.node.file(&bytes);
    let second = Cid::of(Codec::Raw, &bytes[CHUNK_BYTES..2 * CHUNK_BYTES]);
    // The server drops unwritten bytes when it breaks a connection, so the fault waits for the
    // reader.
    let release = Arc::new(Notify::new());
    server.node.set_fault(second, BlockFault::WrongAfter(release.clone()));
    let mut stream = server.send("GET", &format!("/ipfs/{file}"), &[]).await;
    let mut received = Vec::new();
    while !received.ends_with(&bytes[..CHUNK_BYTES]) {
        assert_ne!(stream.read_buf(&mut received).await.unwrap(), 0, "the first chunk is cut off");
    }
    release.notify_one();
    if let Err(error) = stream.read_to_end(&mut received).await {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
    let response = HttpResponse::read(&received);
    assert_eq!((response.status, response.whole), (200, false));
    assert!(response.body == bytes[..CHUNK_BYTES]);
}

#[tokio::test]
async fn the_media_type_follows_the_name_then_the_content() {
    let server = TestServer::start().await;
    let text = server.node.file(b"<script>alert(1)</script>");
    let picture = server.node.file(b"\x89PNG\r\n\x1a\n0000");
    let empty = server.node.file(b"");
    let root = server.node.directory(&[("a.html", text), ("b", picture)]);
    for (path, media) in [
        (format!("{text}"), "text/plain; charset=utf-8"),
        (format!("{root}/a.html"), "text/html; charset=utf-8"),
        (format!("{root}/b"), "image/png"),
        (format!("{empty}"), "application/octet-stream"),
        (format!("{text}?filename=x.css"), "text/css; charset=utf-8"),
    ] {
        let response = server.get(format!("/ipfs/{path}")).await;
        assert_eq!((response.status, response.header("content-type")), (200, media), "{path}");
        assert_eq!(response.header("x-content-type-options"), "nosniff");
    }
    let named = server.get(format!("/ipfs/{text}?filename=te%C3%A9.txt&download=true")).await;
    let name = "attachment; filename=\"te_.txt\"; filename*=UTF-8''te%C3%A9.txt";
    assert_eq!(named.header("content-disposition"), name);
    let saved = server.get(format!("/ipfs/{text}?download=true")).await;
    assert_eq!(saved.header("content-disposition"), "attachment");
}

#[tokio::test]
async fn a_directory_redirects_to_its_slash_and_lists_its_names() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let inner = server.node.directory(&[("a b.txt", leaf), ("<i>&\"'.txt", leaf), ("ü#?", leaf)]);
    let root = server.node.directory(&[("in ner", inner)]);
    let redirect = server.get(format!("/ipfs/{root}/in%20ner?a=b")).await;
    let location = format!("/ipfs/{root}/in%20ner/?a=b");
    assert_eq!((redirect.status, redirect.header("location")), (301, location.as_str()));
    let page = server.get(format!("/ipfs/{root}/in%20ner/")).await;
    assert_eq!((page.status, page.whole), (200, true));
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    assert_eq!(page.header("etag"), format!("\"DirIndex-1_CID-{inner}\""));
    assert!(page.header("content-security-policy").starts_with("default-src 'none'"));
    assert!(!page.header("cache-control").contains("immutable"));
    assert_eq!(page.header("x-ipfs-roots"), format!("{root},{inner}"));
    let text = page.text();
    for part in [
        &format!("Index of /ipfs/{root}/in ner<"),
        "<a href=\"../\">..</a>",
        "<a href=\"./a%20b.txt\">a b.txt</a>",
        "<a href=\"./%3Ci%3E%26%22%27.txt\">&lt;i&gt;&amp;&quot;&#39;.txt</a>",
        "<a href=\"./%C3%BC%23%3F\">ü#?</a>",
        &format!("/ipfs/{leaf}?filename=a%20b.txt"),
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(!text.contains("<i>"));
    let top = server.get(format!("/ipfs/{root}/")).await;
    assert!(!top.text().contains("href=\"../\""), "nothing is above a root");
    let tag = format!("W/\"DirIndex-1_CID-{inner}\"");
    let known =
        server.request("GET", format!("/ipfs/{root}/in%20ner/"), &[("if-none-match", &tag)]).await;
    assert_eq!(known.status, 304);
    assert_eq!(server.get(format!("/ipfs/{root}/in%20ner/a%20b.txt/")).await.status, 404);
}

#[tokio::test]
async fn a_directory_with_an_index_page_shows_it() {
    let server = TestServer::start().await;
    let page = server.node.file(b"<h1>hello</h1>");
    let root = server.node.directory(&[("index.html", page)]);
    let response = server.get(format!("/ipfs/{root}/")).await;
    assert_eq!((response.status, response.text()), (200, "<h1>hello</h1>"));
    assert_eq!(response.header("content-type"), "text/html; charset=utf-8");
    assert_eq!(response.header("etag"), format!("\"{root}\""));
    assert_eq!(response.header("x-ipfs-roots"), root.to_string());
    assert_eq!(server.get(format!("/ipfs/{root}")).await.status, 301);
    // A page that cannot be fetched now is not replaced by a listing, which caches would keep.
    server.node.forget(page);
    assert_eq!(server.get(format!("/ipfs/{root}/")).await.status, 404);
    // An `index.html` that is a directory does not count.
    let odd = server.node.directory(&[("index.html", root)]);
    assert!(server.get(format!("/ipfs/{odd}/")).await.text().contains("Index of"));
}

#[tokio::test]
async fn a_sharded_directory_is_resolved_by_name_and_listed_completely() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let names: Vec<_> = (0..21_000).map(|i| format!("file {i:05}")).collect();
    let entries: Vec<_> = names.iter().map(|name| (name.as_str(), leaf)).collect();
    let root = server.node.directory(&entries);
    server.node.asked();
    let response = server.get(format!("/ipfs/{root}/file%2012345")).await;
    assert_eq!(response.text(), "leaf");
    assert!(server.node.asked().len() <= 4, "only the shards on the way");
    assert_eq!(server.get(format!("/ipfs/{root}/file%2021000")).await.status, 404);
    let page = server.get(format!("/ipfs/{root}/")).await;
    assert_eq!((page.status, page.whole), (200, true));
    let mut rows: Vec<_> = page
        .text()
        .lines()
        .filter_map(|line| line.strip_prefix("<tr><td><a href=\"./")?.split(['<', '>']).nth(1))
        .collect();
    assert!(rows[..20_000].is_sorted());
    rows.sort_unstable();
    assert_eq!(rows, names);
    assert!(page.text().contains("only the first names are sorted"));
}

#[tokio::test]
async fn symbolic_links_are_shown_and_never_followed() {
    let server = TestServer::start().await;
    let target = server.node.file(b"secret");
    let link = server.node.add(symlink("foo"));
    let root = server.node.directory(&[("foo", target), ("bar", link)]);
    let response = server.get(format!("/ipfs/{root}/bar")).await;
    assert_eq!((response.status, response.text()), (200, "foo"));
    assert_eq!(response.header("content-type"), "inode/symlink");
    let below = server.get(format!("/ipfs/{root}/bar/x")).await;
    assert_eq!(below.status, 404);
    assert!(below.text().contains("a symbolic link"));
}

#[tokio::test]
async fn dag_cbor_values_are_followed_by_their_links_and_sent_as_bytes() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let value = BTreeMap::from([("x", vec![leaf])]);
    let value = Block::of(Codec::DagCbor, identity::canonical::encode(&value));
    let bytes = value.bytes.clone();
    let root = server.node.add(value);
    assert_eq!(server.get(format!("/ipfs/{root}/x/0")).await.text(), "leaf");
    assert_eq!(server.get(format!("/ipfs/{root}/x/1")).await.status, 404);
    assert_eq!(server.get(format!("/ipfs/{root}/x")).await.status, 501);
    let whole = server.get(format!("/ipfs/{root}")).await;
    assert_eq!((whole.status, whole.body.as_slice()), (200, &bytes[..]));
    assert_eq!(whole.header("content-type"), "application/vnd.ipld.dag-cbor");
    assert_eq!(server.get(format!("/ipfs/{root}/")).await.body, whole.body);
    let asked = server.get(format!("/ipfs/{root}?format=dag-cbor")).await;
    assert_eq!(asked.header("etag"), format!("\"{root}.dag-cbor\""));
    assert_eq!((asked.status, asked.body), (200, whole.body));
    let plain = server.request("GET", format!("/ipfs/{root}"), &[("accept", "application/cbor")]);
    assert_eq!(plain.await.header("content-type"), "application/cbor");
    let json = server.node.file(b"{\"a\": 1}");
    let found = server.get(format!("/ipfs/{json}?format=json")).await;
    assert_eq!((found.status, found.header("content-type")), (200, "application/json"));
    let directory = server.node.directory(&[("a", leaf)]);
    for (cid, format) in [
        (leaf, "dag-cbor"),
        (leaf, "cbor"),
        (leaf, "json"),
        (root, "json"),
        (root, "dag-json"),
        (directory, "json"),
    ] {
        let response = server.get(format!("/ipfs/{cid}?format={format}")).await;
        assert_eq!(response.status, 406, "{format}");
    }
}

#[tokio::test]
async fn the_error_for_a_missing_name_contains_the_name() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let root = server.node.directory(&[("a", leaf)]);
    let response = server.get(format!("/ipfs/{root}/b")).await;
    assert_eq!(response.status, 404);
    assert_eq!(response.text(), format!("{root} has nothing called \"b\"\n"));
    assert_eq!(server.get(format!("/ipfs/{root}/a/b")).await.status, 404);
}

#[tokio::test]
async fn the_media_type_of_a_file_of_several_blocks_follows_its_first_leaf() {
    let server = TestServer::start().await;
    let large = server.node.file(format!("[{}1]", "1,".repeat(CHUNK_BYTES)).as_bytes());
    let leaf =
        objects::FileRoot { cid: server.node.file(b"[1]"), size_bytes: 3, dag_size_bytes: 3 };
    let attributes = objects::Attributes { mode: Some(0o644), mtime: None };
    let preserved = server.node.add(objects::file_with_attributes(leaf, attributes).1);
    for file in [large, preserved] {
        for (method, query) in [("GET", ""), ("HEAD", ""), ("GET", "?format=json")] {
            let response = server.request(method, format!("/ipfs/{file}{query}"), &[]).await;
            assert_eq!(
                (response.status, response.header("content-type")),
                (200, "application/json")
            );
        }
    }
}
