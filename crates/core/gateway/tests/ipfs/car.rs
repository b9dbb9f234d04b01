//! Tests CAR streams the way a client that trusts no gateway reads them.

use super::fake::{BlockFault, FakeNode, TestServer};
use objects::{
    Block, CHUNK_BYTES, Cid, Codec, DagLimits, DagWalker, DirectoryWalker, FileWalker, Resolver,
    car::{Part, Reader},
};
use std::collections::HashMap;

struct Stream {
    roots: Vec<Cid>,
    blocks: Vec<Block>,
}

/// Reads a stream and checks every block; `whole` says whether the stream must be complete.
fn read(body: &[u8], whole: bool) -> Stream {
    let mut reader = Reader::new();
    reader.push(body);
    let mut stream = Stream { roots: Vec::new(), blocks: Vec::new() };
    while let Some(part) = reader.next_part().unwrap() {
        match part {
            Part::Roots(roots) => stream.roots = roots,
            Part::Block(block) => stream.blocks.push(block),
        }
    }
    if whole {
        assert_eq!(reader.missing_roots().count(), 0);
        reader.finish().unwrap();
    }
    stream
}

fn cids(blocks: &[Block]) -> Vec<Cid> {
    blocks.iter().map(|block| block.cid).collect()
}

async fn get(server: &TestServer, path: &str) -> Vec<Cid> {
    let response = server.get(path).await;
    assert_eq!((response.status, response.whole), (200, true), "{path}: {response:?}");
    cids(&read(&response.body, true).blocks)
}

/// A directory with a file of three chunks, a file of one chunk, a copy of it, and a DAG-CBOR value
/// that links to both files.
struct Fixture {
    root: Cid,
    sub: Cid,
    big: Cid,
    small: Cid,
    value: Cid,
    chunks: Vec<Cid>,
}

fn bytes() -> Vec<u8> {
    (0..5 * CHUNK_BYTES / 2).map(|at| (at / 7 + at / 65_536) as u8).collect()
}

fn fixture(node: &FakeNode) -> Fixture {
    let bytes = bytes();
    let chunks = bytes.chunks(CHUNK_BYTES).map(|chunk| Cid::of(Codec::Raw, chunk)).collect();
    let (big, small) = (node.file(&bytes), node.file(b"small"));
    let value = Block::of(Codec::DagCbor, identity::canonical::encode(&vec![small, big]));
    let value = node.add(value);
    let sub = node.directory(&[("big", big), ("copy", small), ("small", small), ("value", value)]);
    Fixture { root: node.directory(&[("sub", sub)]), sub, big, small, value, chunks }
}

#[tokio::test]
async fn a_car_stream_has_descriptive_headers() {
    let server = TestServer::start().await;
    let Fixture { root, sub, .. } = fixture(&server.node);
    let path = format!("/ipfs/{root}/sub?format=car");
    let response = server.get(&path).await;
    assert_eq!(
        response.header("content-type"),
        "application/vnd.ipld.car; version=1; order=dfs; dups=n"
    );
    let name = format!("attachment; filename=\"{sub}.car\"");
    assert_eq!(response.header("content-disposition"), name);
    assert_eq!(response.header("x-content-type-options"), "nosniff");
    assert_eq!(response.header("cache-control"), "public, max-age=29030400, immutable");
    assert_eq!(response.header("x-ipfs-path"), format!("/ipfs/{root}/sub"));
    assert_eq!(response.header("x-ipfs-roots"), format!("{root},{sub}"));
    assert_eq!(response.header("accept-ranges"), "none");
    assert_eq!(read(&response.body, true).roots, [sub]);

    let tag = response.header("etag").to_string();
    let known = server.request("GET", &path, &[("if-none-match", &tag)]).await;
    assert_eq!((known.status, known.body.len()), (304, 0));
    let mut tags = vec![tag];
    for other in ["&dag-scope=block", "&dag-scope=entity", "&entity-bytes=0:1", "&car-dups=y"] {
        let head = server.request("HEAD", format!("{path}{other}"), &[]).await;
        assert_eq!((head.status, head.body.len()), (200, 0));
        tags.push(head.header("etag").to_string());
    }
    tags.sort();
    tags.dedup();
    assert_eq!(tags.len(), 5, "every stream has a tag of its own");

    let accept = [("accept", "application/vnd.ipld.car; version=1; order=dfs; dups=y")];
    let response = server.request("GET", format!("/ipfs/{root}/sub"), &accept).await;
    assert!(response.header("content-type").ends_with("order=dfs; dups=y"));
    assert_eq!(response.header("content-location"), format!("/ipfs/{root}/sub?format=car"));
}

