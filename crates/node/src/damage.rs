//! Finds damaged files in the directory of a stopped node, and says how to cure each.

use crate::known_addresses;
use client::{
    data::{self, DataDir, DirOrigin},
    node::Damage,
    text,
};
use cluster::OfflineState;
use disk::{Disk, RealDisk};
use futures::FutureExt;
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use storage::Journal;
use work::Work;

/// The maximum number of lost jobs that a message names.
const NAMED_JOBS: usize = 10;
/// The node would take one of these for new if it were gone. An empty file beside each, with this
/// suffix, records that it has been used.
const MARKED_DIRS: [&str; 2] = ["store", "catalog"];
const MARKER_SUFFIX: &str = "-in-use";
const LOST_NAMES: &str = "your names and snapshots, whose content garbage collection then deletes";
const RESTORE: &str = "restore the file from a copy. Without one,";

/// Reads keys, settings and journals, and changes nothing. The store checks its packs when the node
/// starts.
pub fn find_damage(data: &DataDir) -> Vec<Damage> {
    let mut found = check_small_files(data);
    if data.has_node() {
        found.extend(storage::check_format(&data.root().join("store")).err().map(open_failure));
        found.extend(lost_directories(data));
        found.extend(
            [
                check_known(data),
                check_chain(data),
                check_catalog(data),
                check_queue(data),
                check_votes(data),
            ]
            .into_iter()
            .flatten(),
        );
    }
    found
}

/// Whether the network has other machines, which also hold the ledger and the names.
pub(crate) fn has_peers(data: &DataDir) -> bool {
    data.root().join(known_addresses::FILE).exists()
        || matches!(data.genesis(), Ok(Some(genesis)) if genesis.founders.len() > 1)
}

/// Records for [`lost_directories`] that the node has opened its directories.
pub(crate) fn mark_directories(data: &DataDir) -> io::Result<()> {
    let unmarked = MARKED_DIRS.into_iter().filter(|name| !marker_of(data, name).exists());
    unmarked
        .map(|name| name.to_owned() + MARKER_SUFFIX)
        .try_for_each(|marker| RealDisk.replace(data.root(), &marker, &[]))
}

fn marker_of(data: &DataDir, name: &str) -> PathBuf {
    data.root().join(name.to_owned() + MARKER_SUFFIX)
}

