//! The events of a job, which clients that wait for the job receive.

use crate::{
    Attempt, End, Height, JobId, NotAgreed, Outcome, OutcomeDigest, TaskIndex, Verification,
    draw::SkipReason,
};
use identity::PublicKey;
use objects::Cid;
use serde::{Deserialize, Serialize};

/// An event in the life of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum JobEvent {
    /// The order is in the replicated log of the cluster, so it survives the loss of this node.
    Admitted {
        job: JobId,
        tasks: u32,
        /// Height whose beacon draws the executors; none yet if the order goes on the ledger first,
        /// or is held.
        drawn: Option<Height>,
        verification: Verification,
    },
    /// The order waits: no executor is drawn before these jobs of the same home have succeeded.
    Held {
        /// The jobs that have not succeeded yet.
        after: Vec<JobId>,
    },
    /// The executors of an order that waited are drawn: for a sealed order with the beacon of the
    /// block after the one that holds it, for a held order with the latest beacon.
    Drawn {
        /// Height of the block with that beacon.
        drawn: Height,
    },
    /// The home added tasks to a standing order.
    Added {
        /// The first of them.
        first: TaskIndex,
        /// Their number.
        tasks: u32,
    },
    /// A standing order takes no more tasks, because it was closed or cancelled, or has expired.
    Closed,
    /// The home gave a replica to a node.
    Started {
        task: TaskIndex,
        attempt: Attempt,
        node: PublicKey,
    },
    /// The home skipped a candidate, or lost a replica.
    Skipped {
        task: TaskIndex,
        node: PublicKey,
        /// Why.
        reason: SkipReason,
    },
    /// A first replica revealed its outcome. It is not compared with others yet.
    Outcome {
        task: TaskIndex,
        /// The node that revealed it.
        node: PublicKey,
        end: End,
    },
    /// Replicas gave different outcomes. The home asks the validators to run the task again.
    Disputed {
        task: TaskIndex,
    },
    /// The dispute has ended.
    Ruled {
        task: TaskIndex,
        /// The outcome that the validators found; none if they could not decide.
        outcome: Option<OutcomeDigest>,
        /// The nodes that claimed another outcome.
        refuted: Vec<PublicKey>,
    },
    /// Enough replicas agree.
    Agreed {
        outcome: Outcome,
        /// The nodes that agree.
        executors: Vec<PublicKey>,
    },
    /// A segment has ended at a checkpoint, and is final.
    Checkpoint {
        /// Its number in the task, from 1.
        segment: u32,
        /// The files are the state.
        outcome: Outcome,
    },
    /// The task ends without agreement.
    Unsettled {
        task: TaskIndex,
        why: NotAgreed,
    },
    /// A range of tasks ends without agreement. No node was ever asked to run them.
    UnsettledRange {
        /// The first of them.
        from: TaskIndex,
        count: u32,
        why: NotAgreed,
    },
    /// The home gives no further task of the job to a node until the job is resumed. Running tasks
    /// continue.
    Paused,
    Resumed,
    /// The ledger accepted the agreement of these tasks.
    Final {
        tasks: Vec<TaskIndex>,
        /// The block.
        height: Height,
    },
    /// Every task is final or unsettled, and the receipt is stored.
    Finished {
        /// Tasks that are final.
        settled: u32,
        /// Tasks that are not.
        unsettled: u32,
        /// The receipt file, as a UnixFS file.
        receipt: Cid,
    },
}
