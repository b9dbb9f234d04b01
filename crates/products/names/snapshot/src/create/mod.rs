//! Takes a snapshot: reads what has changed, stores it, spreads it, and gives it its name last.

mod cutter;
mod disks;
mod file;
mod hooks;
mod packer;
mod parent;
mod predecessor;
mod reader;
pub(crate) mod state;
mod walk;

use crate::{
    Encryption, Machine, Node, Problem, ProgressCallback, Summary,
    blocks::{BlockReader, read_root},
    codec::ChunkCodec,
    entry::{protected_objects, time_of},
    exclude::Exclude,
    format::{self, Root},
    machine_label,
};
use api::{
    Code, EntryInfo, MaintenanceReport, MaintenanceTask,
    request::{
        call,
        list::{CheckName, GetName, SetName},
    },
};
use client::{
    DataDir, Failure,
    content::{blocks::Take, maintenance, send},
    machine, text,
};
use concurrency::try_blocking;
use disks::Guard;
use hooks::Pause;
pub(crate) use hooks::may_have_pipe;
use identity::Digest;
use objects::Cid;
use packer::Packer;
use parent::Parent;
use predecessor::Predecessor;
use protocol::{
    Durability, Time,
    catalog::{CLOCK_DRIFT_MS, EntryType, Name, Version},
};
use serde::{Deserialize, Serialize};
use std::{path::PathBuf, sync::Arc};

/// Snapshots of one name that can be taken within one second.
const VERSION_ATTEMPTS: u64 = 60;

/// What to save, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SnapshotPlan {
    pub name: String,
    pub source: Source,
    pub exclude: Vec<String>,
    pub one_file_system: bool,
    /// Reads also the files that look unchanged.
    pub read_all: bool,
    /// Uses nothing of earlier snapshots, not even their key.
    pub fresh: bool,
    /// Continues even if a path has lost all its files, or a disk is not mounted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_missing: bool,
    /// Commands for the shell, before the first file is read and after the last.
    pub before: Option<String>,
    pub after: Option<String>,
    /// Where commands run, if not in the working directory.
    pub directory: Option<PathBuf>,
    pub encryption: Encryption,
    pub durability: Option<Durability>,
    pub tags: Vec<String>,
    /// Whether the caller of [`create()`] continues with [`crate::record::add`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub record: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    Paths(Vec<PathBuf>),
    #[default]
    Stdin,
    /// What a command for the shell prints, if it succeeds.
    Command(String),
}

#[derive(Debug)]
pub struct Created {
    pub entry: EntryInfo,
    /// Files that were not read, because they look as they did in the last snapshot.
    pub unchanged: u64,
    /// Files that are not in the snapshot.
    pub left_out: Vec<Problem>,
    /// Warnings about files that are in it, or that were skipped on purpose.
    pub notes: Vec<Problem>,
    /// The snapshot is whole, but the command `after` has failed.
    pub after_failure: Option<Failure>,
}

/// What a new snapshot shares with the earlier ones of its name.
struct Series {
    id: Digest,
    codec: Arc<ChunkCodec>,
    /// The key of the codec, wrapped for the readers of the snapshot.
    wrapped_key: Option<bytes::Bytes>,
    parent: Parent,
    guard: Guard,
}

/// The result of reading and storing.
struct Stored {
    cid: Cid,
    root: Root,
    scan: reader::Scan,
}

impl SnapshotPlan {
    /// Checks what can be checked without reading the data.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn check(&self) -> Result<(), Failure> {
        if self.name.contains('@') {
            return Err(Failure::usage("a new snapshot gets the time as its version")
                .next("leave out the @"));
        }
        self.name.parse::<Name>().map_err(|error| Failure::usage(error.to_string()))?;
        if self.record {
            crate::record::check_name(&self.name)?;
        }
        let entry = protocol::catalog::Entry {
            tags: self.tags.iter().cloned().collect(),
            ..Default::default()
        };
        entry.check_tags().map_err(|error| Failure::usage(error.to_string()))?;
        Exclude::check(&self.exclude)?;
        // The command `before` may create the paths.
        if let (Source::Paths(paths), None) = (&self.source, &self.before) {
            walk::resolve(paths)?;
        }
        Ok(())
    }
}

