//! Relays between the ledger and this node's edge devices, which it reaches through an MQTT broker.
//!
//! Nothing here is durable. The ledger and the devices' journals have all that a restart needs.

mod config;
mod online;
mod programs;
mod relay;

pub use config::Config;

use crate::{Fleet, resender::Resender};
use anyhow::Context;
use concurrency::lock;
use data_dir::DataDir;
use dataflow::{BrokerAddress, BrokerLink, BrokerMessage};
use gateway::BlockServer;
use identity::{Digest, PublicKey, Signed, canonical};
use ledger::Ledger;
use online::OnlineDevices;
use programs::{ProgramState, Programs};
use protocol::{
    Job, JobId,
    fleet::{FleetTx, edge::MESSAGE_BYTES},
    port::Blobs,
};
use relay::{OpenCommand, Relay};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    collections::{BTreeSet, HashMap},
    convert::Infallible,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::sleep_until};

/// The longest client id that every MQTT broker must accept.
const CLIENT_ID_CHARS: usize = 23;
/// The pause before another connection doubles from the first to the second.
const RECONNECT_PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(8));
/// A pass over all devices happens at most this often.
const PASS_INTERVAL: Duration = Duration::from_millis(20);
/// And at least this often, for repeats.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Instructions are signed and written in batches of about this size.
const BATCH_BYTES: usize = 64 << 10;
const HTTP_CONNECTIONS: u64 = 4_096;

/// Serves the edge devices, and connects again after every failure.
///
/// # Errors
/// If the settings are wrong, or the node stops.
pub(crate) async fn run(fleet: Fleet, config: Config, data: DataDir) -> anyhow::Result<()> {
    let mut url_token = Digest([0; 32]);
    getrandom::fill(&mut url_token.0).context("no randomness")?;
    let (outstanding, txs) = watch::channel(Vec::new());
    let submitting = submit(Resender::new(fleet.home()), txs);
    let service = EdgeService {
        broker: config.broker()?,
        relay: Relay::new(fleet.home().key.public(), fleet.home().chain.network()),
        programs: Programs::new(fleet.clone()),
        online: OnlineDevices::default(),
        unrecorded: HashMap::new(),
        server: None,
        failure: None,
        url_token,
        outstanding,
        fleet,
        config,
        data,
    };
    tokio::select! {
        never = service.run() => match never {},
        ended = submitting => ended,
    }
}

async fn submit(
    mut resender: Resender,
    mut txs: watch::Receiver<Vec<FleetTx>>,
) -> anyhow::Result<()> {
    loop {
        let outstanding = txs.borrow_and_update().clone();
        resender.send(outstanding).await;
        resender.wait(&mut txs).await?;
    }
}

struct EdgeService {
    fleet: Fleet,
    config: Config,
    data: DataDir,
    broker: BrokerAddress,
    /// The random part of the URLs of blocks.
    url_token: Digest,
    /// With the address that it was asked to listen on.
    server: Option<(SocketAddr, BlockServer)>,
    relay: Relay,
    online: OnlineDevices,
    programs: Programs,
    /// For each open command, this node's devices without a record at a version of its rollout.
    unrecorded: HashMap<JobId, (u64, Vec<PublicKey>)>,
    outstanding: watch::Sender<Vec<FleetTx>>,
    /// The last failure in the log, until the node is connected again.
    failure: Option<String>,
}

impl EdgeService {
    async fn run(mut self) -> Infallible {
        let (shortest, longest) = RECONNECT_PAUSES;
        let mut pause = shortest;
        loop {
            let began = Instant::now();
            let Err(error) = self.serve().await;
            self.relay.disconnect();
            // Statements that have become final are not sent again.
            self.read_ledger();
            self.share_state();
            self.online.wait_for_broker();
            let failure = format!("{error:#}");
            if self.failure.as_ref() != Some(&failure) {
                tracing::warn!(error = failure, "edge devices are out of reach; trying again");
            }
            self.failure = Some(failure);
            pause = if began.elapsed() > longest { shortest } else { longest.min(pause * 2) };
            tokio::time::sleep(pause).await;
        }
    }

