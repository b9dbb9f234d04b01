//! Bundles and records in a directory that loses and changes them.

use crate::{
    bucket,
    support::{directory, noise, open, script, serve},
};
use archive::{BundleId, BundleStore, TierKey};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use objects::{Block, Codec};
use protocol::port::{ArchiveAddress, ArchiveError};
use std::{fs, future::ready, path::PathBuf, sync::mpsc};
use tempfile::TempDir;

const ID: BundleId = BundleId([7; 16]);

async fn with_key(address: &ArchiveAddress, key: u8) -> BundleStore {
    BundleStore::new(open(address).await, &TierKey::from_bytes([key; 32]))
}

/// A new tier, and the path of the bundle [`ID`] in it.
async fn tier() -> (TempDir, BundleStore, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let store = with_key(&directory(dir.path()), 1).await;
    assert_eq!(store.claim().await, Ok(false));
    let path = dir.path().join(format!("bundle-{ID}"));
    (dir, store, path)
}

fn two_blocks() -> Vec<Block> {
    vec![Block::of(Codec::Raw, "a secret"), Block::of(Codec::Raw, "ab".repeat(500))]
}

async fn read_all(store: &BundleStore) -> Vec<Block> {
    let blocks = store.read(ID, store.index(ID).await.unwrap().entries).await.unwrap();
    blocks.into_iter().map(|block| block.unwrap().into_block()).collect()
}

#[tokio::test]
async fn the_location_and_the_key_bring_everything_back() {
    let (dir, store, path) = tier().await;
    let large = [noise(0, 1 << 20), "row,1\n".repeat(100_000).into(), Bytes::new()];
    let all = large.into_iter().chain((0..2000).map(|seed| noise(seed, 30)));
    let blocks: Vec<_> = all.map(|bytes| Block::of(Codec::Raw, bytes)).collect();
    let bundle = store.write(ID, blocks.clone()).await.unwrap();
    store.put_record("pins-1", b"weather".into()).await.unwrap();
    assert_eq!(bundle.entries[0].stored_bytes, (1 << 20) + 29);
    assert!(bundle.entries[1].stored_bytes < 1000);
    let stored = fs::read(path).unwrap();
    for plain in [&blocks[0].bytes[..16], &blocks[0].cid.to_bytes()] {
        assert!(!stored.windows(plain.len()).any(|window| window == plain));
    }

    let store = with_key(&directory(dir.path()), 1).await;
    assert_eq!(store.claim().await, Ok(true));
    assert_eq!(store.list().await, Ok(vec![ID]));
    assert!(store.index(ID).await == Ok(bundle) && read_all(&store).await == blocks);
    assert_eq!(store.list_records("pins").await.unwrap(), ["pins-1"]);
    assert_eq!(store.get_record("pins-1").await, Ok(Some("weather".into())));
    assert_eq!(store.get_record("pins-2").await, Ok(None));
}

#[tokio::test]
async fn a_bundle_of_the_first_version_stays_readable() {
    let (_dir, store, path) = tier().await;
    let golden = include_str!("bundle.hex").replace('\n', "");
    fs::write(path, HEXLOWER.decode(golden.as_bytes()).unwrap()).unwrap();
    assert_eq!(read_all(&store).await, two_blocks());
}

#[tokio::test]
async fn every_change_is_found_and_spares_the_other_blocks() {
    let (dir, store, path) = tier().await;
    let entries = store.write(ID, two_blocks()).await.unwrap().entries;
    let intact = fs::read(&path).unwrap();
    assert_eq!(store.verify(ID).await, Ok(()));
    for at in 0..intact.len() {
        let mut changed = intact.clone();
        changed[at] ^= 0x80;
        for bytes in [&intact[..at], &changed] {
            fs::remove_file(&path).and_then(|()| fs::write(&path, bytes)).unwrap();
            assert_eq!(store.verify(ID).await, Err(ArchiveError::Damaged(format!("bundle-{ID}"))));
        }
        for (entry, block) in entries.iter().zip(store.read(ID, entries.clone()).await.unwrap()) {
            let is_hit = (entry.offset..entry.offset + entry.stored_bytes).contains(&(at as u32));
            assert_eq!(block.is_err(), is_hit, "byte {at}");
        }
    }
    let other = BundleId([8; 16]);
    fs::write(dir.path().join(format!("bundle-{other}")), intact).unwrap();
    assert!(matches!(store.index(other).await, Err(ArchiveError::Damaged(_))));
}

#[tokio::test]
async fn another_key_is_refused_even_without_the_marker() {
    let (dir, store, _) = tier().await;
    store.write(ID, two_blocks()).await.unwrap();
    let other = with_key(&directory(dir.path()), 2).await;
    assert_eq!(other.claim().await, Err(ArchiveError::WrongKey));
    fs::remove_file(dir.path().join("polity-tier")).unwrap();
    assert_eq!(other.claim().await, Err(ArchiveError::WrongKey));
    assert_eq!(store.claim().await, Ok(true));
}

#[tokio::test]
async fn an_empty_mount_point_loses_nothing_and_takes_nothing() {
    let (dir, store, _) = tier().await;
    assert!(matches!(store.index(ID).await, Err(ArchiveError::Missing(_))));
    fs::remove_file(dir.path().join("polity-tier")).unwrap();
    assert!(matches!(store.index(ID).await, Err(ArchiveError::Unavailable(_))));
    assert!(matches!(store.list().await, Err(ArchiveError::Unavailable(_))));
    assert!(matches!(store.write(ID, two_blocks()).await, Err(ArchiveError::Unavailable(_))));
}

#[tokio::test]
async fn a_write_fails_unless_it_reads_back() {
    let text = "case $1 in list) echo $2;; get) seq 1000;; esac";
    let error = with_key(&script(text), 1).await.write(ID, two_blocks()).await.unwrap_err();
    assert!(error.to_string().contains("keeps its own copy"), "{error}");
}

#[tokio::test]
async fn neighbours_share_a_request_and_large_gaps_are_not_downloaded() {
    let (_dir, store, path) = tier().await;
    let blocks = [100, 101, 102, 1 << 20, 104].map(|size| Block::of(Codec::Raw, noise(0, size)));
    let entries = store.write(ID, blocks.to_vec()).await.unwrap().entries;
    let (bytes, (sender, requests)) = (Bytes::from(fs::read(path).unwrap()), mpsc::channel());
    let url = serve(move |_, range| {
        sender.send(range.clone().unwrap().len()).unwrap();
        ready((206, bytes.slice(range.unwrap())))
    });
    let (store, wanted) = (with_key(&bucket::at(url.await), 1).await, [4, 0, 2, 0]);
    let read = store.read(ID, wanted.map(|at| entries[at]).into()).await.unwrap();
    let read: Vec<_> = read.into_iter().map(|block| block.unwrap().into_block()).collect();
    assert_eq!(read, wanted.map(|at| blocks[at].clone()));
    let sizes: Vec<_> = requests.try_iter().collect();
    assert_eq!((sizes.len(), sizes.iter().sum()), (2, 407 + 4 * 29));
}
