//! What one device has done about each command: a file for each, and a copy in memory.

use crate::job_files::{read_files, remove_file, write_file};
use identity::canonical;
use ledger::Ledger;
use objects::Cid;
use protocol::{JobId, Time, fleet::JournalEntry};
use std::{collections::BTreeMap, io, path::PathBuf};
use tokio::sync::watch;

pub(crate) struct Journal {
    dir: PathBuf,
    state: watch::Sender<JournalState>,
}

#[derive(Default)]
pub(crate) struct JournalState {
    /// With the expiry of the command.
    entries: BTreeMap<JobId, (Time, JournalEntry)>,
    /// The command whose program runs in this process.
    pub(crate) running: Option<JobId>,
}

impl JournalState {
    pub(crate) fn entry(&self, job: &JobId) -> Option<&JournalEntry> {
        self.entries.get(job).map(|(_, entry)| entry)
    }

    pub(crate) fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.entries.keys().copied()
    }
}

impl Journal {
    pub(crate) fn open(dir: PathBuf) -> anyhow::Result<Self> {
        let state = JournalState { entries: read_files(&dir)?, running: None };
        Ok(Self { dir, state: watch::Sender::new(state) })
    }

    /// The entries, now and after each change.
    pub(crate) fn watch(&self) -> watch::Receiver<JournalState> {
        self.state.subscribe()
    }

    /// Stores an entry. The caller of [`JournalEntry::Running`] starts the program next.
    ///
    /// # Errors
    /// If the disk fails. Only [`JournalEntry::Finished`] counts then, until the node stops.
    pub(crate) async fn write(
        &self,
        job: JobId,
        expires: Time,
        entry: JournalEntry,
    ) -> io::Result<()> {
        let written = write_file(&self.dir, &job, canonical::encode(&(expires, &entry))).await;
        let is_finished = matches!(entry, JournalEntry::Finished(..));
        self.state.send_modify(|state| {
            state.running = None;
            if written.is_ok() || is_finished {
                state.running = matches!(entry, JournalEntry::Running(_)).then_some(job);
                state.entries.insert(job, (expires, entry));
            }
        });
        written
    }

    /// Removes the entries of commands that have expired and left the ledger.
    pub(crate) async fn prune(&self, ledger: &Ledger) {
        let is_over = |(job, (expires, _)): (&JobId, &(Time, JournalEntry))| {
            (*expires < ledger.tip().time && ledger.command(job).is_none()).then_some(*job)
        };
        let over: Vec<_> = self.state.borrow().entries.iter().filter_map(is_over).collect();
        for job in over {
            remove_file(&self.dir, &job).await;
            self.state.send_modify(|state| drop(state.entries.remove(&job)));
        }
    }

    /// The outputs of finished runs.
    pub(crate) fn objects(&self) -> Vec<Cid> {
        let objects = |(_, entry): &(Time, JournalEntry)| match entry {
            JournalEntry::Finished(_, record) => Some(record.objects()),
            JournalEntry::Asked(_) | JournalEntry::Running(_) => None,
        };
        self.state.borrow().entries.values().filter_map(objects).flatten().collect()
    }
}
