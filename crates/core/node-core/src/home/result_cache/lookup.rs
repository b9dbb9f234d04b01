//! Looks up cached results. A result counts only if its receipt and files are in the store, and no
//! dispute or verdict contests it.

use super::{CacheEntry, ENTRIES_PER_READ, ResultCache, RowLocation, entry::Row};
use crate::{
    errors::{blob_error, unavailable},
    home::Home,
};
use api::{ApiError, Code, KnownTask};
use identity::PublicKey;
use objects::{Cid, Codec, Node};
use protocol::{
    Cause, JobId, TaskIndex, TaskKey,
    port::{BlobError, Blobs, LogError},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// Maximum number of cached results of one key that are checked.
const MAX_LOCATIONS: usize = 4;
/// Maximum number of CIDs in one query to the store.
const CIDS_PER_QUERY: usize = 4_096;
/// Maximum number of inner nodes of one file that are read: far more than any output needs.
const MAX_INNER_NODES: usize = 4_096;

/// The rows of an entry to check, and the keys that they should have.
type Wanted = BTreeSet<(u32, TaskKey)>;

/// Why a lookup failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum LookupError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Blobs(#[from] BlobError),
}

impl Home {
    /// Finds earlier results of tasks, in the order of their keys. Leaves out results that a
    /// verdict refuted or a dispute is open about, and those that only excluded nodes computed.
    pub async fn find_results(&self, keys: &[TaskKey]) -> Result<Vec<Option<KnownTask>>, ApiError> {
        // A job whose receipt is being written has no results yet.
        let live = |work: &work::Work| work.jobs().map(|(job, _)| *job).collect();
        let live: BTreeSet<JobId> = self.cluster.read(live).await.map_err(unavailable)?;
        let ledger = self.chain.ledger();
        let refuted: BTreeSet<(JobId, TaskIndex, PublicKey)> = ledger
            .findings()
            .iter()
            .filter_map(|finding| match finding.cause {
                Cause::Refuted { job, task } => Some((job, task, finding.node)),
                _ => None,
            })
            .collect();
        let judgements =
            self.cluster.read_local(|work| work.judgements().cloned()).0.unwrap_or_default();
        let is_excluded =
            |node| judgements.get(&node).is_some_and(|judgement| judgement.level.is_excluded());
        let stands = |(job, task, executors): (JobId, TaskIndex, Vec<PublicKey>)| {
            let disputed = ledger.dispute(&job, task).is_some_and(|dispute| dispute.is_open());
            // All executors of a task claimed the outcome in the receipt. If one was refuted, so is
            // that outcome.
            let is_refuted = executors.iter().any(|node| refuted.contains(&(job, task, *node)));
            let is_settled = !live.contains(&job) && !disputed;
            is_settled && !is_refuted && !executors.into_iter().all(is_excluded)
        };
        let is_valid = |entry: &CacheEntry, row: &Row| entry.segments(row).all(stands);
        self.known.find(keys, &self.store, is_valid).await.map_err(|failed| match failed {
            LookupError::Log(error) => {
                let message = format!("the result cache cannot be read: {error}");
                ApiError::new(Code::Internal, message).next("look at the node's log")
            }
            LookupError::Blobs(error) => blob_error(error),
        })
    }
}

impl ResultCache {
    /// The best valid result for each key, if its receipt and files are in the store.
    pub(super) async fn find(
        &self,
        keys: &[TaskKey],
        blobs: &dyn Blobs,
        is_valid: impl Fn(&CacheEntry, &Row) -> bool,
    ) -> Result<Vec<Option<KnownTask>>, LookupError> {
        let locations = self.best_locations(keys, MAX_LOCATIONS).await?;
        let mut wanted: BTreeMap<u64, Wanted> = BTreeMap::new();
        for (key, locations) in keys.iter().zip(&locations) {
            for location in locations {
                wanted.entry(location.entry).or_default().insert((location.row, *key));
            }
        }
        let mut found = BTreeMap::new();
        let mut receipts: BTreeMap<Cid, bool> = BTreeMap::new();
        for range in ranges(wanted.keys().copied()) {
            for (number, entry) in self.read(range).await? {
                let Some(wanted) = wanted.get(&number) else { continue };
                let receipt = entry.receipt;
                if let std::collections::btree_map::Entry::Vacant(vacant) = receipts.entry(receipt)
                {
                    vacant.insert(!complete_files(blobs, [receipt].into()).await?.is_empty());
                }
                if receipts[&receipt] {
                    let available_rows = available_rows(blobs, &entry, wanted, &is_valid).await?;
                    found.extend(
                        available_rows
                            .into_iter()
                            .map(|(row, known)| (RowLocation { entry: number, row }, known)),
                    );
                }
            }
        }
        let best = |locations: &Vec<RowLocation>| {
            locations.iter().find_map(|location| found.get(location).copied())
        };
        Ok(locations.iter().map(best).collect())
    }
}

