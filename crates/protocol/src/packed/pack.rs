//! Packs a receipt: leaves out every value that follows from the others.

use super::{
    CidIndex, JobIds, LONG_LISTS, Packed, PackedAgreed, PackedBatch, PackedCommitment,
    PackedOutcome, PackedPart, PackedReveal, PackedTask,
    computed::{Commitments, Computed, FirstValues, Opened, Openings},
};
use crate::{
    Agreed, Agreements, Attempt, Body, CommitBatch, Commitment, Commits, Job, JobId, JobTables,
    Outcome, Part, Receipt, Reveal, RevealBatch, Reveals, Seal, TaskIndex, TaskSpec, commitment_of,
    encoding::long_lists::{list_head, split_map},
    results::agreement::root_of,
};
use identity::{Digest, PublicKey, Signed, canonical};
use objects::Cid;
use serde::Serialize;
use std::collections::{BTreeMap, HashMap, VecDeque};

/// Appends the packed bytes of a receipt.
pub(crate) fn pack(Receipt { body, seal }: &Receipt, out: &mut Vec<u8>) {
    let mut index = PartIndex::default();
    body.parts.iter().for_each(|part| index.add(&part.agreements));
    let mut packer = Packer::new(index, body);
    body.parts.iter().for_each(|part| packer.add(part));
    packer.finish(body, seal.clone(), out);
}

/// The numbers of the batches of one part.
#[derive(Default)]
struct BatchNumbers {
    commits: Vec<u32>,
    reveals: Vec<u32>,
}

/// What a first pass over the parts collects.
#[derive(Default)]
pub(crate) struct PartIndex {
    commit_batches: BatchIndex,
    reveal_batches: BatchIndex,
    numbers: VecDeque<BatchNumbers>,
    commitments: Commitments,
    openings: Openings,
    sets: Vec<(TaskIndex, Vec<Attempt>)>,
}

impl PartIndex {
    pub(crate) fn add(&mut self, agreements: &Agreements) {
        let mut numbers = BatchNumbers::default();
        for batch in &agreements.commits {
            let (number, is_new) = self.commit_batches.add(batch);
            numbers.commits.push(number);
            if is_new {
                self.commitments.add(batch.statement.by, &batch.leaves);
            }
        }
        for batch in &agreements.reveals {
            let (number, is_new) = self.reveal_batches.add(batch);
            numbers.reveals.push(number);
            if is_new {
                let by = batch.statement.by;
                self.openings.entry(by).or_default().extend(batch.leaves.iter().map(|leaf| {
                    ((leaf.task, leaf.attempt), commitment_of(&by, &leaf.salt, &leaf.outcome))
                }));
            }
        }
        for agreed in &agreements.tasks {
            self.sets.extend(agreed.sets.iter().map(|set| (agreed.task, set.clone())));
        }
        self.numbers.push_back(numbers);
    }
}

/// The second pass, which must get the same parts in the same order.
pub(crate) struct Packer {
    order: Signed<Job>,
    computed: Computed,
    numbers: VecDeque<BatchNumbers>,
    parts: EncodedList,
    commits: EncodedList,
    reveals: EncodedList,
}

#[derive(Default)]
struct EncodedList {
    count: u32,
    bytes: Vec<u8>,
}

impl EncodedList {
    fn push(&mut self, item: &impl Serialize) {
        self.count += 1;
        self.bytes.extend(canonical::encode(item));
    }
}

impl Packer {
    /// Ignores the parts of `body`.
    pub(crate) fn new(index: PartIndex, body: &Body) -> Self {
        let ids = JobIds::new(&body.order.payload, &body.tables());
        let commitments = index.commitments.index();
        let sets = index.sets.into_iter();
        let sets = sets.flat_map(|(task, set)| commitments.set_entries(&ids, task, &set)).collect();
        drop(commitments);
        let outcomes = body.outcomes.iter().map(|outcome| (outcome.task, outcome.digest()));
        let computed = Computed {
            ids,
            outcomes: FirstValues::new(outcomes.collect()),
            opened: Opened::new(index.openings),
            sets: FirstValues::new(sets),
        };
        Self {
            order: body.order.clone(),
            computed,
            numbers: index.numbers,
            parts: EncodedList::default(),
            commits: EncodedList::default(),
            reveals: EncodedList::default(),
        }
    }

