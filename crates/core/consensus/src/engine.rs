//! Assembles the engine from its parts: voting, block exchange, storage and transactions. It works
//! on every runtime and network of commonware.

use crate::{
    Application, Config, Event, Stage, ValidatorProgress,
    bridge::Bridge,
    config::Timing,
    convert::{Finalized, Key},
    deliver::{self, BlockInbox, Delivery, MAX_UNCONFIRMED},
    encoded_block::EncodedBlock,
    epochs::Epochs,
    evidence::EvidenceReporter,
    gossip, journal,
    mempool::Mempool,
    recall::{Recall, SeenVotes},
    retention::RetentionWindow,
    scaled_runtime::{Runtime, ScaledRuntime},
    scheme::Scheme,
    store::{self, BlockStore, SectionSize},
    time_scale::TimeScale,
    tx_validator::{Submission, TxValidator},
};
use commonware_broadcast::buffered;
use commonware_consensus::{
    CertifiableAutomaton, Epochable, Relay, Reporter, Reporters,
    marshal::{
        self, Start,
        core::Actor,
        resolver::p2p as backfill,
        standard::{Inline, Standard},
    },
    simplex::{
        self, Floor, ForwardPolicy, SkipBudget, SkipPolicy,
        elector::RoundRobin,
        types::{Activity, Context},
    },
    types::{Epoch, Height, ViewDelta},
};
use commonware_cryptography::{Digested, Digestible, certificate::Verifier, sha256};
use commonware_macros::select;
use commonware_p2p::{Blocker, Provider, Receiver, Sender};
use commonware_parallel::Sequential;
use commonware_runtime::{Clock, Handle, buffer::paged::CacheRef};
use commonware_storage::{archive::prunable, translator::EightCap};
use commonware_utils::{NZDuration, NZU16, NZU64, NZUsize, ordered::Set};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use identity::NetworkId;
use std::{
    fmt,
    num::{NonZeroU16, NonZeroUsize},
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

/// The maximum number of messages that wait for one actor of the engine.
const MAILBOX: NonZeroUsize = NZUsize!(1024);
/// Views behind the last final one that the engine keeps, in memory and as one file each.
pub(crate) const RETAINED_VIEWS: ViewDelta = ViewDelta::new(64);
/// The maximum number of unrequested blocks of one sender that the engine keeps.
const BLOCKS_OF_ONE_SENDER: usize = 16;
/// Heights that a returning validator fetches at once.
const MAX_REPAIR: NonZeroUsize = NZUsize!(64);
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
const FETCH_RETRY: Duration = Duration::from_millis(20);
/// The maximum number of fresh transactions that wait to be sent. Others are sent with the next
/// repetition, a second later.
const FRESH_TXS: usize = 4_096;
/// With its checksum, a page fills a block of the disk.
const PAGE_BYTES: NonZeroU16 = NZU16!(4084);
const PAGES: NonZeroUsize = NZUsize!(512);
const WRITE_BUFFER: NonZeroUsize = NZUsize!(64 << 10);
const REPLAY_BUFFER: NonZeroUsize = NZUsize!(1 << 20);
/// How long engine time runs at full speed after a validator connected. That validator may have
/// been away, and learns of the last block only with the next one.
const CATCH_UP_SPAN: Duration = Duration::from_secs(2);
/// Shortest time between two such periods, so that a flapping connection does not keep an idle
/// chain busy. A validator that connects during such a period extends it, up to twice the length.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(30);
/// How long messages stay queued for a validator that waits for answers about its earlier votes.
const RECALL_QUEUE_SPAN: Duration = Duration::from_secs(5);

/// A network that carries the engine's messages.
pub(crate) trait EngineNetwork {
    type Sender: Sender<PublicKey = Key>;
    type Receiver: Receiver<PublicKey = Key>;
    type Blocker: Blocker<PublicKey = Key>;
    type Peers: Provider<PublicKey = Key>;
}

/// Both ends of one channel.
pub(crate) type Channel<N> = (<N as EngineNetwork>::Sender, <N as EngineNetwork>::Receiver);

/// The channels of one validator.
pub(crate) struct Channels<N: EngineNetwork> {
    pub(crate) votes: Channel<N>,
    pub(crate) certificates: Channel<N>,
    pub(crate) resolver: Channel<N>,
    pub(crate) backfill: Channel<N>,
    pub(crate) blocks: Channel<N>,
    pub(crate) mempool: Channel<N>,
    pub(crate) recall: Channel<N>,
    pub(crate) blocker: N::Blocker,
    pub(crate) peers: N::Peers,
    /// Changes whenever a validator connects.
    pub(crate) connections: watch::Receiver<u64>,
}

/// Everything that the engine needs to start.
pub(crate) struct Setup {
    pub(crate) network: NetworkId,
    pub(crate) me: Key,
    pub(crate) validators: Set<Key>,
    pub(crate) epochs: Epochs,
    /// The last block of the epoch before this one; none in the first epoch.
    pub(crate) anchor: Option<(protocol::Height, sha256::Digest)>,
    /// That block itself, if the ledger still has it.
    pub(crate) first_floor: Option<deliver::Floor>,
    pub(crate) timing: Timing,
    pub(crate) config: Config,
    /// Free space for importing blocks that an earlier version stored.
    pub(crate) import_bytes: u64,
    pub(crate) app: Arc<dyn Application>,
    pub(crate) mempool: Arc<Mempool>,
    /// Transactions for the [`TxValidator`], from this node and from other validators.
    pub(crate) submission_sender: mpsc::Sender<Submission>,
    pub(crate) submissions: mpsc::Receiver<Submission>,
    /// Blocks that the application got elsewhere, with their finalizations. The application has
    /// every block before them.
    pub(crate) floors: mpsc::Receiver<deliver::Floor>,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) progress: watch::Sender<ValidatorProgress>,
    /// Prefix of all partition names. Empty unless several validators share one storage.
    pub(crate) prefix: String,
}

