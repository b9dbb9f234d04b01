//! `polity dataset approve`, `revoke` and `approvals`: the code that may train on a dataset.

use super::{dataset_name, show::you_and};
use crate::{context::Context, installing::interpreters, local_node::connect, terminal::out};
use api::{
    datasets::{DatasetInfo, NamedKey},
    request::{call, list::GetDataset},
};
use client::{
    Exit, Failure,
    job::interpreter::Interpreter,
    text,
    training::{Approval, Approvals, Script},
};
use identity::PublicKey;
use objects::Cid;
use protocol::datasets::{MAX_SITES, MIN_SITES, question::Decimal, training::Learner};
use serde_json::{Value, json};
use statistics::training::{DEFAULT_MIN_CELL, MIN_CELL};
use std::path::Path;

/// The same as in `dataset fit`.
const DEFAULT_CLIP: i64 = 10;

const AFTER_APPROVE: &str = "\
Read a script before you approve it: it sees every row, and decides which
numbers enter the total. The node keeps a copy, so a changed script needs a new
approval. Training adds no noise and spends no budget; see
docs/guides/federated.md.

Examples:
  polity dataset approve patients train.py
  polity dataset approve patients logistic --columns age,stage,died
  polity dataset approve patients linear --columns age,weight --min-sites 5
  polity dataset approve patients cox --columns days,died,arm --asker ana";

const AFTER_WITHDRAW: &str = "\
A fit that is running loses this site before its next total.

Examples:
  polity dataset revoke patients train.py
  polity dataset revoke patients logistic";

const WARNING: &str = "\
Training adds no noise and spends no budget. An asker who crafts models can learn about individual \
rows and about this site's update. One who varies the sites can learn that update too, unless every \
site's --min-sites counts all partners.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_APPROVE)]
pub(in crate::commands) struct ApproveArgs {
    /// A dataset of this node
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
    /// A Python script, 'linear', 'logistic', 'poisson' or 'cox'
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
    #[arg(value_parser = min_cell)]
    min_cell: u64,
    /// Refuse rounds with fewer sites. If every site counts itself and all its partners, nobody can
    /// isolate an update by leaving out a site
    #[arg(long, value_name = "N", default_value_t = MIN_SITES)]
    min_sites: usize,
    /// Let only this owner run it, besides you; can be repeated. Default: the owners that may ask
    /// when you first approve it
    #[arg(long, value_name = "OWNER")]
    asker: Vec<String>,
    /// The only bound on a script's update that a fit may use. Agree on one that no update
    /// reaches, because clipping sets a site apart. Default: the earlier one, or 10
    #[arg(long, value_name = "X")]
    clip: Option<Decimal>,
    /// Let a regression use --where, --merge and --interaction. Two subsets that differ in one row
    /// reveal that row
    #[arg(long)]
    subsets: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_WITHDRAW)]
pub(in crate::commands) struct WithdrawArgs {
    /// A dataset of this node
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
    /// A regression such as 'linear', a script's CID, or its file name for all its versions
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
        "poisson" => Ok((Learner::Poisson, None)),
        "cox" => Ok((Learner::Cox, None)),
        _ if name.ends_with(".py") => {
            let script = Script::read(name.as_ref())?;
            interpreters::offer(name.as_ref(), context)?;
            match Interpreter::named("python").filter(|python| python.installed().is_none()) {
                Some(python) => Err(python.missing()),
                None => Ok((Learner::Script(script.cid()), Some(script))),
            }
        }
        _ => Err(Failure::usage(format!("'{}' is not a learner", text::escape(name)))
            .next("name a Python file such as train.py, or linear, logistic, poisson or cox")),
    }
}

fn min_cell(text: &str) -> Result<u64, String> {
    text.parse().ok().filter(|rows| *rows >= MIN_CELL).ok_or_else(|| {
        format!(
            "give {MIN_CELL} or more, because the sums of fewer rows show each row. To let askers \
             join a rare category to another, add --subsets"
        )
    })
}

