//! Puts the ledger's sanctions against owners into a table, or into words.

use crate::terminal::out;
use api::{ApiError, NodeApi, SanctionInfo};
use client::text;
use protocol::Right;

/// The width of an owner's name.
const NAME: usize = 11;

/// The sanctions that have not ended, the latest first.
pub(crate) async fn in_force(
    node: &(impl NodeApi + ?Sized),
) -> Result<Vec<SanctionInfo>, ApiError> {
    let mut sanctions = node.sanctions().await?;
    sanctions.retain(|info| info.sanction.released.is_none());
    Ok(sanctions)
}

/// The owner, the lost right and the end of a sanction, and its cause on a second line.
pub(crate) fn describe(info: &SanctionInfo, is_own: bool) -> String {
    let sanction = &info.sanction;
    let name = text::escape(&info.owner_name);
    let you = if is_own { " (you)" } else { "" };
    let loss = match sanction.right {
        Right::Execute => "gets no tasks",
        Right::Dispute => "cannot dispute results",
    };
    let until = text::format_time(sanction.until);
    let node = sanction.finding.node.short();
    format!("{name}{you} {loss} until {until}\n  node …{node}: {}", sanction.finding.cause)
}

pub(crate) fn table(sanctions: &[SanctionInfo]) -> String {
    let rows: Vec<_> = sanctions.iter().map(row).collect();
    out::table(&["OWNER", "NAME", "LOST", "TIMES", "UNTIL", "BACK", "EVIDENCE"], &rows)
}

fn row(info: &SanctionInfo) -> Vec<String> {
    let sanction = &info.sanction;
    let right = match sanction.right {
        Right::Execute => "execute",
        Right::Dispute => "dispute",
    };
    vec![
        text::short_id(sanction.owner),
        text::truncate(&info.owner_name, NAME),
        right.into(),
        sanction.strike.to_string(),
        text::format_time(sanction.until),
        sanction.released.map_or_else(|| "no".into(), |height| height.to_string()),
        info.evidence.map(text::short_id).unwrap_or_default(),
    ]
}