#[tokio::test]
async fn dag_scope_selects_the_blocks_after_those_of_the_path() {
    let server = TestServer::start().await;
    let Fixture { root, sub, big, small, value, chunks } = fixture(&server.node);
    let file = [vec![root, sub, big], chunks.clone()].concat();
    let everything = [vec![root, sub, big], chunks.clone(), vec![small, value]].concat();
    for (path, expected) in [
        (format!("{root}?format=car"), everything.clone()),
        (format!("{root}/sub?format=car&dag-scope=all"), everything),
        (format!("{root}/sub?format=car&dag-scope=block"), vec![root, sub]),
        (format!("{root}/sub?format=car&dag-scope=entity"), vec![root, sub]),
        (format!("{root}/sub/big?format=car&dag-scope=block"), vec![root, sub, big]),
        (format!("{root}/sub/big?format=car&dag-scope=entity"), file.clone()),
        (format!("{root}/sub/big?format=car"), file),
        (format!("{root}/sub/small?format=car&dag-scope=entity"), vec![root, sub, small]),
        (format!("{root}/sub/value?format=car&dag-scope=entity"), vec![root, sub, value]),
        (format!("{root}/sub/value/1?format=car&dag-scope=block"), vec![root, sub, value, big]),
        (format!("{value}?format=car"), [vec![value, small, big], chunks].concat()),
    ] {
        assert_eq!(get(&server, &format!("/ipfs/{path}")).await, expected, "{path}");
    }
}

#[tokio::test]
async fn a_car_stream_is_enough_to_verify_the_path_and_the_file() {
    let server = TestServer::start().await;
    let Fixture { root, big, .. } = fixture(&server.node);
    let response = server.get(format!("/ipfs/{root}/sub/big?format=car&dag-scope=entity")).await;
    let stream = read(&response.body, true);
    let by_cid: HashMap<_, _> = stream.blocks.into_iter().map(|b| (b.cid, b.bytes)).collect();
    let mut resolver = Resolver::new(root, vec!["sub".into(), "big".into()]).unwrap();
    while let Some(cid) = resolver.wanted() {
        resolver.give(cid, by_cid[&cid].clone()).unwrap();
    }
    assert_eq!(resolver.resolved().unwrap().cid, big);
    let mut walker = FileWalker::new(big, u64::MAX);
    let mut content = Vec::new();
    while let Some(cid) = walker.wanted() {
        content.extend(walker.give(cid, by_cid[&cid].clone()).unwrap());
    }
    assert!(content == bytes());
}

#[tokio::test]
async fn entity_bytes_select_the_blocks_of_a_range() {
    let server = TestServer::start().await;
    let Fixture { root, sub, big, chunks, .. } = fixture(&server.node);
    let path = format!("/ipfs/{big}?format=car&dag-scope=entity&entity-bytes=");
    for (bytes, expected) in [
        ("0:*", &chunks[..]),
        ("0:0", &chunks[..1]),
        ("1048575:1048576", &chunks[..2]),
        ("1048576:*", &chunks[1..]),
        ("-5:*", &chunks[2..]),
        ("-99999999:-600000", &chunks[..2]),
        ("5:4", &[]),
    ] {
        let expected = [&[big], expected].concat();
        assert_eq!(get(&server, &format!("{path}{bytes}")).await, expected, "{bytes}");
    }
    let implied = get(&server, &format!("/ipfs/{big}?format=car&entity-bytes=0:0")).await;
    assert_eq!(implied, [big, chunks[0]]);
    assert_eq!(server.get(format!("{path}99999999:*")).await.status, 400);
    let directory = format!("/ipfs/{root}/sub?format=car&entity-bytes=0:0");
    assert_eq!(get(&server, &directory).await, [root, sub], "bytes of a directory are nothing");
    // Blocks outside the range may be missing.
    server.node.forget(chunks[1]);
    assert_eq!(get(&server, &format!("{path}0:9")).await, [big, chunks[0]]);
    assert_eq!(get(&server, &format!("{path}2200000:*")).await, [big, chunks[2]]);
}

#[tokio::test]
async fn blocks_are_sent_once_or_at_every_link() {
    let server = TestServer::start().await;
    let zeros = server.node.file(&vec![0; 3 * CHUNK_BYTES]);
    let chunk = Cid::of(Codec::Raw, &vec![0; CHUNK_BYTES]);
    let small = server.node.file(b"small");
    let root = server.node.directory(&[("a", small), ("b", zeros), ("c", small)]);
    let once = [root, small, zeros, chunk];
    let often = [root, small, zeros, chunk, chunk, chunk, small];
    assert_eq!(get(&server, &format!("/ipfs/{root}?format=car")).await, once);
    assert_eq!(get(&server, &format!("/ipfs/{root}?format=car&car-dups=y")).await, often);
    for (dups, expected) in [("n", &once[2..]), ("y", &often[2..6])] {
        let path = format!("/ipfs/{zeros}?format=car&dag-scope=entity&car-dups={dups}");
        assert_eq!(get(&server, &path).await, expected);
    }
    let path = format!("/ipfs/{root}?format=car&car-dups=y");
    let response =
        server.request("GET", path, &[("accept", "application/vnd.ipld.car; dups=n")]).await;
    assert!(response.header("content-type").ends_with("dups=y"), "the path counts first");
}

