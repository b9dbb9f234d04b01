//! A fake node with fixed answers, its REST server, and a client.

use super::{
    catalog, fleet, flows,
    ledger_samples::{
        dispute, expulsion, invitation, owner_keys, proven, recovery, sanction, validators,
    },
    live,
    node_samples::{info, status},
    services,
    storage::Recorded,
};
use api::{
    AddedTasks, ApiError, AppendedLines, AuditCount, Client, Code, DisputeInfo, EvidenceInfo,
    FinalBlock, JobDetail, JobError, JobEvents, JobOrder, JobPaths, JobState, JobSummary, JobTimes,
    JoinLine, KnownPeer, KnownTask, NodeApi, NodeInfo, OrderedJob, PlacedTx, ReplicaDetail,
    ReplicaState, Reply, SanctionInfo, Status, Step, Submission, TaskDetail, TaskResult, TaskState,
    client::Connect,
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestHandler,
        list::{
            AddTasks, AgreeToRecovery, AppendLines, CancelJob, ChangeCluster, ChangeFlow,
            ChangeKey, CheckBoot, CloseJob, CompareTrial, ElectValidators, EndKeySchedule,
            EndorseOwner, EnrolTpm, ExpelOwner, FindResults, ForgetJob, GetBlock, GetBlocks,
            GetCluster, GetEvidence, GetFinalBlock, GetFlow, GetHead, GetJob, GetKeySchedule,
            GetMetrics, GetOwnerKeys, GetReceipt, GetStatus, GetStoreStats, GetTpm, GetTx,
            GetValidators, HasBlocks, Invite, ListDisputes, ListEvidence, ListFlowOrders,
            ListFlows, ListInvitations, ListJobs, ListNodes, ListPins, ListRecoveries, ListResults,
            ListSanctions, LocateObject, OrderJob, PauseJob, PinBoot, ProposeRecovery, ReadStream,
            RemoveFlow, RemoveNode, RemovePin, RemoveTpm, ResumeJob, SetKeySchedule, StartFlow,
            TraceLine, WithdrawInvitation,
        },
        unsupported,
    },
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future, stream};
use gateway::{Config, ServerHandle, serve};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed};
use objects::{Cid, Codec};
use protocol::{
    Attempt, Block, End, Endorsement, Founder, Genesis, Header, Height, Invitation, InvitationKind,
    Job, JobEvent, JobId, Limits, NoResult, Output, Params, Placement, TaskIndex, TaskKey, Time,
    Tx, Verification,
    port::{Answer, Stream},
};
use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::TokioAsyncReadCompatExt;

pub(crate) const TOKEN: &str = "a token of the tests";

/// A submission as it arrived: its order, the jobs it depends on, and its blobs up to the first
/// error.
pub(crate) type Submitted = (Signed<Job>, Vec<JobId>, Vec<Result<(Cid, Bytes), ApiError>>);

/// A node with fixed answers. It reads each submission to its end and sends it to the test.
pub(crate) struct FakeNode {
    submitted: mpsc::Sender<Submitted>,
    /// Whether to refuse submissions before reading their blobs.
    pub(crate) refuse: bool,
    /// The jobs that were cancelled.
    pub(crate) cancelled: Mutex<Vec<JobId>>,
    /// The jobs that were paused (`true`) or resumed.
    pub(crate) paused: Mutex<Vec<(JobId, bool)>>,
    /// The jobs that were ordered as JSON.
    pub(crate) ordered: Mutex<Vec<JobOrder>>,
    /// Requests to the store and the cluster.
    pub(crate) recorded: Mutex<Recorded>,
}

pub(crate) fn job() -> JobId {
    JobId(Cid::of(Codec::DagCbor, b"job"))
}

pub(crate) fn blob() -> Bytes {
    Bytes::from_static(b"some bytes")
}

