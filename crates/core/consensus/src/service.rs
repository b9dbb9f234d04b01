//! Starts and stops consensus, which runs in its own thread with its own runtime.

use crate::{
    Anchor, Application, Config, Error, Event, Settings, SubmitError, ValidatorProgress, convert,
    deliver::Floor,
    encoded_block::EncodedBlock,
    engine::{self, Setup},
    epochs::Epochs,
    journal::{self, FirstVote},
    links,
    mempool::Mempool,
    recovered_epochs,
    tx_validator::{Origin, Submission},
};
use commonware_macros::select;
use commonware_runtime::{Runner as _, Spawner, Supervisor, tokio as runtime};
use identity::{NetworkId, PublicKey, SecretKey};
use protocol::{Block, Certificate, HashedTx, port::Streams};
use std::{
    any::Any,
    collections::HashSet,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::{Arc, Mutex},
    thread::JoinHandle,
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

/// The maximum number of events that wait for their receiver.
const EVENTS: usize = 256;
/// The maximum number of transactions that wait for their check.
const SUBMISSIONS: usize = 1_024;
/// The maximum number of calls of [`Handle::advance`] that wait.
const FLOORS: usize = 4;
/// Timeout for the engine to sync its journals at a stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Blocks of an earlier version may take the free space divided by this number. They are stored
/// twice until all are copied.
const FREE_SPACE_DIVISOR: u64 = 4;

/// The location of the engine's journals.
#[derive(Clone, Debug)]
pub struct Journal {
    /// A directory for this validator only.
    pub dir: PathBuf,
    /// Whether a journal of an earlier start must exist ([`crate::create_journal`]).
    pub required: bool,
}

/// Starts this validator.
///
/// This does not block: the engine opens its journals, connects and catches up in its own thread.
///
/// # Errors
/// If the settings, the journal or the streams do not allow it.
pub fn start(
    config: Config,
    key: &SecretKey,
    mut settings: Settings,
    journal: &Journal,
    streams: Arc<dyn Streams>,
    app: Arc<dyn Application>,
) -> Result<(Handle, mpsc::Receiver<Event>), Error> {
    config.check()?;
    settings.check()?;
    recovered_epochs::certify_locally(&mut settings, key);
    let scheme = convert::scheme(&settings, key)?;
    let epochs = Epochs::new(&settings, scheme, app.clone())?;
    let epoch = settings.epoch();
    if let Some(recovered) = settings.earlier.iter().rposition(|epoch| epoch.is_recovered) {
        journal::discard_blocks_until(&journal.dir, recovered as u64)?;
    }
    journal::prepare(&journal.dir, epoch, journal.required)?;
    if let Some(anchor) = &settings.anchor {
        journal::pin_anchor(&journal.dir, epoch, anchor.digest())?;
    }
    let ports = links::ValidatorStreams::take(streams)?;

    let (events, event_receiver) = mpsc::channel(EVENTS);
    let (submission_sender, submissions) = mpsc::channel(SUBMISSIONS);
    let (floors, floor_receiver) = mpsc::channel(FLOORS);
    let (stop, stopped) = oneshot::channel();
    let progress = watch::Sender::new(ValidatorProgress::default());
    let progress_receiver = progress.subscribe();
    let mempool = Arc::new(Mempool::new(&config));
    let first_vote = FirstVote::new(&journal.dir, epoch);
    let runner = runtime::Runner::new(
        runtime::Config::new()
            .with_worker_threads(config.threads)
            .with_storage_directory(journal::engine_dir(&journal.dir)),
    );
    let network = settings.network;
    let earlier = settings.earlier.iter().map(|epoch| epoch.validators.clone());
    let validators: Vec<_> = earlier.chain([settings.validators.clone()]).collect();
    let anchor = settings.earlier.last().zip(settings.anchor.as_ref());
    let anchor = anchor.map(|(epoch, anchor)| (epoch.last, convert::digest(anchor.digest())));
    let first_floor = match settings.anchor.take() {
        Some(Anchor::Block(block, certificate)) => {
            Some(floor(*block, &certificate, network, &validators)?)
        }
        Some(Anchor::Pruned(_)) | None => None,
    };
    let setup = Setup {
        network,
        me: convert::key(&key.public())?,
        validators: convert::validators(&settings.validators)?,
        epochs,
        anchor,
        first_floor,
        timing: settings.timing(),
        config,
        import_bytes: journal::free_bytes(&journal.dir)? / FREE_SPACE_DIVISOR,
        app,
        mempool: mempool.clone(),
        submission_sender: submission_sender.clone(),
        submissions,
        floors: floor_receiver,
        events,
        progress,
        prefix: String::new(),
    };
    let (done, outcome) = watch::channel(None);
    let closing = mempool.clone();
    let work = move || runner.start(|context| root(context, setup, ports, first_vote, stopped));
    let thread = std::thread::Builder::new()
        .name("consensus".into())
        .spawn(move || {
            let result = catch_panic(work);
            closing.close();
            done.send_replace(Some(result));
        })
        .map_err(|e| Error::Stopped(format!("no thread: {e}")))?;
    let handle = Handle {
        network,
        validators,
        mempool,
        submissions: submission_sender,
        floors,
        progress: progress_receiver,
        outcome,
        stop: Mutex::new(Some(stop)),
        thread: Some(thread),
    };
    Ok((handle, event_receiver))
}

async fn root(
    context: runtime::Context,
    setup: Setup,
    ports: links::ValidatorStreams,
    first_vote: FirstVote,
    stopped: oneshot::Receiver<()>,
) -> Result<(), String> {
    let links = context.child("links");
    let (validators, events) = (setup.validators.clone(), setup.events.clone());
    let mempool = setup.mempool.clone();
    let (channels, mut ended) =
        links::open(&links, ports, validators, &setup.epochs, mempool, first_vote, events);
    let engine = context.child("engine");
    select! {
        // Dropping the handle also stops the engine.
        _ = stopped => {},
        reason = ended.recv() => return Err(reason.unwrap_or_else(|| "the links ended".into())),
        reason = engine::run::<_, links::Links>(engine, setup, channels) => return Err(reason),
    }
    // The engine syncs its journals before every vote, so a stop that takes too long loses nothing.
    if let Err(error) = context.stop(0, Some(STOP_TIMEOUT)).await {
        tracing::warn!(%error, "the engine did not stop in time");
    }
    Ok(())
}

/// Runs the engine and turns a panic into an error: the engine panics when it cannot continue.
fn catch_panic(work: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    let result =
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| Err(panic_message(&*panic)));
    if let Err(reason) = &result {
        tracing::error!(reason, "consensus stopped");
    }
    result
}

