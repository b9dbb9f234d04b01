//! `polity ledger evidence`: lists what is proven against nodes, and writes the file that proves
//! it.

use crate::{
    context::Context,
    local_node::connect,
    lookup::id_lookup::{ItemNames, find_id},
    options::local_path,
    terminal::{advice, out},
    verifying::evidence,
};
use api::{EvidenceInfo, NodeApi};
use client::{exit::Exit, failure::Failure, text};
use identity::Digest;
use protocol::Cause;
use std::path::PathBuf;

/// The width of an owner's name.
const NAME: usize = 12;

const AFTER: &str = "\
With an ID, the command writes the evidence to a file that anybody can check:
  polity verify evidence-ID.polity --genesis HASH
  polity verify evidence-ID.polity --rerun --program P.wasm --inputs data/";

/// `polity ledger evidence`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The evidence to write to a file, by its id or either end of it
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// The file to write. Default: evidence-ID.polity
    #[arg(short, long, value_name = "FILE", requires = "id", value_parser = local_path::parser())]
    output: Option<PathBuf>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let node = connect::node(&data)?;
    let Some(wanted) = args.id else {
        let evidence = node.evidence().await?;
        context.out.data(&evidence, || table(&evidence))?;
        return Ok(Exit::Success);
    };
    let id = find_evidence(&node, &wanted).await?;
    let path =
        args.output.unwrap_or_else(|| format!("evidence-{}.polity", text::short_id(id)).into());
    let valid = evidence::fetch(&node, &data, id, &path).await?;
    let accused: Vec<_> = valid.report.accused.iter().map(|accused| accused.node).collect();
    let report = serde_json::json!({ "id": id, "file": path, "accused": accused });
    let shown = text::path(&path);
    context.out.data(&report, || shown.to_string())?;
    context.out.print_advice(format!(
        "Check it (on another machine, add --genesis HASH from 'polity status'):\n  polity verify{}",
        text::shell_args(&[advice::path_arg(&path)])
    ));
    Ok(Exit::Success)
}

pub(in crate::commands) fn table(evidence: &[EvidenceInfo]) -> String {
    let rows: Vec<_> = evidence.iter().map(row).collect();
    out::table(&["ID", "NODE", "NAME", "HEIGHT", "WHAT"], &rows)
}

async fn find_evidence(node: &impl NodeApi, text: &str) -> Result<Digest, Failure> {
    const EVIDENCE: ItemNames = ItemNames {
        singular: "evidence",
        plural: "pieces of evidence",
        list_command: "polity ledger evidence",
    };
    if let Ok(id) = text.parse() {
        return Ok(id);
    }
    // Nodes that the same verdict refutes share one piece of evidence.
    find_id(text, &EVIDENCE, node.evidence().await?.into_iter().map(|info| info.id))
}

fn row(info: &EvidenceInfo) -> Vec<String> {
    let finding = &info.finding;
    vec![
        text::short_id(info.id),
        text::short_id(finding.node),
        text::truncate(&info.owner_name, NAME),
        finding.height.to_string(),
        cause_text(&finding.cause),
    ]
}

/// A short description of what a node did.
fn cause_text(cause: &Cause) -> String {
    match cause {
        Cause::Refuted { task, .. } => format!("a wrong result of task {task}"),
        Cause::Commits { task, .. } => format!("two results for task {task}"),
        Cause::Reveals { task, .. } => format!("two different results of task {task}"),
        Cause::Opening { task, .. } => format!("a changed result of task {task}"),
        Cause::Verdicts { task, .. } => format!("two verdicts about task {task}"),
        Cause::Votes { view, .. } => format!("two votes in one round ({view})"),
        Cause::Unfounded { failed } => format!("{failed} wrong accusations"),
    }
}