/// Largest message of votes, certificates and the resolver, and largest message of blocks and
/// backfill.
pub(crate) fn message_limits(validators: usize) -> (usize, usize) {
    let validators = u32::try_from(validators).expect("the number of validators fits into 32 bits");
    (
        simplex::max_payload_size::<Scheme, sha256::Digest>(validators),
        marshal::max_payload_size::<Standard<EncodedBlock>, Scheme>(validators, &()),
    )
}

/// The tasks of a running engine. Each ends only with a reason.
type Tasks = FuturesUnordered<BoxFuture<'static, String>>;
type Certificates<E> = prunable::Archive<EightCap, E, sha256::Digest, Finalized>;
type Store = marshal::core::Mailbox<Scheme, Standard<EncodedBlock>>;

/// Runs the engine until one of its tasks ends, which none should. Returns the reason.
pub(crate) async fn run<E: Runtime, N: EngineNetwork>(
    context: E,
    setup: Setup,
    channels: Channels<N>,
) -> String {
    match EngineBuilder::<E>::new(context, setup) {
        Ok(builder) => match builder.start::<N>(channels).await {
            Ok(mut tasks) => tasks.next().await.expect("an engine always has tasks"),
            Err(reason) => reason,
        },
        Err(reason) => reason,
    }
}

async fn report_last_certificate(store: &Store, epoch: Epoch, seen: &mut SeenVotes) {
    if let Some((height, _)) = store.get_info(marshal::Identifier::Latest).await
        && let Some(certificate) = store.get_finalization(height).await
        && certificate.epoch() == epoch
    {
        seen.report(Activity::Finalization(certificate));
    }
}

/// An engine that is being assembled.
struct EngineBuilder<E> {
    context: E,
    setup: Setup,
    genesis: Digested<EncodedBlock>,
    time_scale: Arc<TimeScale>,
    cache: CacheRef,
    tasks: Tasks,
}

impl<E: Runtime> EngineBuilder<E> {
    fn new(context: E, setup: Setup) -> Result<Self, String> {
        let genesis =
            EncodedBlock::new(setup.app.genesis()).map_err(|e| format!("block 0: {e}"))?;
        let time_scale = Arc::new(TimeScale::new(context.current(), setup.timing.slowdown));
        let cache = CacheRef::new(PAGE_BYTES, PAGES);
        Ok(Self { context, setup, genesis, time_scale, cache, tasks: Tasks::new() })
    }