pub(crate) fn order() -> Signed<Job> {
    let key = SecretKey::from_seed([1; 32]);
    let network = NetworkId(Digest([2; 32]));
    let job = Job {
        network,
        home: key.public(),
        program: Cid::of(Codec::Raw, b"program"),
        table: Cid::of(Codec::DagCbor, b"table"),
        tasks: 1,
        seed: Digest([3; 32]),
        limits: Limits::default(),
        placement: Placement::Fast,
        verification: Verification::SINGLE,
        issued: Time(1),
        expires: Time(2),
        engine: Digest([6; 32]),
        nonce: Digest([4; 32]),
        terms: protocol::Scheduling::default(),
        kind: protocol::Kind::Sweep,
        owner: None,
        command: None,
    };
    Signed::new(job, network, &key)
}

pub(crate) fn genesis() -> Genesis {
    let founder = Founder {
        node: SecretKey::from_seed([9; 32]).public(),
        name: "lab".into(),
        addresses: Vec::new(),
    };
    let key = SecretKey::from_seed([8; 32]);
    let founder = Signed::new(founder, NetworkId::FOUNDING, &key);
    Genesis::found("net".into(), Time(5), vec![founder], 1, Params::default()).unwrap()
}

pub(crate) fn header() -> Header {
    Header::of_genesis(&genesis(), Digest([7; 32]))
}

pub(crate) fn tx() -> Tx {
    let endorsement = Endorsement { owner: PublicKey([3; 32]) };
    Tx::Second(Signed::new(endorsement, genesis().network(), &SecretKey::from_seed([5; 32])))
}

pub(crate) fn events() -> Vec<JobEvent> {
    let (task, node) = (TaskIndex(0), PublicKey([7; 32]));
    vec![
        JobEvent::Admitted {
            job: job(),
            tasks: 1,
            drawn: Some(Height(3)),
            verification: Verification::SINGLE,
        },
        JobEvent::Started { task, attempt: Attempt(0), node },
        JobEvent::Outcome { task, node, end: End::Exit(3) },
        JobEvent::Final { tasks: vec![task], height: Height(4) },
        JobEvent::Finished { settled: 1, unsettled: 0, receipt: Cid::of(Codec::Raw, b"r") },
    ]
}

pub(crate) fn summary() -> JobSummary {
    JobSummary {
        job: job(),
        submitter: PublicKey([1; 32]),
        issued: Time(1),
        state: JobState::Running,
        tasks: 1,
        agreed: 0,
        settled: 0,
        unsettled: 0,
        failed: 0,
        cancelled: false,
        receipt: None,
        priority: Default::default(),
        deadline: None,
        paused: false,
        running: 0,
        open: false,
        private: false,
        finished: None,
    }
}

pub(crate) fn ordered_job() -> OrderedJob {
    OrderedJob {
        job: job(),
        tasks: 1,
        verify: Verification { k: 2, n: 3 },
        verify_reason: "2of3 (3 owners are connected)".into(),
        placement: Placement::Fast,
        expires: Time(9),
        repeated: false,
        paths: JobPaths::of(&job()),
    }
}

pub(crate) fn task_result(task: TaskIndex) -> TaskResult {
    let cid = Cid::of(Codec::Raw, &blob());
    TaskResult {
        task,
        name: "a.csv".into(),
        end: End::Exit(0),
        height: Some(Height(4)),
        fuel: 7,
        stdout: cid,
        stderr: cid,
        outputs: vec![Output { path: "b.csv".into(), cid, size_bytes: 5 }],
    }
}

pub(crate) fn detail(from: TaskIndex) -> JobDetail {
    let task = TaskDetail {
        task: from,
        name: "a.csv".into(),
        state: TaskState::Waiting { why: "nobody is there".into() },
        replicas: vec![ReplicaDetail {
            attempt: Attempt(0),
            node: PublicKey([3; 32]),
            state: ReplicaState::Lost,
            since: Some(Time(4)),
            due: Some(Time(5)),
            no_result: Some(NoResult::MissingObject),
        }],
        skipped: Vec::new(),
        segment: None,
        awaited: vec![PublicKey([4; 32])],
        retry: Some(Time(12)),
        began: Some(Time(3)),
        agreed: None,
        fuel: Some(9),
        dispute: Some(dispute().state),
    };
    JobDetail {
        summary: summary(),
        order: order(),
        ordered: Some(Height(2)),
        drawn: Some(Height(3)),
        after: vec![job()],
        audits: AuditCount { picked: 2, audited: 1 },
        times: JobTimes { admitted: Some(Time(2)), ..JobTimes::default() },
        offered: Some(Time(7)),
        colocated: Vec::new(),
        troubles: vec![JobError { step: Step::Publish, at: Time(8), reason: "no".into() }],
        missing: vec![order().payload.program],
        tasks: vec![task],
        placing: Default::default(),
    }
}

