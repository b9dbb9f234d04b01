//! `polity name status`

use crate::{context::Context, local_node::connect, terminal::out};
use api::{
    CatalogStatus, ReplicaAgreement, ReplicaInfo,
    request::{
        call,
        list::{GetCatalog, SyncCatalog},
    },
};
use client::{exit::Exit, failure::Failure, text};

const AFTER: &str = "\
Nodes compare their names automatically. The exit code is 123 if one of them has
forged or contradicted records, or diverges from yours.

Examples:
  polity name status --sync";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// Compare with every connected node now, and exchange what is missing
    #[arg(long)]
    sync: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let status =
        if args.sync { call(&node, SyncCatalog {}) } else { call(&node, GetCatalog {}) }.await?;
    context.out.data(&status, || status_text(&status))?;
    let is_wrong = |peer: &ReplicaInfo| peer.forged > 0 || peer.state == ReplicaAgreement::Diverges;
    let has_fault = status.peers.iter().any(is_wrong) || !status.equivocators.is_empty();
    Ok(if has_fault { Exit::Unverified } else { Exit::Success })
}

fn status_text(status: &CatalogStatus) -> String {
    let records = text::format_number(status.records);
    let deletions = text::format_number(status.deletions);
    let mut fields = vec![
        ("root", status.root.to_string()),
        ("records", format!("{records}, of which {deletions} are deletions")),
    ];
    if status.outdated && !status.peers.is_empty() {
        fields.push((
            "outdated",
            "this node was away for about 90 days, and takes the state of the others".into(),
        ));
    }
    let contradicts = |writer| {
        format!("node …{} signed two records with the same number", text::short_id(writer))
    };
    fields.extend(status.equivocators.iter().map(|writer| ("lie", contradicts(writer))));
    let row = |peer: &ReplicaInfo| {
        let compared = peer.compared.map(text::format_time).unwrap_or_default();
        vec![format!("…{}", peer.node.short()), peer.owner_name.clone(), compared, state_text(peer)]
    };
    let rows: Vec<_> = status.peers.iter().map(row).collect();
    let peers = (!rows.is_empty())
        .then(|| format!("\n{}", out::table(&["NODE", "OWNER", "COMPARED", "STATE"], &rows)));
    out::fields(&fields) + &peers.unwrap_or_default()
}

fn state_text(peer: &ReplicaInfo) -> String {
    let state = match peer.state {
        ReplicaAgreement::NotCompared => "not compared yet",
        ReplicaAgreement::Equal => "equal",
        ReplicaAgreement::Changing => "was changing",
        ReplicaAgreement::Diverges => "diverges",
        ReplicaAgreement::Outdated => "outdated",
        ReplicaAgreement::Failed => "failed",
        ReplicaAgreement::NotConnected => "not connected",
    };
    let forged = (peer.forged > 0)
        .then(|| format!("sent {}", text::plural(peer.forged as usize, "forged record")));
    [state.to_string()]
        .into_iter()
        .chain(forged)
        .chain(peer.problem.clone())
        .collect::<Vec<_>>()
        .join("; ")
}
