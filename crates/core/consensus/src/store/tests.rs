//! Storing, finding and pruning blocks, and importing those of an earlier version.

use super::{
    old_archive::{ImportLimits, OldArchive, import_old_archive},
    *,
};
use crate::tests::{extend, genesis_block, key};
use commonware_cryptography::Digestible;
use commonware_runtime::{
    Blob as _, Runner as _, Storage as _, Supervisor as _, WriteOptions, deterministic,
    deterministic::Context as Sim,
};
use commonware_storage::{
    archive::{Archive, prunable},
    translator::EightCap,
};
use commonware_utils::{NZU16, NZU64, NZUsize};
use protocol::Block;

fn cache() -> CacheRef {
    CacheRef::new(NZU16!(4084), NZUsize!(64))
}

async fn open(context: &Sim) -> BlockStore<Sim> {
    open_as(context, "").await
}

async fn open_as(context: &Sim, prefix: &str) -> BlockStore<Sim> {
    let config = Config {
        section: SectionSize { blocks: 128, bytes: 16 << 20 },
        prefix: prefix.into(),
        cache: cache(),
        write_buffer: NZUsize!(64 << 10),
        replay_buffer: NZUsize!(64 << 10),
    };
    BlockStore::open(context.child("store"), config).await.unwrap()
}

/// Blocks from height 1 on, each with `padding` extra bytes.
fn chain(count: u64, padding: usize) -> Vec<Arc<EncodedBlock>> {
    let mut parent = genesis_block().header;
    let blocks = (0..count).map(|_| {
        let mut block: Block =
            extend(&parent, Vec::new(), parent.time.after_ms(1), key(0).public());
        block.header.beacon_proof = vec![7; padding];
        parent = block.header.clone();
        EncodedBlock::new(block).unwrap().inner_shared()
    });
    blocks.collect()
}

async fn put(mut store: BlockStore<Sim>, blocks: &[Arc<EncodedBlock>]) -> BlockStore<Sim> {
    for block in blocks {
        store = store.put(block.digest(), block).await.unwrap();
    }
    store.sync().await.unwrap()
}

async fn heights(store: &BlockStore<Sim>, blocks: &[Arc<EncodedBlock>]) -> Vec<u64> {
    let mut found = Vec::new();
    for block in blocks {
        let height = block.height().get();
        let by_height = store.get(Identifier::Index(height)).await.unwrap();
        let by_digest = store.get(Identifier::Key(&block.digest())).await.unwrap();
        assert_eq!(by_height.as_ref().map(Digestible::digest), by_digest.map(|b| b.digest()));
        if let Some(same) = by_height {
            assert_eq!(same.digest(), block.digest());
            found.push(height);
        }
    }
    found
}

/// The size of all files in a partition.
async fn size_bytes(context: &Sim, partition: &str) -> u64 {
    let mut sum = 0;
    for name in context.scan(partition).await.unwrap() {
        sum += context.open(partition, &name).await.unwrap().1;
    }
    sum
}

#[test]
fn blocks_survive_a_restart_and_are_pruned_by_section() {
    deterministic::Runner::default().start(|context| async move {
        let blocks = chain(300, 0);
        // A gap that is filled from its end, as the engine does it.
        let mut order = blocks.clone();
        order[100..200].reverse();
        let store = put(open(&context).await, &order[..150]).await;
        assert_eq!(store.last_index(), Some(Height::new(200)));
        assert_eq!(store.missing_items(Height::new(90), 3), [101, 102, 103].map(Height::new));
        let store = put(store, &order[150..]).await;
        let store = put(store, &blocks).await;
        assert_eq!(store.next_gap(Height::new(1)), (Some(Height::new(300)), None));
        assert_eq!(heights(&store, &blocks).await.len(), 300);
        drop(store);

        let store = open(&context).await;
        assert_eq!(heights(&store, &blocks).await.len(), 300);
        // The first section contains block 200, the second one block 256.
        let store = store.prune(Height::new(200)).await.unwrap();
        assert_eq!(heights(&store, &blocks).await.len(), 300);
        let store = store.prune(Height::new(201)).await.unwrap();
        let left = heights(&store, &blocks).await;
        assert_eq!((left.len(), left[0]), (300 - 128, 101));
        let store = store.prune(Height::new(300)).await.unwrap();
        drop(store);
        let store = open(&context).await;
        let expected: Vec<u64> = (257..=300).collect();
        assert_eq!(heights(&store, &blocks).await, expected);
        assert_eq!(store.sizes().map(|(height, _)| height).collect::<Vec<_>>(), expected);
    });
}

#[test]
fn large_blocks_make_small_sections() {
    deterministic::Runner::default().start(|context| async move {
        let blocks = chain(40, 1 << 20);
        let store = put(open(&context).await, &blocks).await;
        let store = store.prune(Height::new(40)).await.unwrap();
        assert!(heights(&store, &blocks).await.contains(&40));
        drop(store);
        let left = size_bytes(&context, "final-values").await;
        assert!(left <= (17 << 20) + 4_096, "{left} bytes");
    });
}

