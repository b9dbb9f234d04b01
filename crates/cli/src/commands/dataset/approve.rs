//! `polity dataset approve`, `revoke` and `approvals`: the code that may train on a dataset.

use super::dataset_name;
use crate::{context::Context, installing::interpreters, local_node::connect, terminal::out};
use api::{
    datasets::DatasetInfo,
    request::{call, list::GetDataset},
};
use client::{
    Exit, Failure,
    job::interpreter::Interpreter,
    text,
    training::{Approval, Approvals, Script},
};
use objects::Cid;
use protocol::datasets::{MAX_SITES, MIN_SITES, training::Learner};
use serde_json::{Value, json};
use statistics::training::{DEFAULT_MIN_CELL, MIN_CELL};
use std::path::Path;

const AFTER_APPROVE: &str = "\
Read a script before you approve it: it sees every row, and decides which
numbers enter the total. The node keeps a copy, so a changed script needs a new
approval. Training adds no noise and spends no budget; see
docs/guides/federated.md.

Examples:
  polity dataset approve patients train.py
  polity dataset approve patients logistic --columns age,stage,died
  polity dataset approve patients linear --columns age,weight --min-sites 5";

const AFTER_WITHDRAW: &str = "\
A fit that is running loses this site before its next total.

Examples:
  polity dataset revoke patients train.py
  polity dataset revoke patients logistic";

