//! Starts all parts of a node from top to bottom, and stops them in the reverse order.

mod gateways;
mod ledger_role;
mod polity;
mod tasks;
mod tx_routes;

use crate::{
    api_service::{ApiService, CheckedPrograms, KeyedOrders, StoredInterpreters},
    catalog::CatalogService,
    chain::{self, Chain, RecoveryExchange},
    durability::{self, Members, Pins},
    engine_settings::{engine_fingerprint, with_packaged_programs},
    executors::LoopbackStreams,
    fleet::Fleet,
    flows::Flows,
    home::{self, Home, ResultCache, Workers},
    idle::IdleMonitor,
    ipfs::Ipfs,
    known_addresses,
    maintenance::Maintenance,
    measure::OwnProfiles,
    membership,
    messenger::Messenger,
    metrics, misbehave,
    peer_info_cache::PeerInfoCache,
    peer_info_protocol::PeerInfoProtocol,
    rules_upgrade::RulesUpgrade,
    schedules,
    services::{self, Services},
    startup::StartupContext,
    task_set::TaskSet,
    worker::{Executor, UnrevealedOutputs},
};
use anyhow::{Context, bail};
use api::NodeApi;
use client::{data::DataDir, node::NodeOptions};
use cluster::Cluster;
use execution::Engine;
use identity::SecretKey;
use ledger_role::{LedgerRoles, RunningEngine};
use network::Network;
use protocol::port::{Gossip, Log, Streams};
use std::{sync::Arc, time::Instant};
use storage::{
    Journal,
    erasure::{self, ShardManager},
    exchange,
};
use tasks::{SharedParts, start_executors, start_measuring};
use tokio::{sync::oneshot, task::JoinHandle};
use tx_routes::TxRoutes;
use work::Work;

/// A running node.
pub struct Node {
    data: DataDir,
    tasks: TaskSet,
    chain: Chain,
    cluster: Cluster<Work>,
    consensus: RunningEngine,
    service: network::Service,
    gateway: gateway::ServerHandle,
    stop_gateway: oneshot::Sender<()>,
    ipfs_gateway: Option<(gateway::ServerHandle, oneshot::Sender<()>)>,
    /// Time without jobs and requests after which the node ends; 0: never.
    idle_exit_ms: u64,
    executors_admitted: Option<oneshot::Receiver<()>>,
}