    async fn start<N: EngineNetwork>(mut self, channels: Channels<N>) -> Result<Tasks, String> {
        let Channels {
            mut votes, mut certificates, mut resolver, mut mempool, connections, ..
        } = channels;
        let Channels { backfill, blocks, recall, blocker, peers, .. } = channels;
        let (store, applied) = self.start_store(backfill, blocks, blocker.clone(), peers).await?;
        let (mut seen, recalled) = self.start_recall(recall, &store).await;
        let unread = [&mut votes.1, &mut certificates.1, &mut resolver.1, &mut mempool.1];
        self.until_restored(unread).await?;
        report_last_certificate(&store, self.setup.epochs.present(), &mut seen).await;
        self.start_gossip(mempool, blocker.clone());
        self.until_recalled(recalled, [&mut votes.1, &mut certificates.1, &mut resolver.1]).await?;
        self.setup.mempool.set_block_wanted(self.setup.app.wants_block());
        let bridge = Bridge {
            network: self.setup.network,
            app: self.setup.app.clone(),
            mempool: self.setup.mempool.clone(),
            time_scale: self.time_scale.clone(),
            applied,
            idle: self.setup.timing.idle,
            proposal_size: Arc::default(),
        };
        let epochs = self.setup.epochs.clone();
        let automaton = Inline::new(self.context.child("automaton"), bridge, store, epochs);
        let config = self.voter_config(automaton, blocker, seen);
        let context = ScaledRuntime::new(self.context.child("voter"), self.time_scale.clone());
        let voter = simplex::Engine::new(context, config);
        self.add_task("voting", voter.start(votes, certificates, resolver));
        self.start_time_control(connections);
        Ok(self.tasks)
    }

    /// Starts the part for final blocks: their exchange, the archives, and the delivery to the
    /// application.
    async fn start_store<B: Blocker<PublicKey = Key>, P: Provider<PublicKey = Key>>(
        &mut self,
        backfill: (impl Sender<PublicKey = Key>, impl Receiver<PublicKey = Key>),
        blocks: (impl Sender<PublicKey = Key>, impl Receiver<PublicKey = Key>),
        blocker: B,
        peers: P,
    ) -> Result<(Store, Arc<AtomicU64>), String> {
        let config = backfill::Config {
            public_key: self.setup.me.clone(),
            peer_provider: peers.clone(),
            blocker,
            mailbox_size: MAILBOX,
            fetch_timeout: NZDuration!(FETCH_TIMEOUT),
            fetch_retry_delay: FETCH_RETRY,
            priority_requests: false,
            priority_responses: false,
        };
        let resolver = backfill::init(self.context.child("backfill"), config, backfill);
        let config = buffered::Config {
            public_key: self.setup.me.clone(),
            mailbox_size: MAILBOX,
            deque_size: BLOCKS_OF_ONE_SENDER,
            priority: true,
            codec_config: (),
            peer_provider: peers,
            strategy: Sequential,
        };
        let (broadcast, buffer) = buffered::Engine::new(self.context.child("blocks"), config);
        self.add_task("the exchange of blocks", broadcast.start(blocks));

        let certificates = self.open_certificates().await?;
        let archive = self.open_blocks().await?;
        let sizes: Vec<_> = archive.sizes().collect();
        let context = self.context.child("store");
        let config = self.store_config();
        let (actor, store, floor) = Actor::init(context, certificates, archive, config).await;
        let processed = floor.processed().map_or(Height::zero(), |processed| processed.height());
        let applied = Arc::new(AtomicU64::new(processed.get()));
        self.setup.progress.send_modify(|p| p.applied = protocol::Height(processed.get()));
        let confirmed = sizes.into_iter().filter(|(height, _)| *height <= processed.get());
        let (inbox, delivered) = BlockInbox::new(self.setup.progress.clone());
        let delivery = Delivery {
            app: self.setup.app.clone(),
            mempool: self.setup.mempool.clone(),
            applied: applied.clone(),
            progress: self.setup.progress.clone(),
            store: store.clone(),
            retention: RetentionWindow::new(&self.setup.config, confirmed),
        };
        self.add_task("the store of blocks", actor.start(inbox, buffer, resolver));
        let context = self.context.child("delivery");
        self.add_task(
            "delivery",
            context.spawn(move |clock| delivery.run(clock, processed, delivered)),
        );
        let floors = std::mem::replace(&mut self.setup.floors, mpsc::channel(1).1);
        let first_floor = self.setup.first_floor.take();
        let progress = self.setup.progress.subscribe();
        let advance =
            deliver::advance(first_floor, floors, store.clone(), applied.clone(), progress);
        let context = self.context.child("advance");
        self.add_task("advance", context.spawn(move |_| advance));
        Ok((store, applied))
    }

