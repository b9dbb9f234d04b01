//! The jobs of one run: a job, and the later ones that ran its failed tasks again.

use super::{
    known::{self, KnownReceipt, KnownResults},
    reruns::Reruns,
};
use crate::{
    data::DataDir,
    failure::Failure,
    job::{follow::Observer, segments},
    text,
    verify::{NetworkPins, single_owner},
};
use api::NodeApi;
use bytes::Bytes;
use protocol::{Checkpoints, Genesis, Job, JobId, Receipt, Report, TaskIndex, TaskSpec, TaskTable};
use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
};

/// The maximum number of jobs of one run.
const JOBS: usize = 64;

/// A job with its verified receipt.
struct PastJob {
    job: JobId,
    bytes: Bytes,
    receipt: Receipt,
    report: Report,
}

/// The jobs of a run.
pub struct RunHistory {
    /// The latest first. Each has the failed tasks of the next one.
    jobs: Vec<PastJob>,
    /// All tasks, if the original job lacks those with known results.
    whole: Option<TaskTable>,
    /// The jobs with those results, by index in `whole`. Their positions follow those of `jobs`.
    known: Vec<(PastJob, Vec<(usize, TaskIndex)>)>,
}

/// How a task ended in the latest job that ran it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastEnd {
    /// It succeeded in the job with this position in the history.
    Successful(usize, TaskIndex),
    /// Its program failed.
    Failed,
    NotAgreed,
}

impl PastJob {
    /// Fetches the receipt and verifies it, because it decides which tasks run again.
    async fn load(node: &impl NodeApi, job: JobId, genesis: &Genesis) -> Result<Self, Failure> {
        let bytes = node.receipt(job).await?;
        let pins = NetworkPins::one(genesis.network(), "data directory");
        let held = bytes.clone();
        let verify = move || known::verify_abridged_of(&held, &job, &pins);
        let verified = tokio::task::spawn_blocking(verify).await.map_err(Failure::internal)?;
        let (receipt, report) = verified.map_err(|failure| {
            let short = text::short_id(job);
            Failure::new(failure.exit, format!("the receipt of job …{short}: {}", failure.message))
        })?;
        Ok(Self { job, bytes, receipt, report })
    }

    fn order(&self) -> &Job {
        &self.receipt.body.order.payload
    }

    fn table(&self) -> &TaskTable {
        &self.receipt.body.table
    }

    /// Whether all tasks of this job are also tasks of `whole`, from whatever checkpoint.
    fn is_part_of(&self, whole: &Self) -> bool {
        let one = self.order();
        let other = whole.order();
        let by_name: HashMap<_, _> =
            (0..whole.table().len()).filter_map(|at| Some((whole.table().name(at)?, at))).collect();
        let is_same_command = (one.program, one.seed) == (other.program, other.seed)
            && self.table().args == whole.table().args
            && self.table().common().inputs == whole.table().common().inputs;
        // A standing order has no table of its own.
        !self.table().is_empty()
            && is_same_command
            && self.table().task_rows().all(|spec| {
                let at = by_name.get(spec.name.as_str()).copied();
                at.and_then(|at| whole.table().row_of(at)).map(without_state)
                    == Some(without_state(spec))
            })
    }
}

fn not_used(job: JobId, failure: &Failure) -> String {
    format!("the results of the earlier job …{} are not used: {failure}", text::short_id(job))
}

fn without_state(spec: Cow<'_, TaskSpec>) -> TaskSpec {
    let mut spec = spec.into_owned();
    spec.inputs.retain(|input| Checkpoints::state_path(&input.name).is_none());
    spec
}

impl RunHistory {
    /// Only this job.
    pub async fn of_job(
        node: &impl NodeApi,
        job: JobId,
        genesis: &Genesis,
    ) -> Result<Self, Failure> {
        let jobs = vec![PastJob::load(node, job, genesis).await?];
        Ok(Self { jobs, whole: None, known: Vec::new() })
    }

    /// This job, and the earlier ones whose failed tasks it has. A message names an earlier job
    /// whose receipt cannot be used.
    pub async fn of_run(
        node: &impl NodeApi,
        job: JobId,
        genesis: &Genesis,
        data: &DataDir,
        observer: &mut dyn Observer,
    ) -> Result<Self, Failure> {
        let reruns = Reruns::of(data);
        let mut history = Self::of_job(node, job, genesis).await?;
        while history.jobs.len() < JOBS {
            let Some(original) = reruns.original(&history.original().job) else { break };
            match PastJob::load(node, original, genesis).await {
                Ok(earlier) if history.original().is_part_of(&earlier) => {
                    history.jobs.push(earlier)
                }
                Ok(_) => break,
                Err(failure) => {
                    observer.message(&not_used(original, &failure));
                    break;
                }
            }
        }
        if let Some((whole, known)) = reruns.run_of(&history.original().job) {
            history.whole = Some(whole);
            for (job, tasks) in known {
                match PastJob::load(node, job, genesis).await {
                    Ok(past) => history.known.push((past, tasks)),
                    Err(failure) => observer.message(&not_used(job, &failure)),
                }
            }
        }
        Ok(history)
    }

