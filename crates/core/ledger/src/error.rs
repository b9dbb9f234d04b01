//! Errors: why a transaction or a block does not apply.

use crate::Quota;
use identity::{Digest, PublicKey};
use protocol::{
    Height, JobId, Kind, TaskIndex, Time,
    fleet::{Hold, Permission},
};

/// Why a transaction does not apply to a state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A signature, a proof or a field is invalid. The transaction will never apply.
    #[error(transparent)]
    Invalid(#[from] protocol::Error),
    #[error("{0} is not an admitted owner")]
    NotAnOwner(PublicKey),
    #[error("{0} is not an admitted node")]
    NotANode(PublicKey),
    #[error("{0} is a temporary node, which only runs tasks; use another machine")]
    TemporaryNode(PublicKey),
    #[error("{0} was removed from the network")]
    Removed(PublicKey),
    #[error("the validators have expelled the owner {0}")]
    Expelled(PublicKey),
    #[error("the invitation was withdrawn; ask for another one")]
    Withdrawn,
    #[error(
        "the name {0:?}, or one like it, belongs to a present or former owner; use the same \
         invitation with another --name"
    )]
    NameTaken(String),
    #[error(
        "{0} is at the end of a long chain of invitations, and can invite owners once another party \
         vouches for it; see: polity vouch --help"
    )]
    LongSponsorChain(PublicKey),
    #[error(
        "the party of {party} has used up its quota of {quota}; there is room again at {until}"
    )]
    OverQuota { party: PublicKey, quota: Quota, until: Time },
    /// The owner or node is admitted already.
    #[error("{0} is admitted already")]
    Admitted(PublicKey),
    /// The invitation was used before.
    #[error("the invitation has already been used; ask for another one")]
    Spent,
    /// This polity has one owner and admits no other.
    #[error("this network is for a single owner; create one for several owners with: polity found")]
    OneOwner,
    /// The transaction has expired.
    #[error("expired at {expires}, the block's time is {time}")]
    Expired {
        expires: Time,
        /// Time of the block.
        time: Time,
    },
    /// The transaction was signed later than the block. Block times lag behind while there are no
    /// transactions.
    #[error("signed at {issued}, the block's time is {time}")]
    Early {
        /// When the transaction was signed, as it says.
        issued: Time,
        /// Time of the block.
        time: Time,
    },
    /// The transaction is valid for longer than the genesis allows.
    #[error("valid until {expires}, which is longer than the genesis allows")]
    Lifetime { expires: Time },
    /// An endorsement that changes nothing.
    #[error("this owner cannot vouch for …{}: {reason}", owner.short())]
    Endorsement {
        /// The endorsed owner.
        owner: PublicKey,
        reason: &'static str,
    },
    #[error("task {task} of {job} is final already")]
    Final { job: JobId, task: TaskIndex },
    /// The beacon of the draw is in the future.
    #[error("drawn with the beacon of block {0}, which is not known here yet")]
    Drawn(Height),
    #[error("its nodes were drawn with block {0}, which is too long ago; run the job again")]
    DrawTooOld(Height),
    /// The executors do not follow from the draw.
    #[error("task {0}: the executors do not match the draw")]
    Unfair(TaskIndex),
    /// The node of the first replica, which the score chose, was not a candidate of the draw: it
    /// was not admitted then, or barred.
    #[error("task {task}: {node} was given the first replica, and could not have been drawn")]
    NotEligible {
        task: TaskIndex,
        /// The node of the first replica.
        node: PublicKey,
    },
    /// The signer of agreements, or of tasks that were added to a standing order, does not belong
    /// to the home.
    #[error("{0} signed for a job of another home")]
    NotTheHome(PublicKey),
    #[error("the job's home has not signed these results")]
    NotSignedByHome,
    #[error("a job with segments and a price cannot be submitted to another owner's node")]
    ForeignHome,
    /// A task has more replicas than its job allows.
    #[error("task {0}: more replicas than the job allows")]
    TooMany(TaskIndex),
    /// Only sealed orders go on the ledger.
    #[error("{0} is not a sealed order")]
    NotSealed(JobId),
    /// The sealed order is on the ledger already.
    #[error("{0} is ordered already")]
    Ordered(JobId),
    /// The order of the sealed job is not on the ledger yet.
    #[error("{0} is sealed, and its order is not on the ledger")]
    NotOrdered(JobId),
    /// The sealed job was not drawn with the beacon of the block after its order.
    #[error("{0} is sealed, but was not drawn with the beacon that follows its order")]
    OtherDraw(JobId),
    /// The task is disputed, and waits for the verdict.
    #[error("task {task} of {job} is disputed; it waits for the verdict")]
    Disputed { job: JobId, task: TaskIndex },
    /// The validators could not decide the dispute about the task.
    #[error("the dispute about task {task} of {job} could not be decided")]
    Undecided { job: JobId, task: TaskIndex },
    /// The verdict on the task is another outcome.
    #[error("a verdict refutes this outcome of task {task} of {job}")]
    Refuted { job: JobId, task: TaskIndex },
    /// The agreement needs a verdict, and there is none.
    #[error("task {0} rests on a verdict, and there is none")]
    NoVerdict(TaskIndex),
    /// A candidate was skipped as sanctioned, but its owner was not.
    #[error("{0} was passed over as sanctioned, but has no sanction")]
    NotSanctioned(PublicKey),
    /// The owner has lost the right to do this.
    #[error("a sanction keeps {owner} from doing this until {until}")]
    Barred { owner: PublicKey, until: Time },
    /// The validators have not adopted the rules that the job needs for its kind, its price or its
    /// trust requirement, or the network has no jobs of this kind.
    #[error(
        "the rules of this network do not allow this job: they lack its kind ({0:?}), prices, or \
         trust requirements"
    )]
    UnknownKind(Kind),
    /// No other node may dispute the outcomes of this job.
    #[error("outcomes of {0} are not compared")]
    NotCompared(JobId),
    #[error("the accusation does not include the order of {0}")]
    JobNotShown(JobId),
    /// Too few validators voted for the rules, or other nodes did.
    #[error("no quorum of validators voted for the new rules")]
    NoQuorum(u32),
    /// The validators adopted rules that this version cannot follow.
    #[error(
        "the network adopted rules that this version of polity cannot follow; update this node"
    )]
    NewerRules(u32),
    /// The transaction needs newer rules.
    #[error(
        "the network can do this a minute or two after all nodes are updated; update the nodes with \
         an older version, which this command lists: polity doctor"
    )]
    OlderRules(u32),
    #[error("the key {0} was replaced, and no longer signs for its owner")]
    ReplacedKey(PublicKey),
    #[error("{0} is the key of an owner, or was one; make a new key")]
    UsedKey(PublicKey),
    #[error("this owner has changed its keys {0} times; only an older recovery line can go on")]
    TooManyKeyChanges(usize),
    #[error("this owner has {0} recovery keys; replace one: polity key recovery --replace -")]
    TooManyRecoveryKeys(usize),
    #[error("the ledger has a quorum and needs no recovery; see: polity validator propose")]
    RecoveryInOrdinaryBlock,
    #[error("{by} does not own {node}")]
    NotTheOwner { by: PublicKey, node: PublicKey },
    /// A validator must be replaced before it can be removed.
    #[error("{0} is a validator; replace it first, see: polity validator --help")]
    StillVotes(PublicKey),
    /// The vote for other validators was signed in another epoch.
    #[error("the vote is for the validators after epoch {voted}; this is epoch {present}")]
    OtherEpoch { voted: u64, present: u64 },
    /// Other validators have been elected already.
    #[error("other validators are elected, and take over after block {0}; propose again then")]
    HandOver(Height),
    #[error("it was attested at {0}, more than an hour from the time of the block")]
    AttestedAtAnotherTime(Time),
    /// The transaction would not change anything.
    #[error("nothing in it is new")]
    NothingNew,
    /// The disputed task may use more fuel than validators spend on a verdict.
    #[error("its tasks may use {asked} units of fuel, validators spend {most} on a verdict")]
    Fuel {
        /// Fuel that the task may use.
        asked: u64,
        /// Maximum fuel for a verdict.
        most: u64,
    },
    #[error("task {0} is not final, so only the job's home can dispute it")]
    NotFinal(TaskIndex),
    #[error("{0} has used up today's quota of disputes that validators could not finish")]
    Unfinished(PublicKey),
    /// A node that could not be drawn claims an outcome.
    #[error("{0} claims an outcome and could not be drawn")]
    NotACandidate(PublicKey),
    /// The node was not drawn to audit the task, or answers too late.
    #[error("{0} is not drawn to audit this task, or is too late")]
    NotAnAuditor(PublicKey),
    /// The owner has the maximum number of open disputes.
    #[error("{owner} has {most} disputes open, wait for the verdicts")]
    TooManyDisputes { owner: PublicKey, most: u32 },
    /// Only validators can rule.
    #[error("{0} is not a validator")]
    NotAValidator(PublicKey),
    /// The auditor found another outcome, which must be filed as a dispute.
    #[error("the audit of task {task} of {job} found another outcome: file a dispute")]
    Differs { job: JobId, task: TaskIndex },
    #[error("{0} is neither a node nor an edge device")]
    NotADevice(PublicKey),
    #[error("{0} lacks a label that the command asks for")]
    OtherLabels(PublicKey),
    #[error("{0} is not the submitter's own, and no grant covers it")]
    NoRight(PublicKey),
    #[error("the grant comes from {0}, which is not an owner in this network")]
    GrantOfStranger(PublicKey),
    #[error("the grant was not given to {0}")]
    NotTheHolder(PublicKey),
    #[error("{0} has given neither this grant nor one from which it is derived")]
    NotTheIssuer(PublicKey),
    #[error("the grant {grant} expired at {until}")]
    GrantExpired { grant: Digest, until: Time },
    #[error("the grant {0} was revoked")]
    GrantRevoked(Digest),
    #[error("the grant {0} does not allow '{1}'")]
    GrantDoesNotAllow(Digest, Permission),
    #[error(
        "the commands of this owner name more than {0} devices together; each counts until a day \
         after its --timeout"
    )]
    TooManyDevices(u64),
    #[error("job {original} cannot be run again or rolled back: {reason}")]
    CannotFollow { original: JobId, reason: &'static str },
    #[error("{0} has not completed the command, so there is nothing to undo")]
    NothingToUndo(PublicKey),
    #[error("the ledger has no command {0}")]
    UnknownCommand(JobId),
    #[error("the command does not name {0}")]
    NotNamed(PublicKey),
    #[error("{0} may not begin: {1}")]
    Held(PublicKey, Hold),
    #[error("{0} has begun the command already")]
    AlreadyStarted(PublicKey),
    #[error("{0} has no start on the ledger")]
    NotStarted(PublicKey),
    #[error("{0} has a record of the command already")]
    Recorded(PublicKey),
    #[error("{0} is neither the home of the command nor its owner")]
    NotInCharge(PublicKey),
    #[error("a later statement has replaced it")]
    Outdated,
    #[error("{0} is sanctioned or has left the network, so another node must run its tasks")]
    Excluded(PublicKey),
    /// The transaction was checked as another kind.
    #[error("the transaction was checked as another kind")]
    Unchecked,
}

