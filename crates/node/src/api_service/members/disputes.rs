//! Lists disputes, evidence and sanctions from the ledger.

use crate::api_service::ApiService;
use api::{
    ClaimInfo, DisputeInfo, DisputeState, EvidenceInfo, LostRight, SanctionInfo, path,
    request::list::{ListDisputes, ListEvidence, ListSanctions},
};
use identity::PublicKey;
use ledger::{DisputeRecord, DisputeStatus, Ledger};
use node_core::RoutesTo;
use protocol::{Certificate, OutcomeDigest, dispute_id};

pub(crate) fn owner_name(ledger: &Ledger, owner: &PublicKey) -> String {
    ledger.roster().owner(owner).map(|record| record.name.clone()).unwrap_or_default()
}

/// The rights that an owner has lost for now through its own sanctions.
pub(crate) fn lost_rights(ledger: &Ledger, owner: &PublicKey) -> Vec<LostRight> {
    let theirs = |s: &&protocol::Sanction| s.owner == *owner && s.released.is_none();
    let lost_rights = |s: &protocol::Sanction| LostRight { right: s.right, until: s.until };
    ledger.sanctions().iter().filter(theirs).map(lost_rights).collect()
}

/// The state of a dispute.
pub(crate) fn state_of(ledger: &Ledger, record: &DisputeRecord) -> DisputeState {
    let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    match record.status {
        DisputeStatus::Open => DisputeState::Open {
            opened: record.opened,
            deadline: record.deadline,
            rulings: count(record.rulings.len()),
            quorum: count(Certificate::quorum(ledger.validators().len())),
            validators: count(ledger.validators().len()),
        },
        DisputeStatus::Decided { outcome, height } => DisputeState::Decided {
            outcome,
            height: Some(height),
            refuted: record.refuted_nodes(outcome),
        },
        DisputeStatus::Undecided { height } => DisputeState::Undecided { height: Some(height) },
    }
}

fn dispute_info(ledger: &Ledger, record: &DisputeRecord) -> DisputeInfo {
    let claim_info = |node: PublicKey, outcome: Option<OutcomeDigest>| {
        let owner = ledger.roster().owner_of(&node).unwrap_or(node);
        ClaimInfo { node, owner, owner_name: owner_name(ledger, &owner), outcome }
    };
    DisputeInfo {
        id: dispute_id(&record.job, record.task),
        job: record.standing.unwrap_or(record.job),
        task: record.task,
        filer: record.filer,
        opened: record.opened,
        after_final: record.after_final,
        claims: record
            .claims
            .iter()
            .map(|(node, outcome)| claim_info(*node, Some(*outcome)))
            .collect(),
        rulings: record.rulings.iter().map(|(node, outcome)| claim_info(*node, *outcome)).collect(),
        state: state_of(ledger, record),
    }
}

pub(crate) fn disputes_of(ledger: &Ledger) -> Vec<DisputeInfo> {
    let mut records: Vec<_> = ledger.disputes().collect();
    records.sort_by_key(|record| std::cmp::Reverse((record.opened, record.job, record.task)));
    records.truncate(path::DISPUTES);
    records.into_iter().map(|record| dispute_info(ledger, record)).collect()
}

pub(crate) fn sanctions_of(ledger: &Ledger) -> Vec<SanctionInfo> {
    let latest = ledger.sanctions().iter().rev().take(path::SANCTIONS);
    latest.map(|s| SanctionInfo::of(s.clone(), owner_name(ledger, &s.owner))).collect()
}

pub(crate) fn evidence_of(ledger: &Ledger) -> Vec<EvidenceInfo> {
    let of = |finding: &protocol::Finding| {
        EvidenceInfo::of(finding.clone(), owner_name(ledger, &finding.owner))
    };
    ledger.findings().iter().rev().filter_map(of).take(path::EVIDENCE).collect()
}

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|api, ListDisputes {}, _| Ok(disputes_of(&api.home().chain.ledger())));
    routes.on_sync(|api, ListSanctions {}, _| Ok(sanctions_of(&api.home().chain.ledger())));
    routes.on_sync(|api, ListEvidence {}, _| Ok(evidence_of(&api.home().chain.ledger())));
}
