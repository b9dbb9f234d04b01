//! Sends transactions to every validator as a node would, and follows the chain of one of them.

use crate::{polity::Polity, progress::Progress, txs};
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use futures::AsyncWriteExt;
use identity::{PublicKey, SecretKey, canonical};
use node_core::chain::CHAIN;
use protocol::{
    ChainReply, ChainRequest, Height, limits,
    port::{Stream, Streams, read_frame},
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{sleep, timeout},
};

/// Streams to each validator.
const STREAMS: usize = 4;
/// Transactions that are sent before their answers are read.
const BATCH: usize = 32;
/// Transactions in progress when there is no rate: fewer than the mempool of one validator accepts.
const MAX_IN_PROGRESS: usize = 8_192;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The parameters of a run.
pub(crate) struct Load {
    pub(crate) count: usize,
    /// Transactions per second; 0 for as many as the validators accept.
    pub(crate) rate: u32,
    pub(crate) limit: Duration,
}

/// The state that all tasks share.
struct Shared {
    streams: network::Network,
    requests: Vec<Bytes>,
    progress: Progress,
    /// Permits for transactions in progress.
    permits: Semaphore,
    is_unlimited_rate: bool,
}

impl Shared {
    /// Waits for a permit for one more transaction, and uses it up.
    async fn acquire_permit(&self) {
        if let Ok(permits) = self.permits.acquire().await {
            permits.forget();
        }
    }
}

impl Load {
    pub(crate) async fn run(&self, polity: &Polity) -> anyhow::Result<String> {
        let genesis = polity.genesis()?;
        ensure!(polity.owners > polity.validators, "one owner must not vote");
        let (streams, service) = connect(&polity.node(polity.validators + 1), &genesis)?;
        let validators = genesis.validators.clone();
        let requests = txs::make(polity, &genesis, self.count.try_into()?)?;
        let size_bytes = requests.first().map_or(0, Bytes::len);
        let shared = Arc::new(Shared {
            streams,
            requests,
            progress: Progress::new(self.count),
            permits: Semaphore::new(MAX_IN_PROGRESS),
            is_unlimited_rate: self.rate == 0,
        });
        wait_for_all(&shared.streams, &validators).await?;
        // The benchmark may kill the last validator, so the first one is followed.
        let first = polity.node(1).public();
        let from = head(&shared.streams, first).await?.next();

        println!("started");
        let start = Instant::now();
        shared.progress.start(start);
        let mut senders = JoinSet::new();
        for validator in &validators {
            for _ in 0..STREAMS {
                senders.spawn(send_over_stream(shared.clone(), *validator));
            }
        }
        let all = async {
            let following = follow(&shared, first, from, self.count);
            tokio::join!(self.dispatch(&shared, start), following).1
        };
        tokio::select! {
            done = timeout(self.limit, all) => match done {
                Ok(done) => done?,
                // The report has the number of transactions that are final by now.
                Err(_) => eprintln!("not all within {} s", self.limit.as_secs()),
            },
            failed = first_failure(&mut senders) => return Err(failed),
        }
        senders.shutdown().await;
        let report = shared.progress.report(size_bytes, start);
        service.shutdown().await?;
        Ok(report.to_string())
    }

    /// Releases transactions at the given rate, or whenever others have become final.
    async fn dispatch(&self, shared: &Shared, start: Instant) {
        for number in 0..self.count {
            let due = if self.rate == 0 {
                shared.acquire_permit().await;
                Instant::now()
            } else {
                let due = start + Duration::from_secs_f64(number as f64 / f64::from(self.rate));
                if due > Instant::now() {
                    sleep(due - Instant::now()).await;
                }
                due
            };
            shared.progress.push(number, due);
        }
    }
}

/// Connects to the network as a node that is not a validator.
fn connect(
    key: &SecretKey,
    genesis: &protocol::Genesis,
) -> anyhow::Result<(network::Network, network::Service)> {
    let config = network::Config {
        listen: Vec::new(),
        map_ports: false,
        search_locally: false,
        ..network::Config::default()
    };
    let (streams, service) = network::start(config, key, genesis.network())?;
    for founder in genesis.founders.iter().filter(|f| !f.payload.addresses.is_empty()) {
        streams.know(founder.payload.node, founder.payload.addresses.clone());
    }
    Ok((streams, service))
}

