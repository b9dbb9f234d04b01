//! Receipts, and their verification without a node.

pub(crate) mod body_hasher;
pub(crate) mod contest;
pub(crate) mod cover;
pub(crate) mod file;
pub(crate) mod lent;
pub(crate) mod membership;
pub(crate) mod not_agreed;
pub(crate) mod owner_proofs;
pub(crate) mod parallel_check;
pub(crate) mod receipt;
pub(crate) mod receipt_error;
pub(crate) mod segments;
pub(crate) mod validator_owners;
pub(crate) mod witnesses;
pub(crate) mod witnessing;