pub(super) async fn approve(args: ApproveArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let ApproveArgs { dataset, cid, columns, min_sites, min_cell, subsets, .. } = args;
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
    if (script.is_some() && subsets) || (script.is_none() && args.clip.is_some()) {
        return Err(Failure::usage(
            "--clip is only for scripts, and --subsets only for regressions",
        ));
    }
    let millionths = 1..=1_000_000_000 * Decimal::SCALE;
    if args.clip.is_some_and(|clip| !millionths.contains(&clip.millionths())) {
        return Err(Failure::usage("--clip must be above 0, and at most 1000000000"));
    }
    let info = describe(&dataset, context).await?;
    if let Some(column) = columns.iter().find(|column| !info.columns.contains(column)) {
        return Err(Failure::usage(format!("{dataset} has no column '{}'", text::escape(column)))
            .next(format!("choose from: {}", text::escape(&info.columns.join(",")))));
    }
    let approvals = approvals_of(&dataset, context)?;
    let earlier = approvals.get(learner)?;
    let clip = args.clip.or(earlier.as_ref().and_then(|earlier| earlier.clip));
    let clip = clip.unwrap_or(Decimal::from_millionths(DEFAULT_CLIP * Decimal::SCALE));
    let askers = Some(choose_askers(&args.asker, &info, earlier)?);
    let clip = script.is_some().then_some(clip);
    let approval =
        Approval { learner, script, columns, min_sites, min_cell, askers, clip, subsets };
    approvals.add(&approval)?;
    context.out.data(&summary(&approval), String::new)?;
    let askers = askers_of(&approval, &info);
    context.out.print_message(format!(
        "Approved {learner} for {dataset}. Who may run it: {}.\n{WARNING}",
        text::escape(&askers)
    ));
    Ok(Exit::Success)
}

/// Approving again must not reach owners that were allowed only answers with noise.
fn choose_askers(
    named: &[String],
    info: &DatasetInfo,
    earlier: Option<Approval>,
) -> Result<Vec<PublicKey>, Failure> {
    if named.is_empty() {
        let allowed = info.allow.iter().map(|owner| owner.key);
        return Ok(allowed
            .filter(|key| earlier.iter().all(|earlier| earlier.is_for(key)))
            .collect());
    }
    let find = |name: &String| {
        let is_named = |owner: &&NamedKey| owner.name == *name || owner.key.to_string() == *name;
        info.allow.iter().find(is_named).map(|owner| owner.key).ok_or_else(|| {
            let (dataset, name) = (&info.name, text::shell_quote(&text::escape(name)));
            Failure::usage(format!("{name} is not among the owners that may ask about {dataset}"))
                .next(format!("first run: polity dataset set {dataset} --allow {name}"))
        })
    };
    named.iter().map(find).collect()
}

fn askers_of(approval: &Approval, info: &DatasetInfo) -> String {
    if approval.askers.is_none() {
        return "every owner that you allow, now or later".into();
    }
    let askers = info.allow.iter().filter(|owner| approval.is_for(&owner.key));
    you_and(&askers.cloned().collect::<Vec<_>>())
}

/// Needs no running node.
pub(super) fn withdraw(args: &WithdrawArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let approvals = approvals_of(&args.dataset, context)?;
    let mut named = approvals.all()?;
    named.retain(|approval| {
        Path::new(&args.learner).ends_with(approval.name())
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
    let info = describe(&args.dataset, context).await?;
    let approvals = approvals_of(&args.dataset, context)?;
    let (all, last_run) = (approvals.all()?, approvals.last_run()?);
    let summaries: Vec<_> = all.iter().map(summary).collect();
    context.out.data(&json!({ "approvals": summaries, "last_run": last_run }), || {
        let mut parts: Vec<_> = all.iter().map(|approval| fields(approval, &info)).collect();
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

fn summary(approval: &Approval) -> Value {
    json!({
        "learner": approval.name(),
        "cid": approval.script.as_ref().map(|script| script.cid().to_string()),
        "columns": approval.columns,
        "min_sites": approval.min_sites,
        "min_cell": approval.min_cell,
        "askers": approval.askers,
        "clip": approval.clip,
        "subsets": approval.subsets,
    })
}

fn fields(approval: &Approval, info: &DatasetInfo) -> String {
    let Approval { script, columns, min_sites, .. } = approval;
    let mut fields = vec![("learner", approval.name().to_string())];
    fields.extend(script.iter().map(|script| ("CID", script.cid().to_string())));
    fields.push(("columns", if columns.is_empty() { "all".into() } else { columns.join(", ") }));
    fields.push(("sites", format!("at least {min_sites}")));
    fields.push(("cells", format!("at least {} rows", approval.min_cell)));
    fields.push(match script {
        Some(_) => ("clip", approval.clip.map_or("any".into(), |clip| clip.to_string())),
        None => ("subsets", if approval.subsets { "yes" } else { "no" }.into()),
    });
    fields.push(("askers", askers_of(approval, info)));
    out::fields(&fields)
}
