//! Runs the commands that name this node, one at a time and in the order of the ledger.
//!
//! Only the time of blocks counts here, so the clock of the device may be wrong.

use crate::{
    Fleet,
    journal::{Journal, JournalState},
    program::NotLoaded,
    resender::Resender,
};
use anyhow::Context;
use identity::{SecretKey, Signed};
use ledger::{Ledger, LedgerCommand};
use native::AccessRules;
use node_core::worker::Executor;
use protocol::{
    JobId,
    fleet::{DeviceEnd, DeviceRecord, DeviceStep, FleetTx, JournalEntry, Labels, Start},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// The first and the longest pause after a failure that may pass, such as a file that no peer has.
const RETRY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

pub(crate) struct Device {
    pub(crate) fleet: Fleet,
    pub(crate) key: SecretKey,
    pub(crate) labels: Labels,
    /// `None` for the further executors of a process.
    pub(crate) access_rules: Option<AccessRules>,
    pub(crate) executor: Arc<Executor>,
    pub(crate) journal: Arc<Journal>,
}

/// When the device tries a command again, and how long it has paused.
type Retries = BTreeMap<JobId, (Instant, Duration)>;

/// A [`DeviceStep`], with the change of the journal before a record as a step of its own. So only one
/// of the two loops writes the journal.
enum CommandStep {
    Prepare { attempt: u8 },
    Ask(Start),
    Run(Start),
    Write(JournalEntry),
    Publish(Box<DeviceRecord>),
}

impl Device {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        tokio::select! {
            ended = self.send_statements() => ended,
            ended = self.run_programs() => ended,
        }
    }

    /// The next step for each command that has one, in the order of the ledger.
    fn steps(&self, ledger: &Ledger, journal: &JournalState) -> Vec<(LedgerCommand, CommandStep)> {
        let me = self.key.public();
        let step = |record: &LedgerCommand| {
            if !record.names(&me) || journal.running == Some(record.job) {
                return None;
            }
            let status = ledger.device_statuses(record, &[me], ledger.tip().time).pop()?;
            let (attempts, entry) = (record.command().attempts(), journal.entry(&record.job));
            let step = match DeviceStep::next(record.job, attempts, &status, entry)? {
                DeviceStep::Prepare { attempt } => CommandStep::Prepare { attempt },
                DeviceStep::Ask(start) => CommandStep::Ask(start),
                DeviceStep::Run(start) => CommandStep::Run(start),
                DeviceStep::Publish(result) => entry
                    .and_then(|entry| entry.before_publishing(&result))
                    .map_or(CommandStep::Publish(result), CommandStep::Write),
            };
            Some((record.clone(), step))
        };
        ledger.open_commands().into_iter().filter_map(step).collect()
    }

    async fn send_statements(&self) -> anyhow::Result<()> {
        let home = self.fleet.home();
        let (mut head, mut journal) = (home.chain.head(), self.journal.watch());
        let (mut resender, network) = (Resender::new(home), home.chain.network());
        let sign = |(_, step)| match step {
            CommandStep::Ask(start) => Some(FleetTx::Start(Signed::new(start, network, &self.key))),
            CommandStep::Publish(record) => {
                Some(FleetTx::Record(Signed::new(*record, network, &self.key)))
            }
            CommandStep::Prepare { .. } | CommandStep::Run(_) | CommandStep::Write(_) => None,
        };
        loop {
            head.borrow_and_update();
            let steps = self.steps(&home.chain.ledger(), &journal.borrow_and_update());
            resender.send(steps.into_iter().filter_map(sign).collect()).await;
            tokio::select! {
                changed = journal.changed() => changed?,
                waited = resender.wait(&mut head) => waited?,
            }
        }
    }

    async fn run_programs(&self) -> anyhow::Result<()> {
        let chain = &self.fleet.home().chain;
        let (mut head, journal, mut retries) = (chain.head(), self.journal.watch(), Retries::new());
        let first_height = *head.borrow();
        let inherited: BTreeSet<_> = journal.borrow().jobs().collect();
        loop {
            let height = *head.borrow_and_update();
            let ledger = chain.ledger();
            self.journal.prune(&ledger).await;
            let mut steps = self.steps(&ledger, &journal.borrow());
            // A command may have been stopped in blocks that this node has not seen yet.
            let is_current = |job| {
                chain.peer_heights().tip() <= height
                    && (height > first_height || !inherited.contains(&job))
            };
            retries.retain(|job, _| steps.iter().any(|(record, _)| record.job == *job));
            let now = Instant::now();
            steps.retain(|(record, step)| {
                let is_due = retries.get(&record.job).is_none_or(|(at, _)| *at <= now);
                is_due && !matches!(step, CommandStep::Publish(_))
            });
            let (job, tried) = match steps.first() {
                Some((record, CommandStep::Write(entry))) => {
                    (record.job, self.write(record, entry.clone()).await)
                }
                Some((record, CommandStep::Prepare { attempt })) => {
                    (record.job, self.prepare(record, *attempt).await)
                }
                Some((record, CommandStep::Run(start))) if is_current(record.job) => {
                    (record.job, self.run_program(record, *start).await)
                }
                // A command that waits for its start holds up the later ones, to keep their order.
                _ => {
                    let due = retries.values().map(|(at, _)| *at).filter(|at| *at > now).min();
                    tokio::select! {
                        changed = head.changed() => changed?,
                        () = tokio::time::sleep_until(due.unwrap_or(now)), if due.is_some() => {}
                    }
                    continue;
                }
            };
            if let Err(error) = tried {
                let pause = retries.get(&job).map_or(RETRY.0, |(_, last)| (*last * 2).min(RETRY.1));
                retries.insert(job, (Instant::now() + pause, pause));
                tracing::warn!(%job, ?pause, "a command has to wait: {error:#}");
            }
        }
    }

    /// Fetches and compiles first, so that a device does not count as running while it waits for files.
    async fn prepare(&self, record: &LedgerCommand, attempt: u8) -> anyhow::Result<()> {
        if let Err(NotLoaded::Later(reason)) = self.load(record).await {
            anyhow::bail!(reason);
        }
        let start = Start { job: record.job, attempt, nonce: data_dir::machine::nonce()? };
        self.write(record, JournalEntry::Asked(start)).await
    }

    async fn run_program(&self, record: &LedgerCommand, start: Start) -> anyhow::Result<()> {
        let job = record.job;
        let result = match self.load(record).await {
            Err(NotLoaded::Later(reason)) => anyhow::bail!(reason),
            Err(NotLoaded::Refused(reason)) => DeviceRecord::new(job, DeviceEnd::Refused, &reason),
            Ok(program) => {
                self.write(record, JournalEntry::Running(start)).await?;
                tracing::info!(%job, by = %record.order.by.short(), "running a command");
                let Some(result) = program.run(job, &self.fleet.home().store).await else {
                    self.write(record, JournalEntry::Asked(start)).await?;
                    anyhow::bail!("the node is running too many programs");
                };
                result
            }
        };
        // An earlier attempt may have done anything.
        let is_retry = result.end == DeviceEnd::Refused && start.attempt > 1;
        let result =
            DeviceRecord { end: if is_retry { DeviceEnd::Unknown } else { result.end }, ..result };
        tracing::info!(%job, end = %result.end, "a command has ended");
        self.write(record, JournalEntry::Finished(start, result.into())).await
    }

    async fn write(&self, record: &LedgerCommand, entry: JournalEntry) -> anyhow::Result<()> {
        let written = self.journal.write(record.job, record.order.payload.expires, entry);
        written.await.context("the journal cannot be written")
    }
}
