//! Starts the protocols on which the other parts of a node build.

use super::{gate, tx_routes::TxRoutes};
use crate::{known_addresses, misbehave, startup::StartupContext};
use anyhow::Context;
use concurrency::MIN_BYTES_PER_S;
use network::Network;
use node_core::{
    TaskSet,
    accounting::Accounting,
    chain::{Chain, Submit},
    durability::{self, Members, Pins},
    fetch::ObjectFetcher,
    ipfs::Ipfs,
    messenger::{InboundQueues, Messenger},
    private::{self, PrivateStores},
    quarantine_gate::QuarantineGate,
    restrictions::Restrictions,
    worker::{UnrevealedOutputs, WorkerControl},
};
use protocol::port::Streams;
use std::sync::Arc;
use storage::{
    Access, RecallingGate, Store,
    erasure::{self, ShardManager},
    exchange,
};

/// Parts that the tasks of a node share.
pub(super) struct SharedParts {
    pub(super) store: Store,
    pub(super) chain: Chain,
    pub(super) network: Network,
    pub(super) streams: Arc<dyn Streams>,
    pub(super) unrevealed: Arc<UnrevealedOutputs>,
    pub(super) fetcher: exchange::Fetcher,
    pub(super) private: PrivateStores,
    pub(super) messenger: Messenger,
    pub(super) tx_routes: TxRoutes,
    /// Submits transactions of this node.
    pub(super) submit: Submit,
    pub(super) restrictions: Restrictions,
    pub(super) accounting: Accounting,
    pub(super) worker_control: Arc<WorkerControl>,
    pub(super) quarantine: Arc<QuarantineGate>,
    ipfs: Option<Ipfs>,
}

impl SharedParts {
    /// Starts to receive messages and to serve blocks.
    pub(super) fn start(
        startup: &StartupContext,
        store: Store,
        chain: Chain,
        network: Network,
        tasks: &mut TaskSet,
    ) -> anyhow::Result<(Self, InboundQueues)> {
        let StartupContext { config, clock, steady, .. } = startup;
        let root = startup.options.data.root();
        gate::follow_roster(&network, &chain, tasks);
        known_addresses::recall(root, &network);
        let keeping = known_addresses::keep(root.into(), network.clone(), chain.clone());
        tasks.spawn("the addresses of other nodes", keeping);
        let streams: Arc<dyn Streams> = Arc::new(network.clone());
        // A peer sends its first messages as soon as it connects to this node, and only once. These
        // messages wait in queues until the worker and the home run, however long the start takes.
        let (messenger, inbound) =
            Messenger::with_loss(streams.clone(), misbehave::message_loss(config.misbehave));
        let receiving = messenger.clone().receive(chain.is_admitted());
        tasks.spawn("the messages of other nodes", async move { Ok(receiving.await?) });
        let blobs = Arc::new(store.with_access(Access::Cache));
        let unrevealed = Arc::new(UnrevealedOutputs::default());
        let restrictions = Restrictions::pending();
        let me = startup.key.public();
        let quarantine = Arc::new(QuarantineGate::new(
            unrevealed.clone(),
            me,
            chain.clone(),
            restrictions.clone(),
        ));
        // Under a low limit, many transfers at once would all count as stalled.
        let serve_streams =
            match config.network.max_upload_bytes_per_second / MIN_BYTES_PER_S * 3 / 4 {
                0 => config.exchange.serve_streams,
                affordable => config.exchange.serve_streams.min(affordable as usize),
            };
        let serving = exchange::serve(
            blobs.clone(),
            streams.clone(),
            clock.clone(),
            Arc::new(RecallingGate(store.clone(), quarantine.clone())),
            exchange::Config { serve_streams, ..config.exchange.clone() },
        )?;
        tasks.spawn("the exchange of objects", async move { Ok(serving.ended().await?) });
        let ipfs =
            Ipfs::start(&config.ipfs, steady.clone(), &store, &network, quarantine.clone(), tasks)?;
        let fetcher =
            exchange::Fetcher::new(blobs, streams.clone(), clock.clone(), config.exchange.clone());
        let private = PrivateStores::load(private::Parts {
            dir: root.join("private"),
            restrictions: restrictions.clone(),
            used_bytes: Arc::default(),
            chain: chain.clone(),
            streams: streams.clone(),
            clock: clock.clone(),
            storage: config.storage.clone(),
            exchange: config.exchange.clone(),
        })
        .with_context(|| format!("cannot open {}", root.join("private").display()))?;
        let tx_routes = TxRoutes::default();
        let submit = tx_routes.own();
        let parts = Self {
            store,
            chain,
            network,
            streams,
            unrevealed,
            fetcher,
            private,
            messenger,
            tx_routes,
            submit,
            restrictions,
            accounting: Accounting::default(),
            worker_control: Arc::new(
                WorkerControl::new(config.slurm_worker.is_some())
                    .with_max_task_ms(config.max_task_ms),
            ),
            quarantine,
            ipfs,
        };
        Ok((parts, inbound))
    }

    /// Starts to keep and repair the shards of protected objects.
    pub(super) async fn start_content(
        &self,
        startup: &StartupContext,
        tasks: &mut TaskSet,
    ) -> anyhow::Result<(ObjectFetcher, Members)> {
        let StartupContext { config, clock, .. } = startup;
        let hot = Arc::new(self.store.with_access(Access::HotOnly));
        let parts = erasure::ShardManagerParts {
            blobs: hot.clone(),
            streams: self.streams.clone(),
            steady: startup.steady.clone(),
            clock: clock.clone(),
            keep: Arc::new(Pins { store: self.store.clone(), clock: clock.clone() }),
            fetcher: self.fetcher.with_blobs(hot),
            // These streams come on top of the fetcher's: the server of a peer counts both together.
            exchange: exchange::Config { fetch_streams_per_peer: 2, ..config.exchange.clone() },
            network: self.chain.network(),
            key: startup.key.clone(),
            config: config.durability.clone(),
        };
        let shard_manager = ShardManager::open(parts).await?;
        let following = self.quarantine.clone().follow_shards(shard_manager.clone());
        tasks.spawn("the shards that quarantined nodes may read", following);
        let members = Members {
            chain: self.chain.clone(),
            peers: self.streams.clone(),
            lend_bytes: config.durability.lend_bytes,
            restrictions: self.restrictions.clone(),
        };
        let running = durability::start(&shard_manager, &members, self.unrevealed.clone())?;
        tasks.spawn("the shards of protected objects", async move {
            let _runs_until_dropped = running;
            std::future::pending().await
        });
        let objects = ObjectFetcher {
            store: self.store.clone(),
            chain: self.chain.clone(),
            exchange: self.fetcher.clone(),
            streams: self.streams.clone(),
            ipfs: self.ipfs.clone(),
            shard_manager,
            peer_info: Default::default(),
            found_at: Default::default(),
        };
        Ok((objects, members))
    }
}
