//! Reuses results of earlier jobs: the node finds their receipts, and this machine verifies them.

use crate::{
    exit::Exit,
    failure::Failure,
    job::{
        manifest::{KnownTasks, Manifest},
        results::{ResultsDir, TaskResult},
    },
    machine, text,
    verify::{self, NetworkPins, single_owner},
    whole_file,
};
use api::{Code, KnownTask, NodeApi, path};
use bytes::Bytes;
use futures::{StreamExt, stream};
use identity::PublicKey;
use protocol::{JobId, Outcome, Placement, Receipt, Report, TaskIndex, TaskKey, Time, limits};
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    time::Duration,
};

/// The maximum number of receipts that are checked for one run. Those with the most tasks come
/// first.
const RECEIPTS: usize = 256;
/// The maximum total size of these receipts.
const RECEIPTS_BYTES: usize = limits::RECEIPT_BYTES;
/// The maximum number of unusable receipts that are named in messages.
pub const REFUSALS: usize = 3;
/// Receipts that are fetched at the same time.
const FETCHES: usize = 4;

/// The conditions that a known result must meet.
#[derive(Clone, Copy, Debug)]
pub struct ResultQuery<'a> {
    /// For each task of the run, the key of everything that determines its result.
    pub keys: &'a [TaskKey],
    /// The minimum number of replicas that agreed.
    pub k: u16,
    /// How the replicas must have been drawn.
    pub placement: Placement,
    /// The owners whose unchecked word counts for a native task, besides the earlier job's author.
    pub lenders: &'a BTreeSet<PublicKey>,
}

/// Results of earlier jobs that this run can use.
#[derive(Clone, Debug, Default)]
pub struct KnownResults {
    /// The receipts, those with the most tasks first.
    pub parts: Vec<KnownReceipt>,
    /// Jobs whose receipts could not be used, and why.
    pub refused: Vec<(JobId, Failure)>,
    /// The indexes of tasks whose receipts were too many or too large to check.
    pub unchecked: Vec<usize>,
}

/// A verified receipt, and its results for the run.
#[derive(Clone, Debug)]
pub struct KnownReceipt {
    pub job: JobId,
    /// The content of the receipt file.
    pub bytes: Bytes,
    /// When the ledger accepted the last of its tasks, if the node knows.
    pub time: Option<Time>,
    /// For each result: the index in the run, the task of the earlier job, and the outcome.
    pub tasks: Vec<(usize, TaskIndex, Outcome)>,
    /// A label if all replicas belong to one owner.
    pub shows: Option<String>,
}

