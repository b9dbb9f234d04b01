//! Unpacks a receipt: computes the values that its file leaves out. Every receipt has exactly one
//! file: one that stores a computable value, or uses another order, is refused.

use super::{
    CidIndex, JobIds, LONG_LISTS, Packed, PackedAgreed, PackedBatch, PackedCommitment, PackedFile,
    PackedOutcome, PackedPart, PackedReveal, PackedTask,
    computed::{Commitments, Computed, FirstValues, Opened, Openings},
};
use crate::{
    Agreed, Agreements, Body, CommitBatch, Commitment, Commits, Error, Input, Job, JobId,
    JobTables, Outcome, OutcomeDigest, Output, Part, Receipt, ReceiptError, Reveal, RevealBatch,
    Reveals, TaskIndex, TaskSpec, TaskTable, commitment_of,
    encoding::long_lists::{list_head, list_items, split_map},
    port::{Parallel, map_lazily},
    receipts::parallel_check::{PartSource, outcome_digests},
    results::agreement::root_of,
};
use identity::{Digest, PublicKey, Signed, canonical};
use objects::Cid;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, HashSet},
    hash::Hash,
    ops::Range,
};

/// How often a stored leaf may be referred to, on average. Without this bound, a small file could
/// expand to more than fits into memory.
const REPEATS: usize = 16;
/// Repeated leaves that are allowed in every file, whatever its size.
const FREE_LEAVES: usize = 65_536;
/// Batches, and parts, that are decoded at a time while the tables are built.
const BATCH_WINDOW: usize = 1_024;
const PART_WINDOW: usize = 32;

/// Why a file is refused that refers to an item which it does not contain.
const MISSING_ITEM: ReceiptError =
    ReceiptError::Damaged("it refers to something that it does not hold");
/// Why a file is refused that could be read, but is not the canonical file of its receipt.
const NOT_CANONICAL: ReceiptError = ReceiptError::Damaged("it is not in canonical form");

type Unpacked<T> = Result<T, ReceiptError>;

/// The parts and batches of a file, still encoded.
pub(crate) struct EncodedParts<'a> {
    parts: Vec<&'a [u8]>,
    commits: Vec<&'a [u8]>,
    reveals: Vec<&'a [u8]>,
}

/// Unpacks the parts of a file on demand.
pub(crate) struct PartReader<'a> {
    encoded: EncodedParts<'a>,
    order: Signed<Job>,
    computed: Computed,
    /// The number of leaves in the batches of each part.
    leaves: Vec<usize>,
}

/// Restores a receipt with all its values.
pub(crate) fn unpack(content: &[u8], workers: &dyn Parallel) -> Unpacked<Receipt> {
    let (mut receipt, reader) = unpack_abridged(content, workers)?;
    receipt.body.parts = reader.read(0..reader.leaves.len(), workers)?.into_owned();
    Ok(receipt)
}

