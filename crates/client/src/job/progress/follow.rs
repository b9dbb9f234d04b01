//! Follows a job until the point that the user waits for, and writes results as they arrive.

use super::{
    compilation::{self, LinePace},
    downloads,
    job_progress::{JobProgress, Stage, Wait, reason_text},
    names::OwnerNames,
    runs,
};
use crate::{
    exit::Exit,
    failure::Failure,
    job::{
        fetch::JobFiles,
        results::{ResultsDir, TaskResult},
    },
    stall::Stall,
    text,
};
use api::{ApiError, Code, JobEvents, NodeApi};
use futures::{
    FutureExt, Stream, StreamExt, TryStreamExt,
    future::BoxFuture,
    stream::{self, BoxStream, FuturesUnordered},
};
use protocol::{JobEvent, JobId, NotAgreed, TaskIndex, TaskTable, draw::SkipReason};
use std::{collections::VecDeque, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};

/// How many groups of results are written at the same time.
const MAX_WRITERS: usize = 4;
/// Tasks whose results are fetched and written as one group.
const GROUP_TASKS: usize = 64;
/// The maximum number of consecutive attempts to reconnect. They are one second apart.
const MAX_RECONNECTS: u32 = 120;
/// A connection that has lasted this long resets that count.
const STABLE_TIME: Duration = Duration::from_secs(10);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// How much longer than the job's lifetime the command waits.
const GRACE: Duration = Duration::from_secs(10);
/// After this time without events the user is told how to find out why.
const SILENCE: Duration = Duration::from_secs(20);
/// The longest pause between two messages about downloads, or about running tasks.
const MAX_LINE_PAUSE: Duration = Duration::from_secs(300);
/// A shorter run is not worth a message.
const LONG_RUN_MS: u64 = 15_000;

/// A job with its stream of events.
pub struct FollowedJob {
    pub job: JobId,
    pub table: TaskTable,
    /// Whether the order goes on the ledger before nodes are drawn.
    pub sealed: bool,
    pub events: JobEvents,
}

/// How long to wait for a job.
#[derive(Clone, Copy, Debug)]
pub struct WaitOptions {
    pub wait: Wait,
    /// The lifetime of the job, if the user gave one.
    pub timeout: Option<Duration>,
}

/// Why the waiting ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndReason {
    Done,
    TimedOut,
    Interrupted,
}

/// The state of a job when the waiting ended.
#[derive(Debug)]
pub struct FollowResult {
    /// The followed job, if there was one.
    pub job: Option<JobId>,
    pub table: TaskTable,
    pub job_progress: JobProgress,
    pub why: EndReason,
    /// Names of tasks whose results are missing, and why.
    pub missing_results: Vec<(String, Failure)>,
    /// The owners of nodes, if they were needed for a message.
    pub names: OwnerNames,
}

impl FollowResult {
    /// Checks that every task was agreed on and its results are on disk.
    ///
    /// # Errors
    /// The first task for which that is not so, and the number of such tasks.
    pub(crate) fn check_complete(&self) -> Result<(), Failure> {
        if let Some((task, failure)) = self.missing_results.first() {
            let message = format!("the results of {task} are missing: {failure}");
            return Err(Failure { message, ..failure.clone() });
        }
        let mut open = self.job_progress.stages().filter_map(|(task, stage)| match stage {
            Stage::Unsettled(why) => Some((task, why)),
            _ => None,
        });
        let Some((task, why)) = open.next() else { return Ok(()) };
        let task = self.table.name(task.0 as usize).unwrap_or_default();
        let tasks = 1 + open.count();
        let all = text::plural(self.table.len(), "task");
        let message = format!("no result for {tasks} of {all}; {task}: {}", reason_text(why));
        Err(Failure::new(self.exit(), message).next(match self.job {
            Some(job) => format!("see why with: polity job explain {}", text::short_id(job)),
            None => "run them again".into(),
        }))
    }

    /// The exit code, before the receipt is checked.
    pub fn exit(&self) -> Exit {
        let expired =
            |(_, stage): (_, &Stage)| matches!(stage, Stage::Unsettled(NotAgreed::Expired));
        match self.why {
            EndReason::Interrupted => Exit::Interrupted,
            EndReason::TimedOut => Exit::Timeout,
            EndReason::Done if self.job_progress.stages().any(expired) => Exit::Timeout,
            EndReason::Done => match self.job_progress.exit() {
                Exit::NotAgreed => Exit::NotAgreed,
                _ if !self.missing_results.is_empty() => Exit::Unverified,
                exit => exit,
            },
        }
    }
}

/// Receives what happens to a job, to show it to a person. `()` shows nothing.
pub trait Observer {
    /// An event that `job_progress` has already applied.
    fn event(
        &mut self,
        _event: &JobEvent,
        _job_progress: &JobProgress,
        _table: &TaskTable,
        _names: &OwnerNames,
    ) {
    }

    /// [`crate::Session::run`] has submitted this job, or found it running.
    fn submitted(&mut self, _job: JobId) {}

    /// Something that the person should know.
    fn message(&mut self, _text: &str) {}

