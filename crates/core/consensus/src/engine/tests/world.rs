//! Validators on one simulated network, and the checks for every run.

use super::network::{
    ChannelName, RecordedVotes, RecordingReceiver, Simulated, Tamper, TamperingSender,
};
use crate::{
    Application, Config, Event, Settings, ValidatorProgress,
    convert::{self, Finalized, Key},
    encoded_block::EncodedBlock,
    engine::{Channel, Channels, Setup, message_limits, run},
    epochs::Epochs,
    mempool::Mempool,
    tests::{Chain, Ledger, keys, settings, tx},
    tx_validator::{Origin, Submission},
};
use bytes::Bytes;
use commonware_cryptography::Digested;
use commonware_p2p::simulated::{self, Link, Oracle, SplitTarget};
use commonware_runtime::{
    Clock as _, Handle, Quota, Spawner as _, Supervisor as _, deterministic,
    deterministic::Context as Sim,
};
use commonware_utils::{NZU32, NZUsize, probability};
use futures::FutureExt;
use identity::{Digest, SecretKey};
use protocol::{Block, HashedTx, Header, Tx};
use std::{collections::BTreeSet, num::NonZeroUsize, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot, watch};

/// Simulated time after which a run that hangs is stopped.
const RUN_TIMEOUT: Duration = Duration::from_secs(2 * 3_600);

/// Two validators with one key.
#[derive(Clone)]
pub(super) struct TwinBehaviour {
    /// What each of them sends.
    pub(super) tampers: [Tamper; 2],
    /// Which of them receives the messages of a peer.
    pub(super) routes: Arc<dyn Fn(&Key) -> SplitTarget + Send + Sync>,
}

/// Creates an empty chain for a validator.
type MakeChain = dyn Fn(&SecretKey) -> Arc<Chain>;

/// The validators of a run and their behaviour.
pub(super) struct Scenario {
    pub(super) settings: Settings,
    /// The keys in the order of the settings.
    pub(super) keys: Vec<SecretKey>,
    pub(super) chain: Box<MakeChain>,
    /// Creates the application of a validator on its chain, at each of its starts.
    pub(super) app: Box<dyn Fn(usize, Arc<Chain>) -> Arc<dyn Application>>,
    pub(super) config: Config,
    /// Validators that tamper with their messages.
    pub(super) tampers: Vec<(usize, Tamper)>,
    /// Validators that run twice with one key.
    pub(super) twins: Vec<(usize, TwinBehaviour)>,
}

impl Scenario {
    /// Honest validators with the simple test ledger.
    pub(super) fn plain(count: usize) -> Self {
        Self {
            settings: settings(count),
            keys: keys(count),
            chain: Box::new(|key| Chain::new(key.public())),
            app: Box::new(|_, chain| Arc::new(Ledger(chain))),
            config: Config::default(),
            tampers: Vec::new(),
            twins: Vec::new(),
        }
    }
}

/// A running validator.
pub(super) struct TestValidator {
    pub(super) key: Key,
    pub(super) chain: Arc<Chain>,
    submissions: mpsc::Sender<Submission>,
    floors: mpsc::Sender<(Digested<EncodedBlock>, Finalized)>,
    pub(super) progress: watch::Receiver<ValidatorProgress>,
    pub(super) connections: watch::Sender<u64>,
    events: mpsc::Receiver<Event>,
    evidence: Vec<Event>,
    recorded: RecordedVotes,
    task: Handle<String>,
    killed: bool,
    /// The second engine of a twin.
    twin: Option<Box<TestValidator>>,
}

impl TestValidator {
    /// Submits the transaction with this number to the test ledger.
    pub(super) fn submit(&self, number: u64) -> Digest {
        self.submit_tx(tx(number))
    }

    pub(super) fn submit_tx(&self, tx: Tx) -> Digest {
        if let Some(twin) = &self.twin {
            twin.submit_tx(tx.clone());
        }
        let tx = Arc::new(HashedTx::new(tx));
        let (digest, from) = (tx.digest(), Origin::Local(oneshot::channel().0));
        assert!(self.submissions.try_send(Submission { tx, from }).is_ok(), "there is no room");
        digest
    }

    /// All events of this validator so far.
    pub(super) fn events(&mut self) -> &[Event] {
        self.evidence.extend(std::iter::from_fn(|| self.events.try_recv().ok()));
        &self.evidence
    }

    /// All votes that reached this validator so far.
    pub(super) fn recorded(&self) -> Vec<(Key, Bytes)> {
        let recorded = self.recorded.lock().expect("nobody panics with it");
        recorded.iter().map(|(from, bytes)| (from.clone(), Bytes::from(bytes.clone()))).collect()
    }
}

