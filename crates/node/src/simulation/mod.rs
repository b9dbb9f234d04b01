//! A simulated network behind the API of a node. The simulator's world runs on a thread of its own
//! in real time, and answers as its home would.

mod home;
mod job_logs;
mod judgement;
#[cfg(test)]
mod tests;

use crate::{
    api_service::{jobs, members::disputes},
    changes::paced,
};
use api::{
    ApiError, ChangeEvents, ClusterApi, Code, JobEvents, NodeApi, Reply, Rights, StorageApi,
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestHandler,
        list::{
            CancelJob, ChangeCluster, ChangeTrust, GetCluster, GetHead, GetJob, GetLastHour,
            GetOwnerTrust, GetReceipt, GetRights, GetSimulation, GetStatus, GetTrust, ListBlocks,
            ListCommands, ListCompilations, ListDisputes, ListDownloads, ListEvidence, ListFlows,
            ListJobs, ListNodes, ListPins, ListRuns, ListSanctions, ListServices, PauseJob,
            RepeatJob, ResumeJob, SetFaults,
        },
    },
};
use client::node::SimulationOptions;
use futures::FutureExt;
use home::SimulatedHome;
use protocol::JobId;
use sim::world::EndlessWorld;
use std::{
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender, TrySendError},
    },
    time::{Duration, Instant},
};
use tokio::sync::oneshot;
use work::Input;

/// How often the world advances while nobody asks.
const STEP: Duration = Duration::from_millis(100);
/// The longest step. Virtual time falls behind on a machine that is too slow, or that slept.
const MAX_STEP_MS: u64 = 1_000;
/// The maximum number of requests that wait for the world's thread.
const WAITING_REQUESTS: usize = 1_024;

/// Work for the world's thread.
type Call = Box<dyn FnOnce(&mut SimulatedHome) + Send>;

/// The API of the simulated home. The world's thread ends when this is dropped.
struct SimulatedApi {
    calls: SyncSender<Call>,
}

/// Starts a simulated network, which runs until the returned API is dropped.
///
/// # Errors
/// If no network has these numbers of nodes and liars.
pub fn simulate(options: SimulationOptions) -> anyhow::Result<Arc<dyn NodeApi>> {
    let world = EndlessWorld::new(options.nodes.into(), options.liars.into(), options.seed)?;
    let (calls, waiting) = mpsc::sync_channel(WAITING_REQUESTS);
    let thread = std::thread::Builder::new().name("simulation".into());
    thread.spawn(move || run(SimulatedHome::new(world), &waiting))?;
    Ok(Arc::new(SimulatedApi { calls }))
}

fn run(mut home: SimulatedHome, waiting: &Receiver<Call>) {
    let (started, mut passed_ms) = (Instant::now(), 0);
    loop {
        match waiting.recv_timeout(STEP) {
            Ok(call) => call(&mut home),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        let elapsed_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        home.advance((elapsed_ms - passed_ms).min(MAX_STEP_MS));
        passed_ms = elapsed_ms;
    }
}

impl SimulatedApi {
    /// Runs a function on the world's thread.
    async fn call<T: Send + 'static>(
        &self,
        function: impl FnOnce(&mut SimulatedHome) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (answer, answered) = oneshot::channel();
        let call: Call = Box::new(move |home| drop(answer.send(function(home))));
        self.calls.try_send(call).map_err(|error| match error {
            TrySendError::Full(_) => {
                ApiError::new(Code::Unavailable, "the simulated network has too many requests")
            }
            TrySendError::Disconnected(_) => stopped(),
        })?;
        answered.await.map_err(|_| stopped())?
    }

    /// Answers a request that cannot fail.
    fn read<R: Request>(
        &self,
        read: impl FnOnce(&SimulatedHome) -> R::Answer + Send + 'static,
    ) -> Reply<'_, AnyAnswer> {
        R::reply(self.call(|home| Ok(read(home))))
    }
}

fn stopped() -> ApiError {
    ApiError::new(Code::Internal, "the simulated network has stopped").next("start it again")
}

fn unsupported() -> ApiError {
    let message = "a simulated network does not support this request: it only runs its own jobs";
    ApiError::new(Code::Unsupported, message)
}

