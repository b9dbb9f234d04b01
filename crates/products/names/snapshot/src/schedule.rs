//! Snapshots that a node takes every day.
//!
//! A schedule is a file in the node's data directory and not an API request: it reads files and
//! runs commands as the node's user, which no token allows.

use crate::{
    Node, SnapshotPlan, Source, Summary, create,
    create::may_have_pipe,
    entry::time_of,
    history,
    retention::{self, Policy},
    taken_by,
};
use api::EntryInfo;
use chrono::{DateTime, Days, Local, NaiveTime, TimeDelta, TimeZone};
use client::{DataDir, Failure, text, whole_file};
use disk::{Disk, RealDisk, if_present};
use identity::Digest;
use protocol::{DAY_MS, Time};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

const DIR: &str = "schedules";
const FILE_BYTES: u64 = 16 << 20;
/// The pause before a snapshot that failed is tried again.
const RETRY_MS: u64 = 3_600_000;
/// A snapshot that is due for longer than this counts as a problem.
const OVERDUE_MS: u64 = 6 * 3_600_000;
/// A schedule gives its snapshots this tag, and deletes no others.
const TAG: &str = "scheduled";
/// Notes about files that are kept with a run.
const MAX_NOTES: usize = 100;
/// The format of new schedules. Those of format 0 were written for plain globs and a shell without
/// `pipefail`.
pub const FORMAT: u32 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    #[serde(default)]
    pub format: u32,
    pub plan: SnapshotPlan,
    /// The hour and the minute, in the time zone of the node's machine.
    pub at: (u32, u32),
    pub keep: Policy,
    /// When the schedule was created.
    pub since: Time,
    /// Whether the first snapshot is due at once.
    pub begins_now: bool,
    /// Only the node writes this, into a file of its own.
    #[serde(skip)]
    pub last_run: Option<Run>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub started: Time,
    /// The snapshot, unless the run failed.
    pub snapshot: Option<String>,
    pub problem: Option<String>,
    /// Warnings that do not make the run fail, such as a file that changed while it was read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl Schedule {
    /// When the next snapshot is due. A time that the node has missed is in the past.
    pub fn next_run(&self, now: Time) -> Time {
        match self.last_run.as_ref().filter(|run| run.started >= self.since) {
            None if self.begins_now => self.since.min(now),
            None => self.first_after(self.since.min(now), &Local),
            Some(Run { started, snapshot: None, .. }) => now.min(*started).after_ms(RETRY_MS),
            // The clock may have been ahead at the last run.
            Some(Run { started, .. }) => self.first_after(now.min(*started), &Local),
        }
    }

    /// The problem of the last run, or a warning that the next one is overdue.
    pub fn problem(&self, now: Time) -> Option<String> {
        let overdue = now.since_ms(self.next_run(now)) > OVERDUE_MS;
        let overdue =
            overdue.then(|| "overdue: the node is not running, or has not finished it yet".into());
        overdue.or_else(|| self.last_run.as_ref()?.problem.clone())
    }

    /// What this schedule does differently from the version of Polity that saved it.
    pub fn changes(&self) -> Vec<String> {
        if self.format >= FORMAT {
            return Vec::new();
        }
        let differs = |text: &&String| {
            text.starts_with('!')
                || ["[^", "[:", "\\", "?"].iter().any(|part| text.contains(part))
                || (text.contains('[') && !text.is_ascii())
        };
        let patterns = self.plan.exclude.iter().filter(differs).map(|text| {
            format!("--exclude {text} now works as in .gitignore, and may match other files")
        });
        let has_pipe = self.plan.before.as_deref().is_some_and(may_have_pipe)
            || matches!(&self.plan.source, Source::Command(line) if may_have_pipe(line));
        let pipe = has_pipe.then(|| "a pipeline now fails if any of its programs does".to_string());
        patterns.chain(pipe).map(|change| change + "; schedule again to confirm").collect()
    }

    fn first_after(&self, time: Time, zone: &impl TimeZone) -> Time {
        let after =
            DateTime::from_timestamp_millis(time.0 as i64).unwrap_or_default().with_timezone(zone);
        let at = NaiveTime::from_hms_opt(self.at.0, self.at.1, 0).unwrap_or_default();
        let on_day = |days| {
            let local = (after.date_naive() + Days::new(days)).and_time(at);
            // When summer time begins, the hour may be missing. When it ends, the first one counts.
            let find = |local| {
                let found = zone.from_local_datetime(&local);
                [found.clone().earliest(), found.latest()].into_iter().flatten().min()
            };
            find(local).or_else(|| find(local + TimeDelta::hours(1)))
        };
        let next = (0..3).filter_map(on_day).find(|next| *next > after);
        next.map_or(time.after_ms(DAY_MS), |next| Time(next.timestamp_millis() as u64))
    }

    /// Takes the snapshot, deletes those that the policy does not keep, and notes the result.
    ///
    /// # Errors
    /// If the result cannot be noted.
    pub async fn run(&self, node: &Node, data: &DataDir, started: Time) -> Result<Run, Failure> {
        let mut run = Run { started, snapshot: None, problem: None, notes: Vec::new() };
        let done = async {
            let mut plan = self.plan.clone();
            plan.tags.push(TAG.into());
            let created = create(node, data, &plan, Arc::new(|_, _| {})).await?;
            run.snapshot = Some(created.entry.reference.clone());
            // Pruning continues after a failure, because it makes room for the next record.
            let record_failure = match plan.record {
                true => crate::record::add(node, &created.entry).await.err(),
                false => None,
            };
            let kept = created.notes.iter().take(MAX_NOTES);
            run.notes.extend(kept.map(|note| format!("{}: {}", note.path, note.reason)));
            if let Some(more @ 1..) = created.notes.len().checked_sub(MAX_NOTES) {
                run.notes.push(format!("and {more} more"));
            }
            // Snapshots that lack files or copies must not push out those that have them.
            if let Some(first) = created.left_out.first() {
                let count = created.left_out.len();
                let path = &first.path;
                let reason = &first.reason;
                return Err(Failure::usage(format!("{count} left out, such as {path}: {reason}")));
            }
            if let Some(shortfall) = Summary::of(&created.entry).shortfall() {
                return Err(Failure::usage(shortfall));
            }
            run.notes.extend(self.prune(node, &created.entry).await?);
            created.after_failure.or(record_failure).map_or(Ok(()), Err)
        };
        let done = done.await;
        run.problem = done.err().map(|Failure { message, next, .. }| match next {
            Some(next) => format!("{message}; {next}"),
            None => message,
        });
        write(&file_of(data, &self.plan.name).with_extension("run"), &run)?;
        Ok(run)
    }

    /// Prunes the scheduled snapshots that this machine took of the paths of `new`. Returns a note if
    /// it may have taken others.
    async fn prune(&self, node: &Node, new: &EntryInfo) -> Result<Option<String>, Failure> {
        let (machine, source_id) = (taken_by(new), Summary::of(new).source_id);
        // An entry that was written with a grant may name only the owner of its machine.
        let holder = new.holder.map(|key| key.to_string());
        let mut all = history(node, new).await?;
        all.retain(|entry| {
            let id = taken_by(entry);
            entry.tags.contains(TAG) && (id == machine || Some(id) == holder)
        });
        let since = (self.since.0 / 1_000) as i64;
        let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|entry| {
            let has_same_paths = match Summary::of(entry).source_id {
                // A name has one schedule at a time.
                None => time_of(entry).is_some_and(|time| time.timestamp() >= since),
                id => id == source_id,
            };
            has_same_paths && taken_by(entry) == machine
        });
        retention::prune(node, own, self.keep, false).await?;
        Ok((!others.is_empty()).then(|| {
            format!(
                "pruning skips {} of other or unknown paths; see: polity snapshot prune {} --any-path --dry-run",
                text::plural(others.len(), "earlier snapshot"),
                text::shell_quote(&self.plan.name)
            )
        }))
    }

    /// Stores the schedule, in the place of any other one for its name.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn save(&self, data: &DataDir) -> Result<(), Failure> {
        write(&file_of(data, &self.plan.name), self)
    }
}