/// Restores a receipt with abridged parts. The file is known to be canonical only after the reader
/// has unpacked every part.
pub(crate) fn unpack_abridged<'a>(
    content: &'a [u8],
    workers: &dyn Parallel,
) -> Unpacked<(Receipt, PartReader<'a>)> {
    let (mut receipt, encoded) = unpack_without_parts(content)?;
    let body = &receipt.body;
    // Equal batches are packed to equal bytes.
    all_differ(&encoded.commits)?;
    all_differ(&encoded.reveals)?;
    let ids = JobIds::new(&body.order.payload, &body.tables());
    let tasks = body.outcomes.iter().map(|outcome| outcome.task);
    let outcomes = FirstValues::new(tasks.zip(outcome_digests(&body.outcomes, workers)).collect());
    let (opened, mut reveals) = read_reveals(&encoded.reveals, &outcomes, workers)?;
    let (commitments, mut commits) = read_commits(&encoded.commits, &opened, workers)?;
    let commitments = commitments.index();
    let contested: BTreeSet<_> = body.contests.iter().map(|contest| contest.task).collect();
    let read_part = |bytes: &&[u8]| {
        let packed: PackedPart = decode(bytes)?;
        let mut sets = Vec::new();
        for PackedAgreed(task, _, shown, ..) in &packed.tasks {
            sets.extend(shown.iter().flat_map(|set| commitments.set_entries(&ids, *task, set)));
        }
        let mut part = unpack_part(&packed, &body.order, &ids, &outcomes)?;
        part.abridge(&contested);
        Unpacked::Ok((part, sets, packed.commits, packed.reveals))
    };
    let mut parts = Vec::new();
    let mut sets = Vec::new();
    let mut leaves = Vec::new();
    for read in map_lazily(workers, &encoded.parts, PART_WINDOW, read_part) {
        let (part, own_sets, own_commits, own_reveals) = read?;
        leaves.push(commits.record(&own_commits)?.saturating_add(reveals.record(&own_reveals)?));
        sets.extend(own_sets);
        parts.push(part);
    }
    drop(commitments);
    let once = commits.finish()? + reveals.finish()?;
    let repeated = leaves.iter().copied().fold(0, usize::saturating_add);
    if repeated > once.saturating_mul(REPEATS).saturating_add(FREE_LEAVES) {
        return Err(ReceiptError::Damaged("it repeats itself too often"));
    }
    let computed = Computed { ids, outcomes, opened, sets: FirstValues::new(sets) };
    let reader = PartReader { encoded, order: body.order.clone(), computed, leaves };
    receipt.body.parts = parts;
    Ok((receipt, reader))
}

pub(crate) fn unpack_without_parts(content: &[u8]) -> Unpacked<(Receipt, EncodedParts<'_>)> {
    let split = split_map(content, LONG_LISTS).ok_or(NOT_CANONICAL)?;
    let frame: Vec<u8> = split.gaps.join(list_head(0).as_slice());
    let packed: Packed = decode(&frame)?;
    drop(frame);
    let [Some(parts), Some(commits), Some(reveals), Some(outcomes)] = split.values.map(list_items)
    else {
        return Err(NOT_CANONICAL);
    };
    let mut cids = CidReader::of(&packed.cids)?;
    let tasks = packed.tasks.into_iter().map(|task| unpack_task(task, &mut cids));
    let table = TaskTable::grid(packed.args, tasks.collect::<Unpacked<_>>()?, packed.axes)
        .with_common(packed.common);
    let tables = JobTables::new(&table, &packed.added);
    let order = &packed.order.payload;
    let ids = JobIds::new(order, &tables);
    let outcomes = collect_exactly(
        outcomes
            .into_iter()
            .map(|bytes| unpack_outcome(decode(bytes)?, &ids, order, &tables, &mut cids)),
    )?;
    cids.finish()?;
    let body = Body {
        parts: Vec::new(),
        genesis: packed.genesis,
        table,
        added: packed.added,
        vouchers: packed.vouchers,
        outcomes,
        unsettled: packed.unsettled,
        dissent: packed.dissent,
        ruled: packed.ruled,
        verdicts: packed.verdicts,
        hand_overs: packed.hand_overs,
        key_changes: packed.key_changes,
        unrecorded: packed.unrecorded,
        contests: packed.contests,
        colocated: packed.colocated,
        order: packed.order,
        membership: packed.membership,
    };
    Ok((Receipt { body, seal: packed.seal }, EncodedParts { parts, commits, reveals }))
}

impl PartSource for PartReader<'_> {
    fn leaves(&self) -> Vec<usize> {
        self.leaves.clone()
    }

    fn read(&self, range: Range<usize>, workers: &dyn Parallel) -> Unpacked<Cow<'_, [Part]>> {
        let Self { encoded, order, computed, .. } = self;
        let commits = |at: &u32| unpack_commits(&parse(encoded.commits[*at as usize])?, computed);
        let reveals = |at: &u32| unpack_reveals(&parse(encoded.reveals[*at as usize])?, computed);
        let parts = workers.map(&encoded.parts[range], |bytes| {
            let packed: PackedPart = parse(bytes)?;
            let mut part = unpack_part(&packed, order, &computed.ids, &computed.outcomes)?;
            part.agreements.commits = collect_exactly(packed.commits.iter().map(commits))?;
            part.agreements.reveals = collect_exactly(packed.reveals.iter().map(reveals))?;
            Unpacked::Ok(part)
        });
        collect_exactly(parts.into_iter()).map(Cow::Owned)
    }
}

fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Unpacked<T> {
    Ok(canonical::decode(bytes, bytes.len()).map_err(Error::from)?)
}

/// For bytes that [`decode`] has accepted.
fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Unpacked<T> {
    Ok(canonical::parse(bytes, bytes.len()).map_err(Error::from)?)
}

/// `collect` would leave room for four items in a list of one.
fn collect_exactly<T>(items: impl ExactSizeIterator<Item = Unpacked<T>>) -> Unpacked<Vec<T>> {
    let mut list = Vec::with_capacity(items.len().min(crate::limits::TASKS as usize));
    for item in items {
        list.push(item?);
    }
    Ok(list)
}

fn read_reveals(
    batches: &[&[u8]],
    outcomes: &FirstValues<TaskIndex, OutcomeDigest>,
    workers: &dyn Parallel,
) -> Unpacked<(Opened, BatchUses)> {
    let read_batch = |bytes: &&[u8]| {
        let PackedBatch(.., by, _, leaves) = decode::<PackedBatch<PackedReveal>>(bytes)?;
        let open = |(task, attempt, salt, outcome, _): PackedReveal| {
            let outcome = stored_or_computed(outcome, outcomes.get(task))?;
            Unpacked::Ok(((task, attempt), commitment_of(&by, &salt, &outcome)))
        };
        Unpacked::Ok((by, collect_exactly(leaves.into_iter().map(open))?))
    };
    let mut openings = Openings::new();
    let mut uses = BatchUses::default();
    for batch in map_lazily(workers, batches, BATCH_WINDOW, read_batch) {
        let (by, leaves) = batch?;
        uses.leaves.push(leaves.len());
        openings.entry(by).or_default().extend(leaves);
    }
    Ok((Opened::new(openings), uses))
}

fn read_commits(
    batches: &[&[u8]],
    opened: &Opened,
    workers: &dyn Parallel,
) -> Unpacked<(Commitments, BatchUses)> {
    let read_batch = |bytes: &&[u8]| {
        let PackedBatch(.., by, _, leaves) = decode::<PackedBatch<PackedCommitment>>(bytes)?;
        Unpacked::Ok((by, unpack_commitments(&by, &leaves, opened)?))
    };
    let mut commitments = Commitments::default();
    let mut uses = BatchUses::default();
    for batch in map_lazily(workers, batches, BATCH_WINDOW, read_batch) {
        let (by, leaves) = batch?;
        uses.leaves.push(leaves.len());
        commitments.add(by, &leaves);
    }
    Ok((commitments, uses))
}

/// Checks that batches are in the order of their first use, and that all are used.
#[derive(Default)]
struct BatchUses {
    /// The number of leaves in each batch.
    leaves: Vec<usize>,
    uses: FirstUses,
}

impl BatchUses {
    /// Returns the number of leaves in these batches.
    fn record(&mut self, numbers: &[u32]) -> Unpacked<usize> {
        numbers.iter().try_fold(0_usize, |sum, at| {
            self.uses.record(*at)?;
            Ok(sum.saturating_add(*self.leaves.get(*at as usize).ok_or(MISSING_ITEM)?))
        })
    }

    /// Returns the number of leaves in all batches.
    fn finish(self) -> Unpacked<usize> {
        self.uses.finish(self.leaves.len())?;
        Ok(self.leaves.iter().sum())
    }
}

/// The stored value, or the computed one if none is stored. A stored value that equals the computed
/// one is refused.
fn stored_or_computed<T: PartialEq>(stored: Option<T>, computed: Option<T>) -> Unpacked<T> {
    match (stored, computed) {
        (Some(stored), Some(computed)) if stored == computed => Err(NOT_CANONICAL),
        (Some(one), _) | (None, Some(one)) => Ok(one),
        (None, None) => Err(MISSING_ITEM),
    }
}