    pub(crate) fn add(&mut self, part: &Part) {
        let Agreements { order, additions, drawn, commits, reveals, tasks, home } =
            &part.agreements;
        let numbers = self.numbers.pop_front().expect("the first pass had this part");
        let computed = &self.computed;
        for (batch, number) in commits.iter().zip(&numbers.commits) {
            if *number == self.commits.count {
                self.commits.push(&pack_commits(batch, computed));
            }
        }
        for (batch, number) in reveals.iter().zip(&numbers.reveals) {
            if *number == self.reveals.count {
                self.reveals.push(&pack_reveals(batch, computed));
            }
        }
        let task = |agreed: &Agreed| {
            let outcome = unless_computed(agreed.outcome, computed.outcomes.get(agreed.task));
            let (sets, skipped) = (agreed.sets.clone(), agreed.skipped.clone());
            PackedAgreed(agreed.task, outcome, sets, skipped, agreed.decided)
        };
        self.parts.push(&PackedPart {
            firsts: pack_firsts(tasks),
            order: (*order != self.order).then(|| order.clone()),
            additions: unless_computed(
                additions.clone(),
                Some(computed.ids.additions_of(tasks.iter().map(|agreed| agreed.task))),
            ),
            drawn: *drawn,
            home: *home,
            commits: numbers.commits,
            reveals: numbers.reveals,
            tasks: tasks.iter().map(task).collect(),
            header: part.header.clone(),
            inclusion: part.inclusion.clone(),
            finality: part.finality.clone(),
        });
    }

    pub(crate) fn finish(self, body: &Body, seal: Signed<Seal>, out: &mut Vec<u8>) {
        let Computed { ids, outcomes, opened, sets } = self.computed;
        drop((outcomes, opened, sets));
        let tables = body.tables();
        let mut cids = CidTable::default();
        let tasks = body.table.rows().iter().map(|task| pack_task(task, &mut cids)).collect();
        let mut outcomes = EncodedList::default();
        for outcome in &body.outcomes {
            outcomes.push(&pack_outcome(outcome, &ids, body, &tables, &mut cids));
        }
        let frame = canonical::encode(&Packed {
            genesis: body.genesis.clone(),
            order: self.order,
            args: body.table.args.clone(),
            tasks,
            axes: body.table.axes().to_vec(),
            common: body.table.common().clone(),
            added: body.added.clone(),
            vouchers: body.vouchers.clone(),
            membership: body.membership.clone(),
            outcomes: Vec::new(),
            commits: Vec::new(),
            reveals: Vec::new(),
            parts: Vec::new(),
            unsettled: body.unsettled.clone(),
            dissent: body.dissent.clone(),
            ruled: body.ruled.clone(),
            verdicts: body.verdicts.clone(),
            hand_overs: body.hand_overs.clone(),
            key_changes: body.key_changes.clone(),
            unrecorded: body.unrecorded.clone(),
            contests: body.contests.clone(),
            colocated: body.colocated.clone(),
            seal,
            cids: cids.list,
        });
        let gaps = split_map(&frame, LONG_LISTS).expect("a packed receipt has these fields").gaps;
        for (gap, list) in gaps.iter().zip([self.parts, self.commits, self.reveals, outcomes]) {
            out.extend_from_slice(gap);
            out.extend(list_head(list.count as usize));
            out.extend(list.bytes);
        }
        out.extend_from_slice(gaps[LONG_LISTS.len()]);
    }
}

fn pack_commits(batch: &CommitBatch, computed: &Computed) -> PackedBatch<PackedCommitment> {
    let leaf = |leaf: &Commitment| {
        let opened = computed.opened.get(&batch.statement.by, (leaf.task, leaf.attempt));
        (leaf.task, leaf.attempt, unless_computed(leaf.hidden, opened))
    };
    let Commits { job: of, count, root } = batch.statement.payload;
    let job = computed.ids.of_tasks(batch.leaves.iter().map(|leaf| leaf.task));
    let leaves = batch.leaves.iter().map(leaf).collect();
    pack_batch((of, count, root), job, &batch.leaves, &batch.statement, leaves)
}

