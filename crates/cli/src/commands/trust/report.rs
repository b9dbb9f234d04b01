//! The texts of `polity trust list` and `polity trust describe`.

use super::subject;
use crate::{
    diagnosis::trust::{owner_name, reason, source},
    terminal::out,
};
use api::{OwnerTrust, TrustInfo, evidence_id};
use client::text;
use protocol::{
    Finding,
    trust::{
        Behaviour, Incident, LevelChange, LevelReason, NodeAssessment, OwnerAssessment, Subject,
        Suspicion, WorkCount,
    },
};

pub(super) fn list(info: &TrustInfo) -> String {
    let row = |it: &OwnerTrust| {
        let why = match it.status.reason {
            LevelReason::Clear => source_for(info, it),
            _ => reason(&it.status),
        };
        vec![
            it.name.clone(),
            it.owner.short(),
            it.status.level.to_string(),
            it.suspicion.to_string(),
            it.reputation.trust.to_string(),
            why,
        ]
    };
    let rows: Vec<_> = info.owners.iter().map(row).collect();
    let others = info.opinions.iter().filter(|it| !matches!(it.subject, Subject::Owner(_)));
    let others = others.map(|it| vec![it.grade.to_string(), subject::name(info, &it.subject)]);
    out::table(&["OWNER", "KEY", "LEVEL", "SUSPICION", "TRUST", "WHY"], &rows)
        + &section(&["GRADE", "YOUR OPINION OF"], others)
}

pub(super) fn describe(info: &TrustInfo, owner: &OwnerAssessment) -> String {
    let source = info.owner(&owner.owner).map(|it| source_for(info, it)).unwrap_or_default();
    let head = out::fields(&[
        ("owner", owner_name(info, &owner.owner)),
        ("key", owner.owner.to_string()),
        ("level", format!("{}: {}", owner.status.level, reason(&owner.status))),
        ("strikes", owner.strikes.to_string()),
        ("suspicion", format!("{} of 1,000", owner.points())),
        ("trust", format!("{} of 3: {source}", owner.reputation.trust)),
    ]);
    let step = |LevelChange { time, status, .. }: &LevelChange| {
        let proof = match &status.reason {
            LevelReason::Strike { finding, .. } => proof(finding),
            _ => String::new(),
        };
        vec![text::format_time(*time), status.level.to_string(), reason(status) + &proof]
    };
    head + &section(&["PART", "POINTS", "EVIDENCE"], owner.suspicion.iter().flat_map(part_rows))
        + &section(
            &["NODE", "LEVEL", "SUSPICION", "TRUST", "WORK"],
            owner.nodes.iter().map(node_row),
        )
        + &section(&["SINCE", "LEVEL", "WHY"], owner.history.iter().map(step))
}

fn source_for(info: &TrustInfo, owner: &OwnerTrust) -> String {
    if owner.is_own { "you".into() } else { source(info, &owner.reputation, "through", ", then ") }
}

fn part_rows(part: &Suspicion) -> Vec<Vec<String>> {
    let mut lines = part.evidence.iter().map(incident);
    let points = format!("{} of {}", part.points, part.part.weight());
    let first = vec![part.part.to_string(), points, lines.next().unwrap_or_else(|| "-".into())];
    [first].into_iter().chain(lines.map(|line| vec![String::new(), String::new(), line])).collect()
}

fn incident(Incident { time, node, behaviour }: &Incident) -> String {
    let proof =
        if let Behaviour::Lie(finding) = behaviour { proof(finding) } else { String::new() };
    format!("{} …{} {behaviour}{proof}", text::format_time(*time), node.short())
}

fn proof(finding: &Finding) -> String {
    evidence_id(finding).map(|id| format!("; evidence {}", text::short_id(id))).unwrap_or_default()
}

fn node_row(node: &NodeAssessment) -> Vec<String> {
    let count =
        |it: &WorkCount| format!("{}: {} done, {} failed", it.kind, it.completed, it.failed);
    let work: Vec<_> = node.work.iter().map(count).collect();
    vec![
        node.node.short(),
        node.judgement.level.to_string(),
        node.points.to_string(),
        node.judgement.trust.to_string(),
        if work.is_empty() { "-".into() } else { work.join("; ") },
    ]
}

/// A table after an empty line; nothing without rows.
fn section(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() { String::new() } else { format!("\n{}", out::table(head, &rows)) }
}
