//! Tests that every implementation of `protocol::port::Archive` must pass.

use crate::support::{directory, noise, open};
use bytes::Bytes;
use futures::future::try_join_all;
use protocol::port::{Archive, ArchiveAddress, ArchiveError};

/// The archive must be empty.
pub(crate) async fn check(address: &ArchiveAddress) {
    let archive = open(address).await;
    ranges_end_with_the_object(&*archive).await;
    concurrent_puts_replace_atomically(&*archive).await;
    a_deleted_object_is_missing(&*archive).await;
    other_names_are_refused(&*archive).await;
    listings_are_sorted_and_survive_reopening(address).await;
}

async fn ranges_end_with_the_object(archive: &dyn Archive) {
    for size in [0, 1, 70_000] {
        let bytes = noise(size as u32, size);
        archive.put("a", bytes.clone()).await.unwrap();
        assert!(archive.get("a").await.unwrap() == bytes);
        for (start, end) in [(0, 1), (5, 900), (69_990, 80_000), (70_000, 70_001)] {
            let expected = bytes.slice(size.min(start)..size.min(end));
            assert_eq!(archive.read("a", start as u64..end as u64).await, Ok(expected));
        }
    }
}

async fn concurrent_puts_replace_atomically(archive: &dyn Archive) {
    let versions = [1, 2, 3].map(|seed| noise(seed, 20_000 * seed as usize));
    try_join_all(versions.clone().map(|bytes| archive.put("a", bytes))).await.unwrap();
    assert!(versions.contains(&archive.read("a", 0..99_000).await.unwrap()));
}

async fn a_deleted_object_is_missing(archive: &dyn Archive) {
    for _ in 0..2 {
        assert_eq!(archive.delete("a").await, Ok(()));
    }
    assert_eq!(archive.get("a").await, Err(ArchiveError::Missing("a".into())));
    assert_eq!(archive.read("a", 0..1).await, Err(ArchiveError::Missing("a".into())));
    assert_eq!(archive.list("").await, Ok(vec![]));
}

async fn other_names_are_refused(archive: &dyn Archive) {
    for name in ["", "a/b", "a.b", "-a", "a b", &"a".repeat(129)] {
        assert!(matches!(archive.put(name, Bytes::new()).await, Err(ArchiveError::Refused(_))));
        assert!(matches!(archive.get(name).await, Err(ArchiveError::Refused(_))));
        assert!(matches!(archive.delete(name).await, Err(ArchiveError::Refused(_))));
    }
}

async fn listings_are_sorted_and_survive_reopening(address: &ArchiveAddress) {
    for name in ["b-2", "c", "b-10", "b-1", "a", "b-3"] {
        open(address).await.put(name, name.into()).await.unwrap();
    }
    let archive = open(address).await;
    assert_eq!(archive.list("b-").await.unwrap(), ["b-1", "b-10", "b-2", "b-3"]);
    assert_eq!(archive.list("").await.unwrap().len(), 6);
    assert_eq!(archive.get("b-1").await.unwrap(), "b-1");
    assert_eq!(archive.get("b").await, Err(ArchiveError::Missing("b".into())));
}

#[tokio::test]
async fn a_directory_is_an_archive() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("lost+found")).unwrap();
    check(&directory(dir.path())).await;
}