/// # Errors
/// If there is no snapshot. The blocks that were stored so far make the next attempt faster.
pub async fn create(
    node: &Node,
    data: &DataDir,
    plan: &SnapshotPlan,
    progress: ProgressCallback,
) -> Result<Created, Failure> {
    plan.check()?;
    let last = last_entry(node, &plan.name).await?;
    let earliest = earliest_version(last.as_ref())?;
    let series = format::series_of(&call(&**node, CheckName { name: plan.name.clone() }).await?);
    let this = Machine::of(data)?;
    let source_id = this.source_id(&plan.source)?;
    let predecessor = Predecessor::find(node, plan, &this, &source_id, last.as_ref()).await?;
    let (series, mut notes) = prepare(node, data, plan, series, &predecessor).await?;
    notes.extend(last.filter(|it| !this.took(it)).map(|other| {
        let label = machine_label(&other);
        let reason = format!("node {label} took the last snapshot of this name; each node restores and prunes its own");
        Problem::new(plan.name.as_bytes(), reason)
    }));
    let last = predecessor.entry;
    let started = machine::now();
    let pause = Pause::begin(plan).await?;
    let sent = store(node, plan, data, series, progress).await;
    let after_failure = pause.end().await.err();
    let (Stored { cid, root, scan }, sent) = sent?;
    let files = || scan.items.iter().filter_map(format::Item::file);
    // This needs no index of the last snapshot, which may be lost or have another key.
    let files_before = last.as_ref().map_or(0, |it| Summary::of(it).files);
    if files_before > 0 && !plan.allow_missing && files().next().is_none() {
        return Err(disks::missing(format!(
            "there is no file to save, and the last snapshot has {files_before}"
        )));
    }
    let objects: Vec<_> = protected_objects(cid, root.segments).collect();
    let summary = Summary {
        size: files().map(|content| content.size).sum(),
        files: files().count() as u64,
        added: sent.new_bytes,
        created: Version::at(started).to_string(),
        encrypted: root.key.is_some(),
        durability: plan.durability.map(|it| it.to_string()),
        survives: protect(node, &objects, plan.durability).await?,
        left_out: scan.left_out.len() as u64,
        taken_by: Some(this.id().into()),
        source_id: Some(source_id),
    };
    let entry = give_name(node, plan, cid, &summary, started.max(earliest)).await?;
    // If the last snapshot was deleted meanwhile, its segments were released. This one may need them.
    if let Some(last) = last.filter(|_| plan.durability.is_some())
        && last_entry(node, &last.full_name()).await?.is_none()
    {
        protect(node, &objects, plan.durability).await?;
    }
    notes.extend(scan.notes);
    Ok(Created { entry, unchanged: scan.unchanged, left_out: scan.left_out, notes, after_failure })
}

/// Spreads a snapshot over nodes.
///
/// # Errors
/// If its root is out of reach, or the node fails.
pub async fn spread(node: &Node, cid: Cid, durability: Durability) -> Result<(), Failure> {
    let objects: Vec<_> = protected_objects(cid, read_root(&**node, cid).await?.segments).collect();
    protect(node, &objects, Some(durability)).await.map(drop)
}

/// Reads the source, and gives the node the blocks that it lacks.
async fn store(
    node: &Node,
    plan: &SnapshotPlan,
    data: &DataDir,
    series: Series,
    progress: ProgressCallback,
) -> Result<(Stored, send::SendStats), Failure> {
    let plan = plan.clone();
    let data = data.clone();
    let produce = move |take: &Take<'_>| {
        let Series { id, codec, wrapped_key, parent, guard } = series;
        let packer = Packer::new(&codec, id, &parent, take);
        let scan = reader::read(&plan, &data, &parent, guard, &packer, &progress)?;
        let (cid, root) =
            packer.finish(&scan.items, &format::encode_index(&scan.items)?, wrapped_key)?;
        Ok(Stored { cid, root, scan })
    };
    send::send_missing(node.clone(), produce).await
}

async fn last_entry(node: &Node, name: &str) -> Result<Option<EntryInfo>, Failure> {
    let entry = match call(&**node, GetName { name: name.into(), with_path: false }).await {
        Err(error) if error.code == Code::NotFound => return Ok(None),
        found => found?.entry,
    };
    // An entry without a version would hide every snapshot of its name.
    if entry.entry_type != EntryType::Snapshot || entry.version.is_none() {
        let message = format!("{} already names something that is not a snapshot", entry.reference);
        return Err(Failure::usage(message).next("choose another name"));
    }
    Ok(Some(entry))
}

