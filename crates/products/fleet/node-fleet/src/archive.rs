//! Keeps the receipts and outputs of the commands whose home this node is, after the ledger drops them.

use crate::{
    Fleet, has_ended,
    job_files::{read_files, remove_file, write_file},
    objects_of, summary_of,
};
use api::{ApiError, Code, CommandSummary};
use bytes::Bytes;
use concurrency::lock;
use identity::canonical;
use ledger::{Ledger, LedgerCommand};
use node_core::errors::{blob_error, internal};
use objects::{Block, Cid, Codec};
use protocol::{JobId, fleet::CommandStatus, limits, port::Blobs};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// Commands in the archive. The oldest ones go, once the ledger has dropped them.
const COMMANDS: usize = 10_000;
/// The shortest time between two passes over the commands.
const PAUSE: Duration = Duration::from_secs(1);
/// The same after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often the node asks again for outputs that it lacks.
const OUTPUTS_INTERVAL: Duration = Duration::from_secs(600);

/// A small file for each command, which names the large parts in the store.
pub(crate) struct Archive {
    dir: PathBuf,
    entries: Mutex<BTreeMap<JobId, ArchivedCommand>>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ArchivedCommand {
    pub(crate) summary: CommandSummary,
    /// As on the ledger.
    sequence: u64,
    /// A file with the canonical bytes of its [`CommandStatus`].
    status: Cid,
    receipt: Cid,
    /// A list of its programs, tables and outputs.
    objects: Cid,
    /// Whether the node had all outputs. If not, it tries again while the ledger has the command.
    has_outputs: bool,
}

impl Archive {
    pub(crate) fn open(dir: PathBuf) -> anyhow::Result<Self> {
        Ok(Self { entries: Mutex::new(read_files(&dir)?), dir })
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<JobId, ArchivedCommand>> {
        lock(&self.entries)
    }

    pub(crate) fn get(&self, job: &JobId) -> Option<ArchivedCommand> {
        self.entries().get(job).cloned()
    }

    pub(crate) fn latest_first(&self) -> Vec<ArchivedCommand> {
        let mut all: Vec<_> = self.entries().values().cloned().collect();
        all.sort_by_key(|entry| std::cmp::Reverse(entry.sequence));
        all
    }

    pub(crate) fn roots(&self) -> Vec<Cid> {
        self.entries().values().flat_map(|it| [it.status, it.receipt, it.objects]).collect()
    }
}

impl Fleet {
    pub(crate) async fn archive_ended_commands(self) -> anyhow::Result<()> {
        let (mut head, me) = (self.home().chain.head(), self.home().key.public());
        let mut asked_at = Instant::now();
        loop {
            head.borrow_and_update();
            let asks_again = asked_at.elapsed() >= OUTPUTS_INTERVAL;
            if asks_again {
                asked_at = Instant::now();
            }
            let (ledger, mut pause) = (self.home().chain.ledger(), PAUSE);
            let is_due = |record: &&LedgerCommand| {
                let is_current = |it: ArchivedCommand| {
                    it.summary.rollout.version == record.rollout.version
                        && (it.has_outputs || !asks_again)
                };
                record.order.payload.home == me
                    && has_ended(record, &ledger)
                    && !self.archive.get(&record.job).is_some_and(is_current)
            };
            let due: Vec<_> = ledger.commands().filter(is_due).collect();
            for record in due {
                if let Err(error) = self.archive_command(&ledger, record).await {
                    tracing::warn!(job = %record.job, %error, "a command is not archived yet");
                    pause = RETRY_PAUSE;
                }
            }
            tokio::time::sleep(pause).await;
            head.changed().await?;
        }
    }

    async fn archive_command(
        &self,
        ledger: &Ledger,
        record: &LedgerCommand,
    ) -> Result<(), ApiError> {
        let status = ledger.command_status(record, ledger.tip().time);
        let has_outputs = self.fetch_outputs(ledger, &status).await;
        let (receipt, mut blocks) = objects::file(&self.make_receipt(ledger, &status).await?);
        let (status_file, more) = objects::file(&canonical::encode(&status).into());
        let objects =
            canonical::encode(&self.context.objects.only_stored(objects_of(&status)).await?);
        let objects = Block::of(Codec::DagCbor, objects);
        let entry = ArchivedCommand {
            summary: summary_of(record, ledger),
            sequence: record.sequence,
            status: status_file.cid,
            receipt: receipt.cid,
            objects: objects.cid,
            has_outputs,
        };
        blocks.extend(more.into_iter().chain([objects]));
        let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
        self.home().store.put(blocks).await.map_err(blob_error)?;
        let archive = &self.archive;
        write_file(&archive.dir, &record.job, canonical::encode(&entry)).await.map_err(internal)?;
        archive.entries().insert(record.job, entry);
        let oldest = archive.latest_first().into_iter().skip(COMMANDS).map(|it| it.summary.job);
        for job in oldest.filter(|job| ledger.command(job).is_none()).collect::<Vec<_>>() {
            remove_file(&archive.dir, &job).await;
            archive.entries().remove(&job);
        }
        Ok(())
    }

    pub(crate) async fn archived_status(&self, job: &JobId) -> Result<CommandStatus, ApiError> {
        let bytes = self.read_archived(job, |entry| entry.status).await?;
        canonical::decode(&bytes, limits::RECEIPT_BYTES).map_err(internal)
    }

    pub(crate) async fn archived_receipt(&self, job: &JobId) -> Result<Bytes, ApiError> {
        self.read_archived(job, |entry| entry.receipt).await
    }

    async fn read_archived(
        &self,
        job: &JobId,
        part: fn(&ArchivedCommand) -> Cid,
    ) -> Result<Bytes, ApiError> {
        let entry = self.archive.get(job).ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("this node knows no command {job}"))
                .next("list the jobs with: polity job list")
        })?;
        let read = self.home().fetcher.read_file(part(&entry), &[], limits::RECEIPT_BYTES as u64);
        read.await.map_err(internal)
    }
}
