//! Starts the tasks by which this node serves other homes.

use crate::{
    chain::{Chain, Submit},
    measure::{self, OwnProfiles},
    messenger::{InboundMessage, Messenger},
    misbehave, rerun,
    startup::StartupContext,
    task_set::TaskSet,
    worker::{self, Executor, UnrevealedOutputs},
};
use execution::Engine;
use identity::SecretKey;
use protocol::{ToWorker, port::Streams};
use std::sync::Arc;
use storage::{Store, exchange};
use tokio::sync::mpsc;

/// Parts that the tasks of a node share.
pub(super) struct SharedParts {
    pub(super) store: Store,
    pub(super) streams: Arc<dyn Streams>,
    pub(super) unrevealed: Arc<UnrevealedOutputs>,
    pub(super) fetcher: exchange::Fetcher,
    pub(super) messenger: Messenger,
    pub(super) chain: Chain,
    pub(super) submit: Submit,
}

/// Starts the tasks by which this node, and each further executor, serves others: replicas of their
/// tasks, verdicts and audits. Returns the part that runs their programs.
pub(super) fn start_executors(
    startup: &StartupContext,
    services: &SharedParts,
    (engine, boxes): (Arc<Engine>, containers::Boxes),
    messages: mpsc::Receiver<InboundMessage<ToWorker>>,
    tasks: &mut TaskSet,
) -> Arc<Executor> {
    let SharedParts { store, streams, unrevealed, fetcher, messenger, chain, submit } = services;
    if startup.config.misbehave == Some(misbehave::Misbehaviour::FalseAccuser) {
        let (chain, submit) = (chain.clone(), submit.clone());
        let (key, clock, streams) = (startup.key.clone(), startup.clock.clone(), streams.clone());
        let accusing = misbehave::accuse_falsely(chain, key, clock, streams, submit);
        tasks.spawn("the false accuser", accusing);
    }
    let executor = Executor::new(engine, store.clone(), fetcher.clone(), unrevealed.clone());
    let (own_chain, me, accept) =
        (chain.clone(), startup.key.public(), startup.config.services.accept_boxes);
    let is_own = move |home: &_| accept.includes(true) && own_chain.has_same_owner(home, &me);
    let executor = Arc::new(executor.with_boxes(Arc::new(boxes), Arc::new(is_own)));
    start_executor(
        startup,
        services,
        (&startup.key, messenger.clone(), messages),
        executor.clone(),
        tasks,
    );
    for key in &startup.executors {
        let (messenger, messages) = messenger.for_local_node(key.public());
        start_executor(startup, services, (key, messenger, messages), executor.clone(), tasks);
    }
    executor
}

/// Starts to measure the speed and the resources of this machine.
pub(super) fn start_measuring(
    startup: &StartupContext,
    services: &SharedParts,
    engine: Arc<Engine>,
    tasks: &mut TaskSet,
) -> OwnProfiles {
    let (measuring, own) = measure::start(measure::Parts {
        keys: std::iter::once(&startup.key).chain(&startup.executors).cloned().collect(),
        chain: services.chain.clone(),
        clock: startup.clock.clone(),
        engine,
        store: services.store.clone(),
        dir: startup.options.data.root().join("store"),
        labels: startup.config.labels.clone(),
        price: startup.config.price,
        cores: u16::try_from(startup.config.execution.threads()).unwrap_or(u16::MAX),
    });
    tasks.spawn("the measurement of this machine", measuring);
    own
}

/// Starts the tasks of one executor.
fn start_executor(
    startup: &StartupContext,
    services: &SharedParts,
    (key, messenger, messages): (&SecretKey, Messenger, mpsc::Receiver<InboundMessage<ToWorker>>),
    executor: Arc<Executor>,
    tasks: &mut TaskSet,
) {
    let SharedParts { store, streams, unrevealed, chain, submit, .. } = services;
    let fault_injection =
        misbehave::fault_injection(startup.config.misbehave, key, store, unrevealed);
    let commitment_log = Arc::new(worker::CommitmentLog::default());
    let rerun_parts = rerun::Parts {
        key: key.clone(),
        chain: chain.clone(),
        clock: startup.clock.clone(),
        steady: startup.steady.clone(),
        streams: streams.clone(),
        submit: submit.clone(),
        executor: executor.clone(),
        fault_injection: fault_injection.clone(),
        commitment_log: commitment_log.clone(),
    };
    tasks.spawn(
        "the check of other nodes' results",
        async move { Ok(rerun::run(rerun_parts).await?) },
    );
    let parts = worker::Parts {
        key: key.clone(),
        chain: chain.clone(),
        clock: startup.clock.clone(),
        streams: streams.clone(),
        messenger,
        executor,
        fault_injection,
        commitment_log,
        unrevealed: unrevealed.clone(),
    };
    tasks.spawn("the executor", async move {
        worker::run(parts, messages).await;
        Ok(())
    });
}
