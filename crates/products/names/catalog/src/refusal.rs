//! Why the catalog refuses a record, a query or a message.

use identity::PublicKey;
use protocol::{Time, limits};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the record cannot be read: {0}")]
    Unreadable(String),
    #[error("the entry has {0} bytes, at most {most} are possible", most = limits::CATALOG_RECORD_BYTES)]
    TooLarge(usize),
    #[error("the entry has more than {} tags and metadata values", limits::ENTRY_VALUES)]
    TooManyValues,
    #[error("the record is not signed by {0}, as it claims")]
    Forged(PublicKey),
    #[error("{writer} was not a node of {owner} when it wrote the record")]
    NotAWriter { writer: PublicKey, owner: PublicKey },
    #[error("the record is dated {0}, which is in the future: one of the clocks is wrong")]
    FromTheFuture(Time),
    #[error("the catalog of {0} is full")]
    Full(PublicKey),
    #[error("{0}")]
    Query(String),
    #[error("the peer broke the protocol: {0}")]
    Protocol(&'static str),
}