fn archive_config() -> prunable::Config<EightCap, ()> {
    prunable::Config {
        translator: EightCap,
        metadata_partition: "blocks-metadata".into(),
        key_partition: "blocks-keys".into(),
        key_page_cache: cache(),
        value_partition: "blocks-values".into(),
        compression: None,
        codec_config: (),
        items_per_section: NZU64!(4_096),
        key_write_buffer: NZUsize!(64 << 10),
        value_write_buffer: NZUsize!(64 << 10),
        replay_buffer: NZUsize!(64 << 10),
    }
}

/// Imports at most this many blocks and bytes, for a ledger with all blocks up to `ledger`.
async fn import(
    context: &Sim,
    store: BlockStore<Sim>,
    blocks: u64,
    bytes: u64,
    ledger: u64,
) -> BlockStore<Sim> {
    let limits = ImportLimits { blocks, bytes, ledger };
    import_old_archive(context.child("takeover"), archive_config(), store, limits).await.unwrap()
}

/// Writes an archive in the format of earlier versions.
async fn write_old_archive(context: &Sim, blocks: &[Arc<EncodedBlock>]) {
    let mut archive = OldArchive::init(context.child("earlier"), archive_config()).await.unwrap();
    for block in blocks {
        let (height, digest) = (block.height().get(), block.digest());
        archive = Archive::put(archive, height, digest, block).await.unwrap();
    }
    let archive = Archive::sync(archive).await.unwrap();
    // The archive marks its values as checked only in a sync without new writes.
    Archive::sync(archive).await.unwrap();
}

#[test]
fn an_interrupted_import_of_an_old_archive_is_completed() {
    deterministic::Runner::default().start(|context| async move {
        let blocks = chain(200, 0);
        write_old_archive(&context, &blocks).await;
        // A crash during the copy.
        drop(put(open(&context).await, &blocks[100..130]).await);
        let store = import(&context, open(&context).await, 100, u64::MAX, 200).await;
        let expected: Vec<u64> = (101..=200).collect();
        assert_eq!(heights(&store, &blocks).await, expected);
        assert!(context.scan("blocks-keys").await.is_err(), "the old archive is deleted");
        drop(store);

        // A crash during the deletion: the marker exists, and a part of the archive is gone.
        write_old_archive(&context, &blocks).await;
        context.open("blocks-values-copied", b"all").await.unwrap();
        context.remove("blocks-keys", None).await.unwrap();
        let store = import(&context, open(&context).await, 100, u64::MAX, 200).await;
        assert_eq!(heights(&store, &blocks).await, expected);
        for partition in ["blocks-values", "blocks-metadata", "blocks-values-copied"] {
            assert!(context.scan(partition).await.is_err(), "{partition}");
        }
    });
}

#[test]
fn an_import_takes_no_more_blocks_than_the_limits() {
    deterministic::Runner::default().start(|context| async move {
        let blocks = chain(200, 1 << 10);
        write_old_archive(&context, &blocks).await;
        let store = import(&context, open(&context).await, 10_000, 100 << 10, 200).await;
        let kept = heights(&store, &blocks).await.len();
        assert!((65..100).contains(&kept), "{kept}");
        drop(store);
        write_old_archive(&context, &blocks).await;
        let store = import(&context, open_as(&context, "other").await, 1, 1, 200).await;
        assert_eq!(
            heights(&store, &blocks).await.len(),
            64,
            "the newest blocks are imported in any case"
        );
    });
}

#[test]
fn an_unreadable_old_block_does_not_stop_the_import_of_later_ones() {
    deterministic::Runner::default().start(|context| async move {
        let blocks = chain(200, 1 << 10);
        write_old_archive(&context, &blocks).await;
        let name = context.scan("blocks-values").await.unwrap().remove(0);
        let (values, _) = context.open("blocks-values", &name).await.unwrap();
        values.write_at(20 << 10, vec![0; 8], WriteOptions::default()).await.unwrap();
        values.sync().await.unwrap();
        drop(values);
        let store = import(&context, open(&context).await, 10_000, u64::MAX, 200).await;
        let kept = heights(&store, &blocks).await;
        assert!((170..200).contains(&kept.len()) && kept.ends_with(&[199, 200]), "{kept:?}");
    });
}

#[test]
fn an_import_takes_every_block_that_the_ledger_lacks() {
    deterministic::Runner::default().start(|context| async move {
        let blocks = chain(200, 0);
        write_old_archive(&context, &blocks).await;
        let store = import(&context, open(&context).await, 1, 1, 90).await;
        let expected: Vec<u64> = (90 - 63..=200).collect();
        assert_eq!(heights(&store, &blocks).await, expected);
        drop(store);
        write_old_archive(&context, &blocks).await;
        let store = import(&context, open_as(&context, "lost").await, 1, 1, 0).await;
        assert_eq!(heights(&store, &blocks).await.len(), 200, "the ledger is lost");
    });
}
