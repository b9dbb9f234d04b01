//! What records of the ledger note about the transaction that caused them.

use identity::Digest;
use protocol::{Height, Time};

/// The digest of a transaction, with the height and time of the block in which it takes effect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TxStamp {
    pub(crate) tx: Digest,
    pub(crate) height: Height,
    pub(crate) time: Time,
}