/// Finds directories that were moved away, or whose disk is not mounted. Peers resupply the names.
pub(crate) fn lost_directories(data: &DataDir) -> impl Iterator<Item = Damage> {
    let needed = MARKED_DIRS.into_iter().filter(|name| *name == "store" || !has_peers(data));
    needed.filter_map(|name| {
        let (dir, marker) = (data.root().join(name), marker_of(data, name));
        let is_lost = match fs::read_dir(&dir) {
            Ok(mut entries) => entries.next().is_none(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        let loss = if name == "store" { "its content and pins" } else { LOST_NAMES };
        let problem = format!("{} is missing or empty", text::path(&dir));
        let cure = format!(
            "bring it back, or mount its disk. Or continue without {loss}:\n  rm {}",
            quoted(&marker)
        );
        (is_lost && marker.exists()).then(|| fatal(problem, cure))
    })
}

fn check_small_files(data: &DataDir) -> Vec<Damage> {
    let root = data.root();
    let mut errors = vec![
        data.settings().err(),
        data.genesis().err(),
        data.owner_key().err(),
        data.node_key().err(),
    ];
    if data.has_node() {
        errors.push(data.api().err());
        errors.extend(
            (2..=crate::config::MAX_EXECUTORS).map(|number| data.executor_key(number).err()),
        );
    }
    let mut problems = Vec::new();
    for error in errors.into_iter().flatten() {
        // Errors of access have their own advice.
        if let data::Error::Malformed { path, .. } = &error {
            problems.push((path.clone(), error.to_string()));
        }
    }
    for path in ["genesis.polity", "node.key"].map(|name| root.join(name)) {
        if root.join("cluster/values").exists() && !path.exists() {
            problems.push((path.clone(), format!("{} is missing", text::path(&path))));
        }
    }
    for path in ["tiers.json", "slurm.json"].map(|name| root.join(name)) {
        if let Ok(bytes) = fs::read(&path)
            && let Err(error) = serde_json::from_slice::<serde::de::IgnoredAny>(&bytes)
        {
            problems.push((path.clone(), format!("{} cannot be read: {error}", text::path(&path))));
        }
    }
    problems.into_iter().map(|(path, problem)| fatal(problem, cure_of_file(data, &path))).collect()
}

fn cure_of_file(data: &DataDir, path: &Path) -> String {
    let aside = move_aside(path);
    match &*path.file_name().unwrap_or_default().to_string_lossy() {
        "genesis.polity" if has_peers(data) => "copy the file from any member's node".into(),
        "owner.key" if data.origin() != DirOrigin::Embedded => format!(
            "{RESTORE} move it away, start the node, and give your recovery line to 'polity key \
             rotate --recovery -':{aside}"
        ),
        "genesis.polity" | "owner.key" | "node.key" => format!("{RESTORE} {}", new_node(data)),
        "settings.json" => format!(
            "correct the file. Or move it away, and give --listen and your other options to 'polity \
             up' again:{aside}"
        ),
        "tiers.json" | "slurm.json" => {
            format!("{RESTORE} move it away, and add its entries again:{aside}")
        }
        _ => format!("move the file away, and the node creates a new one:{aside}"),
    }
}

fn check_known(data: &DataDir) -> Option<Damage> {
    check_journal(&data.root().join("known"), |dir, error| {
        let cure =
            format!("this cache only saves time, so you can delete it:\n  rm -r {}", quoted(dir));
        Damage { stops_node: false, ..fatal(error, cure) }
    })
}

fn check_chain(data: &DataDir) -> Option<Damage> {
    check_journal(&data.root().join("chain"), |dir, error| match error {
        storage::Error::Shortened { .. } => refilled(error),
        _ if has_peers(data) => fatal(error, fetch_again(dir)),
        _ => fatal(
            error,
            format!(
                "{RESTORE} move the ledger away. The node rebuilds it if 'consensus' still has all \
             blocks:{}",
                move_aside(dir)
            ),
        ),
    })
}

fn check_catalog(data: &DataDir) -> Option<Damage> {
    check_journal(&data.root().join("catalog"), |dir, error| {
        let cure = match &error {
            storage::Error::Shortened { .. } if has_peers(data) => return refilled(error),
            _ if has_peers(data) => fetch_again(dir),
            storage::Error::Shortened { .. } => {
                format!(
                    "{RESTORE} continue without the latest changes of names:{}",
                    accept_loss(dir, &[])
                )
            }
            storage::Error::Damaged { path, .. } if path.starts_with(dir.join("values")) => {
                let remove = accept_loss(dir, &["values/sync-state", "values/_start"]);
                format!("delete these files, which hold no names:{remove}")
            }
            _ => format!(
                "{RESTORE} continue without {LOST_NAMES}:{}\n  rm -f {}",
                move_aside(dir),
                quoted(&marker_of(data, "catalog"))
            ),
        };
        fatal(error, cure)
    })
}

fn check_queue(data: &DataDir) -> Option<Damage> {
    let dir = data.root().join("cluster");
    let me = data.node_key().ok()??.public();
    if let Some(damage) = crate::membership::lost_log(data, me) {
        return Some(damage);
    }
    let log = Journal::open_read_only(&dir).ok();
    // A journal without threads answers at once.
    let state = log.and_then(|log| OfflineState::<Work>::read(&log, me).now_or_never());
    if let Some(Err(cluster::Error::Foreign { .. })) = state {
        let key = text::path(&data.root().join("node.key"));
        let problem = format!("{key} is not the key of the node that ran in this directory");
        return Some(fatal(problem, format!("{RESTORE} {}", new_node(data))));
    }
    // If the log cannot be read, the check below says why.
    let state = state.and_then(Result::ok).flatten();
    check_journal(&dir, |dir, error| match (&error, state) {
        (storage::Error::Shortened { .. }, Some(state)) if state.members.len() == 1 => {
            let since = text::format_time(state.now);
            let jobs = lost_jobs(data, &state.machine);
            let problem =
                format!("{error}. They held all changes of jobs and keys after {since}{jobs}");
            let remove = accept_loss(dir, &["values/committed"]);
            let unless =
                if has_peers(data) { ", unless your cluster has other machines" } else { "" };
            fatal(
                problem,
                format!(
                    "if you copied this directory, copy it again. Or continue with what is left{unless}:{remove}"
                ),
            )
        }
        (storage::Error::Shortened { .. }, Some(_)) => {
            let mark = text::path(&dir.join(Journal::WATERMARK));
            let cure = format!(
                "if your other machines are lost for good, delete {mark} and run 'polity cluster \
                 recover'. Otherwise move the queue away, and join again with a line that you \
                 create on one of them:{}",
                move_aside(dir)
            );
            fatal(error, cure)
        }
        _ => fatal(
            error,
            format!(
                "move the queue away. If your cluster has other machines, remove this one there and \
                 let it join again (see 'polity cluster remove --help'). Otherwise its jobs and keys \
                 are lost, unless you have a backup for 'polity cluster restore':{}",
                move_aside(dir)
            ),
        ),
    })
}

/// Names the jobs that have a timeline, which the node writes when a job ends, and no record.
fn lost_jobs(data: &DataDir, work: &Work) -> String {
    let kept = work.jobs().map(|(job, _)| *job).chain(work.finished().map(|summary| summary.job));
    let kept: Vec<_> = kept.map(|job| job.to_string()).collect();
    let files = fs::read_dir(data.root().join("timelines")).into_iter().flatten().flatten();
    let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
    let mut lost: Vec<_> = names.filter(|job| !kept.contains(job)).collect();
    if lost.is_empty() {
        return String::new();
    }
    lost.sort();
    format!(". These finished jobs are no longer listed: {}", text::short_list(lost, NAMED_JOBS))
}

fn check_votes(data: &DataDir) -> Option<Damage> {
    let dir = data.root().join("consensus");
    let problem = match consensus::journal_exists(&dir) {
        Ok(false) if data.root().join("validator").exists() => {
            format!("{} lacks this validator's votes", text::path(&dir))
        }
        Ok(_) => return None,
        Err(consensus::Error::Journal { source, .. })
            if source.kind() == io::ErrorKind::InvalidData =>
        {
            format!("{} is damaged", text::path(&dir.join("journal")))
        }
        Err(error) => return Some(fatal(error, "check the disk and the permissions".into())),
    };
    let mark = text::path(&data.root().join("validator"));
    let cure = format!(
        "if you moved the votes, bring them back, but never use an older copy. If another \
         validator has replaced this one, delete {mark}. Otherwise"
    );
    Some(fatal(problem, format!("{cure} {}", new_node(data))))
}

/// Checks a journal. `advise` gets damage to its entries and values.
fn check_journal(
    dir: &Path,
    advise: impl FnOnce(&Path, storage::Error) -> Damage,
) -> Option<Damage> {
    match Journal::check(dir).err()? {
        error @ (storage::Error::Damaged { .. } | storage::Error::Shortened { .. }) => {
            Some(advise(dir, error))
        }
        error => Some(open_failure(error)),
    }
}

/// The advice for a store or journal that does not open although its content may be intact.
fn open_failure(error: storage::Error) -> Damage {
    match &error {
        storage::Error::Foreign { dir, kind }
            if dir.join("packs").is_dir() || dir.join("segments").is_dir() =>
        {
            let path = dir.join("FORMAT");
            // The node raises the version, and each pack or segment states its own.
            let cure = format!("write it again:\n  echo 'polity {kind} 1' > {}", quoted(&path));
            fatal(format!("{} is missing or damaged", text::path(&path)), cure)
        }
        _ => fatal(error, "fix this error, then start the node again".into()),
    }
}

fn fatal(problem: impl ToString, cure: String) -> Damage {
    Damage { problem: problem.to_string(), cure, stops_node: true }
}

fn refilled(error: storage::Error) -> Damage {
    Damage { stops_node: false, ..fatal(error, "start the node, and it fetches them again".into()) }
}

fn fetch_again(dir: &Path) -> String {
    format!("move the directory away, and the node fetches it from its peers:{}", move_aside(dir))
}

fn new_node(data: &DataDir) -> String {
    let next = match data.origin() {
        DirOrigin::Embedded => "the next command starts an empty node",
        _ if has_peers(data) => "join as a new machine (see 'polity up --help')",
        _ => "found a new network",
    };
    let root = fs::canonicalize(data.root()).unwrap_or_else(|_| data.root().into());
    format!(
        "move the whole directory away, and {next}. Keep it, because it has your content and any \
         owner.key:{}",
        move_aside(&root)
    )
}

/// A line with the command that makes a journal forget what it acknowledged, and these files.
fn accept_loss(dir: &Path, files: &[&str]) -> String {
    let files = [Journal::WATERMARK].into_iter().chain(files.iter().copied());
    let paths: Vec<_> = files.map(|file| quoted(&dir.join(file))).collect();
    format!("\n  rm -f {}", paths.join(" "))
}

/// A line with the command that gives `path` an unused name.
fn move_aside(path: &Path) -> String {
    let mut aside = path.as_os_str().to_owned();
    while Path::new(&aside).exists() {
        aside.push(".damaged");
    }
    format!("\n  mv {} {}", quoted(path), quoted(Path::new(&aside)))
}

fn quoted(path: &Path) -> String {
    text::shell_quote(&path.to_string_lossy())
}
