//! The place where tests and demonstrations drop messages between homes and workers.

use super::NodeMessage;
use protocol::{ToHome, ToWorker};
use std::sync::Arc;

/// Decides whether the next message of a kind vanishes. Neither end gets an error.
pub type MessageLoss = Arc<dyn Fn(MessageKind) -> bool + Send + Sync>;

/// Everything that homes and workers send to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageKind {
    Assign,
    Sets,
    Close,
    Committed,
    Revealed,
    NoResult,
    Ack,
    AckRequest,
    Probe,
    ProbeReply,
}

impl NodeMessage {
    pub(super) fn kind(&self) -> MessageKind {
        match self {
            Self::Worker(message) => match **message {
                ToWorker::Assign { .. } => MessageKind::Assign,
                ToWorker::Sets { .. } => MessageKind::Sets,
                ToWorker::Close { .. } => MessageKind::Close,
            },
            Self::Home(message) => match **message {
                ToHome::Committed(_) => MessageKind::Committed,
                ToHome::Revealed { .. } => MessageKind::Revealed,
                ToHome::NoResult { .. } => MessageKind::NoResult,
            },
        }
    }
}