fn pack_reveals(batch: &RevealBatch, computed: &Computed) -> PackedBatch<PackedReveal> {
    let leaf = |leaf: &Reveal| {
        let outcome = unless_computed(leaf.outcome, computed.outcomes.get(leaf.task));
        let set = unless_computed(leaf.set, computed.sets.get((leaf.task, leaf.attempt)));
        (leaf.task, leaf.attempt, leaf.salt, outcome, set)
    };
    let Reveals { job: of, count, root } = batch.statement.payload;
    let job = computed.ids.of_tasks(batch.leaves.iter().map(|leaf| leaf.task));
    let leaves = batch.leaves.iter().map(leaf).collect();
    pack_batch((of, count, root), job, &batch.leaves, &batch.statement, leaves)
}

/// The executors that the home chose by score, each with the indexes of its tasks.
fn pack_firsts(tasks: &[Agreed]) -> Vec<(PublicKey, Vec<u32>)> {
    let mut firsts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (place, agreed) in (0..).zip(tasks) {
        if let Some(first) = agreed.first {
            firsts.entry(first).or_default().push(place);
        }
    }
    firsts.into_iter().collect()
}

/// The value to store: none if it is the one that the reader computes.
fn unless_computed<T: PartialEq>(value: T, computed: Option<T>) -> Option<T> {
    (computed.as_ref() != Some(&value)).then_some(value)
}

/// The CIDs that were used so far, with their indexes.
#[derive(Default)]
struct CidTable {
    list: Vec<Cid>,
    indexes: HashMap<Cid, CidIndex>,
}

impl CidTable {
    fn index_of(&mut self, cid: Cid) -> CidIndex {
        *self.indexes.entry(cid).or_insert_with(|| {
            self.list.push(cid);
            self.list.len() as CidIndex - 1
        })
    }
}

/// Numbers the distinct batches in the order of their first use.
#[derive(Default)]
struct BatchIndex(HashMap<Digest, u32>);

impl BatchIndex {
    /// The number of a batch, and whether it is new.
    fn add(&mut self, batch: &impl Serialize) -> (u32, bool) {
        let next = self.0.len() as u32;
        let number = *self.0.entry(Digest::plain(&canonical::encode(batch))).or_insert(next);
        (number, number == next)
    }
}

fn pack_task(task: &TaskSpec, cids: &mut CidTable) -> PackedTask {
    let inputs = task.inputs.iter();
    let inputs = inputs.map(|input| {
        let name = (input.name != task.name).then(|| input.name.clone());
        (name, cids.index_of(input.cid), input.size_bytes)
    });
    let inputs = inputs.collect();
    PackedTask(
        task.name.clone(),
        inputs,
        task.stdin.map(|cid| cids.index_of(cid)),
        task.params.clone(),
    )
}

fn pack_outcome(
    outcome: &Outcome,
    ids: &JobIds,
    body: &Body,
    tables: &JobTables<'_>,
    cids: &mut CidTable,
) -> PackedOutcome {
    let order = &body.order.payload;
    let task_name = tables.name(outcome.task);
    let outputs = outcome.outputs.iter();
    let outputs = outputs.map(|output| {
        let path =
            (Some(output.path.as_str()) != task_name.as_deref()).then(|| output.path.clone());
        (path, cids.index_of(output.cid), output.size_bytes)
    });
    let outputs = outputs.collect();
    let (stdout, stderr) = (cids.index_of(outcome.stdout), cids.index_of(outcome.stderr));
    PackedOutcome {
        job: unless_computed(outcome.job, Some(ids.of_task(outcome.task))),
        fingerprint: unless_computed(outcome.fingerprint, Some(order.fingerprint_for(&body.table))),
        content: (outcome.task, outcome.end, outcome.fuel, outputs, stdout, stderr),
        logs: outcome.logs.clone(),
    }
}

fn pack_batch<S, L: Serialize, P>(
    (of, count, root): (JobId, u32, Digest),
    job: JobId,
    leaves: &[L],
    statement: &Signed<S>,
    packed: Vec<P>,
) -> PackedBatch<P> {
    let count = unless_computed(count, u32::try_from(leaves.len()).ok());
    let root = unless_computed(root, Some(root_of(leaves)));
    PackedBatch(
        unless_computed(of, Some(job)),
        count,
        root,
        statement.by,
        statement.signature,
        packed,
    )
}