fn all_differ<T: Eq + Hash>(items: &[T]) -> Unpacked<()> {
    let mut seen = HashSet::new();
    if items.iter().all(|item| seen.insert(item)) { Ok(()) } else { Err(NOT_CANONICAL) }
}

/// Checks that the items of a list are used in order: each item for the first time after the one
/// before it.
#[derive(Default)]
struct FirstUses {
    next: u32,
}

impl FirstUses {
    fn record(&mut self, at: u32) -> Unpacked<()> {
        if at > self.next {
            return Err(NOT_CANONICAL);
        }
        self.next = self.next.max(at.saturating_add(1));
        Ok(())
    }

    /// Checks that every item of the list was used, and no index past its end.
    fn finish(self, count: usize) -> Unpacked<()> {
        match (self.next as usize).cmp(&count) {
            std::cmp::Ordering::Less => Err(NOT_CANONICAL),
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => Err(MISSING_ITEM),
        }
    }
}

/// The CIDs of the file. Looking them up checks that they are in the order of their first use.
struct CidReader<'a> {
    cids: &'a [Cid],
    uses: FirstUses,
}

impl<'a> CidReader<'a> {
    fn of(cids: &'a [Cid]) -> Unpacked<Self> {
        all_differ(cids)?;
        Ok(Self { cids, uses: FirstUses::default() })
    }

    fn at(&mut self, at: CidIndex) -> Unpacked<Cid> {
        self.uses.record(at)?;
        self.cids.get(at as usize).copied().ok_or(MISSING_ITEM)
    }

    fn finish(self) -> Unpacked<()> {
        self.uses.finish(self.cids.len())
    }
}

fn unpack_task(task: PackedTask, cids: &mut CidReader<'_>) -> Unpacked<TaskSpec> {
    let PackedTask(name, inputs, stdin, params) = task;
    let unpack = |(own, at, size_bytes): PackedFile| {
        let cid = cids.at(at)?;
        Ok(Input { name: stored_or_computed(own, Some(name.clone()))?, cid, size_bytes })
    };
    let inputs = inputs.into_iter().map(unpack).collect::<Unpacked<_>>()?;
    let stdin = stdin.map(|at| cids.at(at)).transpose()?;
    Ok(TaskSpec { name, inputs, stdin, params })
}

fn unpack_outcome(
    outcome: PackedOutcome,
    ids: &JobIds,
    order: &Job,
    tables: &JobTables<'_>,
    cids: &mut CidReader<'_>,
) -> Unpacked<Outcome> {
    let PackedOutcome { job, fingerprint, content, logs } = outcome;
    let default_fingerprint =
        tables.tables().next().map_or(order.engine, |table| order.fingerprint_for(table));
    let (task, end, fuel, outputs, stdout, stderr) = content;
    let task_name = if outputs.is_empty() { None } else { tables.name(task) };
    let unpack = |(path, at, size_bytes): PackedFile| {
        let cid = cids.at(at)?;
        Ok(Output {
            path: stored_or_computed(path, task_name.clone().map(Cow::into_owned))?,
            cid,
            size_bytes,
        })
    };
    Ok(Outcome {
        job: stored_or_computed(job, Some(ids.of_task(task)))?,
        task,
        end,
        fuel,
        fingerprint: stored_or_computed(fingerprint, Some(default_fingerprint))?,
        outputs: collect_exactly(outputs.into_iter().map(unpack))?,
        stdout: cids.at(stdout)?,
        stderr: cids.at(stderr)?,
        logs,
    })
}

fn unpack_commitments(
    by: &PublicKey,
    leaves: &[PackedCommitment],
    opened: &Opened,
) -> Unpacked<Vec<Commitment>> {
    collect_exactly(leaves.iter().map(|&(task, attempt, stored)| {
        let hidden = stored_or_computed(stored, opened.get(by, (task, attempt)))?;
        Ok(Commitment { task, attempt, hidden })
    }))
}