pub(crate) fn known_key() -> TaskKey {
    TaskKey(Digest([8; 32]))
}

pub(crate) fn known_task() -> KnownTask {
    KnownTask {
        job: job(),
        task: TaskIndex(2),
        verification: Verification { k: 2, n: 3 },
        height: Height(5),
        time: Time(6),
    }
}

pub(crate) fn join_line(kind: InvitationKind, lifetime_ms: u64) -> JoinLine {
    let key = SecretKey::from_seed([7; 32]);
    let invitation =
        Invitation { kind, key: key.public(), expires: Time(lifetime_ms), owner: None };
    let sponsor = SecretKey::from_seed([8; 32]);
    let invitation = Signed::new(invitation, genesis().network(), &sponsor);
    let peers = vec![KnownPeer { node: key.public(), addresses: Vec::new() }];
    JoinLine { genesis: genesis(), invitation, key, peers, recoveries: Vec::new() }
}

fn reply<T: Send + 'static>(value: T) -> Reply<'static, T> {
    future::ready(Ok(value)).boxed()
}

fn missing<T: Send + 'static>() -> Reply<'static, T> {
    let error = ApiError::new(Code::NotFound, "there is none").next("look elsewhere");
    future::ready(Err(error)).boxed()
}

fn job_event_stream() -> JobEvents {
    stream::iter(events().into_iter().map(Ok)).boxed()
}