impl Refusal {
    /// Whether the transaction could apply to a later state.
    pub fn is_temporary(&self) -> bool {
        matches!(
            self,
            Self::NotAnOwner(_)
                | Self::NotANode(_)
                | Self::Drawn(_)
                | Self::NotOrdered(_)
                | Self::Early { .. }
                | Self::Disputed { .. }
                | Self::TooManyDisputes { .. }
                | Self::OverQuota { quota: Quota::JobBytes | Quota::Disputes, .. }
        )
    }
}

/// Why a block does not apply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The block does not follow the last one.
    #[error("block {got} does not follow block {tip}")]
    NotNext {
        /// Height of the last block.
        tip: Height,
        /// Height of the given block.
        got: Height,
    },
    #[error("block {0} names rules that are not in force")]
    Rules(Height),
    /// The block has another parent.
    #[error("block {0} has another parent")]
    Parent(Height),
    /// The time of the block is not after that of its parent.
    #[error("block {height}: {time} is not after its parent's time")]
    Time {
        /// Height of the block.
        height: Height,
        time: Time,
    },
    /// The proposer is not a validator.
    #[error("block {0} was not proposed by a validator")]
    Proposer(Height),
    #[error("block {0} is not the recovery that follows from the block before")]
    Recovery(Height),
    /// The block names another network or another set of validators.
    #[error("block {0} names another network or other validators")]
    Foreign(Height),
    /// The beacon or its proof is invalid.
    #[error(transparent)]
    Beacon(protocol::Error),
    /// The root of the transactions, or of the state after them, does not match the header.
    #[error("block {height}: the {root} root does not match")]
    Root {
        /// Height of the block.
        height: Height,
        /// The root that does not match.
        root: &'static str,
    },
    /// Checking the transactions costs more than the limit for a block.
    #[error("block {0} is too expensive to check")]
    Effort(Height),
    /// A transaction does not apply.
    #[error("block {height}: transaction {digest} does not apply: {refusal}")]
    Tx {
        /// Height of the block.
        height: Height,
        /// Digest of the transaction.
        digest: Digest,
        refusal: Refusal,
    },
}