    /// The order of the latest job, whose limits and requirements the next one keeps.
    pub fn latest_order(&self) -> &Job {
        self.jobs[0].order()
    }

    fn original(&self) -> &PastJob {
        self.jobs.last().expect("a history begins with a job")
    }

    /// All tasks of the run.
    pub fn table(&self) -> &TaskTable {
        self.whole.as_ref().unwrap_or_else(|| self.original().table())
    }

    /// All tasks of the run, each with the state from which it last began, unless `newer` has it.
    pub fn table_with(&self, newer: Vec<TaskSpec>) -> TaskTable {
        let whole = self.table();
        if !whole.has_checkpoints() {
            return whole.clone();
        }
        let ran = self.jobs.iter().rev().flat_map(|past| past.table().task_rows());
        let all = whole.task_rows().chain(ran).map(Cow::into_owned).chain(newer);
        let latest: HashMap<String, TaskSpec> = all.map(|row| (row.name.clone(), row)).collect();
        // A grid that is listed row by row would count as another run.
        if whole.task_rows().all(|row| latest[&row.name] == *row) {
            return whole.clone();
        }
        let rows = whole.task_rows().map(|row| latest[&row.name].clone()).collect();
        TaskTable::of(whole.args.clone(), rows).with_common(whole.common().clone())
    }

    /// All tasks of the run, and their ends. Those of [`segments::resumed_table`] have their last
    /// usable state, and no result.
    pub async fn resumed(
        &self,
        node: &impl NodeApi,
        observer: &mut dyn Observer,
    ) -> Result<(TaskTable, Vec<LastEnd>), Failure> {
        let mut superseded = HashSet::new();
        let mut rows: Vec<TaskSpec> = Vec::new();
        for PastJob { receipt, report, .. } in &self.jobs {
            let body = &receipt.body;
            let again = segments::resumed_table(node, body, report, &superseded, observer).await?;
            rows.extend_from_slice(again.rows());
            superseded.extend(body.table.task_rows().map(|row| row.name.clone()));
        }
        let names: HashSet<String> = rows.iter().map(|row| row.name.clone()).collect();
        let mut ends = self.ends();
        for (end, row) in ends.iter_mut().zip(self.table().task_rows()) {
            if names.contains(&row.name) {
                *end = LastEnd::NotAgreed;
            }
        }
        Ok((self.table_with(rows), ends))
    }

    /// How each task of the run ended.
    pub fn ends(&self) -> Vec<LastEnd> {
        let mut latest: HashMap<String, LastEnd> = HashMap::new();
        for (place, past) in self.jobs.iter().enumerate() {
            for (spec, task) in past.table().task_rows().zip((0..).map(TaskIndex)) {
                let end = || {
                    if known::successful_outcome(&past.receipt, &past.report, task).is_some() {
                        LastEnd::Successful(place, task)
                    } else if past.report.result_of(&past.receipt.body, task).is_some() {
                        LastEnd::Failed
                    } else {
                        LastEnd::NotAgreed
                    }
                };
                latest.entry(spec.into_owned().name).or_insert_with(end);
            }
        }
        for (place, (_, tasks)) in (self.jobs.len()..).zip(&self.known) {
            for (at, task) in tasks {
                let name = self.table().name(*at).unwrap_or_default().into_owned();
                latest.entry(name).or_insert(LastEnd::Successful(place, *task));
            }
        }
        let rows = self.table().task_rows();
        rows.map(|spec| latest.get(&spec.name).copied().unwrap_or(LastEnd::NotAgreed)).collect()
    }

    /// The results of the successful tasks, with their receipts.
    pub fn successful_results(&self, ends: &[LastEnd], genesis: &Genesis) -> KnownResults {
        let part = |(place, past): (usize, &PastJob)| {
            let results = ends.iter().enumerate().filter_map(|(at, end)| match end {
                LastEnd::Successful(job, task) if *job == place => {
                    let outcome = known::successful_outcome(&past.receipt, &past.report, *task)?;
                    Some((at, *task, outcome.clone()))
                }
                _ => None,
            });
            let tasks: Vec<_> = results.collect();
            let shows = single_owner::label_receipt(genesis, &past.report);
            let job = past.job;
            let bytes = past.bytes.clone();
            (!tasks.is_empty()).then_some(KnownReceipt { job, bytes, time: None, tasks, shows })
        };
        let jobs = self.jobs.iter().chain(self.known.iter().map(|(past, _)| past));
        let mut parts: Vec<_> = jobs.enumerate().filter_map(part).collect();
        parts.sort_by_key(|part| std::cmp::Reverse(part.tasks.len()));
        KnownResults { parts, ..KnownResults::default() }
    }
}