    /// Waits until the ledger has every block that this validator confirmed, and the engine every
    /// block of the earlier epochs. Meanwhile it discards messages of other validators, which would
    /// otherwise block their senders. The engines repeat important messages.
    async fn until_restored<R: Receiver<PublicKey = Key>>(
        &mut self,
        [votes, certificates, resolver, mempool]: [&mut R; 4],
    ) -> Result<(), String> {
        let mut progress = self.setup.progress.subscribe();
        let required = match self.setup.validators.len() {
            // No other validator would keep it from deciding the ledger's last blocks again.
            1 => self.setup.app.height().0,
            _ => self.setup.anchor.map_or(0, |(height, _)| height.0),
        };
        loop {
            let ValidatorProgress { stage, applied, .. } = *progress.borrow_and_update();
            let is_lacking = matches!(stage, Stage::Lacking(_));
            if stage == Stage::Voting && applied.0 >= required {
                return Ok(());
            }
            select! {
                reason = self.tasks.next() => return Err(reason.expect("an engine always has tasks")),
                _ = progress.changed() => {},
                () = discard(votes, is_lacking) => {},
                () = discard(certificates, is_lacking) => {},
                () = discard(resolver, is_lacking) => {},
                () = discard(mempool, is_lacking) => {},
            }
        }
    }

    /// Starts to answer before it waits for anything, because all validators may be starting.
    async fn start_recall(
        &mut self,
        channel: (impl Sender<PublicKey = Key>, impl Receiver<PublicKey = Key>),
        store: &Store,
    ) -> (SeenVotes, oneshot::Receiver<()>) {
        let epoch = self.setup.epochs.present();
        let mut seen = SeenVotes::default();
        report_last_certificate(store, epoch, &mut seen).await;
        let scheme = self.setup.epochs.scheme().clone();
        let recall = Recall { scheme, epoch, me: self.setup.me.clone(), seen: seen.clone() };
        let (ready, recalled) = oneshot::channel();
        let task =
            self.context.child("recall").spawn(|context| recall.run(context, channel, ready));
        self.add_task("the recall of votes", task);
        (seen, recalled)
    }

    /// Waits until a quorum has told this validator its earlier votes.
    async fn until_recalled<R: Receiver<PublicKey = Key>>(
        &mut self,
        recalled: oneshot::Receiver<()>,
        [votes, certificates, resolver]: [&mut R; 3],
    ) -> Result<(), String> {
        let queueing = self.context.sleep(RECALL_QUEUE_SPAN);
        let discarding = async {
            queueing.await;
            tracing::info!("this validator votes once a quorum of validators has answered it");
            loop {
                select! {
                    () = discard(votes, true) => {},
                    () = discard(certificates, true) => {},
                    () = discard(resolver, true) => {},
                }
            }
        };
        select! {
            reason = self.tasks.next() => Err(reason.expect("an engine always has tasks")),
            recalled = recalled => recalled.map_err(|_| "the recall of votes ended".into()),
            never = discarding => never,
        }
    }

    async fn open_certificates(&mut self) -> Result<Certificates<E>, String> {
        let unbounded = Scheme::certificate_codec_config_unbounded();
        let config = self.archive_config("certificates", unbounded);
        let opened = prunable::Archive::init(self.context.child("certificates"), config).await;
        opened.map_err(|e| format!("the archive of certificates cannot be opened: {e}"))
    }

