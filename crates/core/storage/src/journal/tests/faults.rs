//! Tests that inject faults: killed processes, loss of power, failed syncs and reads, flipped bits.
//! All acknowledged entries must survive, and so must all entries that a journal returned after it
//! was opened.

use super::{Error, Journal, JournalConfig};
use bytes::Bytes;
use futures::FutureExt;
use protocol::port::{Answer, Log, LogError};
use sim::{
    Random,
    disk::{ProcessEnd, SimDisk},
};
use std::{ops::Range, path::Path};

/// Number of simulated disks.
const SEEDS: u64 = 2_000;
/// Number of processes on each disk, one after the other.
const PROCESSES: usize = 6;
/// Maximum number of changes of one process.
const CHANGES: usize = 40;

const VOTE: &str = "vote";

fn config() -> JournalConfig {
    JournalConfig { segment_bytes: 700, batch_bytes: 200, ..JournalConfig::default() }
}

fn open(disk: &SimDisk) -> Result<Journal, Error> {
    Journal::open_on(disk.mount(), "data/journal", config())
}

/// Takes the result of a call. Without threads it is ready at once.
fn now<T>(answer: Answer<'static, Result<T, LogError>>) -> Result<T, LogError> {
    answer.now_or_never().expect("it is done at once")
}

/// The content of a journal.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Content {
    start: u64,
    entries: Vec<Bytes>,
    vote: Option<Bytes>,
}

impl Content {
    fn of(journal: &Journal) -> Result<Self, LogError> {
        let range = journal.range();
        let entries = now(journal.read(range.clone()))?;
        Ok(Self { start: range.start, entries, vote: now(journal.value(VOTE))? })
    }

    fn end(&self) -> u64 {
        self.start + self.entries.len() as u64
    }
}

/// A change of a journal.
#[derive(Clone, Debug)]
enum Change {
    Append(u64, Vec<Bytes>),
    Truncate(u64),
    Purge(u64),
    Vote(Bytes),
}

impl Change {
    fn any(random: &mut Random, content: &Content) -> Self {
        // Bytes are never repeated. Otherwise old content could not be told from new.
        let mut bytes = || {
            let length = 1 + random.below(90) as usize;
            Bytes::from(random.next_u64().to_le_bytes().repeat(length.div_ceil(8)))
        };
        let (entries, vote) = ((0..7).map(|_| bytes()).collect::<Vec<_>>(), bytes());
        let (start, end) = (content.start, content.end());
        match random.below(12) {
            0..7 => {
                let first = if start == end { start + random.below(3) } else { end };
                Self::Append(first, entries[..1 + random.below(7) as usize].to_vec())
            }
            7 => Self::Truncate(random.between(start, end)),
            8 => Self::Purge(random.between(start, end + 1)),
            _ => Self::Vote(vote),
        }
    }

    fn apply(&self, journal: &Journal) -> Result<(), LogError> {
        now(match self.clone() {
            Self::Append(first, entries) => journal.append(first, entries),
            Self::Truncate(index) => journal.truncate(index),
            Self::Purge(index) => journal.purge(index),
            Self::Vote(vote) => journal.set(VOTE, vote),
        })
    }

    /// All contents that are possible after the change was begun: unchanged, partly done, or done.
    fn outcomes(&self, before: &Content) -> Vec<Content> {
        let mut all = vec![before.clone()];
        match self {
            Self::Append(first, entries) => {
                let start = if before.entries.is_empty() { *first } else { before.start };
                all.extend((0..=entries.len()).map(|count| Content {
                    start,
                    entries: [&before.entries[..], &entries[..count]].concat(),
                    vote: before.vote.clone(),
                }));
            }
            Self::Truncate(index) => {
                let least = (index - before.start) as usize;
                all.extend((least..before.entries.len()).map(|count| Content {
                    entries: before.entries[..count].to_vec(),
                    ..before.clone()
                }));
            }
            Self::Purge(index) => {
                let gone = ((index - before.start) as usize).min(before.entries.len());
                let entries = before.entries[gone..].to_vec();
                all.push(Content { start: *index, entries, vote: before.vote.clone() });
            }
            Self::Vote(vote) => all.push(Content { vote: Some(vote.clone()), ..before.clone() }),
        }
        all
    }
}

