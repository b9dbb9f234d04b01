//! A program that was written against an earlier release still compiles and works: every name that
//! the value crates offered exists, and earlier names of methods do what the new ones do.

#![allow(deprecated, unused_imports)]

// All public paths of 0.4.0, which include those of the earlier releases. `as _` marks a name that
// occurs twice. `crates/node/tests/released/rust_paths.rs` has those of `client` and `node`.
mod identity_names {
    use identity::{
        AtOnce, Batch, Digest, Error, Hasher, Immediate, NetworkId, Notary, PublicKey, SecretKey,
        Sha256, Sign, Signature, SignatureVerifier, Signed, Verified,
        canonical::{decode, encode, parse},
        signing_bytes,
        vrf::{Output, PROOF_BYTES, prove, prove_with_output, verify},
    };
}

mod objects_names {
    use objects::{
        Attributes, Block, CHUNK_BYTES, CaseClashes, Checked, Cid, Codec, DIRECTORY_BYTES,
        DagLimits, DagWalker, DirectoryBuilder, DirectoryRoot, DirectoryWalker, Entry, Error,
        FileBuilder, FileLink, FileNode, FileRoot, FileWalker, Hash, LeftOut, LinkCid, MAX_DEPTH,
        MAX_FILE_LINKS, MAX_SEGMENTS, NAME_BYTES, NODE_BYTES, NODE_LINKS, Node, Resolved, Resolver,
        Shard, Slot, UnixTime, all_links, attributes,
        car::{Part, Reader, header, header_of_links, section, section_head, section_head_of_link},
        directory, file, file_name, file_with_attributes, links, resolve_relative, safe_name,
        symlink, symlink_with_attributes,
    };
}

