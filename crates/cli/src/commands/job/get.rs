//! `polity job get`: fetches results and receipt of a job, and waits for them if necessary.

use super::super::EXIT_CODES;
use crate::{
    context::Context,
    fleet,
    local_node::connect,
    options::local_path,
    ordering::{
        conclude::{RunContext, announce, conclude},
        job::{origin::RunOrigin, select, wait},
    },
};
use api::NodeApi;
use client::{
    exit::Exit,
    failure::Failure,
    job::{
        follow::{FollowedJob, WaitOptions},
        job_progress::Wait,
        kept, known, linux,
        manifest::Manifest,
        order, private,
        results::{self, ResultsDir},
        standing,
    },
    verify::NetworkPins,
};
use protocol::{Placement, TaskIndex};
use std::path::PathBuf;

/// `polity job get`
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub(in crate::commands) struct Args {
    /// The job: its id, either end of its id, or 'last'
    #[arg(value_name = "ID|last", default_value = "last")]
    job: String,
    /// Directory for the results: new, empty, or with results of this job, or of another one that
    /// these will replace
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// What to wait for
    #[arg(long, value_parser = wait::parser(), default_value = "final")]
    wait: Wait,
    /// Also save the state after each segment, for 'polity verify --sample'
    #[arg(long)]
    keep_states: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let node = connect::node(&data)?;
    let genesis = order::network_genesis(&data, &node.status().await?)?;
    let job = select::job(&node, &data, &args.job).await?;
    if let Some(info) = client::fleet::find(&node, job).await? {
        let dir = args.output.unwrap_or_else(|| results::default_dir("job", job));
        return fleet::follow::follow(&node, &genesis, info, &dir, context).await;
    }
    // This index is past the last task, so the answer contains no tasks.
    let detail = node.job(job, TaskIndex(u32::MAX)).await?;
    standing::check_closed(&detail)?;
    let table = standing::table(&node, &detail).await?;
    let ordered = private::unsalted(&detail.order.payload, &table);
    let dir = args.output.unwrap_or_else(|| results::default_dir("job", job));
    let run = order::run_of(&ordered.program, &ordered.table, &ordered.seed);
    let manifest = Manifest { run, tasks: table.len(), known: Vec::new() };
    if let Some(copy) = kept::copy_before_run(&node, genesis.network(), &dir, &run, &[job]).await? {
        context.out.print_message(copy.message());
    }
    let mut results = ResultsDir::open_for_job(dir, &job, manifest, ordered.limits.output_bytes)?;
    announce(&results, context.out);
    let known = known::load_kept(&results, &NetworkPins::one(genesis.network(), "data directory"))?;
    let events = node.events(job).await?;
    let sealed = ordered.placement == Placement::Sealed;
    let all = table.clone();
    let followed = FollowedJob { job, table, sealed, events };
    let lock = linux::lock_of(&ordered, &node).await?;
    let run = RunContext {
        lock: lock.as_ref(),
        data: &data,
        origin: &RunOrigin::default(),
        table: &all,
        limits: detail.order.payload.limits,
        known,
        receipt: None,
        shows: None,
        results: &mut results,
        collect: &[],
        header: false,
        keep_states: args.keep_states,
        quiet: false,
        witness: None,
    };
    let wait_options = WaitOptions { wait: args.wait, timeout: None };
    Ok(conclude(&node, &genesis, run, Some(followed), wait_options, context.out).await?.exit)
}
