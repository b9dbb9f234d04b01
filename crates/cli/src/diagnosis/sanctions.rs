//! The table of sanctions against owners.

use crate::terminal::out;
use api::SanctionInfo;
use client::text;
use protocol::Right;

/// The width of an owner's name.
const NAME: usize = 11;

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
