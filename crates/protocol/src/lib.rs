//! Every noun that crosses a wire or a disk, with its canonical versioned bytes, offline
//! verification, and the ports.
//!
//! The crate defines every message, document and proof that nodes exchange or store, and the traits
//! ([`port`]) through which the rest of the program reaches the network, the disk and the clock.
//! Read it in this order: [`Genesis`] founds a network, and [`Admission`] lets owners and nodes
//! join. [`Job`] and [`TaskTable`] are an order. [`draw`] says which nodes run it. [`Outcome`],
//! [`Commits`] and [`Reveals`] are their results, and [`Agreements`] put these on the ledger.
//! [`Dispute`] and [`Contradiction`] deal with false results. [`Block`] and [`Certificate`] make
//! transactions final. [`Receipt`] and [`Evidence`] are the files that a third party verifies.
//! [`fleet`] has commands to devices, and [`catalog`] names for content. [`durability`] spreads objects
//! over nodes, so that they survive the loss of some.

#![cfg_attr(test, allow(clippy::unwrap_used))]

#[cfg(test)]
extern crate self as protocol;

mod addition;
mod admission;
mod agreement;
mod batch_check;
pub mod beacon;
mod block;
pub mod catalog;
mod certificate;
mod checksummed_file;
mod contradiction;
mod cover;
mod dispute;
pub mod draw;
pub mod durability;
mod error;
mod event;
mod evidence;
pub mod fleet;
pub mod flow;
mod genesis;
mod ids;
mod job;
mod job_tables;
mod kind;
pub mod limits;
mod machine;
pub mod merkle;
mod message;
mod outcome;
mod owner_keys;
mod packed;
pub mod pairs;
mod parallel_check;
pub mod port;
mod printable;
mod profile;
mod progress;
mod proven_leaf;
mod receipt;
mod receipt_error;
mod recovery;
mod roster;
mod rules;
mod sanction;
mod scheduling;
pub mod service;
mod statement;
mod store_stats;
mod table;
mod time;
mod validators;
mod vote;

pub use addition::{Addition, HomeSignature, StatementIds, TaskSource};
pub use admission::{
    Admission, Consent, Endorsement, Invitation, InvitationKind, Removal, Voucher,
};
pub use agreement::{Agreed, AgreementError, Agreements, CommitBatch, RevealBatch, Settled};
pub use block::{Block, Finality, HashedBlock, HashedTx, Header, Tx, validators_digest};
pub use certificate::{Certificate, CertificateError};
pub use contradiction::{Accusation, Contradiction};
pub use cover::{AgreedTask, Cover, UnrecordedPart};
#[expect(deprecated, reason = "the earlier name stays available")]
pub use dispute::dispute_name;
pub use dispute::{Audit, Claim, Claimed, Dispute, Ruling, Verdicts, dispute_id};
pub use durability::{Durability, Groups, Manifest};
pub use error::Error;
pub use event::JobEvent;
pub use evidence::{Accused, Decided, Evidence, EvidenceError, EvidenceReport, Proof};
pub use genesis::{Distinct, Founder, Genesis, Params};
pub use ids::{Attempt, Height, JobId, OutcomeDigest, TaskIndex, TaskKey};
pub use job::{Job, Limits, Placement, Verification};
pub use job_tables::JobTables;
pub use kind::Kind;
pub use machine::Machine;
pub use message::{
    ChainReply, ChainRequest, CheckpointHead, CheckpointRequest, PeerInfo, PeerReport, PeerStatus,
    ProgressReply, ProgressRequest, ReplicaProgress, ToHome, ToWorker,
};
pub use outcome::{End, NoResult, Outcome, Output, Trap};
pub use owner_keys::{KeyChange, KeyPurpose, NewKey};
pub use printable::{is_printable, printable};
pub use profile::{Profile, Speed};
pub use progress::{
    AuditCount, Factors, Ineligible, JobTimes, NodeLoad, Quota, QuotaInfo, ReplicaDetail,
    ReplicaState, Totals,
};
pub use proven_leaf::{Batched, ProvenCommitment, ProvenLeaf, ProvenReveal};
pub use receipt::{Body, NotAgreed, Part, Receipt, Report, Ruled, Seal, SettledTask, Warning};
pub use receipt_error::ReceiptError;
pub use recovery::{Recovery, RecoveryReport};
pub use roster::{NodeRecord, OwnerRecord, Roster};
pub use rules::{ADOPTION_BLOCKS, RULES, RulesAdoption, RulesVote};
pub use sanction::{Cause, Finding, Right, Sanction};
pub use scheduling::{Class, NodeRequirements, Priority, Scheduling, check_labels};
pub use statement::{
    Commitment, Commits, Member, Reveal, Reveals, Salt, commitment_of, set_digest,
};
pub use store_stats::StoreStats;
pub use table::{
    Axis, Case, Common, Input, Range, Step, TaskSpec, TaskTable, case_at, case_name, combinations,
    is_param_name, is_variable_name,
};
pub use time::Time;
pub use validators::{
    CHECKPOINT_BLOCKS, HAND_OVER_BLOCKS, HandOver, ProvenValidators, ValidatorChange,
    ValidatorsVote,
};
pub use vote::{Proposal, Vote, VoteKind, VotePair};

/// The earlier name of [`Scheduling`].
#[deprecated(note = "use `Scheduling`")]
pub type Terms = Scheduling;
/// The earlier name of [`NodeRequirements`].
#[deprecated(note = "use `NodeRequirements`")]
pub type Needs = NodeRequirements;
/// The earlier name of [`Endorsement`].
#[deprecated(note = "use `Endorsement`")]
pub type Seconding = Endorsement;
/// The earlier name of [`NotAgreed`].
#[deprecated(note = "use `NotAgreed`")]
pub type Unsettled = NotAgreed;
/// The earlier name of [`ProvenLeaf`].
#[deprecated(note = "use `ProvenLeaf`")]
pub type Quote<S, L> = ProvenLeaf<S, L>;
/// The earlier name of [`ProvenCommitment`].
#[deprecated(note = "use `ProvenCommitment`")]
pub type CommitQuote = ProvenCommitment;
/// The earlier name of [`ProvenReveal`].
#[deprecated(note = "use `ProvenReveal`")]
pub type RevealQuote = ProvenReveal;
/// The earlier name of [`HashedTx`].
#[deprecated(note = "use `HashedTx`")]
pub type NamedTx = HashedTx;
/// The earlier name of [`HashedBlock`].
#[deprecated(note = "use `HashedBlock`")]
pub type NamedBlock = HashedBlock;
/// The earlier name of [`PeerStatus`].
#[deprecated(note = "use `PeerStatus`")]
pub type About = PeerStatus;
/// The earlier name of [`PeerInfo`].
#[deprecated(note = "use `PeerInfo`")]
pub type Introduction = PeerInfo;
