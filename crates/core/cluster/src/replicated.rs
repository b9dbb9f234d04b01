//! [`Replicated`], the trait of state machines that a cluster can replicate.

use identity::PublicKey;
use protocol::{Machine, Time};
use serde::{Serialize, de::DeserializeOwned};
use work::{Effect, Input, Work};

/// A state machine whose inputs go through the replicated log and whose state goes into snapshots.
/// State and inputs must have a DAG-CBOR form (maps with text keys, no NaN).
pub trait Replicated:
    Machine<Input: Serialize + DeserializeOwned + Send, Effect: Send + 'static>
    + Serialize
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// The input for a deadline ([`Self::next_deadline`]) that has come.
    fn tick() -> Self::Input;

    /// The input with which the node `by` begins to lead. Earlier effects may not have been carried
    /// out, so the state machine requests them again.
    fn lead(by: PublicKey) -> Self::Input;

    /// Whether an effect only reports what happened. Every member delivers such effects, not only
    /// the leader.
    fn is_event(effect: &Self::Effect) -> bool;

    /// Whether an event only tells tasks to read the state again, so that repeating it does no
    /// harm.
    fn is_wake_up(_effect: &Self::Effect) -> bool {
        false
    }

    /// When the next tick is due. A tick at that time or later must change the deadline.
    fn next_deadline(&self) -> Option<Time>;
}

impl Replicated for Work {
    fn tick() -> Input {
        Input::Tick
    }

    fn lead(by: PublicKey) -> Input {
        Input::Led { by }
    }

    fn is_event(effect: &Effect) -> bool {
        matches!(effect, Effect::Event { .. } | Effect::FlowChanged | Effect::ServiceChanged)
    }

    fn is_wake_up(effect: &Effect) -> bool {
        matches!(effect, Effect::FlowChanged | Effect::ServiceChanged)
    }

    fn next_deadline(&self) -> Option<Time> {
        Work::next_deadline(self)
    }
}
