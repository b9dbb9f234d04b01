//! The effects of a final block: changes of the ledger that the rest of the node reacts to.

use identity::{Digest, PublicKey};
use protocol::{Finding, Height, JobId, OutcomeDigest, Right, Sanction, TaskIndex};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The validators adopted new rules.
    RulesAdopted {
        rules: u32,
        /// The first block that follows them.
        from: Height,
    },
    /// A quorum of the validators voted for another set.
    ValidatorsElected {
        /// The last block that the present validators certify.
        last: Height,
        /// The validators that follow.
        validators: Vec<PublicKey>,
    },
    /// A node or an owner was admitted, or an owner became its own party, was sanctioned or was
    /// released.
    RosterChanged {
        /// The first height with the new roster.
        height: Height,
    },
    NodeAdmitted {
        node: PublicKey,
        owner: PublicKey,
    },
    /// Tasks became final.
    Settled {
        job: JobId,
        /// The home of the job.
        home: PublicKey,
        tasks: Vec<TaskIndex>,
        tx: Digest,
        /// Height of the block.
        height: Height,
    },
    /// A sealed order is on the ledger. The beacon of the next block draws its nodes.
    Ordered {
        job: JobId,
        home: PublicKey,
        /// Height of the block.
        height: Height,
    },
    /// A dispute was opened.
    Disputed {
        job: JobId,
        task: TaskIndex,
        /// The home of the job.
        home: PublicKey,
        /// Height of the block.
        height: Height,
    },
    /// A dispute has ended.
    Ruled {
        job: JobId,
        task: TaskIndex,
        /// The home of the job.
        home: PublicKey,
        /// The outcome that the validators found; `None` if they could not decide.
        outcome: Option<OutcomeDigest>,
        /// Nodes that claimed or found another outcome.
        refuted: Vec<PublicKey>,
        /// Height of the block.
        height: Height,
    },
    /// The ledger has recorded a fault of a node.
    Found(Finding),
    /// An owner lost a right.
    Sanctioned(Sanction),
    /// An owner got a right back.
    Released {
        owner: PublicKey,
        right: Right,
        /// Height of the block.
        height: Height,
    },
    /// An accusation proves nothing, and counts against its author.
    Unfounded {
        by: PublicKey,
        /// The accused node.
        against: PublicKey,
        /// Height of the block.
        height: Height,
    },
    /// An auditor found the agreed outcome.
    Audited {
        job: JobId,
        task: TaskIndex,
        /// The auditor.
        by: PublicKey,
    },
    /// A final block does not apply: either this node's state or the validators are wrong. The node
    /// must stop.
    Broken(String),
}