/// A new snapshot must be the latest, also if the last one came from a clock that is slightly ahead.
fn earliest_version(last: Option<&EntryInfo>) -> Result<Time, Failure> {
    let time = last.and_then(time_of);
    let earliest = Time(time.map_or(0, |time| time.timestamp_millis().max(0) as u64 + 1_000));
    match last.filter(|_| earliest > machine::now().after_ms(CLOCK_DRIFT_MS)) {
        None => Ok(earliest),
        Some(last) => Err(Failure::usage(format!(
            "the last snapshot, {}, is dated in the future",
            last.reference
        ))
        .next(format!(
            "if this clock is behind, set it; otherwise choose another name, or delete that \
             snapshot: polity snapshot remove {}",
            text::shell_quote(&last.reference)
        ))),
    }
}

/// Finds the key, and reads the last snapshot. If that is lost, all files are read again.
async fn prepare(
    node: &Node,
    data: &DataDir,
    plan: &SnapshotPlan,
    series: Digest,
    predecessor: &Predecessor,
) -> Result<(Series, Vec<Problem>), Failure> {
    let (last, guard) = (predecessor.entry.as_ref(), predecessor.guard);
    let unusable =
        |failure: Failure| Problem::new(b"", format!("all files are read, because {failure}"));
    let (mut notes, mut root) = (Vec::new(), None);
    // The author of the last snapshot could otherwise choose the content of unchanged files.
    let me = node.status().await?.owner;
    let own = last.filter(|entry| entry.holder.unwrap_or(entry.owner) == me);
    if let Some(cid) = own.and_then(|entry| entry.cid) {
        match read_root(&**node, cid).await {
            Ok(read) => root = Some((cid, read)),
            Err(failure) => notes.push(unusable(failure)),
        }
    }
    if plan.encryption == Encryption::None && predecessor.is_encrypted {
        return Err(Failure::usage("the last snapshot of this name is encrypted")
            .next("add --recipient or --passphrase-file; or --fresh, to continue without a key"));
    }
    let blocks = BlockReader::new(node);
    let data = data.clone();
    let plan = plan.clone();
    try_blocking(move || {
        let last_key = root.as_ref().and_then(|(_, root)| root.key.as_ref());
        let key = plan.encryption.key_for(&data, series, last_key, plan.fresh)?;
        let codec = Arc::new(ChunkCodec::new(key.as_ref().map(|key| &key.secret)));
        let wrapped = key.map(|key| key.wrapped);
        let parent = root
            .filter(|(_, root)| root.key == wrapped && root.series == series)
            .map(|(cid, root)| Parent::read(blocks, cid, root, codec.clone(), plan.read_all));
        let parent = parent.transpose().unwrap_or_else(|failure| {
            notes.push(unusable(failure));
            None
        });
        let parent = parent.unwrap_or_default();
        Ok((Series { id: series, codec, wrapped_key: wrapped, parent, guard }, notes))
    })
    .await
    .map_err(Failure::internal)?
}

/// Spreads each object over nodes; those of earlier snapshots are in their places already. Returns how
/// many lost nodes the weakest one survives.
async fn protect(
    node: &Node,
    objects: &[Cid],
    durability: Option<Durability>,
) -> Result<Option<u64>, Failure> {
    let Some(durability) = durability else { return Ok(None) };
    let mut survives = Vec::new();
    for root in objects.iter().copied() {
        let task = MaintenanceTask::Protect { root, durability };
        survives.push(match maintenance::run(&**node, task, |_, _| {}).await? {
            MaintenanceReport::Protected { tolerance, .. } => tolerance.nodes.into(),
            _ => 0,
        });
    }
    Ok(survives.into_iter().min())
}

async fn give_name(
    node: &Node,
    plan: &SnapshotPlan,
    cid: Cid,
    summary: &Summary,
    first: Time,
) -> Result<EntryInfo, Failure> {
    let request = SetName {
        name: String::new(),
        entry_type: EntryType::Snapshot,
        cid: Some(cid),
        tags: plan.tags.iter().cloned().collect(),
        metadata: summary.to_metadata()?,
        only_if_absent: true,
        fetch: true,
    };
    for attempt in 0..VERSION_ATTEMPTS {
        let name = format!("{}@{}", plan.name, Version::at(first.after_ms(1_000 * attempt)));
        match call(&**node, SetName { name, ..request.clone() }).await {
            Err(error) if error.code == Code::Duplicate => {}
            named => return Ok(named?),
        }
    }
    Err(Failure::usage("too many snapshots of this name are taken at the same time"))
}
