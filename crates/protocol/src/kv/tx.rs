//! The transactions about keys. A node signs them for its owner.

use super::{Limits, Operation};
use crate::{Error, Time, encoding::is_default};
use identity::{Digest, NetworkId, Sign, SignatureVerifier, Signed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum KvTx {
    Write(LedgerWrite),
    Refresh(Refresh),
}

impl Sign for KvTx {
    const DOMAIN: &'static str = "kv";
}

impl KvTx {
    /// Checks the sizes and the signature.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_by(
        signed: &Signed<Self>,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        if let Self::Write(write) = &signed.payload {
            let checked = write.operation.check(Limits::LEDGER);
            checked.map_err(|error| Error::invalid("key write", error.to_string()))?;
            if write.acknowledged.len() > LedgerWrite::MAX_DECISIONS {
                return Err(Error::invalid("key write", "it acknowledges too many decisions"));
            }
        }
        Ok(verifier.see(signed, network)?)
    }
}

/// An operation on the ledger's keys. The first block that holds it decides its outcome, and a
/// failed condition is an outcome, too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LedgerWrite {
    /// The ledger takes one write of an owner with this id, whichever node signs it.
    pub id: Digest,
    pub issued: Time,
    /// How often block time had gone back when it was issued. The next time ends the write, because
    /// `issued` means nothing afterwards.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rewinds: u64,
    pub operation: Operation,
    /// Whether the owner's cluster has prepared a part of this commit. If the write is applied, the
    /// ledger keeps that decision until a later write acknowledges it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_prepared: bool,
    /// Earlier commits that the cluster has applied.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub acknowledged: BTreeSet<Digest>,
}

impl LedgerWrite {
    /// How long after `issued` a block can hold a write, in block time.
    pub const LIFETIME_MS: u64 = 20_000;
    /// Maximum number of decisions that the ledger keeps for one owner.
    pub const MAX_DECISIONS: usize = 1_024;

    /// A write that concerns the ledger alone.
    pub fn new(id: Digest, issued: Time, operation: Operation) -> Self {
        Self {
            id,
            issued,
            rewinds: 0,
            operation,
            is_prepared: false,
            acknowledged: BTreeSet::new(),
        }
    }

    /// The first block time that is too late for it.
    pub fn expires(&self) -> Time {
        self.issued.after_ms(Self::LIFETIME_MS)
    }
}

/// Asks for a block. A node that finds its nonce on the ledger has every block that was final when
/// it chose that nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refresh {
    /// Later than in the node's previous refresh.
    pub issued: Time,
    pub nonce: Digest,
}

impl Refresh {
    /// How far `issued` may be from the time of the block.
    pub const LIFETIME_MS: u64 = 600_000;

    /// Whether a block with this time cannot hold it yet. The last refresh of a node is that far
    /// ahead only after block time has gone back, and then the next one need not be later.
    pub fn is_ahead_of(&self, time: Time) -> bool {
        self.issued > time.after_ms(Self::LIFETIME_MS)
    }
}
