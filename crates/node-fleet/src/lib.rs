//! Commands to devices on this node: it runs those that name it, leads those whose home it is, and
//! relays for its edge devices.
//!
//! All shared state is on the ledger. Nothing here needs the owner's cluster, of whose machines most
//! may be away.

mod archive;
mod config;
mod device;
pub(crate) mod edge;
mod job_files;
mod journal;
mod labels;
mod outputs;
mod program;
mod receipt;
mod resender;
mod rollouts;

pub(crate) use config::Config;
pub(crate) use rollouts::sign_control;

use crate::{
    home::{Home, blob_error},
    sources::sources,
    startup::StartupContext,
    task_set::TaskSet,
    worker::Executor,
};
use api::{ApiError, CommandInfo, CommandSummary};
use archive::Archive;
use client::data::DataDir;
use device::Device;
use identity::{PublicKey, SecretKey};
use journal::Journal;
use ledger::{Ledger, LedgerCommand};
use native::AccessRules;
use network::Network;
use objects::Cid;
use protocol::{
    Job, JobId, Time,
    fleet::{CommandStatus, DeviceInfo},
    port::{Blobs, Streams},
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

/// Peers that are asked for the files of a command.
const SOURCES: usize = 16;

/// The parts of the node that commands use. A cheap copy.
#[derive(Clone)]
pub(crate) struct Fleet {
    pub(crate) home: Home,
    /// The edge devices of this node that are connected to its broker.
    pub(crate) edges_online: Arc<Mutex<BTreeSet<PublicKey>>>,
    network: Network,
    data: DataDir,
    archive: Arc<Archive>,
    /// Of the node, and of each further executor.
    journals: Arc<[Arc<Journal>]>,
}

impl Fleet {
    /// Reads journals and archive, and starts all tasks.
    pub(crate) fn start(
        startup: &StartupContext,
        (home, network, executor): (Home, Network, Arc<Executor>),
        tasks: &mut TaskSet,
    ) -> anyhow::Result<Self> {
        let (data, config) = (startup.options.data.clone(), &startup.config);
        let dir = data.root().join("fleet");
        let keys: Vec<_> = std::iter::once(&startup.key).chain(&startup.executors).collect();
        let open =
            |key: &&SecretKey| Journal::open(dir.join(key.public().to_string())).map(Arc::new);
        let fleet = Self {
            home,
            edges_online: Arc::default(),
            network,
            archive: Arc::new(Archive::open(dir.join("archive"))?),
            journals: keys.iter().map(open).collect::<anyhow::Result<_>>()?,
            data: data.clone(),
        };
        // Further executors get nothing, or a command would change this machine several times.
        let mut access_rules = Some(AccessRules::new(&config.fleet.access, data.root())?);
        for (key, journal) in keys.into_iter().zip(fleet.journals.iter()) {
            let publishing =
                labels::publish(fleet.home.clone(), key.clone(), config.labels.clone());
            tasks.spawn("the labels of this node", publishing);
            let device = Device {
                fleet: fleet.clone(),
                key: key.clone(),
                labels: config.labels.clone(),
                access_rules: access_rules.take(),
                executor: executor.clone(),
                journal: journal.clone(),
            };
            tasks.spawn("the commands to this node", device.run());
        }
        tasks.spawn("the waves of commands", fleet.clone().open_waves());
        tasks.spawn("the archive of commands", fleet.clone().archive_ended_commands());
        if let Some(mqtt) = config.fleet.mqtt.clone() {
            tasks.spawn("the edge devices", edge::run(fleet.clone(), mqtt, data));
        }
        Ok(fleet)
    }

    /// Connected peers that may have a file, `first` before all others.
    pub(crate) fn sources(&self, first: PublicKey) -> Vec<PublicKey> {
        sources((&self.home.chain, self.home.key.public()), self.network.peers(), &[first], SOURCES)
    }

    /// Whether this node is in touch with each device. It cannot know that of another node's edge
    /// devices, of a node whose address it has never learned, or of more nodes than it dials.
    pub(crate) fn presence(&self) -> impl Fn(&DeviceInfo) -> Option<bool> + use<'_> {
        let me = self.home.key.public();
        let connected: BTreeSet<_> = self.home.streams.peers().into_iter().chain([me]).collect();
        let edges = self.edges_online.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let dials_all = self.network.dials_all_peers();
        let of_node = move |node: &PublicKey| match connected.contains(node) {
            true => Some(true),
            false => (dials_all && !self.network.addresses_of(node).is_empty()).then_some(false),
        };
        move |info| match info.via {
            None => of_node(&info.device),
            Some(node) if node == me => Some(edges.contains(&info.device)),
            Some(node) => of_node(&node).filter(|is_online| !is_online),
        }
    }

    /// The state of a command, with the presence of its devices.
    fn status(&self, ledger: &Ledger, record: &LedgerCommand, time: Time) -> CommandStatus {
        let (mut status, is_online) = (ledger.command_status(record, time), self.presence());
        for device in &mut status.devices {
            device.online = ledger.device(&device.device).map_or(Some(false), |it| is_online(&it));
        }
        status
    }

    pub(crate) fn knows(&self, job: &JobId) -> bool {
        self.home.chain.ledger().command(job).is_some() || self.archive.get(job).is_some()
    }

    /// A command on the ledger or in the archive.
    pub(crate) async fn describe(&self, job: &JobId) -> Result<CommandInfo, ApiError> {
        let ledger = self.home.chain.ledger();
        let time = ledger.next_time(self.home.clock.now());
        let status = match ledger.command(job) {
            Some(record) => self.status(&ledger, record, time),
            None => self.archived_status(job).await?,
        };
        // The ledger cannot check the follow-ups of a command that it has dropped.
        let home = ledger.roster().node(&status.order.payload.home).map(|node| node.owner);
        let may_follow = [Some(Job::submitter(&status.order)), home];
        let follows = |other: &CommandSummary| {
            other.follows.is_some_and(|follows| follows.original() == *job)
                && may_follow.contains(&Some(other.submitter))
        };
        let all = self.summaries(&ledger, |_| true).into_iter().rev();
        let follow_ups = all.filter(follows).map(|other| other.job).collect();
        Ok(CommandInfo { status, time, follow_ups })
    }

    /// The wanted commands of the ledger, and those that only the archive has. The latest is first.
    pub(crate) fn summaries(
        &self,
        ledger: &Ledger,
        is_wanted: impl Fn(&LedgerCommand) -> bool,
    ) -> Vec<CommandSummary> {
        let mut live: Vec<_> = ledger.commands().filter(|record| is_wanted(record)).collect();
        live.sort_by_key(|record| std::cmp::Reverse(record.sequence));
        let summary = |command| summary_of(command, ledger);
        let archived = self.archive.latest_first().into_iter().map(|entry| entry.summary);
        let archived = archived.filter(|summary| ledger.command(&summary.job).is_none());
        live.into_iter().map(summary).chain(archived).collect()
    }

    /// The programs, tables and outputs of commands, as far as this node has them.
    pub(crate) async fn gc_roots(&self) -> Result<Vec<Cid>, ApiError> {
        let ledger = self.home.chain.ledger();
        let mut roots: BTreeSet<Cid> = self.archive.roots().into_iter().collect();
        roots.extend(self.journals.iter().flat_map(|journal| journal.objects()));
        for record in ledger.commands() {
            roots.extend(objects_of(&ledger.command_status(record, ledger.tip().time)));
        }
        self.stored(roots).await
    }

    async fn stored(&self, roots: BTreeSet<Cid>) -> Result<Vec<Cid>, ApiError> {
        let all = roots.iter().copied().collect();
        let is_here = self.home.store.has(all).await.map_err(blob_error)?;
        Ok(roots.into_iter().zip(is_here).filter_map(|(cid, here)| here.then_some(cid)).collect())
    }
}

fn summary_of(command: &LedgerCommand, ledger: &Ledger) -> CommandSummary {
    let status = || ledger.command_status(command, ledger.tip().time);
    let is_settled = command.has_all_records() || status().is_settled();
    CommandSummary::new(command.job, &command.order, command.rollout, is_settled)
}

/// Everything that a command and its records name.
fn objects_of(status: &CommandStatus) -> BTreeSet<Cid> {
    let order = &status.order.payload;
    let undo = status.command().undo.iter().flat_map(|undo| [undo.program, undo.table]);
    let records = status.devices.iter().filter_map(|device| device.recorded.as_ref());
    let outputs = records.flat_map(|recorded| recorded.record.objects());
    [order.program, order.table].into_iter().chain(undo).chain(outputs).collect()
}

/// Whether no further device can begin a command.
pub(crate) fn has_ended(record: &LedgerCommand, ledger: &Ledger) -> bool {
    record.has_all_records()
        || record.rollout.halt == Some(protocol::fleet::Halt::Cancelled)
        || record.order.payload.expires < ledger.tip().time
}