    /// Whether the observer reports a stalled ledger by itself. If not, it gets a message.
    fn watches_ledger(&self) -> bool {
        false
    }

    /// How far nodes are with compiling the program; `None` if none compiles. Returns whether the
    /// observer shows that by itself. If not, it gets an occasional message.
    fn compilation(&mut self, _text: Option<&str>) -> bool {
        false
    }

    /// Like [`Self::compilation`], for the data that the job waits for; no lines if there is none.
    fn downloads(&mut self, _lines: &[String]) -> bool {
        false
    }

    /// Like [`Self::compilation`], for the time and fuel of running tasks.
    fn runs(&mut self, _text: Option<&str>) -> bool {
        false
    }
}

impl Observer for () {}

/// Follows a job until it has reached the stage that `wait_options` asks for, or `stop` resolves.
/// Writes the already known results in the meantime, and the results of a task when the task
/// reaches that stage. A first outcome is an exception: it has no files yet.
pub async fn follow<N: NodeApi>(
    node: &N,
    followed: Option<FollowedJob>,
    known: &[TaskResult],
    results: &ResultsDir,
    wait_options: WaitOptions,
    stop: impl Future<Output = Result<(), Failure>>,
    observer: &mut dyn Observer,
) -> Result<FollowResult, Failure> {
    let WaitOptions { wait, timeout } = wait_options;
    let (job, table, mut events) = open_events(node, followed);
    let files = &JobFiles::of(node, job, &table);
    let mut job_progress = JobProgress::new(table.len());
    let mut names = OwnerNames::default();
    let mut writing = FuturesUnordered::<BoxFuture<'_, _>>::new();
    let mut known = known.iter();
    let mut due = VecDeque::<TaskIndex>::new();
    let mut missing_results = Vec::new();
    let mut stop = std::pin::pin!(stop);
    let deadline = timeout.map(|timeout| Instant::now() + timeout + GRACE);
    // The message appears once: a single task may take longer than this.
    let mut silence = job.map(|job| (job, Instant::now() + SILENCE));
    let mut reported_stall = None;
    let mut next_stall = std::pin::pin!(Stall::watch(node, reported_stall));
    let mut next_compilation = std::pin::pin!(compilation::poll(node, job));
    let mut compilation_lines = LinePace::default();
    // Events do not delay these requests: tasks keep ending while a slow link holds up the others.
    let mut downloads = std::pin::pin!(downloads::watch(node, job).fuse());
    let mut download_lines = LinePace::slowing_to(MAX_LINE_PAUSE);
    let mut running = std::pin::pin!(runs::watch(node, job).fuse());
    let mut run_lines = LinePace::slowing_to(MAX_LINE_PAUSE);
    let why = loop {
        while writing.len() < MAX_WRITERS {
            let arrived = std::iter::from_fn(|| due.pop_front()).filter_map(|task| {
                let name = table.name(task.0 as usize)?.into_owned();
                Some(TaskResult { name, outcome: job_progress.outcome(task)?.clone() })
            });
            let group: Vec<_> = known.by_ref().cloned().chain(arrived).take(GROUP_TASKS).collect();
            if group.is_empty() {
                break;
            }
            writing.push(async move { results.write(files, &group).await }.boxed());
        }
        let done = job.is_none() || job_progress.is_done(wait);
        if done && writing.is_empty() {
            break EndReason::Done;
        }
        tokio::select! {
            event = events.next(), if !done => {
                let event = event.unwrap_or_else(|| Err(ApiError::new(
                    Code::Cut, "the node stopped reporting on the job",
                )))?;
                if names.is_empty() && blames_a_node(&event) {
                    // Without the names, nodes are shown by their keys.
                    names = OwnerNames::fetch(node).await.unwrap_or_default();
                }
                silence = silence.map(|(job, _)| (job, Instant::now() + SILENCE));
                next_stall.set(Stall::watch(node, reported_stall));
                next_compilation.set(compilation::poll(node, job));
                let arrived = job_progress.apply(&event, wait);
                if wait != Wait::Outcome {
                    due.extend(arrived);
                }
                observer.event(&event, &job_progress, &table, &names);
            }
            Some(missing) = writing.next(), if !writing.is_empty() => {
                for (task, failure) in missing {
                    observer.message(&format!("results of {task} are missing: {failure}"));
                    missing_results.push((task, failure));
                }
            }
            stall = &mut next_stall, if !done => {
                if stall == Stall::NoNode || !observer.watches_ledger() {
                    observer.message(&stall.to_string());
                }
                (reported_stall, silence) = (Some(stall), None);
                next_stall.set(Stall::watch(node, reported_stall));
            }
            compiling = &mut next_compilation, if !done => {
                let is_shown = observer.compilation(compiling.as_deref());
                if let Some(line) = compiling {
                    silence = silence.map(|(job, _)| (job, Instant::now() + SILENCE));
                    if !is_shown && compilation_lines.is_due() {
                        observer.message(&line);
                    }
                }
                next_compilation.set(compilation::poll(node, job));
            }
            Some(lines) = downloads.next() => {
                let lines = lines.unwrap_or_else(|error| {
                    observer.message(&downloads::warning(&error));
                    Vec::new()
                });
                let is_shown = observer.downloads(&lines);
                if !lines.is_empty() {
                    silence = silence.map(|(job, _)| (job, Instant::now() + SILENCE));
                    if !is_shown && download_lines.is_due() {
                        lines.iter().for_each(|line| observer.message(line));
                    }
                }
            }
            Some(running) = running.next() => {
                let running = running.unwrap_or_else(|error| {
                    observer.message(&format!("running tasks cannot be shown: {}", error.message));
                    Vec::new()
                });
                let line = runs::line(&running);
                let is_shown = observer.runs(line.as_deref());
                if let Some(line) = line {
                    silence = silence.map(|(job, _)| (job, Instant::now() + SILENCE));
                    if !is_shown && running[0].elapsed_ms >= LONG_RUN_MS && run_lines.is_due() {
                        observer.message(&line);
                    }
                }
            }
            () = sleep_until(silence.map_or_else(Instant::now, |(_, at)| at)), if silence.is_some() && !done => {
                if let Some((job, _)) = silence.take() {
                    let long = SILENCE.as_secs();
                    let job = text::short_id(job);
                    observer.message(&format!(
                        "no news for {long} s; see why with: polity job explain {job}"
                    ));
                }
            }
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                break EndReason::TimedOut;
            }
            stopped = &mut stop => {
                stopped?;
                break EndReason::Interrupted;
            }
        }
    };
    drop(writing);
    drop(events);
    Ok(FollowResult { job, table, job_progress, why, missing_results, names })
}