/// Asks the node for known results, then fetches and verifies their receipts.
pub async fn find(
    node: &impl NodeApi,
    pins: &NetworkPins,
    query: &ResultQuery<'_>,
) -> Result<KnownResults, Failure> {
    let mut answers = Vec::with_capacity(query.keys.len());
    for keys in query.keys.chunks(path::KEYS) {
        answers.extend(node.known(keys.to_vec()).await?);
    }
    let groups = group_by_job(&answers, query.k);
    drop(answers);
    let fetched = stream::iter(groups.iter().take(RECEIPTS).map(|(job, _)| node.receipt(*job)));
    let mut fetched = std::pin::pin!(fetched.buffered(FETCHES));
    let mut known = KnownResults::default();
    let mut bytes_left = RECEIPTS_BYTES;
    for (job, tasks) in &groups {
        let Some(receipt) = fetched.next().await else { break };
        let bytes = match receipt {
            Ok(bytes) => bytes,
            // The receipt is not available any more, so the tasks run again.
            Err(error) if is_unavailable(error.code) => {
                known.refused.push((*job, error.into()));
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        let Some(left) = bytes_left.checked_sub(bytes.len()) else { break };
        bytes_left = left;
        let asked: Vec<_> =
            tasks.iter().map(|(at, known)| (*at, query.keys[*at], known.task)).collect();
        let time = tasks.iter().map(|(_, known)| known.time).max();
        match check_receipt(bytes, *job, asked, query, time, pins).await? {
            Ok(part) => known.parts.push(part),
            Err(failure) => known.refused.push((*job, failure)),
        }
    }
    let rest = groups.iter().skip(known.parts.len() + known.refused.len());
    known.unchecked = rest.flat_map(|(_, tasks)| tasks).map(|(at, _)| *at).collect();
    Ok(known)
}

fn is_unavailable(code: Code) -> bool {
    matches!(code, Code::NotFound | Code::NotFinished | Code::ObjectUnavailable)
}

/// Groups the known tasks by job. Jobs with the most tasks come first.
fn group_by_job(answers: &[Option<KnownTask>], k: u16) -> Vec<(JobId, Vec<(usize, KnownTask)>)> {
    let mut groups = HashMap::<JobId, Vec<(usize, KnownTask)>>::new();
    for (at, answer) in answers.iter().enumerate() {
        if let Some(known) = answer.filter(|known| known.verification.k >= k) {
            groups.entry(known.job).or_default().push((at, known));
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(job, tasks)| (std::cmp::Reverse(tasks.len()), *job));
    groups
}

/// Verifies a receipt on a separate thread, because it may be large.
async fn check_receipt(
    bytes: Bytes,
    job: JobId,
    asked: Vec<(usize, TaskKey, TaskIndex)>,
    query: &ResultQuery<'_>,
    time: Option<Time>,
    pins: &NetworkPins,
) -> Result<Result<KnownReceipt, Failure>, Failure> {
    let pins = pins.clone();
    let k = query.k;
    let placement = query.placement;
    let lenders = query.lenders.clone();
    let taken = tokio::task::spawn_blocking(move || {
        let (receipt, report) = verify_abridged_of(&bytes, &job, &pins)?;
        if receipt.body.order.payload.verification.k < k {
            return Err(refused("fewer nodes agreed on its results than --verify asks for"));
        }
        if placement == Placement::Sealed && report.placement != placement {
            return Err(refused("its nodes were not chosen as --placement requires"));
        }
        let order = &receipt.body.order.payload;
        let mut executors = report.settled.values().flat_map(|task| &task.executors);
        let is_unnamed = |owner: &PublicKey| *owner != report.submitter && !lenders.contains(owner);
        let is_unchecked = order.terms.borrows && !order.compares_native_results();
        if is_unchecked && executors.any(|(_, owner)| is_unnamed(owner)) {
            return Err(refused("it rests on the word of a lender whom --owner does not name"));
        }
        let tasks: Vec<_> = asked
            .into_iter()
            .filter(|(_, key, task)| key_of(&receipt, *task) == Some(*key))
            .filter_map(|(at, _, task)| {
                Some((at, task, successful_outcome(&receipt, &report, task)?.clone()))
            })
            .collect();
        match tasks.is_empty() {
            true => Err(refused("it lacks results that the node listed")),
            false => {
                let shows = single_owner::label_receipt(&receipt.body.genesis, &report);
                Ok(KnownReceipt { job, bytes, time, tasks, shows })
            }
        }
    });
    taken.await.map_err(Failure::internal)
}

fn refused(reason: &str) -> Failure {
    Failure::new(Exit::Unverified, reason)
}

/// Verifies a receipt, and that it belongs to `job` and to a pinned network.
pub fn verify_receipt_of(
    bytes: &[u8],
    job: &JobId,
    pins: &NetworkPins,
) -> Result<(Receipt, Report), Failure> {
    check_origin(verify::verify_receipt(bytes, pins), job)
}

/// As [`verify_receipt_of`], with abridged parts.
pub(crate) fn verify_abridged_of(
    bytes: &[u8],
    job: &JobId,
    pins: &NetworkPins,
) -> Result<(Receipt, Report), Failure> {
    check_origin(verify::verify_abridged(bytes, pins), job)
}

fn check_origin(
    verified: verify::ReceiptResult,
    job: &JobId,
) -> Result<(Receipt, Report), Failure> {
    match verified {
        Ok((_, _, None)) => Err(refused("it belongs to another network")),
        Ok((_, report, _)) if report.job != *job => Err(refused("it belongs to another job")),
        Ok((receipt, report, _)) => Ok((receipt, report)),
        Err(error) => Err(refused(&error.to_string())),
    }
}

fn key_of(receipt: &Receipt, task: TaskIndex) -> Option<TaskKey> {
    let body = &receipt.body;
    body.tables().key_of(&body.order.payload, task)
}

/// The outcome of a task, if the ledger accepted it and the program ended with 0.
pub fn successful_outcome<'a>(
    receipt: &'a Receipt,
    report: &Report,
    task: TaskIndex,
) -> Option<&'a Outcome> {
    let is_settled = report.settled.contains_key(&task);
    report.result_of(&receipt.body, task).filter(|outcome| is_settled && outcome.end.is_success())
}

impl KnownResults {
    /// The number of known tasks.
    pub fn count(&self) -> usize {
        self.parts.iter().map(|part| part.tasks.len()).sum()
    }

    /// The indexes of the run's tasks that are not known.
    pub fn missing(&self, tasks: usize) -> Vec<usize> {
        let places = self.parts.iter().flat_map(|part| &part.tasks).map(|(at, ..)| *at);
        let known: HashSet<_> = places.collect();
        (0..tasks).filter(|at| !known.contains(at)).collect()
    }

    /// The entries for the manifest of the output directory. `name` returns the name of a task of
    /// the run.
    pub fn manifest_entries(&self, name: impl Fn(usize) -> String) -> Vec<KnownTasks> {
        let tasks = |part: &KnownReceipt| {
            part.tasks.iter().map(|(at, task, _)| (*task, name(*at))).collect()
        };
        self.parts.iter().map(|part| KnownTasks { job: part.job, tasks: tasks(part) }).collect()
    }

    /// The outcomes with the names that the tasks have in this run.
    pub fn results(&self, name: impl Fn(usize) -> String) -> Vec<TaskResult> {
        let tasks = self.parts.iter().flat_map(|part| &part.tasks);
        tasks
            .map(|(at, _, outcome)| TaskResult { name: name(*at), outcome: outcome.clone() })
            .collect()
    }

    /// A message for the user.
    pub fn summary(&self, tasks: usize) -> String {
        let count = self.count();
        let number = |count: usize| text::format_number(count as u64);
        let of = if count == tasks && tasks > 1 {
            format!("all {} tasks are", number(tasks))
        } else if tasks == 1 {
            "the task is".into()
        } else if count == 1 {
            format!("1 of {} tasks is", number(tasks))
        } else {
            format!("{} of {} tasks are", number(count), number(tasks))
        };
        let rest = match tasks - count {
            0 => "no other task has to run".into(),
            rest => format!("{} to run", number(rest)),
        };
        let from = text::plural(self.parts.len(), "receipt");
        format!("{of} known from {from} ({}); {rest} (--fresh runs all tasks)", self.source())
    }

    /// A message if some of the run's tasks run again only because of the limits on receipts.
    pub(crate) fn limit_note(&self, tasks: usize) -> Option<String> {
        let unchecked: HashSet<_> = self.unchecked.iter().copied().collect();
        let count = self.missing(tasks).into_iter().filter(|at| unchecked.contains(at)).count();
        (count > 0).then(|| {
            format!(
                "{} of earlier jobs will run again: a run reuses at most {RECEIPTS} receipts, of \
                 {} in total",
                text::plural(count, "task"),
                text::format_size(RECEIPTS_BYTES as u64)
            )
        })
    }

    fn source(&self) -> String {
        let ago = |time: Time| {
            let since = Duration::from_millis(machine::now().since_ms(time));
            format!(", {} ago", text::format_duration(since))
        };
        let first = self.parts.first().map(|part| {
            format!("job …{}{}", text::short_id(part.job), part.time.map(ago).unwrap_or_default())
        });
        match self.parts.len() {
            0 | 1 => first.unwrap_or_default(),
            more => format!("{} and {} more", first.unwrap_or_default(), more - 1),
        }
    }
}

/// The known results that the manifest of a directory lists, verified with the receipts in that
/// directory.
pub fn load_kept(results: &ResultsDir, pins: &NetworkPins) -> Result<Vec<TaskResult>, Failure> {
    let Manifest { known, .. } = results.manifest();
    let mut all = Vec::new();
    for KnownTasks { job, tasks } in known {
        let path = results.known_receipt(job);
        let bytes = whole_file::read_bounded(&path, limits::RECEIPT_BYTES as u64)
            .map_err(|error| Failure::file(&path, &error))?;
        let wrong = |reason: String| {
            Failure::new(Exit::Unverified, format!("{}: {reason}", text::path(&path)))
                .next("start again with another directory: -o DIR")
        };
        let (receipt, report) =
            verify_abridged_of(&bytes, job, pins).map_err(|e| wrong(e.message))?;
        for (task, name) in tasks {
            let outcome = successful_outcome(&receipt, &report, *task);
            let outcome = outcome.ok_or_else(|| wrong(format!("it has no result of {name}")))?;
            all.push(TaskResult { name: name.clone(), outcome: outcome.clone() });
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::{Height, Verification};

    fn job(n: u8) -> JobId {
        JobId(Cid::of(Codec::DagCbor, &[n]))
    }

    fn known(of: u8, k: u16) -> Option<KnownTask> {
        let verification = Verification { k, n: 3 };
        let (task, height, time) = (TaskIndex(0), Height(1), Time(5));
        Some(KnownTask { job: job(of), task, verification, height, time })
    }

    #[test]
    fn jobs_with_more_results_come_first_and_weaker_agreement_is_ignored() {
        let answers = [known(1, 2), known(2, 2), None, known(2, 3), known(3, 1)];
        let groups = group_by_job(&answers, 2);
        let shown: Vec<_> = groups
            .iter()
            .map(|(job, tasks)| (*job, tasks.iter().map(|(at, _)| *at).collect::<Vec<_>>()))
            .collect();
        assert_eq!(shown, [(job(2), vec![1, 3]), (job(1), vec![0])]);
        let answers: Vec<_> = (0..RECEIPTS + 9)
            .map(|at| {
                KnownTask { job: JobId(Cid::of(Codec::Raw, &at.to_be_bytes())), ..known(1, 1)? }
                    .into()
            })
            .collect();
        assert_eq!(group_by_job(&answers, 1).len(), RECEIPTS + 9, "the rest is reported");
    }

    #[test]
    fn the_summary_counts_known_tasks_and_receipts() {
        let outcome = crate::job::job_progress::tests::outcome(0, protocol::End::Exit(0));
        let part = |of: u8, places: std::ops::Range<usize>| KnownReceipt {
            job: job(of),
            bytes: Bytes::new(),
            time: None,
            tasks: places.map(|at| (at, TaskIndex(0), outcome.clone())).collect(),
            shows: None,
        };
        let one = KnownResults { parts: vec![part(1, 0..1990)], ..KnownResults::default() };
        let short = text::short_id(job(1));
        let expected = format!(
            "1,990 of 2,000 tasks are known from 1 receipt (job …{short}); 10 to run (--fresh runs \
             all tasks)"
        );
        assert_eq!(one.summary(2000), expected);
        assert_eq!(one.missing(1992), [1990, 1991]);
        assert!(one.summary(1990).starts_with("all 1,990 tasks are known"));
        assert!(one.summary(1990).contains("no other task has to run"));
        let two =
            KnownResults { parts: vec![part(1, 0..1), part(2, 1..2)], ..KnownResults::default() };
        assert!(two.summary(3).contains("from 2 receipts (job …"), "{}", two.summary(3));
        assert!(two.summary(3).contains("and 1 more"), "{}", two.summary(3));
    }

    #[test]
    fn tasks_beyond_the_limit_on_receipts_are_reported_once() {
        assert_eq!(KnownResults::default().limit_note(5), None);
        let known = KnownResults { unchecked: vec![1, 3, 3], ..KnownResults::default() };
        let note = known.limit_note(5).unwrap();
        assert!(note.starts_with("2 tasks ") && note.contains("256 receipts"), "{note}");
    }
}
