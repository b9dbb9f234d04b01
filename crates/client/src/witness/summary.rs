//! What the witnesses found, and the disputes that follow from it.

use super::original::OriginalJob;
use crate::{
    Exit,
    job::follow::Observer,
    machine,
    verify::{DifferingSide, NamedOwner},
};
use api::{
    NodeApi,
    request::{call, list::DisputeResult},
};
use identity::PublicKey;
use protocol::{Doubt, JobId, Outcome, Receipt, Report, Tx, Witnessing};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// One verdict is enough to sanction a group of executors. This many groups get one.
const MAX_DISPUTES: usize = 8;

#[derive(Debug, Serialize)]
pub struct WitnessSummary {
    pub witnessed: bool,
    /// Whether labs have confirmed these Linux tasks, which are never witnessed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<bool>,
    /// Why a majority proves less than usual.
    pub doubt: Option<Doubt>,
    pub tasks: usize,
    /// The tasks without a majority.
    pub missing: usize,
    /// The owners of the validators.
    pub owners: Vec<WitnessOwner>,
    /// Tasks without a majority come first.
    pub dissent: Vec<Dissent>,
    /// The number of disputes that are on the ledger.
    pub disputes: usize,
    /// Success if every task has its majority.
    #[serde(skip)]
    pub exit: Exit,
}

#[derive(Debug, Serialize)]
pub struct WitnessOwner {
    pub owner: PublicKey,
    pub name: String,
    pub validators: usize,
    pub confirmed: usize,
    /// The tasks without a majority that it has not computed.
    pub missing: usize,
    pub trouble: Option<Trouble>,
    /// The last job that it was asked to run.
    pub job: Option<JobId>,
}

/// Why others are asked besides an owner. Its results still count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Trouble {
    #[error("is sanctioned")]
    Sanctioned,
    #[error("is offline")]
    Offline,
    #[error("is late")]
    Late,
    #[error("declined")]
    Declined,
}

/// A witness whose outcome differs from the receipt's.
#[derive(Debug, Serialize)]
pub struct Dissent {
    pub task: String,
    /// The name and key of each owner that signed the receipt's outcome.
    pub signers: BTreeSet<(String, PublicKey)>,
    pub witness: (String, PublicKey),
    pub found: Outcome,
    pub outvoted: bool,
    /// For a Linux task: what differs, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs_in: Option<String>,
}

/// Whether the owners that have not answered yet could complete the majority of each task.
fn may_reach_majority(state: &Witnessing) -> bool {
    state
        .short_of_majority()
        .all(|(_, task)| state.validators.is_majority(|owner| task.may_confirm(owner)))
}

impl WitnessSummary {
    pub(super) fn of(
        originals: &[OriginalJob],
        states: &[Witnessing],
        stopped: Option<Exit>,
    ) -> Self {
        let mut owners = BTreeMap::new();
        let mut dissent = Vec::new();
        for (original, state) in originals.iter().zip(states) {
            let name = |owner: PublicKey| state.names.get(&owner).cloned().unwrap_or_default();
            for (&owner, &validators) in &state.validators.seats {
                let name = name(owner);
                let new = WitnessOwner {
                    owner,
                    name,
                    validators,
                    confirmed: 0,
                    missing: 0,
                    trouble: None,
                    job: None,
                };
                let row = owners.entry(owner).or_insert(new);
                row.confirmed += state.confirmed_by(&owner);
                row.missing += state.missing_from(&owner);
            }
            let tables = original.receipt.body.tables();
            for (index, task) in &state.tasks {
                let settled =
                    if state.is_foreign { None } else { original.report.settled.get(index) };
                let body = &original.receipt.body;
                let signed = if original.is_linux() {
                    original.report.result_of(body, *index)
                } else {
                    None
                };
                let signers = settled
                    .into_iter()
                    .flat_map(|settled| &settled.executors)
                    .chain(&task.confirmed);
                dissent.extend(task.dissent.iter().map(|(owner, found)| Dissent {
                    task: tables.name(*index).unwrap_or_default().into_owned(),
                    signers: signers.clone().map(|(_, owner)| (name(*owner), *owner)).collect(),
                    witness: (name(*owner), *owner),
                    found: found.clone(),
                    outvoted: state.validators.is_majority(|owner| task.is_confirmed_by(owner)),
                    differs_in: signed.map(|signed| {
                        let lab = NamedOwner { key: *owner, name: name(*owner) };
                        DifferingSide::of_rerun(lab, &body.table, [signed, found]).parts(false)
                    }),
                }));
            }
        }
        dissent.sort_by_key(|dissent| dissent.outvoted);
        let missing: usize = states.iter().map(|state| state.short_of_majority().count()).sum();
        let is_linux = OriginalJob::are_for_labs(originals);
        let doubt = states.iter().find_map(|state| state.doubt);
        let exit = match stopped {
            _ if missing == 0 => Exit::Success,
            Some(exit) => exit,
            None if dissent.iter().all(|dissent| dissent.outvoted) => Exit::NotAgreed,
            None if is_linux && states.iter().all(may_reach_majority) => Exit::NotAgreed,
            None if is_linux => Exit::NotComparable,
            None => Exit::Unverified,
        };
        Self {
            witnessed: states.iter().all(Witnessing::is_witnessed),
            confirmed: is_linux.then_some(missing == 0 && doubt.is_none()),
            doubt,
            tasks: states.iter().map(|state| state.tasks.len()).sum(),
            missing,
            owners: owners.into_values().collect(),
            dissent,
            disputes: 0,
            exit,
        }
    }

    /// Asks for verdicts on false results, as far as the ledger still has their orders.
    pub(super) async fn file_disputes(
        &mut self,
        suspects: &[(Receipt, Report, Witnessing)],
        node: &impl NodeApi,
        observer: &mut dyn Observer,
    ) {
        let mut accused = BTreeSet::new();
        for (receipt, report, state) in suspects {
            let body = &receipt.body;
            let job = &body.order.payload;
            let end = job.expires.after_ms(body.genesis.params.verdict_ms);
            if !job.kind.is_audited() || end <= machine::now() {
                continue;
            }
            for outcome in state.corrections() {
                let task = outcome.task;
                let Some(settled) = report.settled.get(&task) else { continue };
                let executors: BTreeSet<_> = settled.executors.iter().collect();
                if accused.len() == MAX_DISPUTES || !accused.insert(executors) {
                    continue;
                }
                let mut parts = body.parts.iter().map(|part| &part.agreements);
                let part = parts.find(|part| part.tasks.iter().any(|agreed| agreed.task == task));
                let part = part.expect("a verified receipt has the agreement of each settled task");
                let tx = Tx::Agree(Box::new(part.clone())).digest();
                match call(node, DisputeResult { tx, task, outcome: outcome.digest() }).await {
                    Ok(()) => self.disputes += 1,
                    Err(error) => {
                        observer.message(&format!("A dispute could not be filed: {error}"))
                    }
                }
            }
        }
    }
}
