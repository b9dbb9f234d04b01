//! The API of a node as a trait: its streams, and a method for each request about jobs, nodes and
//! the ledger.

use crate::request::{
    Caller, call,
    list::{
        CancelJob, EndorseOwner, FindResults, GetBlock, GetBlocks, GetEvidence, GetFinalBlock,
        GetHead, GetJob, GetMetrics, GetReceipt, GetStatus, GetTx, HasBlocks, Invite, ListDisputes,
        ListEvidence, ListJobs, ListNodes, ListSanctions, PauseJob, ResumeJob,
    },
    unsupported,
};
use crate::{
    ApiError, ClusterApi, DisputeInfo, EvidenceInfo, FinalBlock, GrantToken, JobDetail, JobSummary,
    JoinLine, KnownTask, NodeInfo, PlacedTx, SanctionInfo, Status, StorageApi, Submission,
};
use bytes::Bytes;
use identity::{Digest, PublicKey};
use objects::Cid;
use protocol::{
    Header, Height, InvitationKind, JobEvent, JobId, TaskIndex, TaskKey,
    port::{Answer, Events},
};

/// The result of a request.
pub type Reply<'a, T> = Answer<'a, Result<T, ApiError>>;

/// The events of a job. The last item is [`JobEvent::Finished`] or an error.
pub type JobEvents = Events<Result<JobEvent, ApiError>>;

/// The API of a node. `node` implements it, [`crate::Client`] implements it over HTTP, and tests
/// use fakes, which implement only what they need. The methods that are written here send requests
/// of [`crate::request::list`], which describes them; a new request needs no method.
pub trait NodeApi: StorageApi + ClusterApi {
    /// Submits a job with the content that it needs. Returns when the node has admitted or refused
    /// the job; the stream stays open until the job is finished. Dropping the stream does not
    /// affect the job.
    fn submit(&self, _submission: Submission) -> Reply<'_, JobEvents> {
        unsupported()
    }

    /// The past events of a job since its admission, followed by new events as they happen.
    fn events(&self, _job: JobId) -> Reply<'_, JobEvents> {
        unsupported()
    }

    /// As [`Self::events`], for a caller who may lack the right to see private jobs.
    fn events_for(&self, _caller: Caller, job: JobId) -> Reply<'_, JobEvents> {
        self.events(job)
    }

    /// The results and the receipt of a finished job as a tar file, laid out as `polity job get`
    /// writes them. [`crate::Code::NotFinished`] before the job has a receipt.
    fn results_archive(&self, _caller: Caller, _job: JobId) -> Reply<'_, crate::ArchiveBytes> {
        unsupported()
    }

    /// Notifications of changes in the node, so that a view knows when to refresh.
    fn changes(&self) -> Reply<'_, crate::ChangeEvents> {
        unsupported()
    }

    /// Connects to a slot of a running instance of a service. Without a slot it is `http`, or the
    /// first.
    fn connect_service(
        &self,
        _service: String,
        _slot: Option<String>,
    ) -> Reply<'_, protocol::port::Stream> {
        unsupported()
    }

    /// As [`Self::connect_service`], within the limits of a licence that was authenticated.
    fn connect_licensed(
        &self,
        _licence: protocol::fleet::Grant,
        _service: String,
        _slot: Option<String>,
    ) -> Reply<'_, protocol::port::Stream> {
        unsupported()
    }

    /// The rights of a caller whose token comes from a grant.
    ///
    /// # Errors
    /// [`crate::Code::Unauthorized`] with the reason.
    fn authenticate(&self, _token: &GrantToken) -> Result<Caller, ApiError> {
        Err(ApiError::new(crate::Code::Unauthorized, "this node does not accept grants"))
    }

    /// The API as a guest sees it: with only its own jobs and files. `None` for other callers.
    fn for_guest(&self, _caller: &Caller) -> Option<std::sync::Arc<dyn NodeApi>> {
        None
    }

    /// Waits until a token that [`Self::authenticate`] has accepted is no longer valid, and returns
    /// the reason.
    fn token_ended(&self, _token: GrantToken) -> Answer<'_, ApiError> {
        Box::pin(std::future::pending())
    }

    fn jobs(&self) -> Reply<'_, Vec<JobSummary>> {
        call(self, ListJobs {})
    }

    fn job(&self, job: JobId, from: TaskIndex) -> Reply<'_, JobDetail> {
        call(self, GetJob { job, from })
    }

    fn cancel(&self, job: JobId) -> Reply<'_, ()> {
        call(self, CancelJob { job })
    }

    /// Pauses a job if `on` is set, or else resumes it.
    fn pause(&self, job: JobId, on: bool) -> Reply<'_, ()> {
        if on { call(self, PauseJob { job }) } else { call(self, ResumeJob { job }) }
    }

    fn receipt(&self, job: JobId) -> Reply<'_, Bytes> {
        call(self, GetReceipt { job })
    }

    fn blob(&self, cid: Cid) -> Reply<'_, Bytes> {
        call(self, GetBlock { cid })
    }

    fn blobs(&self, cids: Vec<Cid>) -> Reply<'_, Vec<Bytes>> {
        call(self, GetBlocks { cids })
    }

    fn has(&self, cids: Vec<Cid>) -> Reply<'_, Vec<bool>> {
        call(self, HasBlocks { cids })
    }

    fn known(&self, keys: Vec<TaskKey>) -> Reply<'_, Vec<Option<KnownTask>>> {
        call(self, FindResults { keys })
    }

    fn status(&self) -> Reply<'_, Status> {
        call(self, GetStatus {})
    }

    fn metrics(&self) -> Reply<'_, String> {
        call(self, GetMetrics {})
    }

    fn nodes(&self) -> Reply<'_, Vec<NodeInfo>> {
        call(self, ListNodes { dial: None })
    }

    fn head(&self) -> Reply<'_, Header> {
        call(self, GetHead {})
    }

    fn block(&self, height: Height) -> Reply<'_, FinalBlock> {
        call(self, GetFinalBlock { height })
    }

    fn tx(&self, digest: Digest) -> Reply<'_, PlacedTx> {
        call(self, GetTx { digest })
    }

    fn disputes(&self) -> Reply<'_, Vec<DisputeInfo>> {
        call(self, ListDisputes {})
    }

    fn sanctions(&self) -> Reply<'_, Vec<SanctionInfo>> {
        call(self, ListSanctions {})
    }

    fn evidence(&self) -> Reply<'_, Vec<EvidenceInfo>> {
        call(self, ListEvidence {})
    }

    fn evidence_file(&self, id: Digest) -> Reply<'_, Bytes> {
        call(self, GetEvidence { id })
    }

    fn endorse(&self, owner: PublicKey) -> Reply<'_, Digest> {
        call(self, EndorseOwner { owner })
    }

    /// The earlier name of [`Self::endorse`].
    #[deprecated(note = "use `endorse`")]
    fn second(&self, owner: PublicKey) -> Reply<'_, Digest> {
        self.endorse(owner)
    }

    fn invite(&self, kind: InvitationKind, lifetime_ms: u64) -> Reply<'_, JoinLine> {
        call(self, Invite { kind, lifetime_ms })
    }
}
