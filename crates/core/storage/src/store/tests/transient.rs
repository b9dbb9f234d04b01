//! Tests of the rounds that free transient blobs.

use super::*;
use protocol::transient::{TRAILER_BYTES, trailer};

/// A transient root, and its only leaf.
fn object(number: u8) -> Vec<(Cid, Bytes)> {
    let leaf = Block::of(Codec::Raw, [&[number][..], &trailer(1 + TRAILER_BYTES)].concat());
    let encode =
        |size| identity::canonical::encode(&(leaf.cid, Bytes::copy_from_slice(&trailer(size))));
    let root = Block::of(Codec::DagCbor, encode(encode(0).len()));
    vec![(root.cid, root.bytes), (leaf.cid, leaf.bytes)]
}

fn root(number: u8) -> Cid {
    object(number)[0].0
}

/// Runs a round with the first object as its root, and returns the objects that are left.
async fn round(store: &Store) -> Vec<u8> {
    if let Some(round) = store.begin_round().await.expect("begun") {
        store.free_transient(round, vec![root(0)]).await.expect("collected");
    }
    let leaves = (0..9).map(|number| object(number)[1].0).collect();
    let is_here = store.has(leaves).await.expect("known");
    (0..9).filter(|number| is_here[usize::from(*number)]).collect()
}

#[tokio::test]
async fn a_round_frees_only_transient_blobs_that_nothing_uses() {
    let dir = filled(3).await;
    let store = open(dir.path(), small()).expect("open");
    let archive = Block::of(Codec::Raw, [&b"archive"[..], &object(8)[1].1].concat());
    store.put(vec![(archive.cid, archive.bytes.clone())]).await.expect("kept");
    store.put((0..5).flat_map(object).collect()).await.expect("kept");
    store.pin(pin("user", root(1), PinMode::Recursive)).await.expect("pinned");
    assert_eq!(round(&store).await, [0, 1, 2, 3, 4]);

    store.get(root(2)).await.expect("read");
    let hold = store.hold(Some(root(3)));
    store.put(object(5)).await.expect("kept");
    assert_eq!(round(&store).await, [0, 1, 2, 3, 5]);
    assert_eq!(round(&store).await, [0, 1, 3, 5]);
    drop(hold);
    assert_eq!(round(&store).await, [0, 1, 3]);
    assert_eq!(round(&store).await, [0, 1]);

    // What a process leaves unfinished goes after the next start.
    store.put(object(6)).await.expect("kept");
    drop(store);
    let store = open(dir.path(), small()).expect("open");
    store.get(root(0)).await.expect("read");
    assert!(round(&store).await.contains(&6));
    assert_eq!(round(&store).await, [0, 1]);
    assert_reads(&store, 0..3).await;
    assert_eq!(store.get(archive.cid).await, Ok(Some(archive.bytes)));
}
