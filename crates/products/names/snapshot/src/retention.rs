//! Which snapshots of a name stay.

use crate::{Node, Summary, entry::time_of, taken_by};
use api::{
    EntryInfo,
    request::{call, list::RemoveName},
};
use chrono::{Datelike, Local, NaiveDate};
use client::Failure;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, str::FromStr};

/// The tag of snapshots that no policy deletes.
pub const KEEP_TAG: &str = "keep";

/// Keeps the latest snapshots, and the last one of each of the latest days, weeks and months that have
/// any. Days are those of this machine's time zone, and weeks begin on Monday.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    latest: usize,
    days: usize,
    weeks: usize,
    months: usize,
}

impl Default for Policy {
    fn default() -> Self {
        Self { latest: 0, days: 7, weeks: 4, months: 12 }
    }
}

impl FromStr for Policy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut policy = Self { latest: 0, days: 0, weeks: 0, months: 0 };
        for part in text.split(',').map(str::trim) {
            let (count, unit) = part.split_at(part.find(['d', 'w', 'm']).unwrap_or(part.len()));
            let wrong = || {
                "write days, weeks and months as 7d,4w,12m; a bare 3 keeps the latest three"
                    .to_string()
            };
            let field = match unit {
                "" => &mut policy.latest,
                "d" => &mut policy.days,
                "w" => &mut policy.weeks,
                "m" => &mut policy.months,
                _ => return Err(wrong()),
            };
            *field = count.parse().map_err(|_| wrong())?;
        }
        Ok(policy)
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [(self.latest, ""), (self.days, "d"), (self.weeks, "w"), (self.months, "m")];
        let parts = parts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, unit)| format!("{count}{unit}"));
        f.write_str(&parts.collect::<Vec<_>>().join(","))
    }
}

impl Policy {
    /// For the days of snapshots, the latest first, whether each stays. The latest always does.
    fn keeps(&self, days: &[NaiveDate]) -> Vec<bool> {
        let mut keeps: Vec<_> = (0..days.len()).map(|at| at < self.latest.max(1)).collect();
        type Period = fn(&NaiveDate) -> (i32, u32);
        let periods: [(usize, Period); 3] = [
            (self.days, |day| (day.year(), day.ordinal())),
            (self.weeks, |day| (day.iso_week().year(), day.iso_week().week())),
            (self.months, |day| (day.year(), day.month())),
        ];
        for (count, period) in periods {
            let is_last = |at: &usize| *at == 0 || period(&days[*at]) != period(&days[at - 1]);
            (0..days.len()).filter(is_last).take(count).for_each(|at| keeps[at] = true);
        }
        keeps
    }

    /// As [`Self::keeps`], but a snapshot that lacks files or copies never replaces one that has them.
    fn keeps_complete(&self, days: &[NaiveDate], summaries: &[Summary]) -> Vec<bool> {
        let mut keeps = self.keeps(days);
        for (needs_files, needs_copies) in [(true, false), (false, true), (true, true)] {
            let counts = |at: &usize| {
                (!needs_files || summaries[*at].left_out == 0)
                    && (!needs_copies || summaries[*at].shortfall().is_none())
            };
            let (positions, days): (Vec<_>, Vec<_>) =
                (0..days.len()).filter(counts).map(|at| (at, days[at])).unzip();
            positions.into_iter().zip(self.keeps(&days)).for_each(|(at, stays)| keeps[at] |= stays);
        }
        keeps
    }
}

/// Splits snapshots into those that can replace each other: the same paths of the same machine.
pub fn group_by_source(entries: Vec<EntryInfo>) -> Vec<Vec<EntryInfo>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for entry in entries {
        groups.entry((taken_by(&entry), Summary::of(&entry).source_id)).or_default().push(entry);
    }
    groups.into_values().collect()
}

/// Deletes the snapshots of a group that a policy does not keep, and returns them. The group has
/// the oldest first. Entries whose version is not a time stay.
///
/// # Errors
/// If the node refuses.
pub async fn prune(
    node: &Node,
    group: Vec<EntryInfo>,
    policy: Policy,
    dry_run: bool,
) -> Result<Vec<EntryInfo>, Failure> {
    let dated =
        |entry: EntryInfo| Some((time_of(&entry)?.with_timezone(&Local).date_naive(), entry));
    let counts = |entry: &EntryInfo| !entry.tags.contains(KEEP_TAG);
    let (days, entries): (Vec<_>, Vec<_>) =
        group.into_iter().rev().filter(counts).filter_map(dated).unzip();
    let summaries: Vec<_> = entries.iter().map(Summary::of).collect();
    let keeps = policy.keeps_complete(&days, &summaries);
    let gone = entries.into_iter().zip(keeps).filter(|(_, keeps)| !keeps);
    let gone: Vec<_> = gone.map(|(entry, _)| entry).rev().collect();
    for entry in gone.iter().filter(|_| !dry_run) {
        // If this fails, the snapshot stays, and the next run removes both.
        crate::record::remove(node, entry).await?;
        call(&**node, RemoveName { name: entry.full_name() }).await?;
    }
    Ok(gone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_lacks_files_or_copies_replaces_no_complete_one() {
        let days = [NaiveDate::from_ymd_opt(2026, 12, 26).unwrap(); 4];
        let keeps =
            |all: [&Summary; 4]| Policy::default().keeps_complete(&days, &all.map(Summary::clone));
        let whole = &Summary::default();
        let unread = Summary { left_out: 1, ..Summary::default() };
        let weak =
            Summary { durability: Some("4+2".into()), survives: Some(0), ..Summary::default() };
        for lacking in [&unread, &weak] {
            assert_eq!(keeps([lacking, lacking, whole, whole]), [true, false, true, false]);
            assert_eq!(keeps([whole, lacking, whole, lacking]), [true, false, false, false]);
        }
    }

    #[test]
    fn two_years_of_two_snapshots_a_day_thin_out() {
        let today = NaiveDate::from_ymd_opt(2026, 12, 26).unwrap();
        let days: Vec<_> = today.iter_days().rev().take(730).flat_map(|day| [day, day]).collect();
        let kept = |policy: Policy| {
            let kept = days.iter().zip(policy.keeps(&days)).filter(|(_, keeps)| *keeps);
            kept.map(|(day, _)| day.format("%m-%d").to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            kept(Policy::default()),
            "12-26 12-25 12-24 12-23 12-22 12-21 12-20 12-13 12-06 11-30 10-31 09-30 08-31 07-31 \
             06-30 05-31 04-30 03-31 02-28 01-31"
        );
        assert_eq!(kept("3".parse().unwrap()), "12-26 12-26 12-25");
        assert_eq!(kept("0d".parse().unwrap()), "12-26");
        assert_eq!("7d,4w,12m".parse(), Ok(Policy::default()));
        assert!(["", "7days", "d", "1y"].iter().all(|text| text.parse::<Policy>().is_err()));
    }
}
