//! `polity ledger disputes`: lists disputes about the outcomes of tasks.

use crate::{context::Context, local_node::connect, terminal::out};
use api::{ClaimInfo, DisputeInfo, DisputeState, NodeApi};
use client::{exit::Exit, failure::Failure, text};

/// The width of an owner's name.
const NAME: usize = 12;

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let disputes = node.disputes().await?;
    context.out.data(&disputes, || table(&disputes))?;
    Ok(Exit::Success)
}

pub(in crate::commands) fn table(disputes: &[DisputeInfo]) -> String {
    let rows: Vec<_> = disputes.iter().map(row).collect();
    out::table(&["ID", "JOB", "TASK", "OPENED", "STATE", "RULINGS", "REFUTED"], &rows)
}

fn row(dispute: &DisputeInfo) -> Vec<String> {
    let ruled = dispute.rulings.iter().filter(|ruling| ruling.outcome.is_some()).count();
    let (state, rulings) = match &dispute.state {
        DisputeState::Filed { .. } => ("filed", ruled.to_string()),
        DisputeState::Open { validators, .. } => ("open", format!("{ruled} of {validators}")),
        DisputeState::Decided { .. } => ("decided", ruled.to_string()),
        DisputeState::Undecided { .. } => ("undecided", ruled.to_string()),
    };
    vec![
        text::short_id(dispute.id),
        text::short_id(dispute.job),
        dispute.task.to_string(),
        dispute.opened.to_string(),
        state.into(),
        rulings,
        refuted(dispute),
    ]
}

/// The first refuted node, and the number of further ones.
fn refuted(dispute: &DisputeInfo) -> String {
    let DisputeState::Decided { refuted, .. } = &dispute.state else { return String::new() };
    let Some(first) = refuted.first() else { return String::new() };
    let claims: Vec<&ClaimInfo> = dispute.claims.iter().chain(&dispute.rulings).collect();
    let name = claims.iter().find(|claim| claim.node == *first).map(|claim| &claim.owner_name);
    let name = name.map(|name| text::truncate(name, NAME)).unwrap_or_default();
    let more = match refuted.len() {
        1 => String::new(),
        many => format!(" +{}", many - 1),
    };
    format!("{} {name}{more}", text::short_id(first))
}
