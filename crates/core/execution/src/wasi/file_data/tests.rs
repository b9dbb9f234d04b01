//! Tests of files that are not in memory.

use super::*;
use objects::Codec;
use proptest::{collection::vec, prelude::ProptestConfig, prop_assert, proptest};
use protocol::port::{Answer, InputReader, SpillDir};
use rustix::fs::{FallocateFlags, fallocate};
use std::{
    os::unix::fs::{FileExt, MetadataExt},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

/// Fills each chunk of every file with its number, and counts the reads.
#[derive(Debug, Default)]
struct Numbered(AtomicU64);

impl InputReader for Numbered {
    fn read(&self, _: Cid, range: Range<u64>) -> Answer<'static, Result<Bytes>> {
        self.0.fetch_add(1, Relaxed);
        let chunk = vec![(range.start >> 20) as u8; (range.end - range.start) as usize];
        Box::pin(std::future::ready(Ok(Bytes::from(chunk))))
    }
}

fn backing_of(reader: Arc<Numbered>) -> Backing {
    let spill_dir = SpillDir { path: std::env::temp_dir(), reserve_bytes: 0 };
    let common = Arc::default();
    let stored = StoredInputs { reader, own: Vec::new(), common, stdin: None, spill_dir };
    Backing::new(Some(&stored), Some(StopCondition::after(u64::MAX)))
}

pub(crate) fn backing() -> Backing {
    backing_of(Arc::default())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn spilled_files_behave_like_vectors(
        steps in vec((0..2_usize, 0..200_000_usize, 0..70_000_usize, 0..4_u8), 1..20),
    ) {
        let mut backing = backing();
        let mut files = [(); 2].map(|()| (FileData::Spilled(Pages::default()), Vec::new()));
        for (index, offset, len, byte) in steps {
            let (data, expected) = &mut files[index];
            if byte == 0 {
                expected.truncate(offset);
                backing.truncate(data, expected.len() as u64).unwrap();
            } else {
                expected.resize(expected.len().max(offset + len), 0_u8);
                expected[offset..][..len].fill(byte);
                backing.extend(data, expected.len() as u64).unwrap();
                backing.write(data, offset as u64, &vec![byte; len]).unwrap();
            }
            prop_assert!(backing.read_range(data, 0..data.size()).unwrap() == *expected);
        }
    }
}

#[test]
fn removed_files_make_room_and_a_changed_page_gives_no_result() {
    let mut backing = backing();
    let mut data = FileData::default();
    for _ in 0..3 {
        backing.free(mem::take(&mut data));
        backing.append(&mut data, &vec![1; 17 << 20]).unwrap();
    }
    assert_eq!(backing.resident_bytes, 0);
    let file = backing.disk().spill.file.as_ref().unwrap().try_clone().unwrap();
    assert!(file.metadata().unwrap().len() <= 17 << 20);
    file.write_all_at(&vec![2; 17 << 20], 0).unwrap();
    assert_eq!(backing.read(&data, 0, &mut [0]), Err(NoResult::HostFailure));
}

#[test]
fn reads_in_order_fetch_each_chunk_once_and_random_ones_a_few_times() {
    let reader = Arc::<Numbered>::default();
    let backing = backing_of(reader.clone());
    let data = FileData::stored(Cid::of(Codec::Raw, b""), 41 << 20);
    let check = |offset: u64| {
        assert_eq!(backing.read_range(&data, offset..offset + 1).unwrap(), [(offset >> 20) as u8]);
    };
    (0..82).for_each(|half| check(half << 19));
    assert_eq!(reader.0.swap(0, Relaxed), 41);
    (0..5_000).for_each(|step| check((step * 17 % 41) << 20));
    assert!(reader.0.load(Relaxed) < 10 * 41);
}

#[test]
fn a_full_disk_gets_back_the_pages_that_no_output_needs() {
    let mut backing = backing();
    let mut data = FileData::default();
    backing.append(&mut data, &vec![1; 17 << 20]).unwrap();
    backing.disk().spill.dir.reserve_bytes = u64::MAX;
    let file = backing.disk().spill.file.as_ref().unwrap().try_clone().unwrap();
    let blocks = || file.sync_all().and_then(|()| file.metadata()).unwrap().blocks();
    let before = blocks();
    let link = backing.output_file(data.share());
    let output = backing.output_file(data);
    (link.release)(0..4 << 20);
    assert_eq!((output.read_at)(0, &mut [0]), Ok(()));
    drop(link);
    (output.release)(0..(4 << 20) + 1);
    assert_eq!((output.read_at)((4 << 20) + 1, &mut [0]), Ok(()));
    // Not every file system has holes, so the test compares with a hole of its own.
    let released = blocks();
    let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let has_holes = fallocate(&file, hole, 4 << 20, 4 << 20).is_ok() && blocks() < released;
    assert_eq!(released < before, has_holes);
}
