//! Checks the parts of a receipt, one window of them after the other. Within a window the checks
//! run in parallel, and a batch that is part of several transactions is checked once.

use super::{body_hasher::BodyHasher, receipt::CheckedFacts};
use crate::{
    Body, CommitBatch, Error, Height, JobId, Outcome, OutcomeDigest, Part, ProvenValidators,
    ReceiptError, RevealBatch, Settled, SettledTask, TaskIndex, Tx, batch_check,
    port::{Parallel, map_lazily},
    results::agreement::{check_commits, check_reveals},
};
use identity::{Batch, Digest, Immediate, NetworkId, PublicKey, canonical};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, HashSet},
    hash::Hash,
    ops::Range,
    rc::Rc,
};

/// Statements whose signatures are checked in one batch. A larger batch saves little.
const STATEMENTS_PER_PIECE: usize = 256;
/// A window ends after this many commitments and reveals, which take about 8 MB.
const WINDOW_LEAVES: usize = 24_000;
const WINDOW_OUTCOMES: usize = 8_192;
/// The canonical bytes of the first parts stay for the digest, so most files are unpacked once.
const KEPT_BYTES: u64 = 8 << 20;

/// The whole parts of a receipt, in memory or in its file.
pub(crate) trait PartSource {
    /// The number of commitments and reveals in each part.
    fn leaves(&self) -> Vec<usize>;

    fn read(
        &self,
        range: Range<usize>,
        workers: &dyn Parallel,
    ) -> Result<Cow<'_, [Part]>, ReceiptError>;
}

impl PartSource for &[Part] {
    fn leaves(&self) -> Vec<usize> {
        let leaves = |Part { agreements, .. }: &Part| {
            let commits = agreements.commits.iter().map(|batch| batch.leaves.len());
            commits.chain(agreements.reveals.iter().map(|batch| batch.leaves.len())).sum::<usize>()
        };
        self.iter().map(leaves).collect()
    }

    fn read(
        &self,
        range: Range<usize>,
        _workers: &dyn Parallel,
    ) -> Result<Cow<'_, [Part]>, ReceiptError> {
        Ok(Cow::Borrowed(&self[range]))
    }
}

pub(super) struct Checked {
    /// Of the whole body.
    pub(super) digest: Digest,
    /// The tasks of all parts, or the first error.
    pub(super) settled: Result<BTreeMap<TaskIndex, SettledTask>, ReceiptError>,
}

/// Fails only if a part cannot be read. The caller has already checked the signed order, and that
/// every part names it.
pub(super) fn check(
    body: &Body,
    source: impl PartSource,
    facts: CheckedFacts<'_>,
    validators: &ProvenValidators,
    workers: &dyn Parallel,
) -> Result<Checked, ReceiptError> {
    let job = body.order.payload.id();
    let mut settled: Result<SettledTasks, ReceiptError> = Ok(SettledTasks::default());
    let mut parts_bytes = 0_u64;
    let mut kept: Vec<Vec<u8>> = Vec::new();
    let mut read_again = Vec::new();
    for window in windows(&source.leaves()) {
        let parts = source.read(window.clone(), workers)?;
        settled = settled.and_then(|mut settled| {
            for (height, task) in check_window(&parts, &job, facts.network, validators, workers)? {
                settled.add(&task, body.executors_of(&task, facts)?, height);
            }
            Ok(settled)
        });
        let encoded = workers.map(&parts[..], canonical::encode::<Part>);
        parts_bytes += encoded.iter().map(|part| part.len() as u64).sum::<u64>();
        if parts_bytes <= KEPT_BYTES {
            kept.extend(encoded);
        } else {
            read_again.push(window);
        }
    }
    let mut hasher = BodyHasher::new(body, parts_bytes);
    kept.into_iter().for_each(|part| hasher.add(&part));
    for window in read_again {
        let parts = source.read(window, workers)?;
        for part in workers.map(&parts[..], canonical::encode::<Part>) {
            hasher.add(&part);
        }
    }
    drop(source);
    Ok(Checked { digest: hasher.finish(body), settled: settled.and_then(SettledTasks::finish) })
}

pub(crate) fn outcome_digests(
    outcomes: &[Outcome],
    workers: &dyn Parallel,
) -> impl Iterator<Item = OutcomeDigest> {
    map_lazily(workers, outcomes, WINDOW_OUTCOMES, Outcome::digest)
}