impl Node {
    /// Starts a node. Its API listens when this function returns.
    ///
    /// # Errors
    /// One clear sentence that also says what to do.
    pub async fn start(options: NodeOptions) -> anyhow::Result<Self> {
        let startup = StartupContext::load(options)?;
        let root = startup.options.data.root().to_path_buf();

        // Parts that need only the disk and the processor.
        let store = storage::open(root.join("store"), startup.config.storage.clone())?;
        let chain_log: Arc<dyn Log> = Arc::new(Journal::open(root.join("chain"))?);
        let cluster_log: Arc<dyn Log> = Arc::new(Journal::open(root.join("cluster"))?);
        let engine = start_engine(&startup);
        // The chain is opened before the network, because the ledger tells which peers are
        // admitted.
        let chain = Chain::open(startup.genesis.clone(), chain_log, &startup.config.chain).await?;

        // The network and the protocols on top of it.
        let (network, service) = start_network(&startup)?;
        network.set_members(chain.is_admitted());
        known_addresses::recall(&root, &network);
        let streams: Arc<dyn Streams> = Arc::new(network.clone());
        let gossip: Arc<dyn Gossip> = Arc::new(network.clone());
        let unrevealed = Arc::new(UnrevealedOutputs::default());
        let mut tasks = TaskSet::default();
        let keeping = known_addresses::keep(root.clone(), network.clone(), chain.clone());
        tasks.spawn("the addresses of other nodes", keeping);
        // A peer sends its first messages as soon as it connects to this node, and only once. These
        // messages wait in queues until the worker and the home run, however long the start takes.
        let (messenger, inbound) = Messenger::new(streams.clone());
        let receiving = messenger.clone().receive(chain.is_admitted());
        tasks.spawn("the messages of other nodes", async move { Ok(receiving.await?) });
        let serving = exchange::serve(
            Arc::new(store.clone()),
            streams.clone(),
            startup.clock.clone(),
            unrevealed.clone(),
            startup.config.exchange.clone(),
        )?;
        tasks.spawn("the exchange of objects", async move { Ok(serving.ended().await?) });
        let (config, steady) = (&startup.config.ipfs, startup.steady.clone());
        let ipfs = Ipfs::start(config, steady, &store, &network, &unrevealed, &mut tasks)?;
        let fetcher = exchange::Fetcher::new(
            Arc::new(store.clone()),
            streams.clone(),
            startup.clock.clone(),
            startup.config.exchange.clone(),
        );

        polity::choose_start_of_chain(&startup, &chain, !cluster_log.range().is_empty());

        // The chain: validators vote on blocks, all other nodes follow. This node answers peers
        // before it votes, because validators ask each other before their first vote.
        let routes = TxRoutes::default();
        let (submit, submit_of_peers) = (routes.own(), routes.of_peers());
        let chain_to_serve = chain.clone();
        let streams_to_serve = streams.clone();
        tasks.spawn("the copies of the ledger for other nodes", async move {
            Ok(chain::serve(chain_to_serve, streams_to_serve, submit_of_peers).await?)
        });
        let serving = chain::serve_checkpoints(chain.clone(), streams.clone());
        tasks.spawn("the checkpoints for new nodes", async move { Ok(serving.await?) });
        let recovery = RecoveryExchange::new(chain.clone(), streams.clone(), startup.key.clone());
        tasks.spawn("the recovery of the ledger", recovery.clone().run(startup.clock.clone()));
        let ports = (streams.clone(), gossip.clone());
        let roles = LedgerRoles::new(&startup, chain.clone(), ports, routes);
        let consensus = roles.engine();
        let role = roles.begin().await?;
        tasks.spawn("consensus", roles.run(role));
        let announcing = polity::announce(chain.clone(), gossip.clone(), startup.clock.clone());
        tasks.spawn("the announcement of blocks", announcing);
        polity::join_polity(&startup, &chain, &streams, &submit, &mut tasks).await?;
        let executors_admitted =
            polity::admit_executors(&startup, &chain, &streams, &submit, &mut tasks);

        // Jobs: the home for jobs of this owner, and the worker for tasks of all homes.
        let (cluster, effects) =
            membership::start_cluster(&startup, &chain, &streams, cluster_log).await?;
        let serve_filter = unrevealed.clone();
        let services =
            SharedParts { store, streams, unrevealed, fetcher, messenger, chain, submit };
        let engine = Arc::new(engine.await.context("the engine")??);
        let (boxes, fetch, fetches) = services::open_boxes(&startup, &services.store)?;
        let executor = start_executors(
            &startup,
            &services,
            (engine.clone(), boxes.clone()),
            inbound.for_worker,
            &mut tasks,
        );
        let own_profiles = start_measuring(&startup, &services, engine.clone(), &mut tasks);
        let peer_info = PeerInfoCache::default();
        let home = create_home(&startup, services, &executor, cluster.clone())?;
        let profiles = (own_profiles.clone(), peer_info.clone());
        let running =
            home::run(home.clone(), profiles.clone(), effects, inbound.for_home, inbound.lost);
        tasks.spawn("the queue of jobs", async move { Ok(running.await?) });

        let flows = Flows::new(home.clone(), startup.options.data.clone(), engine);

        let fleet =
            Fleet::start(&startup, (home.clone(), network.clone(), executor.clone()), &mut tasks)?;
        let peers = Arc::new(network.clone());
        let members = Members {
            chain: home.chain.clone(),
            peers: peers.clone(),
            lend_bytes: startup.config.durability.lend_bytes,
        };
        let shard_manager = open_shard_manager(&startup, &home, peers.clone()).await?;
        let durability_service = durability::start(&shard_manager, &members, serve_filter)?;
        let stores = (home.store.clone(), shard_manager.clone());
        let catalog =
            CatalogService::start(&startup, (members.clone(), gossip), stores, &mut tasks).await?;
        let own_network = network.clone();
        let services = Services::start(
            &startup,
            services::Parts {
                home: home.clone(),
                catalog: catalog.clone(),
                peer_info: peer_info.clone(),
                memory_bytes: crate::measure::memory_bytes(),
                executor,
                boxes,
                fetch,
                addresses: Arc::new(move || gateways::ip_addresses(&own_network)),
            },
        )?;
        let config = startup.config.maintenance.clone();
        let maintenance = Maintenance {
            home: home.clone(),
            flows: flows.clone(),
            services: services.clone(),
            fleet: fleet.clone(),
            catalog: catalog.clone(),
            peers,
            ipfs,
            shard_manager,
            members,
            config,
        };
        tasks.spawn("the fetching for services", services::fetch_all(fetches, maintenance.clone()));
        let running = maintenance.clone();
        tasks.spawn("the maintenance of the store", async move {
            running.run().await;
            drop(durability_service);
            Ok(())
        });

        // The API comes last, so that every client finds all parts running.
        exchange_peer_info(&startup, &home, profiles, &network, &mut tasks);
        let (chain, clock) = (home.chain.clone(), home.clock.clone());
        let counting = metrics::count_blocks(chain, clock, home.metrics.clone());
        tasks.spawn("the statistics of blocks", counting);
        let chain = home.chain.clone();
        let api_service = ApiService {
            home,
            network: network.clone(),
            data: startup.options.data.clone(),
            recovery,
            fingerprint: engine_fingerprint(),
            peer_info,
            own_profiles,
            reserve_bytes: startup.config.storage.reserve_bytes,
            started: Instant::now(),
            keyed_orders: KeyedOrders::default(),
            checked_programs: CheckedPrograms::default(),
            interpreters: StoredInterpreters::default(),
            maintenance,
            fleet,
            catalog,
            flows: flows.clone(),
            services: services.clone(),
        };
        let api_service = Arc::new(api_service);
        tasks.spawn("the orders of services", api_service.clone().renew_service_orders());
        let api_service: Arc<dyn NodeApi> = api_service;
        services.spawn(&api_service, &mut tasks)?;
        let (data, clock) = (startup.options.data.clone(), startup.clock.clone());
        tasks.spawn("the scheduled snapshots", schedules::run(api_service.clone(), data, clock));
        tasks.spawn("the flows", flows.run(api_service.clone()));
        let (gateway, stop_gateway) =
            gateways::start(&startup, api_service.clone(), &network, &mut tasks).await?;
        let (stop_ipfs, stopped) = oneshot::channel();
        let ipfs_gateway =
            gateway::ipfs::serve(&startup.config.ipfs.gateway, api_service, stopped).await?;
        if let Some(running) = &ipfs_gateway {
            tracing::info!(addr = %running.addr(), "serving content over HTTP for IPFS tools");
        }
        let ipfs_gateway = ipfs_gateway.map(|running| (running, stop_ipfs));
        log_ready(&startup, &network, gateway.addr());
        polity::remind_of_keys(&startup, &chain.ledger());
        let (data, idle_exit_ms) = (startup.options.data, startup.config.idle_exit_ms);
        Ok(Self {
            data,
            tasks,
            chain,
            cluster,
            consensus,
            service,
            gateway,
            stop_gateway,
            ipfs_gateway,
            idle_exit_ms,
            executors_admitted: Some(executors_admitted),
        })
    }