/// The wanted rows of an entry that are valid and whose files are all in the store.
async fn available_rows(
    blobs: &dyn Blobs,
    entry: &CacheEntry,
    wanted: &Wanted,
    is_valid: &impl Fn(&CacheEntry, &Row) -> bool,
) -> Result<Vec<(u32, KnownTask)>, BlobError> {
    let mut rows = Vec::new();
    for (at, key) in wanted {
        let Some(row) = entry.rows.get(*at as usize) else { continue };
        if row.key == *key && is_valid(entry, row) {
            rows.push((*at, row));
        }
    }
    let files = rows.iter().flat_map(|(_, row)| row.files.iter().copied()).collect();
    let present_files = complete_files(blobs, files).await?;
    let job = entry.job;
    let verification = entry.verification;
    let known = |(at, row): (u32, &Row)| {
        let (height, time) = entry.block(row)?;
        let known = KnownTask { job, task: row.task, verification, height, time };
        row.files.iter().all(|file| present_files.contains(file)).then_some((at, known))
    };
    Ok(rows.into_iter().filter_map(known).collect())
}

/// The files of which every block is in the store.
async fn complete_files(
    blobs: &dyn Blobs,
    roots: BTreeSet<Cid>,
) -> Result<BTreeSet<Cid>, BlobError> {
    let mut present_files = present(blobs, roots.into_iter().collect()).await?;
    let is_large = |cid: &&Cid| cid.codec() != Codec::Raw;
    let large: Vec<Cid> = present_files.iter().filter(is_large).copied().collect();
    for root in large {
        if !has_all_blocks(blobs, root).await? {
            present_files.remove(&root);
        }
    }
    Ok(present_files)
}

/// Whether every block below the root of a file is in the store. This reads only inner nodes.
async fn has_all_blocks(blobs: &dyn Blobs, root: Cid) -> Result<bool, BlobError> {
    let mut nodes = vec![root];
    for _ in 0..MAX_INNER_NODES {
        let Some(cid) = nodes.pop() else { return Ok(true) };
        let bytes = match blobs.get(cid).await {
            Ok(Some(bytes)) => bytes,
            Ok(None) | Err(BlobError::Corrupt(_)) => return Ok(false),
            Err(error) => return Err(error),
        };
        let Ok(Node::File(node)) = Node::parse(cid, bytes) else { return Ok(false) };
        let (leaves, inner): (BTreeSet<Cid>, BTreeSet<Cid>) =
            node.links.iter().map(|link| link.cid).partition(|cid| cid.codec() == Codec::Raw);
        let count = leaves.len();
        if present(blobs, leaves.into_iter().collect()).await?.len() < count {
            return Ok(false);
        }
        nodes.extend(inner);
    }
    Ok(false)
}

async fn present(blobs: &dyn Blobs, cids: Vec<Cid>) -> Result<BTreeSet<Cid>, BlobError> {
    let mut present = BTreeSet::new();
    for some in cids.chunks(CIDS_PER_QUERY) {
        let stored = blobs.has(some.to_vec()).await?;
        present.extend(some.iter().zip(stored).filter_map(|(cid, stored)| stored.then_some(*cid)));
    }
    Ok(present)
}

/// Joins sorted numbers to ranges without gaps, each at most [`ENTRIES_PER_READ`] long.
fn ranges(numbers: impl Iterator<Item = u64>) -> Vec<Range<u64>> {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some(last) if last.end == number && number - last.start < ENTRIES_PER_READ => {
                last.end += 1
            }
            _ => ranges.push(number..number + 1),
        }
    }
    ranges
}