impl RequestHandler for FakeNode {
    fn answer(&self, _: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        use AnyRequest as Any;
        match request {
            Any::ListJobs(ListJobs {}) => ListJobs::reply(self.jobs()),
            Any::OrderJob(OrderJob { order }) => OrderJob::reply(self.order_job(order)),
            Any::AddTasks(AddTasks { tasks, first, .. }) => {
                let first = first.unwrap_or_default();
                AddTasks::reply(reply(AddedTasks { first, tasks: tasks.len() as u32 }))
            }
            Any::CloseJob(CloseJob { .. }) => CloseJob::reply(reply(())),
            Any::ListResults(ListResults { job, from }) => {
                ListResults::reply(self.results(job, from))
            }
            Any::GetJob(GetJob { job, from }) => GetJob::reply(self.job(job, from)),
            Any::CancelJob(CancelJob { job }) => CancelJob::reply(self.cancel(job)),
            Any::PauseJob(PauseJob { job }) => PauseJob::reply(self.pause(job, true)),
            Any::ResumeJob(ResumeJob { job }) => ResumeJob::reply(self.pause(job, false)),
            Any::ForgetJob(_) => ForgetJob::reply(async { Ok(Vec::new()) }),
            Any::GetReceipt(GetReceipt { job }) => GetReceipt::reply(self.receipt(job)),
            Any::GetBlock(GetBlock { cid }) => GetBlock::reply(self.blob(cid)),
            Any::GetBlocks(GetBlocks { cids }) => GetBlocks::reply(self.blobs(cids)),
            Any::HasBlocks(HasBlocks { cids }) => HasBlocks::reply(self.has(cids)),
            Any::FindResults(FindResults { keys }) => FindResults::reply(self.known(keys)),
            Any::GetStatus(GetStatus {}) => GetStatus::reply(self.status()),
            Any::GetMetrics(GetMetrics {}) => GetMetrics::reply(self.metrics()),
            Any::ListNodes(_) => ListNodes::reply(self.nodes()),
            Any::GetHead(GetHead {}) => GetHead::reply(self.head()),
            Any::GetFinalBlock(GetFinalBlock { height }) => {
                GetFinalBlock::reply(self.block(height))
            }
            Any::GetTx(GetTx { digest }) => GetTx::reply(self.tx(digest)),
            Any::ListDisputes(ListDisputes {}) => ListDisputes::reply(self.disputes()),
            Any::ListSanctions(ListSanctions {}) => ListSanctions::reply(self.sanctions()),
            Any::ListEvidence(ListEvidence {}) => ListEvidence::reply(self.evidence()),
            Any::GetEvidence(GetEvidence { id }) => GetEvidence::reply(self.evidence_file(id)),
            Any::EndorseOwner(EndorseOwner { owner }) => EndorseOwner::reply(self.endorse(owner)),
            Any::ListRecoveries(_) => ListRecoveries::reply(reply(vec![recovery()])),
            Any::ProposeRecovery(_) => ProposeRecovery::reply(reply(recovery())),
            Any::AgreeToRecovery(_) => AgreeToRecovery::reply(reply(recovery())),
            Any::GetOwnerKeys(_) => GetOwnerKeys::reply(reply(owner_keys())),
            Any::GetKeySchedule(_) => {
                GetKeySchedule::reply(reply(Some(super::boot::key_schedule())))
            }
            Any::SetKeySchedule(_) => SetKeySchedule::reply(reply(super::boot::key_schedule())),
            Any::EndKeySchedule(_) => EndKeySchedule::reply(reply(())),
            Any::GetTpm(_) => GetTpm::reply(reply(super::boot::tpm())),
            Any::EnrolTpm(_) => EnrolTpm::reply(reply(super::boot::checked())),
            Any::PinBoot(_) => PinBoot::reply(reply(super::boot::checked())),
            Any::CheckBoot(_) => CheckBoot::reply(reply(vec![super::boot::checked()])),
            Any::RemoveTpm(_) => RemoveTpm::reply(reply(())),
            Any::ChangeKey(_) => ChangeKey::reply(reply(owner_keys())),
            Any::RemoveNode(RemoveNode { .. }) => RemoveNode::reply(reply(())),
            Any::GetValidators(GetValidators {}) => GetValidators::reply(reply(validators())),
            Any::ElectValidators(_) => ElectValidators::reply(reply(Digest([8; 32]))),
            Any::Invite(Invite { kind, lifetime_ms }) => {
                Invite::reply(self.invite(kind, lifetime_ms))
            }
            Any::ListInvitations(_) => ListInvitations::reply(reply(vec![invitation()])),
            Any::WithdrawInvitation(_) => WithdrawInvitation::reply(reply(())),
            Any::ExpelOwner(_) => ExpelOwner::reply(reply(expulsion())),
            Any::ListPins(ListPins { label, after_label, after_root }) => {
                ListPins::reply(self.pins(label, after_label.zip(after_root)))
            }
            Any::RemovePin(RemovePin { root, label }) => RemovePin::reply(self.unpin(label, root)),
            Any::GetStoreStats(GetStoreStats {}) => GetStoreStats::reply(self.store_stats()),
            Any::LocateObject(LocateObject { object }) => LocateObject::reply(self.locate(object)),
            Any::GetCluster(GetCluster { current: false }) => GetCluster::reply(self.cluster()),
            Any::GetCluster(GetCluster { current: true }) => {
                GetCluster::reply(self.cluster_current())
            }
            Any::ChangeCluster(ChangeCluster { change }) => {
                ChangeCluster::reply(self.manage(change))
            }
            Any::StartFlow(StartFlow { flow, spec }) => {
                StartFlow::reply(reply(flows::info(flow, *spec)))
            }
            Any::ListFlows(_) => {
                ListFlows::reply(reply(vec![flows::info("f".into(), flows::spec())]))
            }
            Any::GetFlow(GetFlow { flow }) => {
                GetFlow::reply(reply(flows::info(flow, flows::spec())))
            }
            Any::ChangeFlow(_) => ChangeFlow::reply(reply(())),
            Any::RemoveFlow(_) => RemoveFlow::reply(reply(())),
            Any::AppendLines(lines) => {
                self.recorded.lock().unwrap().appended.push(lines);
                AppendLines::reply(reply(AppendedLines { lines: 1 }))
            }
            Any::ReadStream(_) => ReadStream::reply(reply(flows::page())),
            Any::TraceLine(_) => TraceLine::reply(reply(flows::trace())),
            Any::CompareTrial(_) => CompareTrial::reply(reply(flows::comparison())),
            Any::ListFlowOrders(_) => ListFlowOrders::reply(reply(flows::orders())),
            other => fleet::answer(&other)
                .or_else(|| catalog::answer(other.clone()))
                .or_else(|| services::answer(&other))
                .or_else(|| super::tiers::answer(&other))
                .or_else(|| super::lending::answer(&other))
                .or_else(|| super::slurm::answer(&other))
                .or_else(|| super::trust::answer(&other))
                .or_else(|| super::accounts::answer(&other))
                .or_else(|| super::buckets::answer(&other))
                .or_else(|| super::kv::answer(&other))
                .or_else(|| super::datasets::answer(&other))
                .or_else(|| live::answer(other))
                .unwrap_or_else(unsupported),
        }
    }
}