fn windows(leaves: &[usize]) -> Vec<Range<usize>> {
    let mut windows = Vec::new();
    let mut start = 0;
    let mut sum = 0;
    for (end, count) in (1..).zip(leaves) {
        sum += *count;
        if sum >= WINDOW_LEAVES || end == leaves.len() {
            windows.push(start..end);
            start = end;
            sum = 0;
        }
    }
    windows
}

/// Node and owner of each replica.
type Executors = Rc<[(PublicKey, PublicKey)]>;

/// Tasks share their lists of executors for as long as the source of the parts needs memory.
#[derive(Default)]
struct SettledTasks {
    tasks: Vec<(TaskIndex, SettledTask, Executors)>,
    lists: BTreeSet<Executors>,
}

impl SettledTasks {
    fn add(&mut self, task: &Settled, executors: Vec<(PublicKey, PublicKey)>, height: Height) {
        let known = self.lists.get(executors.as_slice()).cloned();
        let shared = known.unwrap_or_else(|| executors.into());
        self.lists.insert(shared.clone());
        let Settled { task, outcome, decided, first, .. } = *task;
        let entry = SettledTask { outcome, executors: Vec::new(), height, decided, first };
        self.tasks.push((task, entry, shared));
    }

    fn finish(mut self) -> Result<BTreeMap<TaskIndex, SettledTask>, ReceiptError> {
        self.tasks.sort_unstable_by_key(|(task, ..)| *task);
        if let Some(pair) = self.tasks.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(ReceiptError::Coverage(pair[0].0));
        }
        let tasks = self.tasks.into_iter().map(|(task, entry, executors)| {
            (task, SettledTask { executors: executors.to_vec(), ..entry })
        });
        Ok(tasks.collect())
    }
}

enum Piece<'a> {
    Commits(&'a [&'a CommitBatch]),
    Reveals(&'a [&'a RevealBatch]),
    Final(&'a [Part]),
    Settle(&'a Part),
}

/// The tasks of some parts, each with the height of its block.
fn check_window(
    parts: &[Part],
    job: &JobId,
    network: NetworkId,
    validators: &ProvenValidators,
    workers: &dyn Parallel,
) -> Result<Vec<(Height, Settled)>, Error> {
    let commits = distinct(parts.iter().flat_map(|part| &part.agreements.commits));
    let reveals = distinct(parts.iter().flat_map(|part| &part.agreements.reveals));
    // The largest pieces start first, so that no thread is left with a large one at the end.
    let mut pieces: Vec<_> = commits.chunks(STATEMENTS_PER_PIECE).map(Piece::Commits).collect();
    pieces.extend(reveals.chunks(STATEMENTS_PER_PIECE).map(Piece::Reveals));
    pieces.extend(parts.chunks(STATEMENTS_PER_PIECE).map(Piece::Final));
    pieces.extend(parts.iter().map(Piece::Settle));
    let results = workers.map(&pieces, |piece| match piece {
        Piece::Commits(batches) => check_commits(batches, network).map(|()| None),
        Piece::Reveals(batches) => check_reveals(batches, network).map(|()| None),
        Piece::Final(parts) => check_final(parts, network, validators).map(|()| None),
        Piece::Settle(part) => {
            settle(part, job, network).map(|tasks| Some((part.header.height, tasks)))
        }
    });
    let mut settled = Vec::new();
    for result in results {
        if let Some((height, tasks)) = result? {
            settled.extend(tasks.into_iter().map(|task| (height, task)));
        }
    }
    Ok(settled)
}

/// The distinct batches, in the order of their first use.
fn distinct<'a, B: Eq + Hash>(batches: impl Iterator<Item = &'a B>) -> Vec<&'a B> {
    let mut seen = HashSet::new();
    batches.filter(|batch| seen.insert(*batch)).collect()
}

/// Checks that the block of each part is final.
fn check_final(
    parts: &[Part],
    network: NetworkId,
    validators: &ProvenValidators,
) -> Result<(), Error> {
    let of = |part: &Part| validators.of_header(&part.header, part.finality.certificate.epoch);
    let queue = |part: &Part, batch: &mut Batch| {
        part.finality.queue(&part.header, network, of(part)?, batch)
    };
    batch_check::check(parts, queue, |part| part.finality.check(&part.header, network, of(part)?))
}

/// Checks that a part's block includes its agreements, and checks the agreements except for their
/// batches.
fn settle(part: &Part, job: &JobId, network: NetworkId) -> Result<Vec<Settled>, Error> {
    let leaf = Tx::encode_agreements(&part.agreements);
    part.inclusion.check(&leaf, &part.header.tx_root)?;
    part.agreements.check_home_signature(network, &mut Immediate)?;
    part.agreements.settled(job)
}
