//! The Raft engine of this node, and its role in the cluster.

use crate::{
    engine::{LeaderId, Types},
    replica::Replica,
};
use identity::PublicKey;
use openraft::Raft;

pub(crate) type Engine<M> = Raft<Types, Replica<M>>;

/// The role of this node in its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    /// Another member leads, or no member does.
    Follows(Option<PublicKey>),
    /// This node leads, and the state machine has taken
    /// [`Replicated::lead`](crate::Replicated::lead).
    Leads(LeaderId),
    Stopped,
}
