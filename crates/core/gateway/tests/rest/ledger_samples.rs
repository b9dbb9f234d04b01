//! What the fake node answers about its ledger.

use super::fake::{job, tx};
use api::{
    ClaimInfo, DisputeInfo, DisputeState, EvidenceInfo, ExpulsionInfo, InvitationInfo,
    InvitationState, NamedOwner, NextValidators, OwnerKeysInfo, RecoveryInfo, SanctionInfo,
    ValidatorInfo, ValidatorProposal, ValidatorsInfo,
};
use identity::{Digest, PublicKey, SecretKey};
use protocol::{
    Cause, Finding, Height, InvitationKind, OutcomeDigest, Sanction, TaskIndex, Time,
    ValidatorChange, dispute_id,
};

pub(crate) fn invitation() -> InvitationInfo {
    let (id, state) = (SecretKey::from_seed([7; 32]).public(), InvitationState::Open);
    InvitationInfo { id, kind: InvitationKind::Owner, expires: Time(7), state }
}

pub(crate) fn expulsion() -> ExpulsionInfo {
    let key = |n: u8| SecretKey::from_seed([n; 32]).public();
    let named = |n: u8| NamedOwner { key: key(n), name: n.to_string() };
    let (dependants, approved_by) = (vec![named(7)], vec![key(1)]);
    ExpulsionInfo { owner: named(6), dependants, approved_by, expelled: false }
}

/// Four validators and a proposal.
pub(crate) fn validators() -> ValidatorsInfo {
    let info = |n: u8| ValidatorInfo {
        node: SecretKey::from_seed([n; 32]).public(),
        owner: Some(SecretKey::from_seed([n + 1; 32]).public()),
        owner_name: n.to_string(),
        connected: n == 1,
    };
    let validators: Vec<_> = (1..=4).map(info).collect();
    let change = ValidatorChange { add: vec![info(9).node], remove: vec![info(1).node] };
    let approved_by = vec![info(2).node];
    ValidatorsInfo {
        epoch: 1,
        quorum: 3,
        expulsions: vec![expulsion()],
        proposals: vec![ValidatorProposal { id: Digest([8; 32]), change, approved_by }],
        next: Some(NextValidators { last: Height(9), validators: vec![info(2).node] }),
        validators,
        recoveries: vec![Digest([7; 32])],
    }
}

pub(crate) fn recovery() -> RecoveryInfo {
    let validators = vec![SecretKey::from_seed([1; 32]).public()];
    let signed_by = validators.clone();
    RecoveryInfo {
        id: Digest([8; 32]),
        after: Height(9),
        validators,
        signed_by,
        needed: 2,
        agreed: true,
    }
}

pub(crate) fn owner_keys() -> OwnerKeysInfo {
    let key = |n: u8| SecretKey::from_seed([n; 32]).public();
    OwnerKeysInfo { owner: key(1), present_key: key(2), recovery_keys: vec![key(3)] }
}

fn claim(outcome: Option<OutcomeDigest>) -> ClaimInfo {
    let (node, owner) = (PublicKey([1; 32]), PublicKey([2; 32]));
    ClaimInfo { node, owner, owner_name: "lab".into(), outcome }
}

pub(crate) fn dispute() -> DisputeInfo {
    let (task, outcome) = (TaskIndex(4), OutcomeDigest(Digest([5; 32])));
    DisputeInfo {
        id: dispute_id(&job(), task),
        job: job(),
        task,
        filer: PublicKey([2; 32]),
        opened: Height(3),
        after_final: false,
        claims: vec![claim(Some(outcome))],
        rulings: vec![claim(None)],
        state: DisputeState::Decided {
            outcome,
            height: Some(Height(5)),
            refuted: vec![PublicKey([1; 32])],
        },
    }
}

fn finding() -> Finding {
    let cause = Cause::Refuted { job: job(), task: TaskIndex(4) };
    let (node, owner) = (PublicKey([1; 32]), PublicKey([2; 32]));
    Finding { node, owner, cause, tx: tx().digest(), height: Height(5), time: Time(6) }
}

pub(crate) fn sanction() -> SanctionInfo {
    let finding = finding();
    let (owner, right, until) = (finding.owner, finding.cause.right(), Time(90));
    let sanction = Sanction { owner, right, finding, strike: 1, until, released: None };
    SanctionInfo::of(sanction, "lab".into())
}

pub(crate) fn proven() -> EvidenceInfo {
    EvidenceInfo::of(finding(), "lab".into()).unwrap()
}