impl RequestHandler for SimulatedApi {
    fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        use AnyRequest as Any;
        match request {
            Any::GetStatus(_) => self.read::<GetStatus>(SimulatedHome::status),
            Any::GetLastHour(GetLastHour { since }) => {
                self.read::<GetLastHour>(move |home| home.last_hour.since(since))
            }
            Any::ListNodes(_) => self.read::<ListNodes>(SimulatedHome::nodes),
            Any::GetCluster(_) => self.read::<GetCluster>(SimulatedHome::cluster),
            Any::ChangeCluster(ChangeCluster { change }) => {
                ChangeCluster::reply(self.call(|home| home.change_cluster(change)))
            }
            Any::ListJobs(_) => {
                self.read::<ListJobs>(|home| jobs::summaries(home.world.work(), home.world.now()))
            }
            Any::GetJob(GetJob { job, from }) => {
                GetJob::reply(self.call(move |home| home.job_detail(job, from)))
            }
            Any::GetReceipt(GetReceipt { job }) => {
                GetReceipt::reply(self.call(move |home| home.receipt(job)))
            }
            Any::PauseJob(PauseJob { job }) => {
                PauseJob::reply(self.call(move |home| home.change_job(job, Input::Pause { job })))
            }
            Any::ResumeJob(ResumeJob { job }) => {
                ResumeJob::reply(self.call(move |home| home.change_job(job, Input::Resume { job })))
            }
            Any::CancelJob(CancelJob { job }) => {
                CancelJob::reply(self.call(move |home| home.change_job(job, Input::Cancel { job })))
            }
            Any::RepeatJob(RepeatJob { job }) => {
                RepeatJob::reply(self.call(move |home| home.repeat_job(job)))
            }
            Any::GetHead(_) => self.read::<GetHead>(|home| home.world.ledger().tip().clone()),
            Any::ListBlocks(ListBlocks { below }) => {
                self.read::<ListBlocks>(move |home| home.blocks(below))
            }
            Any::ListDisputes(_) => {
                self.read::<ListDisputes>(|home| disputes::disputes_of(home.world.ledger()))
            }
            Any::ListSanctions(_) => {
                self.read::<ListSanctions>(|home| disputes::sanctions_of(home.world.ledger()))
            }
            Any::ListEvidence(_) => {
                self.read::<ListEvidence>(|home| disputes::evidence_of(home.world.ledger()))
            }
            Any::GetSimulation(_) => self.read::<GetSimulation>(|home| Some(home.simulation())),
            Any::SetFaults(SetFaults { node, faults }) => {
                SetFaults::reply(self.call(move |home| home.set_faults(node, faults)))
            }
            Any::GetTrust(_) => self.read::<GetTrust>(SimulatedHome::trust),
            Any::GetOwnerTrust(GetOwnerTrust { owner }) => GetOwnerTrust::reply(
                self.call(move |home| node_trust::overview::assess(home.world.judge(), &owner)),
            ),
            Any::ChangeTrust(ChangeTrust { change }) => {
                ChangeTrust::reply(self.call(|home| home.change_trust(change)))
            }
            Any::GetRights(_) => self.read::<GetRights>(move |_| Rights::of(&caller)),
            Any::ListCompilations(_) => self.read::<ListCompilations>(|_| Vec::new()),
            Any::ListRuns(_) => self.read::<ListRuns>(|_| Vec::new()),
            Any::ListDownloads(_) => self.read::<ListDownloads>(|_| Vec::new()),
            Any::ListFlows(_) => self.read::<ListFlows>(|_| Vec::new()),
            Any::ListServices(_) => self.read::<ListServices>(|_| Vec::new()),
            Any::ListPins(_) => self.read::<ListPins>(|_| Vec::new()),
            Any::ListCommands(_) => self.read::<ListCommands>(|_| Vec::new()),
            _ => std::future::ready(Err(unsupported())).boxed(),
        }
    }
}

impl StorageApi for SimulatedApi {}

impl ClusterApi for SimulatedApi {}

impl NodeApi for SimulatedApi {
    fn submit(&self, _submission: api::Submission) -> Reply<'_, JobEvents> {
        std::future::ready(Err(unsupported())).boxed()
    }

    fn events(&self, job: JobId) -> Reply<'_, JobEvents> {
        self.call(move |home| home.events(job)).boxed()
    }

    fn changes(&self) -> Reply<'_, ChangeEvents> {
        self.call(|home| Ok(paced(home.changes()))).boxed()
    }
}