impl NodeApi for FakeNode {
    fn changes(&self) -> Reply<'_, api::ChangeEvents> {
        let changes = api::Changes { changed: api::Topic::ALL.into() };
        async { Ok(futures::stream::iter([Ok(changes)]).boxed()) }.boxed()
    }

    fn authenticate(&self, token: &api::GrantToken) -> Result<Caller, ApiError> {
        Ok(Caller::of_grant(token.0.by, token.0.payload.chain.last().payload.clone()))
    }

    fn submit(&self, submission: Submission) -> Reply<'_, JobEvents> {
        let Submission { order, after, mut blobs } = submission;
        async move {
            if self.refuse {
                return Err(ApiError::new(Code::Expired, "too late").next("send it again"));
            }
            let mut all = Vec::new();
            while let Some(blob) = blobs.next().await {
                all.push(blob);
            }
            let failed = all.last().and_then(|last| last.as_ref().err()).cloned();
            self.submitted.send((order, after, all)).await.unwrap();
            match failed {
                Some(error) => Err(error),
                None => Ok(job_event_stream()),
            }
        }
        .boxed()
    }

    fn events(&self, wanted: JobId) -> Reply<'_, JobEvents> {
        if wanted == job() {
            return reply(job_event_stream());
        }
        // The events of any other job end without a last one, as if the node had been cut off.
        reply(stream::iter(events().into_iter().take(2).map(Ok)).boxed())
    }
}