mod protocol_names {
    use protocol::{
        ACCUSED_JOB_RULES, ADOPTION_BLOCKS, About, Accusation, Accused, AccusedJob, Addition,
        Admission, AdmittedNode, Agreed, AgreedTask, AgreementError, Agreements, Attempt, Audit,
        AuditCount, Axis, Batched, Block, Body, Budgets, CHECKPOINT_BLOCKS, Case, Cause,
        Certificate, CertificateError, ChainReply, ChainRequest, CheckedWitnesses, CheckpointHead,
        CheckpointRequest, Checkpoints, Claim, Claimed, Class, CommitBatch, CommitQuote,
        Commitment, Commits, Common, Consent, Contest, Contradiction, Cover, DAY_MS, Decided,
        Dispute, Distance, Distinct, Doubt, Durability, End, Endorsement, Error, Evidence,
        EvidenceError, EvidenceReport, ExpulsionVote, Factors, Finality, Finding, Founder, Genesis,
        Groups, HAND_OVER_BLOCKS, HandOver, HashedBlock, HashedTx, Header, Height, HomeSignature,
        Ineligible, Input, InputPlace, Introduction, Invitation, InvitationKind, Job, JobEvent,
        JobId, JobTables, JobTimes, KERNEL_MODULE, KERNEL_RULES, KeyChange, KeyPurpose, Kind,
        LARGE_FILE_RULES, LONG_TASK_RULES, Limits, MAJORITY_RULES, MAX_TASK_LABEL, Machine,
        Manifest, Member, MembershipProof, NamedBlock, NamedTx, Needs, NeighbourRule, NewKey,
        NoResult, NodeLoad, NodeRecord, NodeRequirements, NotAgreed, Outcome, OutcomeDigest,
        Output, OwnerRecord, PROOF_RULES, Params, Part, PeerInfo, PeerReport, PeerStatus,
        Placement, PoolSize, Priority, PrivateTerms, Profile, ProgressReply, ProgressRequest,
        Proof, Proposal, ProvenCommitment, ProvenLeaf, ProvenReveal, ProvenValidators, Quota,
        QuotaInfo, Quote, ROTATION_RULES, RULES, Range, Receipt, ReceiptDraft, ReceiptError,
        ReceiptWriter, Recovery, RecoveryReport, Removal, ReplicaDetail, ReplicaProgress,
        ReplicaState, Report, Reveal, RevealBatch, RevealQuote, Reveals, Right, Roster, Ruled,
        RulesAdoption, RulesVote, Ruling, SCRIPT_ENGINE_RULES, SEGMENT_RULES, Salt, Sanction,
        Scheduling, Seal, Seconding, Segments, Settled, SettledTask, Side, SizeCaps, Speed,
        StatementIds, Step, StoreStats, TEMPORARY_LABEL, TEMPORARY_RULES, TaskIndex, TaskKey,
        TaskSource, TaskSpec, TaskTable, TaskWitnesses, Terms, Time, ToHome, ToWorker, Totals,
        Trap, Tx, TxPool, TxTicket, UnrecordedPart, Unsettled, VERDICT_RULES, ValidatorChange,
        ValidatorOwners, ValidatorsVote, Verdicts, Verification, Vote, VoteKind, VotePair, Voucher,
        Warning, Withdrawal, Witnesses, Witnessing,
        accounts::{
            ACCOUNT_RULES, Account, Amount, Bill, CountedLines, Credit, Entry, Item, Line, LineKey,
            MAX_BILL_TASKS, MAX_REFERENCE_CHARS, OwnerOf, Period, Posting, RecordedWork, Replica,
            Settlement, Statement, StatementHead, StatementWriter, Subject, Sum, Turnover,
        },
        beacon::{check, contribute, of_genesis},
        case_at, case_name,
        catalog::{
            Attestation, AttestationType, CATALOG_RULES, CLOCK_DRIFT_MS, DELETION_KEPT_MS,
            Entry as _, EntryType, Name, Record, RecordNumber, Version, VersionChoice, is_below,
            sync::{
                Branch, ForwardedWrite, MESSAGE_BYTES, Prefix, RECORDS_BYTES, REQUEST_ITEMS,
                SyncReply, SyncRequest, VectorClock,
            },
        },
        check_labels, combinations, commitment_of,
        datasets::{
            AGGREGATORS, MAX_SITES, MIN_SITES, Plan, Question, check_name,
            message::{
                Delivery, KeptSpending, Offer, Proceed, Reply, Request, Shared, SiteTerms,
                Spending, SpendingByStart,
            },
            question::{
                Axis as _, Bins, BoundedColumn, Categories, Decimal, MAX_CELLS, Query, RowFilter,
                Statistic,
            },
            receipt::{Contribution, QuestionReceipt, Signers, Step as _},
            training::{
                FitRecord, FitSettings, Learner, MAX_MODEL_BYTES, MAX_PARAMETERS,
                MAX_ROUND_COUNTER, MAX_ROUND_COUNTERS, MAX_SCRIPT_MS, Round,
            },
        },
        dispute_id, dispute_name,
        draw::{
            Candidate, Skip, SkipReason, auditors, candidates, first_candidates, is_audited,
            is_candidate, is_fair, is_fair_beside, is_fair_with_first, select_executors,
            select_executors_excluding, walk, walk_beside,
        },
        durability::{
            CODE, Candidate as _, DATA_MAX, Durability as _, Group, Groups as _, KeepReply,
            KeepRequest, KeptObject, Manifest as _, NotKept, Placement as _, Sha3, Shard,
            TOTAL_MAX, Tolerance, UNIT_BYTES, answer_to, fill_slots, slot_of,
        },
        fleet::{
            Access, Action, Command, CommandReceipt, CommandReport, CommandStatus, Control,
            DEVICE_OWNER_RULES, DeviceCount, DeviceEnd, DeviceInfo, DeviceRecord, DeviceStatus,
            DeviceStep, EdgeVoucher, FLEET_RULES, FleetTx, Follows, Grant, GrantChain, GrantLimits,
            Halt, Hold, HolderProof, JournalEntry, Labels, Launch, NodeLabels, PauseCause,
            Permission, ProvenBlock, ProvenDevice, Recorded, Revocation, Rollout, Start, Started,
            Undo, check_absolute_path,
            edge::{
                DeviceCommand, DeviceMessage, Instruction, MESSAGE_BYTES as _, NextAttempt,
                OUTPUT_BYTES, Presence, Program, Report as _, SCRIPT_BYTES, Script,
            },
            has_labels, is_within,
        },
        flow::{
            Batch, CSV_AND_REMARKS_RULES, DEAD, DEPTH, END_VARIABLE, FlowError, FlowSpec, Format,
            LATE, LINE_BYTES, MAX_WRITE_BYTES, MISSING_FIELDS_FILE, NAME_CHARS, OTHER_COLUMNS,
            Offset, OrderTerms, Origin, PARTS, POSITION_BYTES, RULES_FILE, Retention, S3Address,
            SHARDS, STAGE_INPUTS, STATE_BYTES, STATE_FILE, SinkAddress, SinkSpec, SourceAddress,
            SourceSpec, Span, StageCode, StageInput, StageSpec, StageStep, StateFile, StepTask,
            TRIAL, WARNING_FILE, WATERMARK_FILE, Wait, check_name as _, producer_of, side_name,
        },
        is_param_name, is_printable, is_variable_name,
        json_object::{list, one, optional_list},
        kv::{
            Action as _, Applied, Change, Consistency, Cursor, Entries, Entry as _,
            InvalidOperation, KV_RULES, KvTx, LEASE_MS, LOCK_RESERVE_RULES, LedgerWrite,
            Limits as _, Lock, MAX_CHANGES, MAX_HOLDER_BYTES, MAX_OPERATION_BYTES, Operation,
            Outcome as _, PAGE_KEYS, Plan as _, Prefixes, Refresh, Rejection, Selection, Table,
            TableState, Updates, View,
        },
        limits::{
            ABOUT_BYTES, ACCESS_ENTRIES, ADDED_BYTES, ADDITIONS, AFTER, ARGS, ARGS_BYTES,
            ATTESTED_BYTES, BATCH_LEAVES, BLOB_BYTES, BLOCK_BYTES, CATALOG_RECORD_BYTES,
            CHAIN_GRANTS, CHECKPOINT_BYTES, COMMAND_DEVICES, DEVICE_PATH_BYTES, ENTRY_VALUES,
            EVIDENCE_BYTES, FILE_BYTES, FOUND, FUEL_PER_HOUR, GENESIS_BYTES, GRANT_RIGHTS,
            GROUPS_BYTES, INPUTS, KEEP_BYTES, KEEP_SOURCES, KEPT_INVITATIONS, LABEL_BYTES, LABELS,
            LARGE_INPUT_BYTES, LARGE_OUTPUT_BYTES, MANIFEST_BYTES, MESSAGE_BYTES as _, NAME_BYTES,
            NAMED, NAMED_TASKS, ORDER_GRANTS, OUTPUTS, PARAMS, PARAMS_BYTES, PLACEMENT_BYTES,
            PROGRAM_BYTES, PROGRESS_BYTES, PROGRESS_REPLICAS, RECEIPT_BYTES, RECEIPT_REPLICA_BYTES,
            RECEIPT_TASK_BYTES, RECORD_LINE_CHARS, RECOVERY_KEYS, REPLICAS, RULINGS, SHOWN,
            TABLE_BYTES, TASK_INPUT_BYTES, TASK_MEMORY_BYTES, TASK_OUTPUT_BYTES, TASK_WALL_MS,
            TASKS, TX_BYTES, VALIDATORS,
        },
        linux::{
            ARCH, CPUS_VARIABLE, Day, HOME, IsHidden, LINUX_RULES, LOGS_VARIABLE, Lock as _,
            Package, PackageFormat, ReadFile, Recording, Requirement, Trace, Trial, TrialRequest,
            WORKING_DIR, is_log, linux_engine, prefixes, repeats, task_seed,
        },
        merkle::{Growing, GrowingTree, Inclusion, ProofError, leaf, root, root_of},
        pairs::{deserialize, serialize},
        port::{
            Alone, Answer, Archive, ArchiveAddress, ArchiveError, BlobError, Blobs, Clock,
            CommonInputs, Crew, DeviceError, Duplex, Events, Gossip, GossipError, Hold as _,
            HostChange, HostContent, HostDevice, HostEntry, HostView, Incoming, InputReader, Log,
            LogError, MAX_ARCHIVED_BYTES, MEMORY_ONLY_CODEC, Message, Offence, OutputFile,
            Parallel, PeerEvent, Preparation, PreparedProgram, Presence as _, ProgramInfo,
            Protocol, ProvideError, Providers, ReadAt, RunOutput, RunRequest, RunResult,
            RunWatcher, Runtime, Sequential, SpillDir, SpilledOutputs, StoredInputs, Stream,
            StreamError, Streams, Topic, reachable, read_frame, write_frame, write_with_header,
        },
        printable,
        proofs::{
            CatalogPath, CatalogStatement, ChallengeAnswer, ChallengePath, CheckedMembers,
            DataCommitment, Freshness, InvalidProof, KeyPath, KeyProof, LogProof, LogRange,
            LogReply, LogRequest, LogStatement, MAX_LOG_ENTRIES, MAX_PROOF_BYTES, NameProof,
            PossessionProof, ProofFile, ProvenMembers, Refreshed, TablePath, TriePath,
            state_hash::{
                CHILDREN, branch, child_index, empty_trie, kv, leaf as _, table_bytes,
                with_checkpoint, with_kv,
            },
        },
        service::{
            Access as _, AddressRange, Allowance, BoxProgram, CALL_SLOT, Child, Component, Cost,
            Deployment, Expectations, FAILED_UPDATE, FIRST_NODE_PORT, Features, HostEpoch,
            HostRefusal, IMAGE_ITEMS, Image, ImageItem, Imported, Instance, InstanceId,
            InstancePath, ItemContent, LicenceOrder, Listener, NetworkRule, PAGE_ITEMS, ParentRun,
            Phase, Program as _, Resources, SERVICE_RULES, SavedState, Service, ServiceRecord,
            Settings, Slot, Status, TREE_INSTANCES, Transport, USER_IDS, WasmProgram, box_engine,
            cgi::{Caller, Response, header_text, variables},
            check_items, check_name as _,
            message::{
                Assignment, Assignments, HostCapacity, HostReply, HostRequest, MESSAGE_BYTES as _,
                Origin as _, Poll, Relative, Report as _, ReportAck,
            },
        },
        set_digest, temporary_until,
        transient::{RENEW_MS, TRAILER_BYTES, is_transient, trailer},
        trust::{
            Behaviour, Grade, Incident, Judgement, Level, LevelChange, LevelReason, LevelStatus,
            NodeAssessment, Opinion, OwnerAssessment, Reputation, Subject as _, Suspicion,
            SuspicionPart, TRUST_RULES, Trust, WorkCount, WorkKind,
        },
        validators_digest,
    };
}