const WARNING: &str = "\
Training adds no noise and spends no budget. An asker who crafts models can learn about individual \
rows. One who varies the sites can learn this site's update, unless --min-sites counts you and all \
your partners.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_APPROVE)]
pub(in crate::commands) struct ApproveArgs {
    /// A dataset of this node
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
    /// A Python script, 'linear' or 'logistic'
    #[arg(value_name = "LEARNER")]
    learner: String,
    /// Refuse the script unless it has this CID
    #[arg(long, value_name = "CID")]
    cid: Option<Cid>,
    /// The only columns that it may read; required for a regression. Default: all
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    columns: Vec<String>,
    /// The minimum number of rows in the table, and in each category of a regression
    #[arg(long, value_name = "N", default_value_t = DEFAULT_MIN_CELL)]
    #[arg(value_parser = clap::value_parser!(u64).range(MIN_CELL..))]
    min_cell: u64,
    /// Refuse rounds with fewer sites. Count yourself and all your partners, so that nobody can
    /// isolate your update by comparing rounds
    #[arg(long, value_name = "N", default_value_t = MIN_SITES)]
    min_sites: usize,
}

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_WITHDRAW)]
pub(in crate::commands) struct WithdrawArgs {
    /// A dataset of this node
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
    /// 'linear', 'logistic', a script's CID, or its file name for all its versions
    #[arg(value_name = "LEARNER")]
    learner: String,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  polity dataset approvals patients")]
pub(in crate::commands) struct ListArgs {
    /// A dataset of this node
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
}

/// The learner that an argument names, and its script.
pub(super) fn read_learner(
    name: &str,
    context: &Context<'_>,
) -> Result<(Learner, Option<Script>), Failure> {
    match name {
        "linear" => Ok((Learner::Linear, None)),
        "logistic" => Ok((Learner::Logistic, None)),
        _ if name.ends_with(".py") => {
            let script = Script::read(name.as_ref())?;
            interpreters::offer(name.as_ref(), context)?;
            match Interpreter::named("python").filter(|python| python.installed().is_none()) {
                Some(python) => Err(python.missing()),
                None => Ok((Learner::Script(script.cid()), Some(script))),
            }
        }
        _ => Err(Failure::usage(format!("'{}' is not a learner", text::escape(name)))
            .next("name a Python file such as train.py, or linear, or logistic")),
    }
}

pub(super) async fn approve(args: ApproveArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let ApproveArgs { dataset, cid, columns, min_sites, .. } = args;
    if !(MIN_SITES..=MAX_SITES).contains(&min_sites) {
        return Err(Failure::usage(format!("--min-sites must be {MIN_SITES} to {MAX_SITES}")));
    }
    let (learner, script) = read_learner(&args.learner, context)?;
    if let Some(cid) = cid.filter(|cid| learner != Learner::Script(*cid)) {
        let name = text::escape(&args.learner);
        return Err(Failure::usage(format!("{name} does not have the CID {cid}; it is {learner}"))
            .next("nothing was approved; get the exact file from the asker"));
    }
    if script.is_none() && columns.is_empty() {
        return Err(Failure::usage("name the columns that regressions may use")
            .next("add --columns age,stage,died; leave out names and ids"));
    }
    let info = describe(&dataset, context).await?;
    if let Some(column) = columns.iter().find(|column| !info.columns.contains(column)) {
        return Err(Failure::usage(format!("{dataset} has no column '{}'", text::escape(column)))
            .next(format!("choose from: {}", text::escape(&info.columns.join(",")))));
    }
    let approval = Approval { learner, script, columns, min_sites, min_cell: args.min_cell };
    approvals_of(&dataset, context)?.add(&approval)?;
    context.out.data(&summary(&approval), String::new)?;
    let askers: String = info.allow.iter().map(|owner| format!(", {}", owner.name)).collect();
    context.out.print_message(format!(
        "Approved {learner} for {dataset}. Who may run it: you{}.\n{WARNING}",
        text::escape(&askers)
    ));
    Ok(Exit::Success)
}

/// Needs no running node.
pub(super) fn withdraw(args: &WithdrawArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let approvals = approvals_of(&args.dataset, context)?;
    let mut named = approvals.all()?;
    named.retain(|approval| {
        Path::new(&args.learner).ends_with(name_of(approval))
            || args.learner.parse().is_ok_and(|cid| approval.learner == Learner::Script(cid))
    });
    if named.is_empty() {
        let (dataset, learner) = (text::escape(&args.dataset), text::escape(&args.learner));
        return Err(Failure::usage(format!("{dataset} has no approval of {learner}"))
            .next(format!("see them with: polity dataset approvals {dataset}")));
    }
    for Approval { learner, .. } in &named {
        approvals.withdraw(*learner)?;
        context.out.print_message(format!("Withdrew the approval of {learner}."));
    }
    context.out.data(&named.iter().map(summary).collect::<Vec<_>>(), String::new)?;
    Ok(Exit::Success)
}

pub(super) async fn list(args: &ListArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    describe(&args.dataset, context).await?;
    let approvals = approvals_of(&args.dataset, context)?;
    let (all, last_run) = (approvals.all()?, approvals.last_run()?);
    let summaries: Vec<_> = all.iter().map(summary).collect();
    context.out.data(&json!({ "approvals": summaries, "last_run": last_run }), || {
        let mut parts: Vec<_> = all.iter().map(fields).collect();
        parts.extend(all.is_empty().then(|| "Nothing may train on this dataset.\n".into()));
        parts.extend(last_run.iter().map(|output| format!("The last run of a script:\n{output}")));
        parts.join("\n")
    })?;
    Ok(Exit::Success)
}

async fn describe(dataset: &str, context: &Context<'_>) -> Result<DatasetInfo, Failure> {
    Ok(call(&connect::node(&context.data()?)?, GetDataset { dataset: dataset.into() }).await?)
}

fn approvals_of(dataset: &str, context: &Context<'_>) -> Result<Approvals, Failure> {
    let data = context.data()?;
    if data.node_key()?.is_none() {
        return Err(Failure::usage("approvals are kept in the data directory of the site's node")
            .next("run this command on that machine"));
    }
    Ok(Approvals::of(&data, dataset))
}

fn name_of(approval: &Approval) -> &str {
    match (&approval.script, approval.learner) {
        (Some(script), _) => &script.name,
        (None, Learner::Linear) => "linear",
        (None, _) => "logistic",
    }
}

fn summary(approval: &Approval) -> Value {
    json!({
        "learner": name_of(approval),
        "cid": approval.script.as_ref().map(|script| script.cid().to_string()),
        "columns": approval.columns,
        "min_sites": approval.min_sites,
        "min_cell": approval.min_cell,
    })
}

fn fields(approval: &Approval) -> String {
    let Approval { script, columns, min_sites, .. } = approval;
    let mut fields = vec![("learner", name_of(approval).to_string())];
    fields.extend(script.iter().map(|script| ("CID", script.cid().to_string())));
    fields.push(("columns", if columns.is_empty() { "all".into() } else { columns.join(", ") }));
    fields.push(("sites", format!("at least {min_sites}")));
    fields.push(("cells", format!("at least {} rows", approval.min_cell)));
    out::fields(&fields)
}