fn file_of(data: &DataDir, name: &str) -> PathBuf {
    data.root()
        .join(DIR)
        .join(format!("{}.json", Digest::of("polity schedule", &[name.as_bytes()])))
}

fn files(data: &DataDir) -> Result<Vec<PathBuf>, Failure> {
    let dir = data.root().join(DIR);
    let names = if_present(RealDisk.names(&dir)).map_err(|error| Failure::file(&dir, &error))?;
    let names = names.into_iter().flatten().filter(|name| name.ends_with(".json"));
    Ok(names.map(|name| dir.join(name)).collect())
}

/// Whether a directory has schedules, or may have some that cannot be read.
pub fn exists(data: &DataDir) -> bool {
    !files(data).is_ok_and(|files| files.is_empty())
}

/// All schedules, sorted by name.
///
/// # Errors
/// If a file cannot be read.
pub fn all(data: &DataDir) -> Result<Vec<Schedule>, Failure> {
    let mut all = Vec::new();
    for path in files(data)? {
        // A damaged note about the last run must not end the schedule. The next run replaces it.
        let last_run = read(&path.with_extension("run")).unwrap_or_default();
        all.extend(read(&path)?.map(|schedule| Schedule { last_run, ..schedule }));
    }
    all.sort_by(|one, other| one.plan.name.cmp(&other.plan.name));
    Ok(all)
}