mod api_names {
    #[cfg(feature = "schema")]
    use api::request::{AnswerSchema, RequestSchemas};
    use api::{
        AboutInfo, AddedTasks, ApiError, AppendedLines, ArchiveBytes, AttestedRequest, AuditCount,
        BackupBytes, BlockSummary, Blocks, BootInfo, BootState, BootValue, Cap, CatalogStatus,
        ChangeEvents, Changes, Chore, ChoreReport, Chores, ClaimInfo, Client, ClusterApi,
        ClusterChange, ClusterInfo, Code, CommandChange, CommandInfo, CommandSummary,
        CompilationInfo, CsvError, CsvRows, CsvTable, DisputeInfo, DisputeState, DownloadInfo,
        DownloadKind, EntryInfo, EvidenceInfo, Exclusion, ExpulsionInfo, Factors, Faults,
        FileEntry, FinalBlock, FlowChange, FlowInfo, FlowNotice, FlowOrderInfo, FlowState,
        FoundingLine, FrameError, GrantInfo, GrantLine, GrantStatus, GrantToken, GuestInfo,
        HolderInfo, HourlyLoad, Ineligible, InstanceInfo, InterpreterName, InvitationInfo,
        InvitationState, JobDetail, JobError, JobEvents, JobOrder, JobPaths, JobProgram, JobState,
        JobSummary, JobTimes, JoinLine, KernelEngine, KeySchedule, KnownPeer, KnownTask,
        LICENCE_PREFIX, LedgerSync, LicenceInfo, LicenceRequest, LimitsOrder, LineError, LineRange,
        LineTrace, LinkInfo, LiveOutput, LogPage, Losses, LostRight, MaintenanceEvents,
        MaintenanceReport, MaintenanceTask, MemberInfo, Metadata, Misfit, NameInfo, NamePage,
        NamedOwner, NextValidators, NodeApi, NodeEligibility, NodeInfo, NodeLoad, NodeTask,
        NodeUsage, NoticeLevel, OrderedJob, OutputPiece, OwnerKeysInfo, OwnerTrust, PeerStatusInfo,
        PinInfo, PinMode, Place, PlacedTx, Placing, ProgramName, Progress, ProtectedObjectInfo,
        Quota, QuotaInfo, Reach, Reachability, ReadOnlyToken, Received, RecordPage, RecoveryInfo,
        RecoveryLine, ReplicaAgreement, ReplicaDetail, ReplicaInfo, ReplicaState, ReplicaUsage,
        Reply, Reservation, Rights, RunInfo, SIGNER_PREFIX, SanctionInfo, SchedulingStatus,
        ServiceChange, ServiceInfo, ServiceOrder, SignedRecord, SimulatedNode, SimulationInfo,
        SinkInfo, SlotInfo, StageInfo, StateCost, Status, Step, StepDifference, Stock, StorageApi,
        StoreStats, StoredFile, StreamInfo, StreamLines, StreamPage, Submission, TaskDetail,
        TaskOrder, TaskResult, TaskState, Topic, Totals, TpmInfo, TracedBatch, TracedStep,
        TracedTask, TrialComparison, Trouble, TrustChange, TrustInfo, USER_LABEL, ValidatorInfo,
        ValidatorProposal, ValidatorsInfo, VersionStart, Whereabouts,
        accounts::{AccountChange, AccountInfo},
        backup::{
            Backup, BackupError, BackupHead, HEAD_BYTES, MAGIC, PIECE_BYTES, STATE_BYTES, check,
            digest_of, encode_head, read,
        },
        blobs_of,
        buckets::{
            ALL_BUCKETS, ATTRIBUTES_BYTES, Attributes, BUCKET_FIELD, BucketChange, BucketError,
            BucketInfo, DATA_BYTES, JOBS_BUCKET, KEY_BYTES, Listed, MAX_KEYS, MAX_PARTS, NewObject,
            ObjectData, ObjectInfo, ObjectPage, WriteCondition,
        },
        client::{Client as _, Connect},
        codebook::DatasetCodebook,
        datasets::{
            ApprovedLearner, Base64, DatasetInfo, DatasetLogEntry, DatasetOffers, DatasetSettings,
            LeftOutSite, NamedKey, Participants, RoundAnswer, SiteChoice, SiteOffer,
            StatisticsAnswer,
        },
        defaults::{
            LIFETIME_MS, PLACEMENT, is_unlimited, lifetime_for, lifetime_ms, seed, verification,
        },
        event_line::{decode, encode},
        evidence_id,
        frame::{Frame, FrameError as _, FrameReader},
        kv::{
            Base64 as _, CommitInfo, Consistency, DEFAULT_LEASE_MS, Guarantee, HoldInfo, HoldKind,
            KeyInfo, KeyPage, KeyUpdates, KeyWrite, LockInfo, LostWrite, PrefixInfo, SetInfo,
            text_or_base64,
        },
        path::{
            ANSWER_BYTES, ATTESTATIONS_PATH, BACKUP_PATH, BLOBS_BYTES, BLOBS_PATH, BLOCKS_PATH,
            BOXES_PATH, BYTES, CAR, CATALOG_PATH, CHORES_PATH, CIDS, CLUSTER_PATH, COMMANDS_PATH,
            COMPILATIONS_PATH, ClusterQuery, DAG_CBOR, DAMAGED, DEVICES_PATH, DISPUTES,
            DISPUTES_PATH, DOCS_PATH, ENTRIES, EVENTS_PATH, EVIDENCE, EVIDENCE_PATH,
            EXPULSIONS_PATH, FILES_PATH, FLEET_ITEMS, FLOWS_PATH, FRAMES, FROM, GRANTS_PATH,
            HAS_PATH, HEAD_PATH, IDEMPOTENCY_KEY_CHARS, INVITATIONS_PATH, InviteRequest, JOBS,
            JOBS_PATH, JSON, KEYS, KEYS_PATH, KNOWN_PATH, LINE_BYTES, LINES_BYTES, METRICS,
            METRICS_PATH, NAMES_PATH, NDJSON, NODES_PATH, OPENAPI_PATH, ORDER_BYTES, PINS,
            PINS_PATH, PUT_PATH, PinsQuery, RECOVERIES_PATH, REQUEST_BYTES, REQUEST_ID,
            REQUEST_ID_BYTES, RIGHTS_PATH, SANCTIONS, SANCTIONS_PATH, SECONDINGS_PATH,
            SERVICES_PATH, SIGNERS_PATH, SIMULATION_PATH, STATUS_PATH, STOCK_PATH, STREAM_WAIT_MS,
            SecondRequest, TAR, TASKS, TRUST_PATH, TUNNEL, TXS_PATH, UPLOADS_PATH, UnpinQuery,
            VALIDATORS_PATH, WHERE_PATH,
        },
        request::{
            AnyAnswer, AnyRequest, Attached, Caller, DagCbor, Format, HttpRequest, Json, Raw,
            Request, RequestHandler, RequestVisitor, Scope, Text, call, call_as, call_if_supported,
            encode_answer, escaped,
            list::{
                AcquireLock, AddDataset, AddEdgeDevices, AddName, AddSigner, AddTasks,
                AgreeToRecovery, AnyRequest as _, AppendLines, AskStatistics, Attest, BuyLicence,
                CancelJob, ChangeAccount, ChangeAllocators, ChangeBucket, ChangeCluster,
                ChangeCommand, ChangeDataset, ChangeFlow, ChangeKey, ChangeService, ChangeSet,
                ChangeTiers, ChangeTrust, CheckBoot, CheckGrants, CheckName, CloseJob, CommitKeys,
                CompareTrial, CreatePrefix, DisputeResult, ElectValidators, EndGrant,
                EndKeySchedule, EndorseOwner, EnrolTpm, ExpelOwner, FindResults, ForgetJob,
                GetBlock, GetBlocks, GetBoxes, GetCatalog, GetCluster, GetCommand, GetDataset,
                GetEvidence, GetFinalBlock, GetFlow, GetHead, GetJob, GetKey, GetKeySchedule,
                GetLastHour, GetLiveOutput, GetLoadHistory, GetMetrics, GetName, GetNodeUsage,
                GetObject, GetOwnerKeys, GetOwnerTrust, GetPrivateBlocks, GetPrivateFile,
                GetReceipt, GetRights, GetService, GetServiceLog, GetServiceTrust, GetSet,
                GetSimulation, GetStatement, GetStatus, GetStoreStats, GetTaskDefinition, GetTiers,
                GetTimeline, GetTpm, GetTrust, GetTx, GetValidators, GrantReading, HasBlocks,
                Invite, ListAccounts, ListAllocators, ListBlocks, ListBuckets, ListCommands,
                ListCompilations, ListDatasetOffers, ListDatasets, ListDevices, ListDisputes,
                ListDownloads, ListEvidence, ListFailedTasks, ListFlowOrders, ListFlows,
                ListGrants, ListHolds, ListInvitations, ListJobs, ListKeys, ListLosses,
                ListNodeTasks, ListNodes, ListObjects, ListPins, ListPrefixes, ListPrograms,
                ListProtected, ListRecords, ListRecoveries, ListResults, ListRuns, ListSanctions,
                ListServices, LocateContent, LocateObject, MeasureLink, MergeRecord, NameProgram,
                OrderCommand, OrderJob, PauseJob, PinBoot, ProposeRecovery, ProveKey, ProveLog,
                ProveName, ProveValidators, ReadStream, ReleaseLock, RemoveDataset,
                RemoveEdgeDevice, RemoveFlow, RemoveKey, RemoveName, RemoveNode, RemovePin,
                RemovePrefix, RemoveService, RemoveSigner, RemoveTpm, RenewLock, RepeatJob,
                RequestVisitor as _, ResumeJob, RevokeGrant, RunRound, RunService, SearchNames,
                SetFaults, SetKey, SetKeySchedule, SetName, StartFlow, StoreBucketDirectory,
                SyncCatalog, TraceLine, WatchKeys, WithdrawInvitation, visit_requests as _,
            },
            read_json, split_attachment, unsupported, visit_requests,
        },
        slurm::{
            AllocationInfo, AllocationState, AllocatorChange, AllocatorInfo, AllocatorSettings,
            AllocatorState, ExpectedBurst, Forecast,
        },
        snapshot_record::SnapshotRecord,
        table_of_added,
        tiers::{
            ContentLocation, PendingRecall, Tier, TierChange, TierInfo, TierKeyText, TierPolicy,
            TierReport, TierShare, TiersInfo,
        },
        view::{
            LastHour, LoadSample, PresenceChange, TaskDefinition, TaskFile, TaskSpan, Timeline,
        },
    };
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
