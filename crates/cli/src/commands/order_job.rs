//! Turns a plan into results, for `run` and `rerun`: reuses known results, follows a running
//! duplicate of the job, and orders the rest.

use super::{
    conclude::{RunContext, announce, conclude},
    run_options::{ExecutionOptions, ResultOptions},
};
use crate::{
    advice::{command_line, path_arg},
    connect,
    content::spread::put_and_spread,
    job::{collect, origin::Origin, select},
    out::Out,
};
use api::NodeApi;
use client::{
    data::DataDir,
    exit::Exit,
    failure::Failure,
    job::{
        eligibility,
        follow::{FollowedJob, WaitOptions},
        job_progress::Wait,
        known::{self, KnownResults, ResultQuery},
        manifest::Manifest,
        order::{self, Plan},
        reruns::Reruns,
        results::{self, ResultsDir},
    },
    session::Session,
    text,
    verify::NetworkPins,
};
use identity::Digest;
use objects::{CHUNK_BYTES, Cid};
use protocol::{Job, JobId, Placement, TaskKey, TaskSpec, TaskTable, Verification, limits};
use std::{borrow::Cow, collections::BTreeSet, path::PathBuf, sync::Arc};

/// What `run` or `rerun` asks for.
pub(super) struct OrderRequest {
    pub(super) plan: Plan,
    pub(super) execution: ExecutionOptions,
    /// Whether the verification is that of an earlier job, not one that the user asked for.
    pub(super) old_verification: bool,
    pub(super) result_options: ResultOptions,
    pub(super) origin: Origin,
    /// The base for the name of the output directory, if the user named none.
    pub(super) name_base: String,
    pub(super) source: Source,
    pub(super) dry_run: bool,
}

/// Which known results may be used.
pub(super) enum Source {
    /// None: every task runs.
    Fresh,
    /// All that the node knows.
    Known,
    /// Only these. The other tasks failed in the job `rerun_of`.
    Only { known: KnownResults, rerun_of: JobId },
}

/// The state that all steps share.
struct OrderContext<N> {
    session: Session<N>,
    options: order::JobOptions,
    after: Vec<JobId>,
    /// Blocks that the node lacks.
    missing: BTreeSet<Cid>,
    /// Why nothing can be ordered now. Known results may still be enough.
    refusal: Option<Failure>,
    out: Out,
}

/// What remains to be done for tasks without known results.
enum Remaining {
    Nothing,
    /// A running job has the same tasks.
    Running(JobId, Box<TaskTable>),
    Order(Box<(Job, Plan)>),
}