impl FakeNode {
    fn jobs(&self) -> Reply<'_, Vec<JobSummary>> {
        reply(vec![summary()])
    }

    fn order_job(&self, order: JobOrder) -> Reply<'_, OrderedJob> {
        self.ordered.lock().unwrap().push(order);
        reply(ordered_job())
    }

    fn results(&self, _job: JobId, from: TaskIndex) -> Reply<'_, Vec<TaskResult>> {
        reply(vec![task_result(from)])
    }

    fn job(&self, _job: JobId, from: TaskIndex) -> Reply<'_, JobDetail> {
        reply(detail(from))
    }

    fn cancel(&self, job: JobId) -> Reply<'_, ()> {
        self.cancelled.lock().unwrap().push(job);
        reply(())
    }

    fn pause(&self, job: JobId, on: bool) -> Reply<'_, ()> {
        self.paused.lock().unwrap().push((job, on));
        reply(())
    }

    fn receipt(&self, wanted: JobId) -> Reply<'_, Bytes> {
        if wanted == job() { reply(Bytes::from_static(b"receipt")) } else { missing() }
    }

    fn blob(&self, cid: Cid) -> Reply<'_, Bytes> {
        let put =
            self.recorded.lock().unwrap().blocks.iter().find(|(name, _)| *name == cid).cloned();
        if let Some((_, bytes)) = put {
            return reply(bytes);
        }
        if cid == Cid::of(Codec::Raw, b"slow") {
            return Box::pin(async {
                tokio::time::sleep(std::time::Duration::from_millis(200)).await;
                Ok(Bytes::from_static(b"slow"))
            });
        }
        // For an unknown CID the fake returns other bytes, which the client must notice.
        if cid == Cid::of(Codec::Raw, b"gone") { missing() } else { reply(blob()) }
    }

    fn blobs(&self, cids: Vec<Cid>) -> Reply<'_, Vec<Bytes>> {
        // At most the first two, and other bytes for unknown CIDs.
        reply(cids.iter().take(2).map(|_| blob()).collect())
    }

    fn has(&self, cids: Vec<Cid>) -> Reply<'_, Vec<bool>> {
        let there = Cid::of(Codec::Raw, &blob());
        reply(cids.into_iter().map(|cid| cid == there).collect())
    }

    fn known(&self, keys: Vec<TaskKey>) -> Reply<'_, Vec<Option<KnownTask>>> {
        reply(keys.into_iter().map(|key| (key == known_key()).then(known_task)).collect())
    }

    fn status(&self) -> Reply<'_, Status> {
        reply(status())
    }

    fn metrics(&self) -> Reply<'_, String> {
        reply("polity_peers 3\n".into())
    }

    fn nodes(&self) -> Reply<'_, Vec<NodeInfo>> {
        reply(vec![info()])
    }

    fn head(&self) -> Reply<'_, Header> {
        reply(header())
    }

    fn block(&self, height: Height) -> Reply<'_, FinalBlock> {
        if height == Height(2) {
            let block = Block { header: header(), txs: vec![tx(), tx()] };
            return reply(FinalBlock { block, finality: None });
        }
        if height != Height(0) {
            return missing();
        }
        let block = Block { header: header(), txs: Vec::new() };
        reply(FinalBlock { block, finality: None })
    }

    fn tx(&self, digest: Digest) -> Reply<'_, PlacedTx> {
        if digest != tx().digest() {
            return missing();
        }
        reply(PlacedTx { height: Height(2), index: 1, tx: tx() })
    }

    fn disputes(&self) -> Reply<'_, Vec<DisputeInfo>> {
        reply(vec![dispute()])
    }

    fn sanctions(&self) -> Reply<'_, Vec<SanctionInfo>> {
        reply(vec![sanction()])
    }

    fn evidence(&self) -> Reply<'_, Vec<EvidenceInfo>> {
        reply(vec![proven()])
    }

    fn evidence_file(&self, id: Digest) -> Reply<'_, Bytes> {
        if id == proven().id { reply(Bytes::from_static(b"evidence")) } else { missing() }
    }

    fn endorse(&self, owner: PublicKey) -> Reply<'_, Digest> {
        if owner == PublicKey([3; 32]) { reply(tx().digest()) } else { missing() }
    }

    fn invite(&self, kind: InvitationKind, lifetime_ms: u64) -> Reply<'_, JoinLine> {
        reply(join_line(kind, lifetime_ms))
    }
}

pub(crate) struct Tcp(pub(crate) SocketAddr);

impl Connect for Tcp {
    fn connect(&self) -> Answer<'static, io::Result<Stream>> {
        let addr = self.0;
        async move {
            let stream = tokio::net::TcpStream::connect(addr).await?;
            Ok(Box::new(stream.compat()) as Stream)
        }
        .boxed()
    }
}

/// A REST server with a fake node behind it.
pub(crate) struct TestServer {
    pub(crate) running: ServerHandle,
    pub(crate) stop: Option<oneshot::Sender<()>>,
    pub(crate) submitted: mpsc::Receiver<Submitted>,
    pub(crate) node: Arc<FakeNode>,
}

impl TestServer {
    pub(crate) async fn start() -> Self {
        Self::start_with(Config::default(), false).await
    }

    pub(crate) async fn start_with(config: Config, refuse: bool) -> Self {
        let (sender, submitted) = mpsc::channel(4);
        let (cancelled, paused, ordered, recorded) = Default::default();
        let node =
            Arc::new(FakeNode { submitted: sender, refuse, cancelled, paused, ordered, recorded });
        let (stop, stopped) = oneshot::channel();
        let running = serve(config, node.clone(), TOKEN, stopped).await.unwrap();
        Self { running, stop: Some(stop), submitted, node }
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.running.addr()
    }

    pub(crate) fn client(&self) -> Client<Tcp> {
        self.client_with(&self.addr().to_string(), TOKEN)
    }

    pub(crate) fn client_with(&self, host: &str, token: &str) -> Client<Tcp> {
        Client::new(Tcp(self.addr()), host.into(), token.into())
    }
}