    /// Works with one connection until that fails.
    async fn serve(&mut self) -> anyhow::Result<Infallible> {
        let mut link = self.connect().await?;
        let url = self.start_server(&link)?;
        tracing::info!(blocks = url, "connected to the broker of the edge devices");
        self.programs.set_url(format!("{url}/{}/", self.url_token));
        self.failure = None;
        let mut head = self.fleet.home().chain.head();
        let (mut is_outdated, mut last_pass) = (true, Instant::now());
        let mut next_pass = last_pass;
        loop {
            tokio::select! {
                messages = link.receive() => {
                    for BrokerMessage { payload, .. } in messages? {
                        self.relay.receive(&payload);
                    }
                }
                changed = head.changed() => {
                    changed.context("the node stops")?;
                    is_outdated = true;
                }
                () = self.programs.changed() => is_outdated = true,
                () = sleep_until(next_pass.into()) => {
                    if std::mem::take(&mut is_outdated) {
                        self.read_ledger();
                    }
                    self.store_reports().await;
                    self.share_state();
                    self.instruct(&mut link).await?;
                    last_pass = Instant::now();
                    next_pass = last_pass + IDLE_INTERVAL;
                    continue;
                }
            }
            next_pass = next_pass.min(last_pass + PASS_INTERVAL);
        }
    }

    async fn connect(&self) -> anyhow::Result<BrokerLink> {
        let read = |name: &String| {
            let missing = || format!("a secret is missing; run: polity secret set {name}");
            self.data.secret(name)?.with_context(missing)
        };
        let secret = self.config.secret.as_ref().map(read).transpose()?;
        let me = self.fleet.home().key.public().to_string();
        let client_id = &me[me.len() - CLIENT_ID_CHARS..];
        let password = secret.as_ref().map_or("", |secret| secret.as_str());
        let filter = format!("{me}/from/+");
        Ok(BrokerLink::open(&self.broker, client_id, password, &filter, MESSAGE_BYTES).await?)
    }

    /// Starts the server for blocks unless it listens at the right address, and returns its URL.
    fn start_server(&mut self, link: &BrokerLink) -> anyhow::Result<String> {
        let wanted = self.config.http_listen.unwrap_or(SocketAddr::new(link.local_ip()?, 0));
        let server = match self.server.take().filter(|(asked, _)| *asked == wanted) {
            Some((_, server)) => server,
            None => {
                let (url_token, source) = (self.url_token.to_string(), self.programs.source());
                let started = BlockServer::start(wanted, &url_token, http_connections(), source);
                started.with_context(|| {
                    format!("cannot listen on {wanted}; change http_listen in [fleet.mqtt]")
                })?
            }
        };
        let addr = self.server.insert((wanted, server)).1.addr();
        if let Some(url) = &self.config.http_url {
            return Ok(url.trim_end_matches('/').into());
        }
        if addr.ip().is_loopback() && self.config.http_listen.is_none() {
            tracing::warn!(
                "only edge devices on this machine can fetch scripts; for others, set http_listen in \
                 [fleet.mqtt] of config.toml"
            );
        }
        Ok(format!("http://{addr}"))
    }

    fn read_ledger(&mut self) {
        let (ledger, me) = (self.fleet.home().chain.ledger(), self.fleet.home().key.public());
        let own = ledger.devices().filter(|info| info.via == Some(me));
        let devices: BTreeSet<_> = own.map(|info| info.device).collect();
        if self.relay.set_devices(&devices) {
            self.unrecorded.clear();
        }
        let commands = self.open_commands(&ledger, &devices);
        self.programs.keep_only(commands.iter().map(|command| command.job).collect());
        self.relay.set_commands(commands);
    }