/// Orders the tasks that are neither known nor running, and waits for all results.
pub(super) async fn order(
    request: OrderRequest,
    data: &DataDir,
    out: Out,
) -> Result<Exit, Failure> {
    let OrderRequest {
        plan,
        execution,
        old_verification,
        result_options,
        origin,
        name_base,
        source,
        dry_run,
    } = request;
    if let Some(dir) = &result_options.output {
        collect::check_task_names(&result_options.collect, dir, &plan.table)?;
    }
    let mut context = prepare(&plan, &execution, old_verification, data, out).await?;
    let whole = plan.job(&context.session.home, &context.options)?;
    let fresh = matches!(source, Source::Fresh);
    let (mut known, rerun_of) = match source {
        Source::Fresh => (KnownResults::default(), None),
        Source::Only { known, rerun_of } => (known, Some(rerun_of)),
        Source::Known => (context.find_known(&plan, &whole).await?, None),
    };
    if dry_run {
        if let Some(dir) = &result_options.output {
            results::check_output_dir(dir, &plan.run())?;
            results::check_no_user_files(dir, &plan.run())?;
        }
        return context.describe(&plan, &known);
    }
    let (run, table) = (plan.run(), plan.table.clone());
    let limits = plan.limits;
    let remaining = context.remaining(plan, whole, &mut known, fresh).await?;
    let job = match &remaining {
        Remaining::Nothing => known.parts.first().map(|part| part.job),
        Remaining::Running(job, _) => Some(*job),
        Remaining::Order(order) => Some(order.0.id()),
    };
    let job = job.ok_or_else(|| Failure::internal("a run without tasks"))?;
    let name = |at: usize| table.name(at).unwrap_or_default().into_owned();
    let ordered = !matches!(remaining, Remaining::Nothing);
    if let Some(original) = rerun_of.filter(|_| ordered) {
        Reruns::of(data).remember(&job, &original)?;
    }
    // With `--detach` the directory is created by the later `polity job get`.
    let needs_no_dir = result_options.detach
        && ordered
        && result_options.output.is_none()
        && known.parts.is_empty();
    let results = match needs_no_dir {
        true => None,
        false => {
            let manifest =
                Manifest { run, tasks: table.len(), known: known.manifest_entries(name) };
            let dir = result_options.output.unwrap_or_else(|| free_dir(&name_base, &job, &run));
            let results = ResultsDir::open_or_replace(dir, manifest, limits.output_bytes)?;
            announce(&results, out);
            let receipts = known.parts.iter().filter(|_| ordered || known.parts.len() > 1);
            results.write_known_receipts(receipts.map(|part| (&part.job, &part.bytes)))?;
            Some(results)
        }
    };
    let followed = match context.follow(remaining, results.as_ref()).await {
        Ok(followed) => followed,
        Err(failure) => {
            results.into_iter().for_each(ResultsDir::discard);
            return Err(failure);
        }
    };
    match (results, followed) {
        (Some(mut results), followed) if !(result_options.detach && ordered) => {
            let receipt = known.parts.first().filter(|_| !ordered && known.parts.len() == 1);
            let run_context = RunContext {
                data,
                origin: &origin,
                table: &table,
                limits,
                known: known.results(name),
                receipt: receipt.map(|part| part.bytes.clone()),
                shows: known.parts.iter().find_map(|part| part.shows.clone()),
                results: &mut results,
                collect: &result_options.collect,
                header: result_options.collect_header,
                quiet: result_options.detach
                    || result_options.collect.iter().any(|one| one.file().is_none()),
            };
            let wait_options =
                wait_options(&context.options, &result_options.wait, &result_options.collect);
            let exit = conclude(
                &context.session.node,
                &context.session.home.genesis,
                run_context,
                followed,
                wait_options,
                out,
            )
            .await?;
            if result_options.detach && !out.json {
                out.bytes(format!("{job}\n").as_bytes())?;
            }
            if result_options.with_page && results.has_receipt() {
                super::verify::write_page(results.dir(), out)?;
            }
            // Results are only spread if the run succeeded.
            if let (Some(durability), Exit::Success) = (result_options.durability, exit) {
                let node = Arc::new(connect::node(data)?);
                let dir = results.dir().to_path_buf();
                // The lock file is not one of the results.
                drop(results);
                put_and_spread(node, &dir, durability, out).await?;
            }
            Ok(exit)
        }
        (results, _) => detach_from(job, results, data, out),
    }
}

/// The default output directory, named after the job. If that has results of another run, named
/// after the run.
fn free_dir(name_base: &str, job: &JobId, run: &Digest) -> PathBuf {
    let dir = results::default_dir(name_base, job);
    match results::check(&dir, run) {
        Ok(()) => dir,
        Err(_) => results::default_dir(name_base, run),
    }
}

/// How far and how long to wait.
fn wait_options<C>(options: &order::JobOptions, wait: &Option<Wait>, collect: &[C]) -> WaitOptions {
    let wait = wait.unwrap_or(Wait::Final);
    // With a single replica the first outcome is also the agreed one, and `--collect` needs files.
    let least = options.verification.k == 1 || !collect.is_empty();
    let wait = if least { wait.max(Wait::Agreed) } else { wait };
    WaitOptions { wait, timeout: options.timeout }
}

