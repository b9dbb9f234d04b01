//! The actions that a home asks its node to carry out.

use crate::Error;
use identity::{PublicKey, Signed};
use protocol::{
    AccusedJob, Agreements, Contradiction, Dispute, Job, JobEvent, JobId, Outcome, ToWorker,
};

/// An action for the leader of the cluster. Each may be requested more than once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly all effects have the largest variant")]
pub enum Effect {
    /// Send a message to a worker, which may be the home itself.
    Send { to: PublicKey, message: ToWorker },
    /// Submit these agreements to the ledger. Repeated until the ledger accepts or refuses them.
    Publish(Box<Agreements>),
    /// Submit this sealed order to the ledger. Repeated until [`crate::Input::Drawn`].
    Order(Box<Signed<Job>>),
    /// Draw this job, which is no longer held, with the latest final beacon. Repeated until
    /// [`crate::Input::Drawn`].
    Draw { job: JobId },
    /// Submit this dispute, with all known claims, to the ledger. Repeated, with further claims,
    /// until [`crate::Input::Ruled`] or [`crate::Input::DisputeRefused`].
    Dispute(Box<Dispute>),
    /// Submit the proof that a node contradicted itself.
    Accuse(Box<Contradiction>, Box<AccusedJob>),
    /// Fetch and keep the outputs of an agreed task.
    Keep {
        job: JobId,
        outcome: Outcome,
        /// Nodes that have the outputs.
        from: Vec<PublicKey>,
    },
    /// Report an event to clients that follow the job.
    Event { job: JobId, event: JobEvent },
    /// Build and store the receipt: every task is final or ended without agreement. Repeated until
    /// [`crate::Input::ReceiptStored`].
    Finished { job: JobId },
    /// Wake the tasks that wait for a change of a flow.
    FlowChanged,
    /// Wake the tasks that wait for a change of a service.
    ServiceChanged,
    /// The home has no capacity left for an order that its node had admitted.
    Refused { job: JobId, error: Error },
}
