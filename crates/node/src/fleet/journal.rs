//! What one device has done about each command: a file for each, and a copy in memory.

use anyhow::Context;
use disk::{Disk, RealDisk};
use identity::canonical;
use ledger::Ledger;
use objects::Cid;
use protocol::{JobId, Time, fleet::JournalEntry};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};
use tokio::sync::watch;

const FILE_BYTES: usize = 64 << 10;

pub(super) struct Journal {
    dir: PathBuf,
    state: watch::Sender<State>,
}

#[derive(Default)]
pub(super) struct State {
    /// With the expiry of the command.
    entries: BTreeMap<JobId, (Time, JournalEntry)>,
    /// The command whose program runs in this process.
    pub(super) running: Option<JobId>,
}

impl State {
    pub(super) fn entry(&self, job: &JobId) -> Option<&JournalEntry> {
        self.entries.get(job).map(|(_, entry)| entry)
    }

    pub(super) fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.entries.keys().copied()
    }
}

/// Reads the files of a directory that are named after jobs. A damaged file counts as missing.
pub(super) fn read_files<T: serde::Serialize + serde::de::DeserializeOwned>(
    dir: &Path,
) -> anyhow::Result<BTreeMap<JobId, T>> {
    let names = match RealDisk.names(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names.with_context(|| dir.display().to_string())?,
    };
    let mut all = BTreeMap::new();
    for name in names {
        let (Ok(job), path) = (name.parse(), dir.join(&name)) else { continue };
        let bytes = RealDisk.read(&path).with_context(|| path.display().to_string())?;
        match canonical::decode(&bytes, FILE_BYTES) {
            Ok(value) => drop(all.insert(job, value)),
            Err(error) => tracing::warn!(%error, path = %path.display(), "ignored a damaged file"),
        }
    }
    Ok(all)
}

/// Replaces the file of a job durably.
pub(super) async fn write_file(dir: &Path, job: &JobId, content: Vec<u8>) -> io::Result<()> {
    let (dir, name) = (dir.to_path_buf(), job.to_string());
    let write = move || {
        if !RealDisk.is_dir(&dir) {
            RealDisk.make_dir(&dir)?;
        }
        RealDisk.replace(&dir, &name, &content)
    };
    tokio::task::spawn_blocking(write).await?
}

pub(super) async fn remove_file(dir: &Path, job: &JobId) {
    match tokio::fs::remove_file(dir.join(job.to_string())).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, %job, "the file of an old command cannot be removed");
        }
        _ => {}
    }
}

impl Journal {
    pub(super) fn open(dir: PathBuf) -> anyhow::Result<Self> {
        let state = State { entries: read_files(&dir)?, running: None };
        Ok(Self { dir, state: watch::Sender::new(state) })
    }

    /// The entries, now and after each change.
    pub(super) fn watch(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    /// Stores an entry. The caller of [`JournalEntry::Running`] starts the program next.
    ///
    /// # Errors
    /// If the disk fails. Only [`JournalEntry::Finished`] counts then, until the node stops.
    pub(super) async fn write(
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
    pub(super) async fn prune(&self, ledger: &Ledger) {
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
    pub(super) fn objects(&self) -> Vec<Cid> {
        let objects = |(_, entry): &(Time, JournalEntry)| match entry {
            JournalEntry::Finished(_, record) => Some(record.objects()),
            JournalEntry::Asked(_) | JournalEntry::Running(_) => None,
        };
        self.state.borrow().entries.values().filter_map(objects).flatten().collect()
    }
}
