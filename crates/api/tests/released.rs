//! A program that was written against the first release still compiles and works: every name that
//! the value crates offered exists, and earlier names of methods do what the new ones do.

#![allow(deprecated, unused_imports, clippy::unwrap_used)]

// All names that the crates had.
mod identity_names {
    use identity::{
        AtOnce, Batch, Digest, Error, Hasher, NetworkId, Notary, PublicKey, SecretKey, Sign,
        Signature, Signed, Verified, signing_bytes,
    };
    mod canonical {
        use identity::canonical::{decode, encode, parse};
    }
    mod vrf {
        use identity::vrf::{Output, PROOF_BYTES, prove, verify};
    }
}

mod objects_names {
    use objects::{
        Block, CHUNK_BYTES, CaseClashes, Checked, Cid, Codec, DIRECTORY_BYTES, DagLimits,
        DagWalker, DirectoryBuilder, DirectoryRoot, DirectoryWalker, Entry, Error, FileBuilder,
        FileLink, FileNode, FileRoot, FileWalker, Hash, MAX_DEPTH, MAX_FILE_LINKS, MAX_SEGMENTS,
        NAME_BYTES, NODE_BYTES, NODE_LINKS, Node, Resolved, Resolver, Shard, Slot, directory, file,
        links, safe_name, symlink,
    };
    mod car {
        use objects::car::{Part, Reader, header, section, section_head};
    }
}

mod protocol_names {
    use protocol::{
        About, Accusation, Accused, Admission, Agreed, AgreementError, Agreements, Attempt, Audit,
        Axis, Batched, Block, Body, Case, Cause, Certificate, CertificateError, ChainReply,
        ChainRequest, Claim, Claimed, Class, CommitBatch, CommitQuote, Commitment, Commits,
        Consent, Contradiction, Decided, Dispute, Distinct, Durability, End, Error, Evidence,
        EvidenceError, EvidenceReport, Finality, Finding, Founder, Genesis, Groups, Header, Height,
        Input, Introduction, Invitation, InvitationKind, Job, JobEvent, JobId, Limits, Machine,
        Manifest, Member, NamedBlock, NamedTx, Needs, NoResult, NodeRecord, Outcome, OutcomeDigest,
        Output, OwnerRecord, Params, Part, Placement, Priority, Profile, Proof, Proposal, Quote,
        Range, Receipt, ReceiptError, Report, Reveal, RevealBatch, RevealQuote, Reveals, Right,
        Roster, Ruled, Ruling, Salt, Sanction, Seal, Seconding, Settled, SettledTask, Speed, Step,
        TaskIndex, TaskKey, TaskSpec, TaskTable, Terms, Time, ToHome, ToWorker, Trap, Tx,
        Unsettled, Verdicts, Verification, Vote, VoteKind, VotePair, Voucher, Warning, case_at,
        case_name, check_labels, combinations, commitment_of, dispute_name, is_param_name,
        is_printable, printable, set_digest,
    };
    mod beacon {
        use protocol::beacon::{check, contribute, of_genesis};
    }
    mod draw {
        use protocol::draw::{
            Candidate, Skip, SkipReason, auditors, candidates, first_candidates, is_audited,
            is_fair, is_fair_beside, walk, walk_beside,
        };
    }
    mod durability {
        use protocol::durability::{
            CODE, Candidate, DATA_MAX, Durability, Group, Groups, KeepReply, KeepRequest,
            KeptObject, Manifest, NotKept, Placement, Sha3, Shard, TOTAL_MAX, Tolerance,
            UNIT_BYTES, answer_to, fill_slots, slot_of,
        };
    }
    mod limits {
        use protocol::limits::{
            ABOUT_BYTES, AFTER, ARGS, ARGS_BYTES, BATCH_LEAVES, BLOB_BYTES, BLOCK_BYTES,
            EVIDENCE_BYTES, FOUND, GENESIS_BYTES, GROUPS_BYTES, INPUTS, KEEP_BYTES, KEEP_SOURCES,
            LABEL_BYTES, LABELS, MANIFEST_BYTES, MESSAGE_BYTES, NAME_BYTES, NAMED, NAMED_TASKS,
            OUTPUTS, PARAMS, PARAMS_BYTES, PLACEMENT_BYTES, RECEIPT_BYTES, RECEIPT_REPLICA_BYTES,
            RECEIPT_TASK_BYTES, REPLICAS, RULINGS, SHOWN, TABLE_BYTES, TASKS, TX_BYTES, VALIDATORS,
        };
    }
    mod merkle {
        use protocol::merkle::{Growing, Inclusion, ProofError, leaf, root, root_of};
    }
    mod pairs {
        use protocol::pairs::{deserialize, serialize};
    }
    mod port {
        use protocol::port::{
            Alone, Answer, BlobError, Blobs, Clock, Crew, Duplex, Events, Gossip, GossipError,
            Incoming, Log, LogError, Message, Offence, PeerEvent, Protocol, ProvideError,
            Providers, Stream, StreamError, Streams, Topic, read_frame, write_frame,
        };
    }
}

