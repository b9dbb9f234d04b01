//! The disk space that the engine uses.

#![allow(clippy::unwrap_used)]

use crate::support::{Network, within_timeout};
use consensus::Config;
use std::{fs, path::Path};

fn size_bytes(dir: &Path) -> u64 {
    let sizes = fs::read_dir(dir).unwrap().map(|entry| {
        let entry = entry.unwrap();
        // The engine may have deleted the file meanwhile.
        let Ok(metadata) = entry.metadata() else { return 0 };
        if metadata.is_dir() { size_bytes(&entry.path()) } else { metadata.len() }
    });
    sizes.sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn large_blocks_stay_within_retain_bytes() {
    const BLOCK: usize = 64 << 10;
    const RETAIN: u64 = 12 << 20;
    let mut network = Network::new(1);
    network.config = Config { retain_bytes: RETAIN, ..network.config };
    network.chains[0].pad(BLOCK);
    network.chains[0].want_up_to(400);
    network.start(0);
    let mut most = 0;
    for height in (50..=400).step_by(50) {
        within_timeout("large blocks", network.chains[0].reaches(height)).await;
        most = most.max(size_bytes(&network.dir(0)));
    }
    assert!(most > RETAIN / 2, "{most} bytes: fewer than allowed");
    assert!(most < RETAIN + (4 << 20), "{most} bytes");
    // Blocks from before a restart count.
    network.stop(0).await;
    network.chains[0].want_up_to(480);
    network.start(0);
    within_timeout("large blocks", network.chains[0].reaches(480)).await;
    let after = size_bytes(&network.dir(0));
    assert!(after < RETAIN + (4 << 20), "{after} bytes");
    network.stop_all_and_check().await;
}
