//! Checkpoints: nodes that begin at one, and nodes that delete the blocks before one.

use super::key;
use crate::chain::{
    Chain, Config, Submit, catch_up,
    checkpoint_exchange::{CHECKPOINTS, Offer},
    follow::tests::{certified_block, grow},
    serve, serve_checkpoints,
};
use futures::{AsyncWriteExt, FutureExt, StreamExt};
use identity::{NetworkId, Signed, canonical};
use protocol::{
    CheckpointRequest::{Latest, Oldest},
    Founder, Genesis, HashedBlock, Height, Params, RULES, Time,
    port::{Log, Offence, Streams, read_frame, write_frame},
};
use sim::{
    disk::{ProcessEnd, SimDisk},
    log::MemoryLog,
    streams::Mesh,
};
use std::{sync::Arc, time::Duration};
use storage::{Journal, JournalConfig};

/// Keeps 20 to 40 blocks, which are 100 ms apart.
const PRUNING: Config = Config { archive: None, keep_ms: 2_000 };
const ARCHIVE: Config = Config { archive: Some(true), ..PRUNING };

/// A network whose only validator has the key 101, with a checkpoint every ten blocks.
fn genesis(name: &str) -> Genesis {
    let founder = Founder { node: key(101).public(), name: "1".into(), addresses: Vec::new() };
    let founder = Signed::new(founder, NetworkId::FOUNDING, &key(1));
    let params =
        Params { rules: RULES, checkpoint_blocks: 10, job_lifetime_ms: 1, ..Params::default() };
    Genesis::found(name.into(), Time(1), vec![founder], 1, params).unwrap()
}

async fn open(log: Arc<dyn Log>, config: &Config) -> Chain {
    Chain::open(genesis("ours"), log, config).await.unwrap()
}

async fn chain_of(blocks: u64, config: &Config) -> Chain {
    let chain = open(Arc::new(MemoryLog::new()), config).await;
    for _ in 0..blocks {
        grow(&chain).await;
    }
    chain
}

/// Lets a peer give out its blocks and checkpoints until the test ends.
pub(super) fn offer(chain: &Chain, streams: Arc<dyn Streams>) {
    let refuse: Submit<_> = Arc::new(|_| Box::pin(async { Err("no".into()) }));
    let blocks = serve(chain.clone(), streams.clone(), refuse);
    let mut both = futures::future::join(blocks, serve_checkpoints(chain.clone(), streams)).boxed();
    // The first poll registers the protocols.
    assert!((&mut both).now_or_never().is_none());
    tokio::spawn(both);
}

/// Lets a chain catch up from the first of these peers.
async fn catches_up(chain: &Chain, peers: &[(u8, &Chain)]) -> bool {
    let mesh = Mesh::new();
    let me = mesh.node(key(50).public());
    peers.iter().for_each(|(n, chain)| offer(chain, mesh.node(key(*n).public())));
    let is_level = catch_up(chain, me.as_ref(), key(peers[0].0).public()).await.unwrap();
    assert_eq!(mesh.offences(), []);
    is_level
}

#[tokio::test]
async fn a_new_node_begins_at_the_latest_checkpoint_and_passes_it_on() {
    let old = chain_of(25, &ARCHIVE).await;
    let log = Arc::new(MemoryLog::new());
    let (new, newer) = (open(log.clone(), &PRUNING).await, chain_of(0, &PRUNING).await);
    for (chain, from) in [(&new, &old), (&newer, &new)] {
        chain.allow_checkpoints();
        assert!(catches_up(chain, &[(102, from)]).await);
        assert_eq!((chain.ledger(), chain.first_block()), (old.ledger(), Height(21)));
    }
    let again = open(log, &PRUNING).await;
    assert_eq!(again.ledger(), old.ledger());
    grow(&again).await;
}

#[tokio::test]
async fn only_an_archive_and_an_updated_node_keep_all_blocks() {
    assert_eq!(chain_of(89, &PRUNING).await.first_block(), Height(50));
    assert_eq!(chain_of(90, &PRUNING).await.first_block(), Height(70));
    assert_eq!(chain_of(90, &ARCHIVE).await.first_block(), Height(1));
    let released = super::genesis();
    assert_eq!(PRUNING.retention_ms(&released), None);
    let wanted = Config { archive: Some(false), ..PRUNING };
    assert_eq!(wanted.retention_ms(&released), Some(2 * released.params.job_lifetime_ms));
}

#[tokio::test]
async fn a_node_gives_up_its_blocks_only_if_a_validator_and_all_others_lack_the_next() {
    let (pruned, archive) = (chain_of(95, &PRUNING).await, chain_of(95, &ARCHIVE).await);
    let away = chain_of(5, &PRUNING).await;
    assert!(catches_up(&away, &[(101, &pruned)]).await);
    assert_eq!((away.ledger(), away.first_block()), (pruned.ledger(), Height(71)));

    for (config, peer) in [(&PRUNING, 102), (&ARCHIVE, 101)] {
        let away = chain_of(5, config).await;
        assert!(!catches_up(&away, &[(peer, &pruned)]).await);
        assert_eq!(away.ledger().tip().height, Height(5));
    }

    let away = chain_of(5, &PRUNING).await;
    assert!(catches_up(&away, &[(101, &pruned), (102, &archive)]).await);
    assert_eq!((away.ledger(), away.first_block()), (pruned.ledger(), Height(1)));
}