mod api_names {
    use api::{
        AboutInfo, ApiError, AuditCount, BackupBytes, Blocks, Cap, Chore, ChoreReport, Chores,
        ClaimInfo, Client, ClusterApi, ClusterChange, ClusterInfo, Code, DisputeInfo, DisputeState,
        EvidenceInfo, Factors, FinalBlock, FoundingLine, FrameError, HolderInfo, JobDetail,
        JobEvents, JobState, JobSummary, JobTimes, JoinLine, KnownPeer, KnownTask, LineError,
        LostRight, MemberInfo, Misfit, NodeApi, NodeInfo, NodeLoad, PinInfo, PinMode, Place,
        PlacedTx, Placing, Progress, Quota, QuotaInfo, Received, ReplicaDetail, ReplicaState,
        Reply, Reservation, SanctionInfo, Status, Step, Stock, StorageApi, Submission, TaskDetail,
        TaskState, Totals, Trouble, USER_LABEL, Whereabouts, blobs_of, evidence_id,
    };
    mod backup {
        use api::backup::{
            Backup, BackupError, BackupHead, HEAD_BYTES, MAGIC, PIECE_BYTES, STATE_BYTES, check,
            digest_of, encode_head, read,
        };
    }
    mod client {
        use api::client::{Client, Connect};
    }
    mod event_line {
        use api::event_line::{decode, encode};
    }
    mod frame {
        use api::frame::{Frame, FrameError, FrameReader};
    }
    mod path {
        use api::path::{
            ANSWER_BYTES, BACKUP_PATH, BLOBS_BYTES, BLOBS_PATH, BLOCKS_PATH, BYTES, CAR,
            CHORES_PATH, CIDS, CLUSTER_PATH, ClusterQuery, DAG_CBOR, DAMAGED, DISPUTES,
            DISPUTES_PATH, EVIDENCE, EVIDENCE_PATH, FRAMES, FROM, HAS_PATH, HEAD_PATH,
            INVITATIONS_PATH, InviteRequest, JOBS, JOBS_PATH, JSON, KEYS, KNOWN_PATH, LINE_BYTES,
            METRICS, METRICS_PATH, NDJSON, NODES_PATH, PINS, PINS_PATH, PUT_PATH, PinsQuery,
            REQUEST_BYTES, REQUEST_ID, REQUEST_ID_BYTES, SANCTIONS, SANCTIONS_PATH,
            SECONDINGS_PATH, STATUS_PATH, STOCK_PATH, SecondRequest, TASKS, TXS_PATH, UnpinQuery,
            WHERE_PATH,
        };
    }
}

use api::{ApiError, Client, NodeApi, StorageApi, client::Connect};
use futures::FutureExt;
use identity::{AtOnce, NetworkId, Notary, SecretKey, Signed};
use protocol::{
    Needs, OwnerRecord, Priority, Roster, Seconding, Terms,
    port::{Answer, Crew, Stream},
};
use std::io;

/// No node listens there.
struct Nowhere;

impl Connect for Nowhere {
    fn connect(&self) -> Answer<'static, io::Result<Stream>> {
        async { Err(io::ErrorKind::ConnectionRefused.into()) }.boxed()
    }
}

#[test]
fn earlier_names_of_types_and_methods_work() {
    let (owner, other) = (SecretKey::from_seed([1; 32]), SecretKey::from_seed([2; 32]));
    let seconding = Seconding { owner: other.public() };
    let signed = Signed::new(seconding, NetworkId::FOUNDING, &owner);
    AtOnce.see(&signed, NetworkId::FOUNDING).unwrap();
    let terms = Terms {
        priority: Priority::High,
        needs: Needs::default(),
        deadline: None,
        ..Terms::default()
    };
    assert_eq!(terms.needs.cpus, 0);
    let mut roster = Roster::default();
    let record = OwnerRecord {
        name: "a".into(),
        sponsor: Some(owner.public()),
        seconds: Default::default(),
        barred: None,
    };
    roster.set_owner(other.public(), record);
    assert!(roster.second(&other.public(), owner.public()));
    let crew: &dyn Crew = &protocol::port::Alone;
    assert_eq!(crew.map(&[1, 2, 3], |n| n * 2), [2, 4, 6]);
}

#[test]
fn earlier_requests_of_the_client_are_sent() {
    let client = Client::new(Nowhere, "127.0.0.1:1".into(), "token".into());
    let client = client.called("an-id".into());
    let unreachable = |error: Option<ApiError>| error.unwrap().code == api::Code::Unreachable;
    assert!(unreachable(client.second(SecretKey::from_seed([1; 32]).public()).now().err()));
    assert!(unreachable(client.stock().now().err()));
    assert!(unreachable(client.chore(api::Chore::Verify).now().err()));
    assert!(unreachable(client.status().now().err()));
}

trait Now: Future {
    /// The result of a future that never has to wait.
    fn now(self) -> Self::Output;
}

impl<F: Future> Now for F {
    fn now(self) -> F::Output {
        self.now_or_never().unwrap()
    }
}