pub(super) struct World {
    pub(super) context: Sim,
    oracle: Oracle<Key, Sim>,
    /// Whether the run is meant to end with more than one chain.
    forked: bool,
    pub(super) scenario: Scenario,
    pub(super) validators: Vec<TestValidator>,
}

impl World {
    async fn new(context: Sim, scenario: Scenario) -> Self {
        let keys: Vec<Key> =
            convert::validators(&scenario.settings.validators).unwrap().into_iter().collect();
        let (_, large) = message_limits(keys.len());
        let config = simulated::Config {
            max_size: u32::try_from(large).unwrap(),
            max_peers_per_set: NonZeroUsize::new(keys.len()).unwrap(),
            disconnect_on_block: true,
            tracked_peer_sets: NZUsize!(1),
        };
        let (network, oracle) =
            simulated::Network::new_with_peers(context.child("network"), config, keys.clone())
                .await;
        network.start();
        let mut world = Self { context, oracle, forked: false, scenario, validators: Vec::new() };
        for index in 0..keys.len() {
            let chain = (world.scenario.chain)(&world.scenario.keys[index]);
            let validator = world.start_validator(index, chain).await;
            world.validators.push(validator);
        }
        world.link(|_, _| true).await;
        world
    }

    /// Starts a validator with its journals, if there are any.
    async fn start_validator(&self, index: usize, chain: Arc<Chain>) -> TestValidator {
        let channels = self.channels(index).await;
        let recorded = RecordedVotes::default();
        let tamper = |tampers: &[(usize, Tamper)]| {
            tampers.iter().find(|(liar, _)| *liar == index).map(|(_, tamper)| tamper.clone())
        };
        let Some((_, twin_behaviour)) = self.scenario.twins.iter().find(|(twin, _)| *twin == index)
        else {
            let tamper = tamper(&self.scenario.tampers);
            let channels = channels.into_iter().map(|(name, sender, receiver)| {
                wrap_channel(name, sender, receiver, tamper.clone(), &recorded)
            });
            return self.spawn(index, "", chain, channels.collect(), recorded.clone());
        };
        let (mut one, mut other) = (Vec::new(), Vec::new());
        for (name, sender, receiver) in channels {
            let split = self.context.child("split");
            let (routes, [left, right]) = (twin_behaviour.routes.clone(), &twin_behaviour.tampers);
            let (first, second) =
                receiver.split_with(split, move |message: &(Key, _)| match name {
                    // Both twins need a quorum of answers to start.
                    ChannelName::Recall => SplitTarget::Both,
                    _ => routes(&message.0),
                });
            one.push(wrap_channel(name, sender.clone(), first, Some(left.clone()), &recorded));
            other.push(wrap_channel(name, sender, second, Some(right.clone()), &recorded));
        }
        let own = (self.scenario.chain)(&self.scenario.keys[index]);
        let mut validator = self.spawn(index, "", chain, one, recorded.clone());
        validator.twin = Some(Box::new(self.spawn(index, "twin-", own, other, recorded)));
        validator
    }

    /// Registers the channels of a validator.
    async fn channels(
        &self,
        index: usize,
    ) -> Vec<(ChannelName, simulated::Sender<Key, Sim>, simulated::Receiver<Key>)> {
        let key = convert::key(&self.scenario.keys[index].public()).unwrap();
        let control = self.oracle.control(key);
        // The quota is never reached, but the engine reserves space for as many messages.
        let quota = Quota::per_second(NZU32!(4_096));
        let mut channels = Vec::new();
        for name in ChannelName::ALL {
            let opened = control.register(name as u64, quota).await;
            let (sender, receiver) = opened.expect("the channel is free");
            channels.push((name, sender, receiver));
        }
        channels
    }