    async fn open_blocks(&mut self) -> Result<BlockStore<E>, String> {
        let Config { retain_blocks, retain_bytes, .. } = self.setup.config;
        let config = store::Config {
            section: SectionSize::of(retain_blocks, retain_bytes),
            prefix: self.setup.prefix.clone(),
            cache: self.cache.clone(),
            write_buffer: WRITE_BUFFER,
            replay_buffer: REPLAY_BUFFER,
        };
        let opened = BlockStore::open(self.context.child("final"), config).await;
        let opened = opened.map_err(|e| format!("the final blocks cannot be opened: {e}"))?;
        let old_archive = self.archive_config("blocks", ());
        let context = self.context.child("takeover");
        let ledger = self.setup.app.height().0;
        let bytes = retain_bytes.min(self.setup.import_bytes);
        let limits = store::ImportLimits { blocks: retain_blocks, bytes, ledger };
        store::import_old_archive(context, old_archive, opened, limits).await
    }

    /// The settings of an archive. The number of items in a section is part of the format on the
    /// disk.
    fn archive_config<C>(&self, name: &str, codec_config: C) -> prunable::Config<EightCap, C> {
        let prefix = &self.setup.prefix;
        prunable::Config {
            translator: EightCap,
            metadata_partition: format!("{prefix}{name}-metadata"),
            key_partition: format!("{prefix}{name}-keys"),
            key_page_cache: self.cache.clone(),
            value_partition: format!("{prefix}{name}-values"),
            compression: None,
            codec_config,
            items_per_section: NZU64!(4_096),
            key_write_buffer: WRITE_BUFFER,
            value_write_buffer: WRITE_BUFFER,
            replay_buffer: REPLAY_BUFFER,
        }
    }

    fn store_config(
        &self,
    ) -> marshal::Config<Epochs, Epochs, Sequential, EncodedBlock, Digested<EncodedBlock>> {
        marshal::Config {
            provider: self.setup.epochs.clone(),
            epocher: self.setup.epochs.clone(),
            start: Start::Genesis(self.genesis.clone()),
            partition_prefix: format!("{}store", self.setup.prefix),
            mailbox_size: MAILBOX,
            view_retention: RETAINED_VIEWS,
            prunable_items_per_section: NZU64!(64),
            page_cache: self.cache.clone(),
            replay_buffer: REPLAY_BUFFER,
            key_write_buffer: WRITE_BUFFER,
            value_write_buffer: WRITE_BUFFER,
            block_codec_config: (),
            max_repair: MAX_REPAIR,
            max_pending_acks: MAX_UNCONFIRMED,
            strategy: Sequential,
        }
    }

    fn voter_config<A, B>(&self, automaton: A, blocker: B, seen: SeenVotes) -> VoterConfig<E, A, B>
    where
        A: CertifiableAutomaton<Context = Context<sha256::Digest, Key>>
            + Relay
            + Reporter<Activity = Activity<Scheme, sha256::Digest>>,
        B: Blocker<PublicKey = Key>,
    {
        let Setup { epochs, validators, events, timing, prefix, .. } = &self.setup;
        let (scheme, epoch) = (epochs.scheme(), epochs.present());
        let anchor = self.setup.anchor.map_or(self.genesis.digest(), |(_, digest)| digest);
        let random = self.context.child("witness");
        let reporter =
            EvidenceReporter::new(random, scheme.clone(), validators.clone(), events.clone());
        // The journal may have lost its last views, which must not be decided again.
        let floor = seen.certificate().map_or(Floor::Genesis(anchor), Floor::Finalized);
        simplex::Config {
            scheme: scheme.clone(),
            elector: RoundRobin::default(),
            blocker,
            reporter: Reporters::from((Reporters::from((reporter, seen)), automaton.clone())),
            relay: automaton.clone(),
            automaton,
            track_historical_votes: true,
            strategy: Sequential,
            partition: format!("{prefix}{}", journal::votes(epoch.get())),
            mailbox_size: MAILBOX,
            epoch,
            floor,
            replay_buffer: REPLAY_BUFFER,
            write_buffer: WRITE_BUFFER,
            page_cache: self.cache.clone(),
            leader_timeout: timing.leader,
            certification_timeout: timing.certification(),
            timeout_retry: timing.retry(),
            view_retention: RETAINED_VIEWS,
            skip: SkipPolicy::Enabled { timeout: timing.skip(), budget: SkipBudget::Participants },
            fetch_timeout: NZDuration!(FETCH_TIMEOUT),
            fetch_retry_delay: FETCH_RETRY,
            // A view ends before the slowest votes arrive, so most silent voters have the block.
            // The others can fetch it, but the next leader needs it immediately.
            forward: ForwardPolicy::SilentLeader,
        }
    }