#[tokio::test]
async fn a_sharded_directory_sends_the_shards_along_a_path_or_all_shards() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let names: Vec<_> = (0..6000).map(|i| format!("file-{i:05}")).collect();
    let entries: Vec<_> = names.iter().map(|name| (name.as_str(), leaf)).collect();
    let root = server.node.directory(&entries);
    let way = get(&server, &format!("/ipfs/{root}/file-00077?format=car")).await;
    assert!(way.len() <= 4 && way.len() > 2, "{way:?}");
    assert_eq!((way.first(), way.last()), (Some(&root), Some(&leaf)));
    let response = server.get(format!("/ipfs/{root}?format=car&dag-scope=entity")).await;
    let stream = read(&response.body, true);
    assert!(stream.blocks.iter().all(|block| block.cid != leaf));
    let by_cid: HashMap<_, _> = stream.blocks.into_iter().map(|b| (b.cid, b.bytes)).collect();
    let mut walker = DirectoryWalker::new(root, 6000);
    let mut found = 0;
    while let Some(cid) = walker.wanted() {
        found += walker.give(cid, by_cid[&cid].clone()).unwrap().len();
    }
    assert_eq!(found, 6000);
}

#[tokio::test]
async fn a_missing_or_wrong_block_breaks_the_connection() {
    for fault in [None, Some(BlockFault::Wrong)] {
        let server = TestServer::start().await;
        let Fixture { root, sub, big, chunks, .. } = fixture(&server.node);
        match fault {
            None => server.node.forget(chunks[1]),
            Some(fault) => server.node.set_fault(chunks[1], fault),
        }
        let response = server.get(format!("/ipfs/{root}?format=car")).await;
        assert_eq!((response.status, response.whole), (200, false));
        let came = cids(&read(&response.body, false).blocks);
        assert_eq!(came, [root, sub, big, chunks[0]], "what came before is good");
    }
}

#[tokio::test]
async fn a_path_that_does_not_exist_gives_404() {
    let server = TestServer::start().await;
    let Fixture { root, sub, .. } = fixture(&server.node);
    assert_eq!(server.get(format!("/ipfs/{root}/gone?format=car")).await.status, 404);
    server.node.forget(sub);
    assert_eq!(server.get(format!("/ipfs/{root}/sub/big?format=car")).await.status, 404);
}

#[tokio::test]
async fn dag_pb_outside_unixfs_is_streamed_and_malformed_blocks_are_refused() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    // A DAG-PB node with one link and no data.
    let link = [&[0x0a, 36][..], &leaf.to_bytes()].concat();
    let bytes = [&[0x12, link.len() as u8][..], &link].concat();
    let bare = server.node.add(Block::of(Codec::DagPb, bytes));
    assert_eq!(get(&server, &format!("/ipfs/{bare}?format=car")).await, [bare, leaf]);
    let entity = format!("/ipfs/{bare}?format=car&dag-scope=entity");
    assert_eq!(get(&server, &entity).await, [bare]);
    let odd = server.node.add(Block::of(Codec::DagPb, vec![0xff; 20]));
    assert_eq!(server.get(format!("/ipfs/{odd}?format=car")).await.status, 400);
}

#[tokio::test]
async fn a_long_stream_is_in_depth_first_order() {
    let server = TestServer::start().await;
    let names: Vec<_> = (0..300).map(|i| format!("{i}")).collect();
    let files: Vec<_> = names.iter().map(|name| server.node.file(name.as_bytes())).collect();
    let inner: Vec<_> = names.iter().map(String::as_str).zip(files.iter().copied()).collect();
    let inner = server.node.directory(&inner);
    let root = server.node.directory(&[("a", files[7]), ("b", inner)]);
    let came = get(&server, &format!("/ipfs/{root}?format=car")).await;
    let limits = DagLimits { blocks: 1000, bytes: 1 << 30, depth: 9 };
    let mut walker = DagWalker::new(root, limits);
    let mut expected = Vec::new();
    while let Some(cid) = walker.wanted() {
        let bytes = server.node.blocks.lock().unwrap()[&cid].clone();
        walker.give(cid, &bytes).unwrap();
        expected.push(cid);
    }
    assert_eq!(came, expected);
    assert_eq!(came.len(), 302);
}
