//! A job whose results are to be witnessed, and the task tables that repeat it.

use super::{WitnessOptions, preconditions::may_read, wall_time::FUEL_PER_MS};
use crate::{
    Exit, Failure,
    job::{engine::EngineNeed, layout, linux, manifest::Manifest, order::Plan},
    machine,
    record::StepNotes,
    text,
    verify::{self, NetworkPins},
    whole_file,
};
use identity::{NetworkId, PublicKey, canonical};
use protocol::{
    Class, Common, Job, JobTables, Kind, Limits, NodeRequirements, PrivateTerms, Receipt,
    ReceiptError, Report, TaskIndex, TaskTable, Witnesses, Witnessing, limits,
    linux::{CPUS_VARIABLE, Lock},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The time that a slow core needs to start a task.
const TASK_MS: u64 = 10;
/// A lab runs tasks under gVisor, perhaps on a slower machine, and may first install their packages.
const LAB_SLOWDOWN: u64 = 4;
const INSTALLATION_MS: u64 = 300_000;

pub(super) struct OriginalJob {
    pub(super) receipt: Receipt,
    pub(super) report: Report,
    /// The fuel of each task whose result belongs to the directory.
    pub(super) fuel: BTreeMap<TaskIndex, u64>,
    /// Only Linux tasks have one.
    pub(super) lock: Option<Lock>,
    /// How long the job took. Linux tasks use no fuel, so their time cannot be estimated from it.
    pub(super) took_ms: u64,
}

impl OriginalJob {
    /// Reads all receipts with results of a directory. `main` is that of its own job.
    pub(super) fn read_all(
        dir: &Path,
        main: &Path,
        network: NetworkId,
        options: &WitnessOptions,
    ) -> Result<Vec<Self>, Failure> {
        let manifest = Manifest::read(dir)?.filter(|_| main.ends_with(layout::RECEIPT));
        let mut all = Vec::new();
        let mut known_tasks = 0;
        for known in manifest.iter().flat_map(|manifest| &manifest.known) {
            let path = layout::known_receipt(dir, &known.job);
            let mut original = Self::read(if path.exists() { &path } else { main }, dir, network)?;
            let tasks: BTreeSet<_> = known.tasks.iter().map(|(task, _)| task).collect();
            original
                .fuel
                .retain(|task, _| tasks.contains(&original.report.segments.task_of(*task)));
            known_tasks += known.tasks.len();
            all.push(original);
        }
        if all.is_empty() || manifest.is_some_and(|manifest| known_tasks < manifest.tasks) {
            all.push(Self::read(main, dir, network)?);
        }
        if let Some(tasks) = &options.tasks {
            for Self { report, fuel, .. } in &mut all {
                fuel.retain(|task, _| {
                    tasks.contains(&(report.job, report.segments.task_of(*task)))
                });
            }
        }
        all.retain(|original| !original.fuel.is_empty());
        if all.is_empty() {
            return Err(Failure::usage("no task has a result that could be witnessed")
                .next("see why with: polity job explain"));
        }
        Ok(all)
    }

    /// Linux tasks may be from any network, because their keys omit it.
    fn read(path: &Path, dir: &Path, network: NetworkId) -> Result<Self, Failure> {
        let bytes = whole_file::read_bounded(path, limits::RECEIPT_BYTES as u64);
        let bytes = bytes.map_err(|error| Failure::file(path, &error))?;
        let verified = verify::verify_receipt(&bytes, &NetworkPins::default());
        let (receipt, report, _) = verified.map_err(|error| {
            Failure::new(Exit::Unverified, format!("{}: {error}", text::path(path)))
                .next("name the results of a script, program or model that ran in your network")
        })?;
        let (body, job) = (&receipt.body, &receipt.body.order.payload);
        if report.network != network && job.kind != Kind::Linux {
            let [own, found] = [network, report.network].map(text::short_id);
            let path = text::path(path);
            let message =
                format!("{path} is from network …{found}, but your node is in network …{own}");
            return Err(Failure::new(Exit::Unverified, message)
                .next("run the steps again with this node, so that its network can witness them"));
        }
        let lock = (job.kind == Kind::Linux).then(|| linux::lock_in(dir, job)).transpose()?;
        let signed_ms = body.parts.iter().map(|part| part.header.time.since_ms(job.issued)).max();
        let took_ms = signed_ms.unwrap_or(0).max(StepNotes::trial_ms_in(dir));
        let fuel = body.all_outcomes().map(|outcome| (outcome.task, outcome.fuel)).collect();
        Ok(Self { receipt, report, fuel, lock, took_ms })
    }

    /// Whether labs repeat these jobs, instead of witnesses.
    pub(super) fn are_for_labs(all: &[Self]) -> bool {
        all.iter().any(Self::is_linux)
    }

    pub(super) fn is_linux(&self) -> bool {
        self.lock.is_some()
    }

    /// Who has computed the tasks of each job.
    pub(super) fn count_witnesses(
        all: &[Self],
        witnesses: &Witnesses,
        network: NetworkId,
    ) -> Result<Vec<Witnessing>, ReceiptError> {
        let checked = match Self::are_for_labs(all) {
            true => witnesses.verify_labs(network)?,
            false => witnesses.verify(network)?,
        };
        let states = all.iter().map(|Self { receipt, report, fuel, .. }| {
            Witnessing::of(receipt, report, &checked, |task| fuel.contains_key(&task))
        });
        states.collect()
    }

    pub(super) fn job(&self) -> &Job {
        &self.receipt.body.order.payload
    }

    /// The requirements that bind witnesses: the cores that a Linux task sees, and those that guard
    /// data that is not public.
    pub(super) fn needs(&self) -> NodeRequirements {
        let needs = &self.job().terms.needs;
        let mut variables = self.receipt.body.table.common().env.iter();
        let cpus = match variables.find(|(name, _)| name == CPUS_VARIABLE) {
            Some((_, cpus)) if self.is_linux() => cpus.parse().unwrap_or(0),
            _ => 0,
        };
        match needs.class {
            Class::Public => NodeRequirements { cpus, ..NodeRequirements::default() },
            _ => NodeRequirements { cpus, gpus: 0, disk_bytes: 0, ..needs.clone() },
        }
    }

    /// The plan that repeats the tasks of a table.
    pub(super) fn plan_for(&self, table: TaskTable) -> Result<Plan, Failure> {
        let (job, first) = (self.job(), &self.receipt.body.table);
        let salt = machine::nonce()?;
        let terms = first.private().map(|terms| PrivateTerms { salt, ..terms.clone() });
        let mut limits = job.limits;
        if self.is_linux() {
            // The memory limit is not part of the task's key, and a lab refuses a limit above its share.
            limits.memory_bytes = Limits::UNLIMITED.memory_bytes;
        }
        let (program, seed) = (job.program_for(first), job.seed_for(first));
        let plan =
            Plan::of_any_table(program, table.with_private(terms), limits, seed, job.has_box_2())?;
        Ok(match self.lock.clone() {
            None => plan,
            lock => Plan { lock, engine: EngineNeed::AsBefore(job.engine), ..plan },
        })
    }

    /// The time after which a witness of tasks with this fuel is late.
    pub(super) fn expected_ms(&self, fuel: &[u64]) -> u64 {
        if self.is_linux() {
            return self.took_ms.saturating_mul(LAB_SLOWDOWN).saturating_add(INSTALLATION_MS);
        }
        fuel.iter().map(|fuel| TASK_MS + fuel / FUEL_PER_MS).fold(0, u64::saturating_add)
    }

    pub(super) fn is_open_to(&self, owner: &PublicKey) -> bool {
        may_read(self.job(), &self.report.submitter, owner)
    }
}

/// Puts tasks into as few tables as keep their keys. Each table comes with its tasks.
pub(super) fn tables_for(
    tables: &JobTables<'_>,
    tasks: &[TaskIndex],
) -> Vec<(TaskTable, Vec<TaskIndex>)> {
    // The additions to a standing order mostly differ only in their rows.
    let mut groups = BTreeMap::new();
    let found: Vec<_> =
        tasks.iter().filter_map(|task| Some((tables.find(*task)?, *task))).collect();
    // The segments of a task share its name. With few tasks, each gets a table with that name filled
    // into the arguments, so that its segments run side by side.
    let is_by_task = tables.tables().next().is_some_and(|signed| {
        signed.has_checkpoints()
            && signed.args.iter().any(|arg| arg.contains("{}"))
            && signed.len() * signed.len() < tasks.len()
    });
    for part in
        found.chunk_by(|((one, _), _), ((next, _), _)| !is_by_task && std::ptr::eq(*one, *next))
    {
        let ((table, index), _) = part[0];
        let mut common = Common { cover: None, ..table.common().clone() };
        let mut args = table.args.clone();
        if is_by_task && let Some(task) = table.task_of(index) {
            args = table.args_of(&task);
            common.literal_args = (0..args.len() as u32).collect();
        }
        let frame = TaskTable::of(args, Vec::new()).with_common(common);
        let (_, rows) = groups.entry(frame.cid()).or_insert((frame, Vec::new()));
        let indexes: Vec<_> = part.iter().map(|((_, index), _)| index.0 as usize).collect();
        let selected = table.only(&indexes);
        rows.extend(selected.rows().iter().cloned().zip(part.iter().map(|(_, task)| *task)));
    }
    let mut all = Vec::new();
    for (frame, mut rows) in groups.into_values() {
        // Names must differ within a table. A program sees them only in its arguments.
        if tables.tables().len() > 1 && !frame.args.iter().any(|arg| arg.contains("{}")) {
            rows.iter_mut().for_each(|(row, task)| row.name = task.to_string());
        }
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            // The length of the list takes up to 8 more bytes.
            let mut size_bytes = canonical::encode(&frame).len() + 8;
            let mut names = BTreeSet::new();
            let fitting = std::iter::from_fn(|| {
                rows.next_if(|(row, _)| {
                    size_bytes += canonical::encode(row).len();
                    (names.is_empty() || size_bytes <= limits::TABLE_BYTES)
                        && names.insert(row.name.clone())
                })
            });
            let (specs, tasks): (Vec<_>, Vec<_>) = fitting.unzip();
            all.push((
                TaskTable::of(frame.args.clone(), specs).with_common(frame.common().clone()),
                tasks,
            ));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::Digest;
    use protocol::TaskSpec;

    fn addition(arg: &str, value: String) -> TaskTable {
        let params = vec![("x".into(), value)];
        let row = TaskSpec { name: "call".into(), inputs: Vec::new(), stdin: None, params };
        TaskTable::of(vec![arg.into()], vec![row])
    }

    /// Checks that every task keeps what its program sees, and returns the number of tables.
    fn repeat(added: &[TaskTable]) -> usize {
        let tables = JobTables::new(&added[0], &added[1..]);
        let repeated = tables_for(&tables, &tables.tasks().collect::<Vec<_>>());
        let seed = Digest::default();
        for (table, tasks) in &repeated {
            TaskTable::decode(&canonical::encode(table)).unwrap();
            for (spec, task) in table.tasks().zip(tasks) {
                let before = &added[task.0 as usize];
                assert_eq!(table.seed_of(&seed, &spec), before.seed_of(&seed, &before.rows()[0]));
            }
        }
        assert_eq!(repeated.iter().map(|(table, _)| table.len()).sum::<usize>(), added.len());
        repeated.len()
    }

    #[test]
    fn the_segments_of_a_task_are_repeated_in_one_job() {
        for arg in ["a", "{}"] {
            let signed = addition(arg, "1".into()).with_checkpoints();
            let segment = |state: u8| {
                let cid = objects::Cid::of(objects::Codec::Raw, &[state]);
                signed.segment(
                    TaskIndex(0),
                    &[protocol::Output { path: "a".into(), cid, size_bytes: 1 }],
                )
            };
            assert_eq!(repeat(&[signed.clone(), segment(1), segment(2)]), 1);
        }
    }

    #[test]
    fn additions_share_a_table_as_far_as_arguments_names_and_size_allow() {
        assert_eq!(repeat(&["a", "{x}", "a"].map(|arg| addition(arg, "1".into()))), 2);
        assert_eq!(repeat(&["1", "2"].map(|value| addition("{}", value.into()))), 2);
        assert_eq!(repeat(&vec![addition("a", "x".repeat(60_000)); 80]), 2);
    }
}
