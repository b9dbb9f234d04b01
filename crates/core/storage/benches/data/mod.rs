//! Data for the benchmarks.

use bytes::Bytes;
use objects::{Cid, FileBuilder};
use protocol::port::Blobs;

/// Stores a file of `mib` MiB of noise, and returns its root.
pub(crate) async fn put(store: &dyn Blobs, mib: usize) -> Cid {
    let (mut builder, mut blocks) = (FileBuilder::new(), Vec::new());
    let mut chunk = vec![0; 1 << 20];
    for at in 0..mib {
        noise(at as u64, &mut chunk);
        builder.push(&Bytes::copy_from_slice(&chunk), &mut blocks);
        if blocks.len() >= 32 {
            let some = blocks.drain(..).map(|block| (block.cid, block.bytes)).collect();
            store.put(some).await.unwrap();
        }
    }
    let root = builder.finish(&mut blocks);
    let rest = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
    store.put(rest).await.unwrap();
    root.cid
}

pub(crate) fn noise(seed: u64, bytes: &mut [u8]) {
    let mut state = seed * 2 + 1;
    for word in bytes.chunks_mut(8) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        word.copy_from_slice(&state.to_le_bytes()[..word.len()]);
    }
}