    fn spawn(
        &self,
        index: usize,
        half: &str,
        chain: Arc<Chain>,
        channels: Vec<Channel<Simulated>>,
        recorded: RecordedVotes,
    ) -> TestValidator {
        let (settings, secret) = (&self.scenario.settings, &self.scenario.keys[index]);
        let key = convert::key(&secret.public()).unwrap();
        let config = self.scenario.config.clone();
        let mempool = Arc::new(Mempool::new(&config));
        let (submissions, submission_receiver) = mpsc::channel(2_048);
        let (floors, floor_receiver) = mpsc::channel(4);
        let progress = watch::Sender::new(ValidatorProgress::default());
        let seen = progress.subscribe();
        let (event_sender, events) = mpsc::channel(1_024);
        let connections = watch::Sender::new(0);
        let mut channels = channels.into_iter();
        let mut channel = || channels.next().expect("seven channels");
        let channels = Channels::<Simulated> {
            votes: channel(),
            certificates: channel(),
            resolver: channel(),
            backfill: channel(),
            blocks: channel(),
            mempool: channel(),
            recall: channel(),
            blocker: self.oracle.control(key.clone()),
            peers: self.oracle.manager(),
            connections: connections.subscribe(),
        };
        let scheme = convert::scheme(settings, secret).unwrap();
        let app = (self.scenario.app)(index, chain.clone());
        let setup = Setup {
            network: settings.network,
            me: key.clone(),
            validators: convert::validators(&settings.validators).unwrap(),
            epochs: Epochs::new(settings, scheme, app.clone()).unwrap(),
            anchor: None,
            first_floor: None,
            timing: settings.timing(),
            config,
            import_bytes: u64::MAX,
            app,
            mempool,
            submission_sender: submissions.clone(),
            submissions: submission_receiver,
            floors: floor_receiver,
            events: event_sender,
            progress,
            prefix: format!("seat-{index}-{half}"),
        };
        let context = self.context.child("seat").with_attribute("place", format!("{half}{index}"));
        let task = context.spawn(move |context| run::<_, Simulated>(context, setup, channels));
        TestValidator {
            evidence: Vec::new(),
            key,
            chain,
            submissions,
            floors,
            progress: seen,
            connections,
            events,
            recorded,
            task,
            killed: false,
            twin: None,
        }
    }

    /// Connects exactly the pairs for which `wanted` is true.
    pub(super) async fn link(&self, wanted: impl Fn(usize, usize) -> bool) {
        self.link_with_latency(Duration::from_millis(10), wanted).await;
    }

    pub(super) async fn link_with_latency(
        &self,
        latency: Duration,
        wanted: impl Fn(usize, usize) -> bool,
    ) {
        let link =
            Link { latency, jitter: Duration::from_millis(3), success_rate: probability!(1.0) };
        self.link_by(|i, j| wanted(i, j).then(|| link.clone())).await;
    }

    /// Connects the pairs for which `wanted` gives a link, and no others.
    pub(super) async fn link_by(&self, wanted: impl Fn(usize, usize) -> Option<Link>) {
        for (i, from) in self.validators.iter().enumerate() {
            for (j, to) in self.validators.iter().enumerate().filter(|(j, _)| *j != i) {
                // The link may not exist, which is not an error.
                let (from, to) = (from.key.clone(), to.key.clone());
                let _ = self.oracle.remove_link(from.clone(), to.clone()).await;
                if let Some(link) = wanted(i, j) {
                    self.oracle.add_link(from, to, link).await.expect("the pair has no link yet");
                }
            }
        }
    }

    /// Tells an engine to continue from its ledger's first block from `height` on that has its own
    /// certificate, as [`crate::Handle::advance`] does. Returns the height of that block.
    pub(super) fn advance(&self, index: usize, height: u64) -> u64 {
        let validator = &self.validators[index];
        let blocks = validator.chain.blocks();
        let mut later = blocks.iter().skip(height as usize - 1);
        let last = later
            .find(|entry| entry.certificate.is_some())
            .expect("most blocks have a certificate");
        let certificate = last.certificate.as_ref().unwrap();
        let finalization = convert::finalization(certificate, self.scenario.keys.len());
        let encoded = EncodedBlock::new(Block::clone(&last.block)).unwrap();
        assert!(validator.floors.try_send((encoded, finalization)).is_ok(), "there is no room");
        last.block.header.height.0
    }

    /// Kills a validator and deletes its ledger.
    pub(super) async fn kill_and_lose_ledger(&mut self, index: usize) {
        self.kill(index).await;
        self.validators[index].chain = (self.scenario.chain)(&self.scenario.keys[index]);
    }

    /// Kills a validator between two steps of its tasks, without a shutdown.
    pub(super) async fn kill(&mut self, index: usize) {
        let validator = &mut self.validators[index];
        validator.killed = true;
        validator.task.abort();
        assert!((&mut validator.task).await.is_err(), "the engine had not stopped before");
    }

    pub(super) async fn restart(&mut self, index: usize) {
        let chain = self.validators[index].chain.clone();
        self.validators[index] = self.start_validator(index, chain).await;
        for validator in &self.validators {
            validator.connections.send_modify(|count| *count += 1);
        }
    }