/// Connects to the node, and chooses verification and scheduling.
async fn prepare(
    plan: &Plan,
    execution: &ExecutionOptions,
    old_verification: bool,
    data: &DataDir,
    out: Out,
) -> Result<OrderContext<impl NodeApi + use<>>, Failure> {
    let node = connect::node(data)?;
    let (session, missing) = Session::open_for(node, data, plan).await?;
    let (node, home) = (&session.node, &session.home);
    if plan.box_arch.is_some() {
        check_box(execution, &session.node).await?;
    }
    let asked = execution.verify.or(plan.box_arch.as_ref().map(|_| Verification::SINGLE));
    let found = order::verification(asked, home.status.parties, home.status.distinct);
    let (verification, how, refusal) = match (found, execution.verify) {
        (Ok((verification, how)), _) => (verification, how, None),
        (Err(refusal), Some(asked)) => (asked, format!("{asked}, as you asked"), Some(refusal)),
        (Err(refusal), None) => return Err(refusal),
    };
    let how =
        if plan.box_arch.is_some() { "none: a box is one machine's word".into() } else { how };
    let how = if old_verification { format!("{verification}, as before") } else { how };
    let placement = execution.placement.unwrap_or(Placement::Fast);
    let count = text::plural(plan.table.len(), "task");
    let size = match plan.size_bytes() {
        0 => String::new(),
        bytes => format!(", {}", text::format_size(bytes)),
    };
    let first = match execution.needs.queue_text() {
        Some(first) => format!(", {first}"),
        None => String::new(),
    };
    out.print_message(format!("{count}{size}, verification {how}, placement {placement}{first}"));
    let mut after = Vec::new();
    for text in &execution.after {
        let job = select::job(node, text).await?;
        if !after.contains(&job) {
            after.push(job);
        }
    }
    if after.len() > limits::AFTER {
        let (got, most) = (after.len(), limits::AFTER);
        return Err(Failure::usage(format!(
            "--after names {got} jobs; at most {most} are possible"
        )));
    }
    let nodes = if execution.needs.has_requirements() { node.nodes().await? } else { Vec::new() };
    let scheduling = execution.needs.scheduling(&nodes)?;
    let (timeout, deadline) = (execution.timeout, execution.needs.deadline);
    let options = order::JobOptions { verification, placement, timeout, deadline, scheduling };
    if !nodes.is_empty() {
        eligibility::check(&plan.job(home, &options)?, &home.owner(), &nodes)?;
    }
    Ok(OrderContext { session, options, after, missing, refusal, out })
}

impl<N: NodeApi> OrderContext<N> {
    /// The verified results that the node knows for these tasks.
    async fn find_known(&self, plan: &Plan, whole: &Job) -> Result<KnownResults, Failure> {
        let key = |task: Cow<'_, TaskSpec>| whole.key_of(&plan.table, &task);
        let keys: Vec<TaskKey> = plan.table.tasks().map(key).collect();
        let (k, placement) = (self.options.verification.k, self.options.placement);
        let pins = NetworkPins::one(self.session.home.genesis.network(), "data directory");
        let wanted = ResultQuery { keys: &keys, k, placement };
        let known = known::find(&self.session.node, &pins, &wanted).await?;
        for (job, failure) in known.refused.iter().take(known::REFUSALS) {
            let job = text::short_id(job);
            self.out.print_message(format!(
                "the known results of job …{job} are not used, because of its receipt: {failure}"
            ));
        }
        if known.count() > 0 {
            self.out.print_message(known.summary(keys.len()));
        }
        Ok(known)
    }

    /// Finds out what remains to be done. A running job for all tasks is preferred to known results
    /// for some of them.
    async fn remaining(
        &mut self,
        plan: Plan,
        whole: Job,
        known: &mut KnownResults,
        fresh: bool,
    ) -> Result<Remaining, Failure> {
        let indexes = known.missing(plan.table.len());
        if indexes.is_empty() {
            return Ok(Remaining::Nothing);
        }
        if !fresh && let Some(job) = self.running(&whole).await? {
            *known = KnownResults::default();
            return Ok(Remaining::Running(job, Box::new(plan.table)));
        }
        if known.parts.is_empty() {
            return match self.refusal.take() {
                Some(refusal) => Err(refusal),
                None => Ok(Remaining::Order(Box::new((whole, plan)))),
            };
        }
        let mut part = match plan.with_tasks(&indexes) {
            // The remaining tasks of a parameter grid must be listed one by one, and there may be
            // too many.
            Err(_) if !plan.table.axes().is_empty() && self.refusal.is_none() => {
                self.out.print_message(
                    "Too many tasks are left to list them one by one, so all tasks run again.",
                );
                *known = KnownResults::default();
                return Ok(Remaining::Order(Box::new((whole, plan))));
            }
            part => part?,
        };
        let job = part.job(&self.session.home, &self.options)?;
        if !fresh && let Some(job) = self.running(&job).await? {
            return Ok(Remaining::Running(job, Box::new(part.table)));
        }
        if let Some(refusal) = self.refusal.take() {
            return Err(refusal);
        }
        plan.move_contents_to(&mut part);
        // The table of the remaining tasks is new, so the node lacks it.
        self.missing.insert(part.table_block.cid);
        Ok(Remaining::Order(Box::new((job, part))))
    }

