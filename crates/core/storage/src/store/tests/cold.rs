//! Cold blocks count as present, leave the packs only with a sound copy, and are collected.

use super::*;

const BUNDLE: BundleKey = (1, 7);

async fn record_copies(store: &Store, bundle: BundleKey, numbers: std::ops::Range<usize>) {
    let copy = |(cid, bytes): (Cid, Bytes)| {
        let size_bytes = bytes.len() as u32;
        (cid, ColdCopy { bundle, offset: 0, stored_bytes: 1, size_bytes, is_suspect: false })
    };
    store.enable_tiers().await.unwrap();
    store
        .edit_bundles(vec![bundle], |record| *record = Some(BundleRecord::default()))
        .await
        .unwrap();
    store.fill_bundle(bundle, 1, None, numbers.map(blob).map(copy).collect()).await.unwrap();
}

async fn demote_all(store: &Store, tier: u8) {
    store.demote((0..4).map(|number| blob(number).0).collect(), tier).await.unwrap();
}

async fn live_blocks(store: &Store) -> Vec<u64> {
    store.bundles().await.unwrap().iter().map(|(_, record)| record.live_blocks).collect()
}

#[tokio::test]
async fn a_block_leaves_only_with_a_sound_copy_and_stays_present() {
    let dir = filled(4).await;
    let store = open(dir.path(), small()).unwrap();
    record_copies(&store, (0, 1), 1..3).await;
    record_copies(&store, BUNDLE, 0..2).await;
    record_copies(&store, (1, 8), 2..3).await;
    let damage = |record: &mut Option<BundleRecord>| record.as_mut().unwrap().is_damaged = true;
    store.edit_bundles(vec![(1, 8)], damage).await.unwrap();
    demote_all(&store, 1).await;
    drop(store);
    let store = open(dir.path(), small()).unwrap();
    assert_eq!(present(&store.with_access(Access::HotOnly), 4).await, [false, false, true, true]);
    assert_eq!(present(&store, 4).await, [true; 4]);
    assert_eq!(live_blocks(&store).await, [1, 2, 1]);
    assert!(store.forget_tier(1, false).await.unwrap().is_some());
    assert_eq!(store.forget_tier(0, false).await, Ok(None));
    store.edit_bundles(vec![BUNDLE], damage).await.unwrap();
    assert_eq!(present(&store, 4).await, [false, false, true, true], "a put can heal them");
    let cids = (0..5).map(|number| blob(number).0).collect();
    assert_eq!(store.knows(cids).await, Ok(vec![true, true, true, true, false]));
}

#[tokio::test]
async fn a_collection_frees_cold_blocks_unless_they_are_pinned_or_were_used_lately() {
    let (dir, now_ms) = (filled(4).await, Arc::new(AtomicU64::new(1)));
    let store = open_at(&dir, small(), &now_ms);
    record_copies(&store, BUNDLE, 0..4).await;
    demote_all(&store, 1).await;
    let root = node(0, &[blob(0).0]);
    store.put(vec![root.clone()]).await.unwrap();
    for cid in [root.0, blob(1).0] {
        store.pin(pin("user", cid, PinMode::Recursive)).await.unwrap();
    }
    now_ms.store(2 * GcOptions::default().grace_ms, Ordering::SeqCst);
    assert_eq!(store.touch(vec![blob(2).0]).await, Ok(vec![true]));
    let report = store.gc(Vec::new(), GcOptions::default()).await.unwrap();
    assert_eq!((report.freed_blobs, report.young_blobs, report.missing), (1, 1, 0));
    assert_eq!(present(&store, 4).await, [true, true, true, false]);
    assert_eq!(live_blocks(&store).await, [3]);
}

#[tokio::test]
async fn a_collection_between_the_steps_of_a_move_spares_what_is_pinned() {
    for step in 0..3 {
        let (dir, now_ms) = (filled(4).await, Arc::new(AtomicU64::new(1)));
        let store = open_at(&dir, small(), &now_ms);
        store.pin(pin("user", blob(0).0, PinMode::Direct)).await.unwrap();
        let collect_if = async |is_due: bool| {
            now_ms.fetch_add(1, Ordering::SeqCst);
            if is_due {
                store
                    .gc(Vec::new(), GcOptions { grace_ms: 0, ..GcOptions::default() })
                    .await
                    .unwrap();
            }
        };
        collect_if(step == 0).await;
        record_copies(&store, BUNDLE, 0..4).await;
        collect_if(step == 1).await;
        demote_all(&store, 1).await;
        collect_if(true).await;
        assert_eq!(present(&store, 4).await, [true, false, false, false]);
        assert_eq!(live_blocks(&store).await, [1]);
    }
}

#[tokio::test]
async fn a_bundle_that_is_restored_after_an_interrupted_removal_is_not_empty() {
    let dir = filled(4).await;
    let store = open(dir.path(), small()).unwrap();
    record_copies(&store, BUNDLE, 0..4).await;
    store.edit_bundles(vec![BUNDLE], |record| *record = None).await.unwrap();
    record_copies(&store, BUNDLE, 0..4).await;
    assert_eq!(live_blocks(&store).await, [4]);
}