    pub(super) async fn wait_for_all(&self, digest: Digest) {
        for validator in &self.validators {
            validator.chain.wait_for_tx(digest).await;
        }
    }

    /// Waits until these validators have a transaction.
    pub(super) async fn wait_for_tx(&self, indexes: &[usize], digest: Digest) {
        for index in indexes {
            self.validators[*index].chain.wait_for_tx(digest).await;
        }
    }

    /// The index of the validator that proposed a block.
    pub(super) fn index_of(&self, header: &Header) -> Option<usize> {
        let proposer = header.proposer?;
        self.scenario.settings.validators.iter().position(|validator| *validator == proposer)
    }

    /// The validators that proposed the blocks of one chain.
    pub(super) fn proposers(&self, index: usize) -> BTreeSet<usize> {
        let blocks = self.validators[index].chain.blocks();
        blocks.iter().filter_map(|entry| self.index_of(&entry.block.header)).collect()
    }

    pub(super) async fn sleep(&self, span: Duration) {
        self.context.sleep(span).await;
    }

    /// The simulated time that `work` takes.
    pub(super) async fn time(&self, work: impl Future<Output = ()>) -> Duration {
        let start = self.context.current();
        work.await;
        self.context.current().duration_since(start).unwrap()
    }

    pub(super) fn heights(&self) -> Vec<u64> {
        self.validators.iter().map(|validator| validator.chain.height()).collect()
    }

    /// Marks the fork of this chain as intended.
    pub(super) fn forked(mut self) -> Self {
        self.forked = true;
        self
    }

    /// Checks that no engine stopped by itself.
    fn assert_all_running(&mut self) {
        for (index, validator) in
            self.validators.iter_mut().enumerate().filter(|(_, validator)| !validator.killed)
        {
            assert!((&mut validator.task).now_or_never().is_none(), "validator {index} stopped");
        }
    }

    /// Checks that all validators have the same block at each height, and that every certificate is
    /// valid.
    pub(super) fn assert_one_chain(&self) {
        let Settings { network, validators, .. } = &self.scenario.settings;
        let chains: Vec<_> =
            self.validators.iter().map(|validator| validator.chain.blocks()).collect();
        let longest = chains.iter().max_by_key(|chain| chain.len()).unwrap();
        for (ours, theirs) in chains.iter().flat_map(|chain| chain.iter().zip(longest)) {
            assert_eq!(ours.block.header, theirs.block.header);
            if let Some(certificate) = &ours.certificate {
                assert_eq!(certificate.payload, ours.block.header.digest());
                assert_eq!(certificate.verify(*network, validators), Ok(()));
            }
        }
    }
}

fn wrap_channel(
    name: ChannelName,
    sender: simulated::Sender<Key, Sim>,
    receiver: simulated::Receiver<Key>,
    tamper: Option<Tamper>,
    recorded: &RecordedVotes,
) -> Channel<Simulated> {
    let recorded = (name == ChannelName::Votes).then(|| recorded.clone());
    (
        TamperingSender { channel: name, network: sender, tamper },
        RecordingReceiver { network: receiver, recorded },
    )
}

/// Prints the seed of a failed run.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the seed is {}", self.0);
        }
    }
}

/// Runs a test with four honest validators. Returns the state of the runtime's auditor.
pub(super) fn simulate<F: Future<Output = World>>(
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> String {
    run_scenario(seed, Scenario::plain(4), test)
}

/// Runs a test with the validators of a scenario. Returns the state of the runtime's auditor.
pub(super) fn run_scenario<F: Future<Output = World>>(
    seed: u64,
    scenario: Scenario,
    test: impl FnOnce(World) -> F,
) -> String {
    let _told = Seed(seed);
    run_until_power_loss(deterministic::Runner::new(config(seed)), scenario, test).0
}

/// The settings of the runtime: the seed and the timeout.
pub(super) fn config(seed: u64) -> deterministic::Config {
    deterministic::Config::new().with_seed(seed).with_timeout(Some(RUN_TIMEOUT))
}

/// Runs a test, then cuts the power of all validators. Returns the state of the runtime's auditor
/// and the contents of the disks.
pub(super) fn run_until_power_loss<F: Future<Output = World>>(
    runner: deterministic::Runner,
    scenario: Scenario,
    test: impl FnOnce(World) -> F,
) -> (String, deterministic::Checkpoint) {
    runner.start_and_recover(|context| async move {
        let auditor = context.auditor();
        let mut world = test(World::new(context, scenario).await).await;
        world.assert_all_running();
        if !world.forked {
            world.assert_one_chain();
        }
        auditor.state()
    })
}