    /// The commands for which one of `devices` may still need this node.
    fn open_commands(
        &mut self,
        ledger: &Ledger,
        devices: &BTreeSet<PublicKey>,
    ) -> Vec<OpenCommand> {
        let time = ledger.next_time(self.fleet.home().clock.now());
        let mut known = std::mem::take(&mut self.unrecorded);
        let mut commands = Vec::new();
        for record in ledger.open_commands() {
            let (job, command, version) = (record.job, record.command(), record.rollout.version);
            let is_waiting =
                |it: &&PublicKey| devices.contains(it) && record.recorded(it).is_none();
            let waiting = match known.remove(&job).filter(|(seen, _)| *seen == version) {
                Some((_, waiting)) => waiting,
                None => command.devices.iter().filter(is_waiting).copied().collect(),
            };
            let mut statuses = ledger.device_statuses(record, &waiting, time);
            self.unrecorded.insert(job, (version, waiting));
            statuses.retain(|status| !status.is_settled());
            if !statuses.is_empty() {
                let program = match self.fleet.check_not_suspended(command) {
                    Ok(()) => self.programs.state(job, Arc::clone(&record.order)),
                    Err(reason) => ProgramState::Unusable(reason),
                };
                commands.push(OpenCommand {
                    job,
                    submitter: Job::submitter(&record.order),
                    wants_access: !command.access.is_empty(),
                    attempts: command.attempts(),
                    program,
                    statuses,
                });
            }
        }
        commands
    }

    /// A record goes to the ledger only after its output is durable.
    async fn store_reports(&mut self) {
        let reports = self.relay.take_reports();
        let blocks: HashMap<_, _> = reports.iter().flat_map(|report| report.blocks()).collect();
        if !blocks.is_empty()
            && let Err(error) = self.fleet.home().store.put(blocks.into_iter().collect()).await
        {
            return tracing::warn!(%error, "edge devices keep their output until it can be stored");
        }
        self.relay.add_records(reports.into_iter().map(|report| report.record));
    }

    fn share_state(&mut self) {
        if let Some(online) = self.online.update(self.relay.changed_presence(), Instant::now()) {
            *lock(&self.fleet.edges_online) = online;
        }
        if let Some(txs) = self.relay.changed_txs() {
            self.outstanding.send_replace(txs);
        }
    }

    async fn instruct(&mut self, link: &mut BrokerLink) -> anyhow::Result<()> {
        let (key, network) = (&self.fleet.home().key, self.fleet.home().chain.network());
        let me = key.public().to_string();
        let message_of = |instruction: &protocol::fleet::edge::Instruction| BrokerMessage {
            topic: format!("{me}/to/{}", instruction.device),
            payload: canonical::encode(&Signed::new(instruction.clone(), network, key)).into(),
        };
        let mut due = self.relay.due_instructions(Instant::now()).into_iter().peekable();
        while due.peek().is_some() {
            let (mut batch, mut size_bytes) = (Vec::new(), 0);
            while let Some(mut instruction) = due.next_if(|_| size_bytes < BATCH_BYTES) {
                let mut message = message_of(&instruction);
                if let Some(command) =
                    instruction.command.as_mut().filter(|_| !link.accepts(&message))
                {
                    let reason = "its arguments and list of files are too large for the broker";
                    (command.program, command.stop) = (None, Some(reason.into()));
                    message = message_of(&instruction);
                }
                size_bytes += message.payload.len();
                batch.push(message);
            }
            link.publish(batch).await?;
        }
        Ok(())
    }
}

/// Raises the limit of open files, which is often 1,024, and gives devices at most half of it.
fn http_connections() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(2 * HTTP_CONNECTIONS);
    if current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
    {
        tracing::warn!(%error, "the limit of open files stays, so fewer edge devices fetch at once");
    }
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(HTTP_CONNECTIONS.min(files / 2)).unwrap_or(usize::MAX)
}