    /// Resolves to true once the ledger has admitted all executors of this process, so that tasks can
    /// run. Resolves to false if the node ends before, or if this was called already.
    pub fn executors_admitted(&mut self) -> impl Future<Output = bool> + Send + 'static {
        let admitted = self.executors_admitted.take();
        async move {
            match admitted {
                Some(admitted) => admitted.await.is_ok(),
                None => false,
            }
        }
    }

    /// Waits until `stop` resolves, the node has been idle for long enough, or a part fails without
    /// which the node cannot go on.
    ///
    /// # Errors
    /// The error of the part that failed.
    pub async fn run(&mut self, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
        let mut cluster_failed = self.cluster.failed();
        let idle_monitor = IdleMonitor {
            data: self.data.clone(),
            addr: self.gateway.addr(),
            chain: self.chain.clone(),
            cluster: self.cluster.clone(),
            connections: self.gateway.connections(),
        };
        tokio::select! {
            () = stop => Ok(()),
            idle = idle_monitor.wait_until_idle(self.idle_exit_ms) => {
                tracing::info!("stopping: no jobs and no requests for idle_exit_ms");
                idle
            }
            failed = cluster_failed.wait_for(Option::is_some) => match failed {
                Ok(reason) => bail!("{}", reason.clone().unwrap_or_default()),
                Err(_) => bail!("the queue of jobs stopped"),
            },
            () = self.service.ended() => bail!("the connection to other nodes ended by itself"),
            ended = self.tasks.ended() => Err(ended),
        }
    }

    /// Stops all parts in the reverse order of the start.
    ///
    /// # Errors
    /// The first part that did not stop cleanly. Nothing that was acknowledged is lost by that.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        tracing::info!("stopping");
        self.data.remove_api()?;
        membership::give_up_lead(&self.cluster).await;
        // The gateway may have ended already.
        let _ended = self.stop_gateway.send(());
        self.gateway.ended().await;
        if let Some((mut running, stop)) = self.ipfs_gateway {
            let _ended = stop.send(());
            running.ended().await;
        }
        self.cluster.stop_effects();
        self.tasks.shutdown().await;
        self.cluster.shutdown().await?;
        self.consensus.shutdown().await?;
        self.service.shutdown().await?;
        Ok(())
    }
}