/// Removes the schedule of a name, and returns whether there was one.
///
/// # Errors
/// An error of the file system.
pub fn remove(data: &DataDir, name: &str) -> Result<bool, Failure> {
    let remove = |path: PathBuf| {
        if_present(fs::remove_file(&path)).map_err(|error| Failure::file(&path, &error))
    };
    remove(file_of(data, name).with_extension("run"))?;
    Ok(remove(file_of(data, name))?.is_some())
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Failure> {
    let bytes = if_present(whole_file::read_bounded(path, FILE_BYTES));
    let bytes = bytes.map_err(|error| Failure::file(path, &error))?;
    let value = bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose();
    value.map_err(|error| {
        Failure::file(path, &error.into()).next("remove this file, and schedule again")
    })
}

/// The commands of a schedule may have passwords, so only the user can read it.
fn write(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    let bytes =
        serde_json::to_vec_pretty(value).map_err(|error| Failure::usage(error.to_string()))?;
    let written = RealDisk
        .make_dir(disk::parent_dir(path))
        .and_then(|()| whole_file::replace(path, &bytes, 0o600));
    written.map_err(|error| Failure::file(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono::FixedOffset;

    const HOUR: u64 = 3_600_000;

    fn at_two(since: Time) -> Schedule {
        let plan = SnapshotPlan::default();
        let keep = Policy::default();
        Schedule {
            format: FORMAT,
            plan,
            at: (2, 0),
            keep,
            since,
            begins_now: false,
            last_run: None,
        }
    }

    #[test]
    fn the_next_time_is_in_the_zone_of_the_machine() {
        let schedule = at_two(Time(0));
        let zone = FixedOffset::east_opt(3_600).unwrap();
        assert_eq!(schedule.first_after(Time(24 * HOUR), &zone), Time(25 * HOUR));
        assert_eq!(schedule.first_after(Time(25 * HOUR), &zone), Time(49 * HOUR));
    }

    #[test]
    fn a_missed_run_is_made_up_for_once_and_a_failed_one_is_repeated() {
        let mut schedule = at_two(Time(24 * HOUR));
        let now = Time(240 * HOUR);
        assert!(schedule.next_run(now) < now);
        schedule.last_run = Some(Run {
            started: now,
            snapshot: None,
            problem: Some("no".into()),
            notes: Vec::new(),
        });
        assert_eq!(schedule.next_run(now), now.after_ms(HOUR));
        schedule.last_run = Some(Run {
            started: now,
            snapshot: Some("a".into()),
            problem: None,
            notes: Vec::new(),
        });
        assert!((1..=25 * HOUR).contains(&schedule.next_run(now).since_ms(now)));
    }
}