    fn start_time_control(&mut self, connections: watch::Receiver<u64>) {
        let (time_scale, mempool) = (self.time_scale.clone(), self.setup.mempool.clone());
        let context = self.context.child("pace");
        self.add_task(
            "time",
            context.spawn(move |clock| control_time_scale(clock, time_scale, mempool, connections)),
        );
        let (context, mempool) = (self.context.child("cohorts"), self.setup.mempool.clone());
        let task = context.spawn(move |clock| crate::cohort::release_incomplete(clock, mempool));
        self.add_task("releasing cohorts", task);
    }

    fn start_gossip(
        &mut self,
        (sender, receiver): (impl Sender<PublicKey = Key>, impl Receiver<PublicKey = Key>),
        blocker: impl Blocker<PublicKey = Key>,
    ) {
        let (fresh, outgoing) = mpsc::channel(FRESH_TXS);
        let mempool = self.setup.mempool.clone();
        let context = self.context.child("spread");
        let task =
            context.spawn(move |clock| gossip::send_transactions(clock, mempool, outgoing, sender));
        self.add_task("sending transactions", task);
        let (app, mempool) = (self.setup.app.clone(), self.setup.mempool.clone());
        let submissions = std::mem::replace(&mut self.setup.submissions, mpsc::channel(1).1);
        let context = self.context.child("desk");
        let tx_validator = TxValidator { app, mempool, fresh };
        self.add_task(
            "checking transactions",
            context.spawn(move |_| tx_validator.run(submissions)),
        );
        let (mempool, submissions) =
            (self.setup.mempool.clone(), self.setup.submission_sender.clone());
        let context = self.context.child("gather");
        let task = context.spawn(move |clock| {
            gossip::receive_transactions(clock, mempool, submissions, receiver, blocker)
        });
        self.add_task("receiving transactions", task);
    }

    /// Adds a task to the engine. The engine stops when the task ends, whatever its result.
    fn add_task<T: Send + fmt::Debug + 'static>(&mut self, name: &'static str, task: Handle<T>) {
        let reason = async move {
            match task.await {
                Ok(reason) => format!("{name} ended: {reason:?}"),
                Err(error) => format!("{name} failed: {error}"),
            }
        };
        self.tasks.push(reason.boxed());
    }
}

type VoterConfig<E, A, B> = simplex::Config<
    Scheme,
    RoundRobin,
    B,
    sha256::Digest,
    A,
    A,
    Reporters<Reporters<EvidenceReporter<E>, SeenVotes>, A>,
    Sequential,
>;

/// Discards one message if `discards` is true; otherwise it never resolves.
async fn discard(receiver: &mut impl Receiver, discards: bool) {
    // The engine itself ends when a channel closes.
    if !discards || receiver.recv().await.is_err() {
        futures::future::pending().await
    }
}

/// Runs engine time at full speed while there is work, and for a while after a validator connected.
async fn control_time_scale(
    clock: impl Clock,
    time_scale: Arc<TimeScale>,
    mempool: Arc<Mempool>,
    mut connections: watch::Receiver<u64>,
) -> &'static str {
    let mut catch_up = true;
    let mut next_catch_up = clock.current();
    let mut fast_until = next_catch_up;
    loop {
        let seen = mempool.changes().count();
        let now = clock.current();
        time_scale.set_busy(now, mempool.has_work());
        let is_due = now >= next_catch_up;
        if catch_up && (is_due || now < fast_until) {
            time_scale.run_fast_for(now, CATCH_UP_SPAN);
            catch_up = false;
            if is_due {
                (fast_until, next_catch_up) = (now + CATCH_UP_SPAN, now + CATCH_UP_INTERVAL);
            }
        }
        let due = async {
            match catch_up {
                true => clock.sleep_until(next_catch_up).await,
                false => futures::future::pending().await,
            }
        };
        select! {
            _ = mempool.changes().after(seen) => {},
            connected = connections.changed() => match connected {
                Ok(()) => catch_up = true,
                Err(_) => return "the network closed",
            },
            () = due => {},
        }
    }
}

#[cfg(test)]
mod tests;