type EventStream<'a> = BoxStream<'a, Result<JobEvent, ApiError>>;

/// Splits the followed job into its parts. Without a job there are no events.
fn open_events<N: NodeApi>(
    node: &N,
    followed: Option<FollowedJob>,
) -> (Option<JobId>, TaskTable, EventStream<'_>) {
    match followed {
        Some(FollowedJob { job, table, events, .. }) => {
            let events = reconnecting_events(node, job, events).and_then(|it| unbundled(node, it));
            (Some(job), table, events.boxed())
        }
        None => {
            let table = TaskTable::of(Vec::new(), Vec::new());
            (None, table, stream::empty().boxed())
        }
    }
}

/// The event with all files of its outcome.
async fn unbundled(node: &impl NodeApi, event: JobEvent) -> Result<JobEvent, ApiError> {
    let JobEvent::Agreed { outcome, executors } = event else { return Ok(event) };
    // If the list is missing, so is the bundle, and only this task's results are reported missing.
    let outcome = outcome.clone().unbundled(|cid| node.blob(cid)).await.unwrap_or(outcome);
    Ok(JobEvent::Agreed { outcome, executors })
}

/// Whether an event says that a node lied, failed or refused.
fn blames_a_node(event: &JobEvent) -> bool {
    use SkipReason::{Lost, NoResult, Refused};
    matches!(event, JobEvent::Ruled { refuted, .. } if !refuted.is_empty())
        || matches!(event, JobEvent::Skipped { reason: Lost | NoResult | Refused, .. })
}

/// The events of a job. After a lost connection they start again from the beginning.
pub(crate) fn reconnecting_events<N: NodeApi>(
    node: &N,
    job: JobId,
    first: JobEvents,
) -> impl Stream<Item = Result<JobEvent, ApiError>> + '_ {
    let start = (Some(first), 0, Instant::now());
    stream::unfold(start, move |(events, mut attempts, mut opened)| async move {
        let mut events = events?;
        loop {
            let mut error = match events.next().await {
                Some(Ok(event)) => return Some((Ok(event), (Some(events), attempts, opened))),
                Some(Err(error)) => error,
                None => return None,
            };
            if opened.elapsed() > STABLE_TIME {
                attempts = 0;
            }
            events = loop {
                if !is_temporary(&error) || attempts == MAX_RECONNECTS {
                    return Some((Err(error), (None, attempts, opened)));
                }
                // The first attempt is immediate, because a connection may break without any
                // lasting reason.
                if attempts > 0 {
                    sleep(RECONNECT_DELAY).await;
                }
                attempts += 1;
                match node.events(job).await {
                    Ok(events) => break events,
                    Err(other) => error = other,
                }
            };
            opened = Instant::now();
        }
    })
}

/// Opens the events of a job after sending it was interrupted: the node may have
/// admitted it. If it has not, the result is the error of that connection.
pub(crate) async fn events_after_cut<N: NodeApi>(
    node: &N,
    job: JobId,
    cut: ApiError,
) -> Result<JobEvents, ApiError> {
    for _ in 0..MAX_RECONNECTS {
        match node.events(job).await {
            Err(error) if is_temporary(&error) => sleep(RECONNECT_DELAY).await,
            Err(error) if error.code == Code::NotFound => break,
            events => return events,
        }
    }
    Err(cut)
}

fn is_temporary(error: &ApiError) -> bool {
    matches!(error.code, Code::Cut | Code::Unreachable | Code::Unavailable)
}