#[tokio::test]
async fn an_altered_checkpoint_and_one_of_another_network_are_refused() {
    let foreign = Chain::in_memory(genesis("theirs")).await;
    for _ in 0..10 {
        grow(&foreign).await;
    }
    for (source, flipped_bits) in [(chain_of(10, &ARCHIVE).await, 1), (foreign, 0)] {
        let (head, state) = source.checkpoint(Latest).await.unwrap().unwrap();
        let mut state = state.to_vec();
        state[100] ^= flipped_bits;
        let (mesh, new) = (Mesh::new(), chain_of(0, &PRUNING).await);
        let (me, liar) = (mesh.node(key(50).public()), mesh.node(key(9).public()));
        let mut incoming = liar.accept(CHECKPOINTS).unwrap();
        let lying = async {
            let mut stream = incoming.next().await.unwrap().stream;
            read_frame(&mut stream, 64).await.unwrap();
            write_frame(&mut stream, &canonical::encode(&head)).await.unwrap();
            write_frame(&mut stream, &state).await.unwrap();
        };
        let taking = async {
            let offer = Offer::ask(&new, me.as_ref(), liar.me(), Latest).await?;
            Some(offer.take(&new, me.as_ref()).await.unwrap())
        };
        assert_ne!(tokio::join!(lying, taking).1, Some(true));
        assert_eq!(new.ledger().tip().height, Height(0));
        assert_eq!(mesh.offences(), [(me.me(), liar.me(), Offence::BadContent)]);
    }
}

#[tokio::test]
async fn a_power_failure_while_blocks_are_deleted_loses_no_state() {
    let journal = |disk: &SimDisk| {
        let config = JournalConfig { segment_bytes: 2_000, ..JournalConfig::default() };
        Arc::new(Journal::open_on(disk.mount(), "chain", config).unwrap())
    };
    let whole = chain_of(45, &ARCHIVE).await;
    for steps in 0..200 {
        let disk = SimDisk::new(steps);
        let chain = open(journal(&disk), &PRUNING).await;
        for _ in 0..29 {
            grow(&chain).await;
        }
        disk.kill_after(steps);
        let (block, certificate) = certified_block(&chain);
        if chain.extend(&HashedBlock::new(block), certificate).await.is_ok() {
            assert!(steps > 10, "too few points of failure were tried");
            assert_eq!(chain.first_block(), Height(10));
            return;
        }
        disk.restart(ProcessEnd::PowerLost);
        let chain = open(journal(&disk), &PRUNING).await;
        while chain.ledger().tip().height < Height(45) {
            grow(&chain).await;
        }
        assert_eq!((chain.ledger(), chain.first_block()), (whole.ledger(), Height(10)), "{steps}");
        assert!(chain.checkpoint(Oldest).await.unwrap().is_some(), "{steps}");
    }
    panic!("the block was never written");
}

#[tokio::test]
async fn a_journal_that_ends_before_its_state_is_refused_and_kept() {
    let log = Arc::new(MemoryLog::new());
    let chain = open(log.clone(), &ARCHIVE).await;
    for _ in 0..10 {
        grow(&chain).await;
    }
    log.truncate(8).await.unwrap();
    let refusal = Chain::open(genesis("ours"), log.clone(), &ARCHIVE).await.err().unwrap();
    assert!(refusal.to_string().contains("end before its state"), "{refusal}");
    assert_eq!(log.range(), 1..8);
}

#[tokio::test(start_paused = true)]
async fn a_state_that_arrives_slowly_is_read_to_its_end() {
    let (mut head, _) = chain_of(10, &ARCHIVE).await.checkpoint(Latest).await.unwrap().unwrap();
    // A real state is too small to take long.
    let state = vec![0; 1 << 20];
    head.state_bytes = state.len() as u64;
    let mut frame = Vec::new();
    write_frame(&mut frame, &state).await.unwrap();
    let mesh = Mesh::new();
    let new = chain_of(0, &PRUNING).await;
    let [me, peer] = [50, 9].map(|number| mesh.node(key(number).public()));
    let mut incoming = peer.accept(CHECKPOINTS).unwrap();
    let sending = async {
        let mut stream = incoming.next().await.unwrap().stream;
        read_frame(&mut stream, 64).await.unwrap();
        write_frame(&mut stream, &canonical::encode(&head)).await.unwrap();
        for part in frame.chunks(10_000) {
            tokio::time::sleep(Duration::from_secs(1)).await;
            stream.write_all(part).await.unwrap();
        }
    };
    let taking = async {
        let offer = Offer::ask(&new, me.as_ref(), peer.me(), Latest).await.unwrap();
        assert!(!offer.take(&new, me.as_ref()).await.unwrap());
    };
    tokio::join!(sending, taking);
    assert_eq!(mesh.offences(), [(me.me(), peer.me(), Offence::BadContent)]);
}