    async fn running(&self, job: &Job) -> Result<Option<JobId>, Failure> {
        let running = self.session.find_running(job, &self.after).await?;
        if let Some(job) = running {
            self.out.print_message(format!(
                "the same job is running already; waiting for job …{} (--fresh starts a new one)",
                text::short_id(job)
            ));
        }
        Ok(running)
    }

    /// Orders the remaining tasks, and opens the events of that job or of the running one.
    async fn follow(
        &mut self,
        remaining: Remaining,
        results: Option<&ResultsDir>,
    ) -> Result<Option<FollowedJob>, Failure> {
        let sealed = self.options.placement == Placement::Sealed;
        let record_job = |job: &JobId| results.map_or(Ok(()), |results| results.record_job(job));
        match remaining {
            Remaining::Nothing => Ok(None),
            Remaining::Running(job, table) => {
                let events = self.session.node.events(job).await?;
                record_job(&job)?;
                Ok(Some(FollowedJob { job, table: *table, sealed, events }))
            }
            Remaining::Order(order) => {
                let (job, plan) = *order;
                let missing = std::mem::take(&mut self.missing);
                let followed =
                    self.session.submit(job, plan, &self.after, missing, &mut self.out).await?;
                self.out.print_message(format!("job {}", followed.job));
                record_job(&followed.job)?;
                Ok(Some(followed))
            }
        }
    }

    /// Prints what would be ordered.
    fn describe(&self, plan: &Plan, known: &KnownResults) -> Result<Exit, Failure> {
        let task = |task: Cow<'_, TaskSpec>| {
            let args = plan.table.args_of(&task);
            serde_json::json!({ "name": task.name, "args": args, "params": task.params })
        };
        let missing = self.missing.len();
        let whole = serde_json::json!({
            "program": plan.program,
            "table": plan.table_block.cid,
            "verification": self.options.verification.to_string(),
            "placement": self.options.placement,
            "limits": plan.limits,
            "terms": self.options.scheduling,
            "deadline": self.options.deadline.map(|deadline| deadline.to_string()),
            "seed": plan.seed,
            "tasks": plan.table.tasks().map(task).collect::<Vec<_>>(),
            "known": known.count(),
            "blocks_to_send": missing,
        });
        self.out
            .data(&whole, || plan.table.tasks().map(|task| format!("{}\n", task.name)).collect())?;
        let most = text::format_size((missing * CHUNK_BYTES) as u64);
        self.out
            .print_message(format!("{} to send, {most} at most", text::plural(missing, "block")));
        self.out.print_message("No job was submitted: this was a dry run.");
        Ok(Exit::Success)
    }
}

/// Ends the command while the job continues.
fn detach_from(
    job: JobId,
    results: Option<ResultsDir>,
    data: &DataDir,
    out: Out,
) -> Result<Exit, Failure> {
    let dir = match &results {
        Some(results) => {
            results.remove_drafts()?;
            Some(results.requested_dir())
        }
        None => None,
    };
    let whole = serde_json::json!({ "job": job, "dir": dir });
    out.data(&whole, || format!("{job}\n"))?;
    let short = text::short_id(job);
    let next = match dir {
        Some(dir) => command_line(data, &format!("job get {short} -o"), &[path_arg(dir)]),
        None => command_line(data, &format!("job get {short}"), &[]),
    };
    out.print_message(format!("Fetch its results with:\n  {next}"));
    Ok(Exit::Success)
}

async fn check_box(execution: &ExecutionOptions, node: &impl NodeApi) -> Result<(), Failure> {
    if execution.verify.is_some_and(|it| it != Verification::SINGLE) {
        return Err(Failure::usage(
            "a box runs on your own nodes, and its results are not compared",
        )
        .next("leave out --verify"));
    }
    // Another node of the owner may run boxes although this one does not.
    let (me, nodes) = (node.status().await?, node.nodes().await?);
    let has_others = me.distinct != protocol::Distinct::Nodes
        && nodes.iter().any(|it| it.owner == me.owner && it.node != me.node);
    match api::request::call(node, api::request::list::GetBoxes {}).await {
        Err(error) if !has_others => {
            Err(Failure::new(Exit::Refused, format!("your node runs no boxes: {}", error.message)))
        }
        _ => Ok(()),
    }
}