/// The message of a panic.
fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("a panic without a message").to_string()
}

/// Checks a block and its certificate for the engine. `validators` are those of each epoch.
fn floor(
    block: Block,
    certificate: &Certificate,
    network: NetworkId,
    validators: &[Vec<PublicKey>],
) -> Result<Floor, Error> {
    let height = block.header.height;
    let epoch = usize::try_from(certificate.epoch).ok().and_then(|epoch| validators.get(epoch));
    let validators = epoch.ok_or(Error::OtherBlock(height))?;
    certificate.verify(network, validators)?;
    if certificate.payload != block.header.digest() {
        return Err(Error::OtherBlock(height));
    }
    let encoded =
        EncodedBlock::new(block).map_err(|e| Error::Settings(format!("block {height}: {e}")))?;
    Ok((encoded, convert::finalization(certificate, validators.len())))
}

/// A running validator. Dropping the handle stops the validator and waits for its end.
pub struct Handle {
    network: NetworkId,
    /// The validators of each epoch.
    validators: Vec<Vec<PublicKey>>,
    mempool: Arc<Mempool>,
    submissions: mpsc::Sender<Submission>,
    floors: mpsc::Sender<Floor>,
    progress: watch::Receiver<ValidatorProgress>,
    outcome: watch::Receiver<Option<Result<(), String>>>,
    stop: Mutex<Option<oneshot::Sender<()>>>,
    thread: Option<JoinHandle<()>>,
}

impl Handle {
    /// Adds a transaction to the mempool and sends it to the other validators. A transaction that
    /// waits already is accepted without effect. It stays until it is final or can never apply.
    ///
    /// # Errors
    /// See [`SubmitError`].
    pub async fn submit(&self, tx: HashedTx) -> Result<(), SubmitError> {
        if self.mempool.contains(&tx.digest()) {
            return Ok(());
        }
        let (answer, answered) = oneshot::channel();
        let submission = Submission { tx: Arc::new(tx), from: Origin::Local(answer) };
        self.submissions.send(submission).await.map_err(|_| SubmitError::Closed)?;
        answered.await.map_err(|_| SubmitError::Closed)?
    }

    /// Tells the engine that the application got every block before this one elsewhere, and that
    /// `certificate` belongs to this block. The engine continues from there: it does not fetch the
    /// earlier blocks, which its peers may have deleted ([`Config::retain_blocks`]), and delivers
    /// this block next. A block that is not ahead of the engine has no effect.
    ///
    /// # Errors
    /// [`Error::Certificate`] if the certificate is invalid, [`Error::OtherBlock`] if it belongs to
    /// another block, [`Error::Stopped`] if consensus has stopped.
    pub async fn advance(&self, block: Block, certificate: &Certificate) -> Result<(), Error> {
        let floor = floor(block, certificate, self.network, &self.validators)?;
        let sent = self.floors.send(floor).await;
        sent.map_err(|_| Error::Stopped("it cannot advance any more".into()))
    }

    /// The progress of this validator, with a notification of each change.
    pub fn progress(&self) -> watch::Receiver<ValidatorProgress> {
        self.progress.clone()
    }

    /// Resolves with the reason when consensus stops by itself, after which this node cannot vote.
    /// Never resolves after [`Handle::shutdown`].
    pub fn failed(&self) -> impl Future<Output = String> + Send + 'static {
        let mut outcome = self.outcome.clone();
        async move {
            loop {
                if let Some(Err(reason)) = outcome.borrow_and_update().clone() {
                    return reason;
                }
                if outcome.changed().await.is_err() {
                    break;
                }
            }
            futures::future::pending().await
        }
    }

    /// Stops the validator and waits until the journals are closed.
    ///
    /// # Errors
    /// [`Error::Stopped`] if it had stopped by itself.
    pub async fn shutdown(&self) -> Result<(), Error> {
        self.tell_to_stop();
        let mut outcome = self.outcome.clone();
        let result = match outcome.wait_for(Option::is_some).await {
            Ok(result) => result.clone().expect("waited for"),
            Err(_) => Err("its thread is gone".to_string()),
        };
        result.map_err(Error::Stopped)
    }

    /// The transactions that wait for a block.
    pub fn waiting_txs(&self) -> Vec<Arc<HashedTx>> {
        self.mempool.candidates(&HashSet::new(), usize::MAX)
    }

    fn tell_to_stop(&self) {
        // The engine sees that the sender is gone.
        drop(self.stop.lock().expect("no thread panics while it holds the lock").take());
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.tell_to_stop();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread of consensus panicked");
        }
    }
}