/// A disk, and the contents that its journal may have.
struct Trial {
    seed: u64,
    disk: SimDisk,
    random: Random,
    /// The journal must have one of these contents.
    content: Vec<Content>,
}

impl Trial {
    fn new(seed: u64) -> Self {
        let (disk, random) = (SimDisk::new(seed), Random::new(!seed));
        Self { seed, disk, random, content: vec![Content::default()] }
    }

    /// Injects a fault into the next process.
    fn inject_fault(&mut self, changes: u64) {
        let after = self.random.below(changes);
        match self.random.below(6) {
            0 => self.disk.fail_sync_after(after),
            1 => self.disk.fail_read_after(after),
            2 => {
                // A failed sync and the end of the process, one after the other or at once.
                self.disk.fail_sync_after(after);
                self.disk.kill_after(after + self.random.below(4));
            }
            _ => self.disk.kill_after(after),
        }
    }

    fn restart(&mut self) {
        let end =
            if self.random.below(2) == 0 { ProcessEnd::Killed } else { ProcessEnd::PowerLost };
        self.disk.restart(end);
    }

    /// Opens the journal and checks its content. From now on it must keep exactly that content,
    /// because callers rely on it.
    fn open(&mut self) -> Journal {
        let seed = self.seed;
        let journal = open(&self.disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let found = Content::of(&journal).expect("it is whole");
        assert!(
            self.content.contains(&found),
            "seed {seed}: {found:?} is none of {:?}",
            self.content
        );
        self.content = vec![found];
        journal
    }

    /// Runs a process that opens the journal and changes it until a fault ends it.
    fn run_process(&mut self) {
        if self.random.below(3) == 0 {
            // Injects a fault while the journal is opened.
            self.inject_fault(12);
            if open(&self.disk).is_err() {
                return self.restart();
            }
            self.restart();
        }
        let journal = self.open();
        let mut content = self.content[0].clone();
        self.inject_fault(60);
        for _ in 0..CHANGES {
            let change = Change::any(&mut self.random, &content);
            let mut outcomes = change.outcomes(&content);
            if change.apply(&journal).is_err() {
                self.content = outcomes;
                return self.restart();
            }
            content = match change {
                // The last outcome is the complete change. For truncation it is the second, because
                // the outcomes are in the opposite order.
                Change::Truncate(_) if outcomes.len() > 1 => outcomes.swap_remove(1),
                _ => outcomes.pop().expect("there is one at least"),
            };
            self.content = vec![content.clone()];
        }
        self.restart();
    }
}

#[test]
fn acknowledged_and_recovered_content_survives_all_faults() {
    let asked = std::env::var("STORAGE_POWER_SEEDS").ok();
    for seed in 0..asked.map_or(SEEDS, |text| text.parse().expect("a number")) {
        let mut trial = Trial::new(seed);
        (0..PROCESSES).for_each(|_| trial.run_process());
        trial.open();
    }
}

/// The same as a single case: a process is killed between a write and its sync, the next process
/// reads that data, and then the power fails.
#[test]
fn unsynced_writes_are_durable_after_the_next_open() {
    let mut found_more = 0;
    for (seed, changes) in (0..400).map(|seed| (seed, seed % 20)) {
        let disk = SimDisk::new(seed);
        let journal = open(&disk).expect("it opens");
        now(journal.append(0, vec![Bytes::from_static(b"first")])).expect("it lives");
        disk.kill_after(changes);
        let second = now(journal.append(1, vec![Bytes::from_static(b"second"); 3]));
        let voted = now(journal.set(VOTE, Bytes::from_static(b"for me")));
        disk.restart(ProcessEnd::Killed);
        let found = Content::of(&open(&disk).expect("it opens")).expect("it is whole");
        found_more += usize::from(second.is_err() && found.entries.len() > 1);
        found_more += usize::from(voted.is_err() && found.vote.is_some());
        disk.restart(ProcessEnd::PowerLost);
        let left = Content::of(&open(&disk).expect("it opens")).expect("it is whole");
        assert_eq!(left, found, "seed {seed}");
    }
    assert!(found_more > 0, "no process was killed between a write and its sync");
}

/// After a failed sync, Linux reports success for the next one although the data was not written.
#[test]
fn writes_of_a_failed_sync_are_repeated_by_the_next_open() {
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let journal = open(&disk).expect("it opens");
        now(journal.append(0, vec![Bytes::from_static(b"first")])).expect("it lives");
        disk.fail_sync_after(0);
        now(journal.append(1, vec![Bytes::from_static(b"second"); 3])).expect_err("refused");
        disk.restart(ProcessEnd::Killed);
        let found = Content::of(&open(&disk).expect("it opens")).expect("it is whole");
        assert_eq!(found.entries.len(), 4, "it is read from memory");
        disk.restart(ProcessEnd::PowerLost);
        let left = Content::of(&open(&disk).expect("it opens")).expect("it is whole");
        assert_eq!(left, found, "seed {seed}");
    }
}