async fn wait_for_all(streams: &network::Network, wanted: &[PublicKey]) -> anyhow::Result<()> {
    let end = Instant::now() + TIMEOUT;
    loop {
        let peers = streams.peers();
        if wanted.iter().all(|peer| peers.contains(peer)) {
            return Ok(());
        }
        ensure!(Instant::now() < end, "not every validator can be reached");
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until a stream to a validator fails for good.
async fn first_failure(senders: &mut JoinSet<anyhow::Result<()>>) -> anyhow::Error {
    while let Some(ended) = senders.join_next().await {
        match ended {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return error,
            Err(error) => return error.into(),
        }
    }
    anyhow::anyhow!("no validator is left")
}

/// Sends transactions over one stream to a validator, and opens it again when it breaks.
async fn send_over_stream(shared: Arc<Shared>, validator: PublicKey) -> anyhow::Result<()> {
    loop {
        let Ok(mut stream) = shared.streams.open(validator, CHAIN).await else {
            sleep(RETRY_PAUSE).await;
            continue;
        };
        loop {
            let batch = shared.progress.take(BATCH).await;
            let mut answered = 0;
            let sent = send(&shared, (validator, &mut stream), &batch, &mut answered).await?;
            if !sent {
                shared.progress.put_back(&batch[answered..]);
                shared.progress.lost(validator);
                break;
            }
        }
    }
}

/// Sends some transactions and reads the answers; false if the stream broke.
async fn send(
    shared: &Shared,
    (validator, stream): (PublicKey, &mut Stream),
    batch: &[usize],
    answered: &mut usize,
) -> anyhow::Result<bool> {
    let mut bytes = Vec::new();
    for number in batch {
        let request = &shared.requests[*number];
        bytes.extend(u32::try_from(request.len())?.to_be_bytes());
        bytes.extend(request);
    }
    let wrote = async {
        stream.write_all(&bytes).await?;
        stream.flush().await
    };
    if !matches!(timeout(TIMEOUT, wrote).await, Ok(Ok(()))) {
        return Ok(false);
    }
    let mut was_refused = false;
    for number in batch {
        let read = timeout(TIMEOUT, read_frame(stream, limits::MESSAGE_BYTES)).await;
        let Ok(Ok(Some(reply))) = read else { return Ok(false) };
        match canonical::decode(&reply, limits::MESSAGE_BYTES)? {
            ChainReply::Taken => shared.progress.taken(*number, validator),
            ChainReply::Refused(why) => {
                was_refused = true;
                shared.progress.refused(*number, &why).context("a transaction was refused")?;
            }
            ChainReply::Blocks { .. } => bail!("blocks, which nobody asked for"),
        }
        *answered += 1;
    }
    if was_refused {
        sleep(RETRY_PAUSE).await;
    }
    Ok(true)
}

/// Fetches blocks until all transactions are final.
async fn follow(
    shared: &Shared,
    validator: PublicKey,
    mut from: Height,
    count: usize,
) -> anyhow::Result<()> {
    let mut stream = open(&shared.streams, validator).await?;
    while shared.progress.finals() < count {
        let (_, blocks) = ask(&mut stream, from).await?;
        if blocks.is_empty() {
            sleep(POLL_INTERVAL).await;
        }
        for (block, _) in blocks {
            from = block.header.height.next();
            let new = shared.progress.block(block.txs.iter().filter_map(txs::number_of));
            if shared.is_unlimited_rate {
                shared.permits.add_permits(new);
            }
        }
    }
    Ok(())
}

async fn open(streams: &network::Network, validator: PublicKey) -> anyhow::Result<Stream> {
    let end = Instant::now() + TIMEOUT;
    loop {
        match streams.open(validator, CHAIN).await {
            Ok(stream) => return Ok(stream),
            Err(error) if Instant::now() > end => return Err(error.into()),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

async fn head(streams: &network::Network, validator: PublicKey) -> anyhow::Result<Height> {
    let mut stream = open(streams, validator).await?;
    Ok(ask(&mut stream, Height(u64::MAX)).await?.0)
}

type Blocks = Vec<(protocol::Block, Option<protocol::Certificate>)>;

async fn ask(stream: &mut Stream, from: Height) -> anyhow::Result<(Height, Blocks)> {
    let request = canonical::encode(&ChainRequest::Blocks { from });
    protocol::port::write_frame(stream, &request).await?;
    let reply = timeout(TIMEOUT, read_frame(stream, limits::MESSAGE_BYTES)).await??;
    let reply = reply.context("the stream ended")?;
    match canonical::decode(&reply, limits::MESSAGE_BYTES)? {
        ChainReply::Blocks { head, blocks } => Ok((head, blocks)),
        _ => bail!("an answer to another question"),
    }
}
