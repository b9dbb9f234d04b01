//! Tests of the chain on a simulated disk, with killed processes and power failures.

mod checkpoints;
mod recoveries;
mod sparse;

use super::{Chain, Config};
use futures::FutureExt;
use identity::{NetworkId, SecretKey, Signed};
use protocol::{Founder, Genesis, HashedBlock, Height, Params, Time};
use sim::{
    disk::{ProcessEnd, SimDisk},
    log::MemoryLog,
};
use std::sync::Arc;
use storage::{Journal, JournalConfig};

impl Chain {
    /// A chain without blocks, whose journal is in memory.
    pub async fn in_memory(genesis: Genesis) -> Self {
        Self::open(genesis, Arc::new(MemoryLog::new()), &Config::default()).await.unwrap()
    }
}

fn key(n: u8) -> SecretKey {
    SecretKey::from_seed([n; 32])
}

fn genesis() -> Genesis {
    let founder = Founder { node: key(101).public(), name: "one".into(), addresses: Vec::new() };
    let founders = vec![Signed::new(founder, NetworkId::FOUNDING, &key(1))];
    Genesis::found("disk".into(), Time(1), founders, 1, Params::default()).unwrap()
}

/// Opens the chain as a new process would.
fn open(disk: &SimDisk) -> Chain {
    let config = JournalConfig { segment_bytes: 2_000, ..JournalConfig::default() };
    let log = Journal::open_on(disk.mount(), "chain", config).expect("the journal opens");
    Chain::open(genesis(), Arc::new(log), &Config::default())
        .now_or_never()
        .expect("the simulated disk never waits")
        .expect("the chain is complete")
}

fn next(chain: &Chain) -> HashedBlock {
    let ledger = chain.ledger();
    HashedBlock::new(ledger.propose(&key(101), ledger.tip().time.after_ms(100), &[]).0)
}

fn extend(chain: &Chain, block: &HashedBlock) -> bool {
    chain.extend(block, None).now_or_never().expect("the simulated disk never waits").is_ok()
}

/// When `extend` succeeds, the block must survive: the engine of a validator records the block as
/// delivered and does not deliver it again.
#[test]
fn a_block_that_was_applied_survives_a_kill_and_a_power_failure() {
    let mut already_stored = 0;
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let chain = open(&disk);
        (0..seed % 7).for_each(|_| assert!(extend(&chain, &next(&chain))));
        let block = next(&chain);
        disk.kill_after(seed % 4);
        if extend(&chain, &block) {
            continue;
        }
        disk.restart(ProcessEnd::Killed);
        let chain = open(&disk);
        already_stored += u64::from(chain.ledger().tip().height == block.header.height);
        assert!(extend(&chain, &block), "seed {seed}: the block is applied, or was already");
        disk.restart(ProcessEnd::PowerLost);
        assert_eq!(open(&disk).ledger().tip().height, Height(seed % 7 + 1), "seed {seed}");
    }
    assert!(already_stored > 0, "no process was killed between a write and its sync");
}