fn unpack_commits(
    batch: &PackedBatch<PackedCommitment>,
    computed: &Computed,
) -> Unpacked<CommitBatch> {
    let PackedBatch(of, count, root, by, signature, leaves) = batch;
    let leaves = unpack_commitments(by, leaves, &computed.opened)?;
    let job = computed.ids.of_tasks(leaves.iter().map(|leaf| leaf.task));
    let (job, count, root) = statement((*of, *count, *root), job, &leaves)?;
    let payload = Commits { job, count, root };
    Ok(CommitBatch { statement: Signed { payload, by: *by, signature: *signature }, leaves })
}

fn unpack_reveals(batch: &PackedBatch<PackedReveal>, computed: &Computed) -> Unpacked<RevealBatch> {
    let PackedBatch(of, count, root, by, signature, leaves) = batch;
    let leaves = collect_exactly(leaves.iter().map(|&(task, attempt, salt, outcome, set)| {
        let outcome = stored_or_computed(outcome, computed.outcomes.get(task))?;
        let set = stored_or_computed(set, computed.sets.get((task, attempt)))?;
        Ok(Reveal { task, attempt, set, outcome, salt })
    }))?;
    let job = computed.ids.of_tasks(leaves.iter().map(|leaf: &Reveal| leaf.task));
    let (job, count, root) = statement((*of, *count, *root), job, &leaves)?;
    let payload = Reveals { job, count, root };
    Ok(RevealBatch { statement: Signed { payload, by: *by, signature: *signature }, leaves })
}

/// Job, leaf count and root of the signed statement over these leaves.
fn statement<L: Serialize>(
    (of, count, root): (Option<JobId>, Option<u32>, Option<Digest>),
    job: JobId,
    leaves: &[L],
) -> Unpacked<(JobId, u32, Digest)> {
    let count = stored_or_computed(count, u32::try_from(leaves.len()).ok())?;
    Ok((
        stored_or_computed(of, Some(job))?,
        count,
        stored_or_computed(root, Some(root_of(leaves)))?,
    ))
}

/// A part without its batches.
fn unpack_part(
    part: &PackedPart,
    order: &Signed<Job>,
    ids: &JobIds,
    outcomes: &FirstValues<TaskIndex, OutcomeDigest>,
) -> Unpacked<Part> {
    let firsts = unpack_firsts(&part.firsts, part.tasks.len())?;
    let unpack =
        |(at, PackedAgreed(task, outcome, sets, skipped, decided)): (u32, &PackedAgreed)| {
            let outcome = stored_or_computed(*outcome, outcomes.get(*task))?;
            let (sets, skipped) = (sets.clone(), skipped.clone());
            let first = firsts.get(&at).copied();
            Ok(Agreed { task: *task, outcome, sets, skipped, decided: *decided, first })
        };
    let agreements = Agreements {
        order: stored_or_computed(part.order.clone(), Some(order.clone()))?,
        additions: stored_or_computed(
            part.additions.clone(),
            Some(ids.additions_of(part.tasks.iter().map(|PackedAgreed(task, ..)| *task))),
        )?,
        drawn: part.drawn,
        commits: Vec::new(),
        reveals: Vec::new(),
        tasks: (0..).zip(&part.tasks).map(unpack).collect::<Unpacked<_>>()?,
        home: part.home,
    };
    Ok(Part {
        agreements,
        header: part.header.clone(),
        inclusion: part.inclusion.clone(),
        finality: part.finality.clone(),
    })
}

/// The executor that the home chose by score, by the index of the task.
fn unpack_firsts(
    firsts: &[(PublicKey, Vec<u32>)],
    tasks: usize,
) -> Unpacked<BTreeMap<u32, PublicKey>> {
    if firsts.windows(2).any(|pair| pair[0].0 >= pair[1].0) {
        return Err(NOT_CANONICAL);
    }
    let mut of_task = BTreeMap::new();
    for (node, indexes) in firsts {
        if indexes.is_empty() || indexes.windows(2).any(|pair| pair[0] >= pair[1]) {
            return Err(NOT_CANONICAL);
        }
        for index in indexes {
            if *index as usize >= tasks {
                return Err(MISSING_ITEM);
            }
            if of_task.insert(*index, *node).is_some() {
                return Err(NOT_CANONICAL);
            }
        }
    }
    Ok(of_task)
}