/// Creates and tests the engine in the background while other parts start.
fn start_engine(startup: &StartupContext) -> JoinHandle<anyhow::Result<Engine>> {
    let cache = startup.options.data.root().join("cache");
    let config = with_packaged_programs(startup.config.execution.clone());
    tokio::task::spawn_blocking(move || {
        let engine = Engine::new(&config, Some(&cache))?;
        engine.self_test()?;
        Ok(engine)
    })
}

fn start_network(startup: &StartupContext) -> anyhow::Result<(Network, network::Service)> {
    let network = startup.genesis.network();
    let mut config = startup.config.network.clone();
    config.guests.allowed = startup.config.ipfs.enabled;
    config.providers.table = startup.config.ipfs.table();
    let (handle, service) = network::start(config, &startup.key, network)?;
    let me = startup.key.public();
    for founder in &startup.genesis.founders {
        let peer = founder.payload.node;
        if peer != me && !founder.payload.addresses.is_empty() {
            handle.know(peer, founder.payload.addresses.clone());
        }
    }
    for peer in startup.options.join.iter().flat_map(|line| &line.peers) {
        if peer.node != me {
            handle.know(peer.node, peer.addresses.clone());
        }
    }
    Ok((handle, service))
}

/// Logs the name of the network, this node and its addresses.
fn log_ready(startup: &StartupContext, network: &Network, api: std::net::SocketAddr) {
    let listens: Vec<_> = network.addresses().iter().map(ToString::to_string).collect();
    let (name, node) = (&startup.genesis.name, startup.key.public().short());
    tracing::info!(network = %name, %node, listens = %listens.join(" "), %api, "the node is ready");
}

fn create_home(
    startup: &StartupContext,
    services: SharedParts,
    executor: &Executor,
    cluster: Cluster<Work>,
) -> anyhow::Result<Home> {
    let known =
        ResultCache::open(&startup.options.data.root().join("known"), &startup.config.known)?;
    let executors: Vec<_> = startup.executors.iter().map(SecretKey::public).collect();
    let upgrade = RulesUpgrade::open(
        startup.options.data.root(),
        startup.key.clone(),
        services.chain.clone(),
        startup.clock.clone(),
    )?;
    let streams = Arc::new(LoopbackStreams { network: services.streams, executors });
    let workers = Workers {
        streams: streams.clone(),
        messenger: services.messenger,
        fault_injection: misbehave::hosting(startup.config.misbehave),
        preparing_jobs: executor.preparing_jobs().clone(),
        compilations: executor.compilations().clone(),
    };
    Ok(Home {
        key: startup.key.clone(),
        clock: startup.clock.clone(),
        streams,
        chain: services.chain,
        submit: services.submit,
        upgrade,
        store: services.store,
        fetcher: services.fetcher,
        metrics: Arc::default(),
        cluster,
        workers,
        known: Arc::new(known),
        job_events: Arc::default(),
        changes: Arc::default(),
        job_errors: Arc::default(),
        large_files: Arc::default(),
    })
}

/// Opens the part that spreads protected objects over other nodes and repairs them.
async fn open_shard_manager(
    startup: &StartupContext,
    home: &Home,
    streams: Arc<dyn Streams>,
) -> anyhow::Result<ShardManager> {
    let pins = Pins { store: home.store.clone(), clock: startup.clock.clone() };
    let parts = erasure::Parts {
        blobs: Arc::new(home.store.clone()),
        streams,
        steady: startup.steady.clone(),
        clock: startup.clock.clone(),
        keep: Arc::new(pins),
        fetcher: home.fetcher.clone(),
        // These streams come on top of the fetcher's: the server of a peer counts both together.
        exchange: exchange::Config { fetch_streams_per_peer: 2, ..startup.config.exchange.clone() },
        network: home.chain.network(),
        key: startup.key.clone(),
        config: startup.config.durability.clone(),
    };
    Ok(ShardManager::open(parts).await?)
}

/// Exchanges versions, heights and measured profiles with peers.
fn exchange_peer_info(
    startup: &StartupContext,
    home: &Home,
    (own, peer_info): (OwnProfiles, PeerInfoCache),
    network: &Network,
    tasks: &mut TaskSet,
) {
    let submit = home.submit.clone();
    let upgrade = home.upgrade.clone();
    tasks.spawn("the update of the ledger's rules", async move { upgrade.run(submit).await });
    let protocol = PeerInfoProtocol {
        me: startup.key.public(),
        own,
        chain: home.chain.clone(),
        clock: startup.clock.clone(),
        streams: Arc::new(network.clone()),
        engine: engine_fingerprint(),
        peer_info,
        upgrade: home.upgrade.clone(),
    };
    tasks.spawn("the exchange of node descriptions", async move { Ok(protocol.run().await?) });
}