/// Only the last batch may look unfinished, because no sync came after it.
#[test]
fn a_flipped_bit_is_never_returned() {
    let (mut refused, mut read) = (0, 0);
    for seed in 0..600 {
        let (disk, mut random) = (SimDisk::new(seed), Random::new(!seed));
        let journal = open(&disk).expect("it opens");
        let entry = |index: u64| Bytes::from(index.to_le_bytes().repeat(1 + index as usize % 9));
        let (end, last) = (20 + random.below(20), 1 + random.below(5));
        now(journal.set(VOTE, entry(7))).expect("it lives");
        for index in 0..end {
            now(journal.append(index, vec![entry(index)])).expect("it lives");
        }
        now(journal.append(end, (end..end + last).map(entry).collect())).expect("it lives");
        drop(journal);
        let files = disk.files();
        let (path, length) = &files[random.index(files.len())];
        disk.flip_bit(path, random.index(*length));
        let Ok(journal) = open(&disk) else {
            refused += 1;
            continue;
        };
        let range: Range<u64> = journal.range();
        assert!(range.start == 0 && range.end >= end, "seed {seed}: {range:?} of {end}");
        for index in range {
            match now(journal.read(index..index + 1)) {
                Ok(entries) => assert_eq!(entries, [entry(index)], "seed {seed}"),
                Err(error) => assert!(matches!(error, LogError::Failed(_)), "seed {seed}: {error}"),
            }
            read += 1;
        }
        match now(journal.value(VOTE)) {
            Ok(vote) => assert_eq!(vote, Some(entry(7)), "seed {seed}"),
            Err(error) => assert!(matches!(error, LogError::Failed(_)), "seed {seed}: {error}"),
        }
    }
    assert!(refused > 0 && read > 0);
}

#[test]
fn a_new_journal_can_be_opened_after_a_loss_of_power() {
    for (seed, changes) in (0..200).map(|seed| (seed, seed % 25)) {
        let disk = SimDisk::new(seed);
        disk.kill_after(changes);
        drop(open(&disk));
        disk.restart(ProcessEnd::Killed);
        let journal = open(&disk).expect("it opens");
        now(journal.append(0, vec![Bytes::from_static(b"first")])).expect("it lives");
        disk.restart(ProcessEnd::PowerLost);
        let journal = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(journal.range(), 0..1, "seed {seed}");
        assert!(disk.files().iter().all(|(path, _)| path.starts_with(Path::new("data/journal"))));
    }
}
