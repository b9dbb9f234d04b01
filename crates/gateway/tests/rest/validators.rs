//! The validators and keys on the ledger of the fake node.

use api::{
    NextValidators, OwnerKeysInfo, RecoveryInfo, ValidatorInfo, ValidatorProposal, ValidatorsInfo,
};
use identity::{Digest, SecretKey};
use protocol::{Height, ValidatorChange};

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
    OwnerKeysInfo { owner: key(1), key: key(2), recovery: vec![key(3)] }
}
