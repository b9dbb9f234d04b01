//! Sends junk to the validators that `found` made, as fast as they answer: as the last owner, and as a
//! stranger.

use crate::{
    junk_txs::{Junk, JunkSigner},
    load::{connect, wait_for_all},
    polity::Polity,
};
use anyhow::{Context, ensure};
use bytes::Bytes;
use concurrency::lock;
use futures::{
    AsyncWriteExt,
    future::{join_all, try_join_all},
};
use identity::{PublicKey, canonical};
use network::Network;
use node_core::chain::{CHAIN, CHECKPOINTS, RECOVERIES};
use protocol::{
    ChainReply, ChainRequest, CheckpointRequest, Genesis, Height, limits,
    port::{Gossip, Protocol, Streams, Topic, read_frame, write_frame},
};
use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::time::sleep;

const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A ban would end the flood, so a peer commits two offences no faster than nodes forgive them.
const OFFENCE_PAUSE: Duration = Duration::from_secs(60);
const GOSSIP_PAUSE: Duration = Duration::from_millis(100);
const REPORT_PAUSE: Duration = Duration::from_secs(1);

struct Sender {
    network: Network,
    validators: Vec<PublicKey>,
    signer: JunkSigner,
    next_number: AtomicUsize,
    /// How many transactions of each kind were taken, and how many were answered.
    counts: Mutex<BTreeMap<Junk, (u64, u64)>>,
    _service: network::Service,
}

/// Runs until the process is ended, and prints its counts every second.
pub(crate) async fn run(polity: &Polity, only_valid: bool) -> anyhow::Result<()> {
    ensure!(polity.owners > polity.validators, "one owner must not vote");
    let genesis = polity.genesis()?;
    let member = Sender::connect(polity, &genesis, polity.owners).await?;
    let stranger = Sender::connect(polity, &genesis, polity.owners + 1).await?;
    let everything_else = async {
        tokio::select! {
            failed = member.submit(&Junk::INVALID) => failed,
            failed = stranger.submit(&Junk::INVALID) => failed,
            failed = stranger.submit(&Junk::VALID) => failed,
            () = stranger.read() => Ok(()),
            () = member.gossip() => Ok(()),
            _ = join_all([member.offend(), stranger.offend()]) => Ok(()),
        }
    };
    let report = async {
        loop {
            sleep(REPORT_PAUSE).await;
            println!("taken of the member: {}; of the stranger: {}", member.each(), stranger.sum());
        }
    };
    tokio::select! {
        failed = member.submit(&Junk::VALID) => failed,
        failed = everything_else, if !only_valid => failed,
        never = report => never,
    }
}

impl Sender {
    async fn connect(polity: &Polity, genesis: &Genesis, owner: u32) -> anyhow::Result<Self> {
        let (network, _service) = connect(&polity.node(owner), genesis)?;
        let validators = genesis.validators.clone();
        wait_for_all(&network, &validators).await?;
        let signer = JunkSigner::new(polity, genesis, owner)?;
        let (next_number, counts) = Default::default();
        Ok(Self { network, validators, signer, next_number, counts, _service })
    }

    /// Keeps one transaction of each kind in flight to each validator.
    async fn submit(&self, kinds: &[Junk]) -> anyhow::Result<()> {
        let to = |node| kinds.iter().map(move |junk| self.submit_to(node, *junk));
        try_join_all(self.validators.iter().copied().flat_map(to)).await.map(drop)
    }

    async fn submit_to(&self, node: PublicKey, junk: Junk) -> anyhow::Result<()> {
        loop {
            let number = self.next_number.fetch_add(1, Ordering::Relaxed);
            let request = self.signer.request(junk, number)?;
            if let Some(reply) = self.ask(node, CHAIN, &request).await {
                let reply: ChainReply = canonical::decode(&reply, limits::MESSAGE_BYTES)?;
                let mut counts = lock(&self.counts);
                let (taken, answered) = counts.entry(junk).or_default();
                *taken += u64::from(reply == ChainReply::Taken);
                *answered += 1;
            }
        }
    }

    /// Asks for the whole ledger, and for content, again and again.
    async fn read(&self) {
        let requests = [
            (CHAIN, canonical::encode(&ChainRequest::Blocks { from: Height(1) })),
            (CHECKPOINTS, canonical::encode(&CheckpointRequest::Latest)),
            (RECOVERIES, Vec::new()),
            (storage::exchange::PROTOCOL, Vec::new()),
        ];
        let pairs = self.validators.iter().flat_map(|to| requests.iter().map(move |it| (*to, it)));
        join_all(pairs.map(|(node, (protocol, request))| async move {
            loop {
                self.ask(node, *protocol, request).await;
            }
        }))
        .await;
    }

    /// Publishes records that do not decode.
    async fn gossip(&self) {
        for number in 0_u64.. {
            let bytes = number.to_be_bytes().repeat(1_000).into();
            // Nobody listens at first.
            let _lost = self.network.publish(Topic("polity/catalog/1"), bytes);
            sleep(GOSSIP_PAUSE).await;
        }
    }

    /// Sends malformed and oversized requests.
    async fn offend(&self) {
        loop {
            for node in &self.validators {
                self.ask(*node, CHAIN, b"nonsense").await;
                self.ask(*node, CHAIN, &vec![0; 2 * limits::TX_BYTES]).await;
            }
            sleep(OFFENCE_PAUSE).await;
        }
    }

    /// The first frame of the answer; `None`, after a pause, if the node gives none.
    async fn ask(&self, node: PublicKey, protocol: Protocol, request: &[u8]) -> Option<Bytes> {
        let exchange = async {
            let mut stream = self.network.open(node, protocol).await?;
            write_frame(&mut stream, request).await?;
            stream.close().await?;
            read_frame(&mut stream, limits::MESSAGE_BYTES).await?.context("no answer")
        };
        let answer = exchange.await.ok();
        if answer.is_none() {
            sleep(RETRY_PAUSE).await;
        }
        answer
    }

    fn each(&self) -> String {
        let counts = lock(&self.counts);
        let each = counts.iter().map(|(junk, (taken, all))| format!("{junk:?} {taken}/{all}"));
        each.collect::<Vec<_>>().join(", ")
    }

    fn sum(&self) -> String {
        let add = |sum: (u64, u64), next: &(u64, u64)| (sum.0 + next.0, sum.1 + next.1);
        let (taken, all) = lock(&self.counts).values().fold((0, 0), add);
        format!("{taken}/{all}")
    }
}
