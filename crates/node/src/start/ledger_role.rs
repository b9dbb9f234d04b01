//! What this node does for the ledger: it votes on blocks as a validator, or it follows them. With
//! each epoch that can change.

use super::{SharedParts, polity, tx_routes::TxRoutes};
use crate::{misbehave, startup::StartupContext, vote};
use anyhow::anyhow;
use concurrency::lock;
use consensus::{Handle, Stage};
use identity::SecretKey;
use node_core::{
    TaskSet,
    chain::{self, Chain, Proposer, Proposing, RecoveryExchange, Submit},
};
use protocol::{
    HashedTx, Height, Tx,
    port::{Answer, Clock, Gossip, Streams},
};
use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
};

/// Starts to serve the ledger, and then to vote or follow. Validators ask each other before their
/// first vote, so this order matters.
pub(super) async fn start(
    startup: &StartupContext,
    parts: &SharedParts,
    tasks: &mut TaskSet,
) -> anyhow::Result<(RecoveryExchange, RunningEngine)> {
    let SharedParts { chain, streams, tx_routes, .. } = parts;
    let serving = chain::serve(chain.clone(), streams.clone(), tx_routes.of_peers());
    tasks.spawn("the copies of the ledger for other nodes", async move { Ok(serving.await?) });
    let serving = chain::serve_checkpoints(chain.clone(), streams.clone());
    tasks.spawn("the checkpoints for new nodes", async move { Ok(serving.await?) });
    let recovery = RecoveryExchange::new(chain.clone(), streams.clone(), startup.key.clone());
    tasks.spawn("the recovery of the ledger", recovery.clone().run(startup.clock.clone()));
    let roles = LedgerRoles::new(startup, parts);
    let (engine, gossip) = (roles.engine.clone(), roles.gossip.clone());
    let announcing =
        polity::announce(chain.clone(), streams.clone(), gossip, startup.clock.clone());
    tasks.spawn("the announcement of blocks", announcing);
    vote::ask_followers(chain, streams.as_ref()).await?;
    let role = roles.begin().await?;
    tasks.spawn("consensus", roles.run(role));
    Ok((recovery, engine))
}

/// The consensus engine of this node, while it votes.
#[derive(Clone, Default)]
pub(super) struct RunningEngine(Arc<Mutex<Option<Arc<Handle>>>>);

impl RunningEngine {
    fn replace(&self, with: Option<Arc<Handle>>) -> Option<Arc<Handle>> {
        std::mem::replace(&mut *lock(&self.0), with)
    }

    /// Stops the engine, if there is one, and waits until its journals are closed.
    ///
    /// # Errors
    /// If it had stopped by itself.
    pub(super) async fn shutdown(&self) -> Result<(), consensus::Error> {
        match self.replace(None) {
            Some(handle) => handle.shutdown().await,
            None => Ok(()),
        }
    }
}

/// Begins and ends the roles of this node.
struct LedgerRoles {
    key: SecretKey,
    clock: Arc<dyn Clock>,
    config: consensus::Config,
    proposing: Arc<dyn Proposing>,
    root: PathBuf,
    chain: Chain,
    streams: Arc<dyn Streams>,
    gossip: Arc<dyn Gossip>,
    routes: TxRoutes,
    engine: RunningEngine,
}

/// The role in one epoch.
struct LedgerRole {
    epoch: u64,
    /// Whether this validator only follows because it waits for a recovery of the ledger.
    is_paused: bool,
    engine: Option<Arc<Handle>>,
    tasks: TaskSet,
}

impl LedgerRole {
    /// Waits for a part that ends by itself, without which the node cannot go on.
    async fn failed(&mut self) -> anyhow::Error {
        let engine = async {
            match &self.engine {
                Some(engine) => engine.failed().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            reason = engine => anyhow!("{reason}"),
            ended = self.tasks.ended() => ended,
        }
    }
}

impl LedgerRoles {
    fn new(startup: &StartupContext, parts: &SharedParts) -> Self {
        let (key, misbehaviour) = (startup.key.clone(), startup.config.misbehave);
        Self {
            proposing: misbehave::proposing(misbehaviour, &key, &startup.genesis),
            key,
            clock: startup.clock.clone(),
            config: startup.config.consensus.clone(),
            root: startup.options.data.root().to_path_buf(),
            chain: parts.chain.clone(),
            streams: parts.streams.clone(),
            gossip: Arc::new(parts.network.clone()),
            routes: parts.tx_routes.clone(),
            engine: RunningEngine::default(),
        }
    }

    /// Begins the role of the present epoch.
    ///
    /// # Errors
    /// If this validator must not vote, or the engine does not start.
    async fn begin(&self) -> anyhow::Result<LedgerRole> {
        let (me, dir) = (self.key.public(), self.root.join("consensus"));
        loop {
            let ledger = self.chain.ledger();
            let epoch = ledger.epoch();
            if !ledger.validators().contains(&me) {
                return Ok(self.follow(epoch));
            }
            if let Some(recovery) = self.chain.awaited_recovery() {
                tracing::info!(%recovery, "this validator waits for a recovery, and does not vote");
                return Ok(LedgerRole { is_paused: true, ..self.follow(epoch) });
            }
            let voted = consensus::journal_epoch(&dir)?;
            if voted > epoch {
                tracing::info!(epoch, voted, "this validator first fetches the ledger it lost");
                return Ok(self.follow(epoch));
            }
            if vote::may_vote(&self.chain, &self.streams, me, &self.root, &dir).await?
                && self.chain.begin_voting()
            {
                return self.vote(epoch).await;
            }
        }
    }

    fn follow(&self, epoch: u64) -> LedgerRole {
        let mut tasks = TaskSet::default();
        let clock = self.clock.clone();
        let now = move || clock.now();
        let following =
            chain::follow(self.chain.clone(), self.streams.clone(), self.gossip.clone(), now);
        tasks.spawn("the copy of the ledger", async move { Ok(following.await?) });
        let to_validators = chain::submit_to_validators(&self.chain, &self.streams);
        self.routes
            .set(to_validators.clone(), Arc::new(move |tx: HashedTx| to_validators(Tx::from(tx))));
        LedgerRole { epoch, is_paused: false, engine: None, tasks }
    }

    async fn vote(&self, epoch: u64) -> anyhow::Result<LedgerRole> {
        let Self { key, clock, chain, streams, .. } = self;
        let dir = self.root.join("consensus");
        let app =
            Proposer::new(chain.clone(), epoch, key.clone(), self.proposing.clone(), clock.clone());
        let (handle, events) = consensus::start(
            self.config.clone(),
            key,
            chain.consensus_settings().await?,
            &consensus::Journal { dir, required: true },
            streams.clone(),
            Arc::new(app),
        )?;
        let handle = Arc::new(handle);
        self.engine.replace(Some(handle.clone()));
        let mut tasks = TaskSet::default();
        let handling = chain::handle_engine_events(
            chain.clone(),
            streams.clone(),
            key.clone(),
            clock.clone(),
            self.routes.own(),
            events,
        );
        tasks.spawn("the events of consensus", async move {
            handling.await?;
            std::future::pending().await
        });
        // A validator without its ledger refuses transactions of peers. Otherwise two such
        // validators would pass a transaction to each other for ever.
        let refuse: Submit<HashedTx> = Arc::new(|_| {
            let reason = "this validator still fetches its ledger; ask another one";
            Box::pin(async move { Err(reason.into()) })
        });
        self.routes.set(
            submit_to_engine(&handle, HashedTx::new, chain::submit_to_validators(chain, streams)),
            submit_to_engine(&handle, std::convert::identity, refuse),
        );
        tasks.spawn("the help for other validators", assist(&handle, chain, streams));
        if *chain.head().borrow() == Height(0) {
            // The engine may still have blocks that a lost ledger held, and with them the
            // admissions. If the engine ends instead, so does the node.
            let mut progress = handle.progress();
            let _ended = progress.wait_for(|progress| progress.stage != Stage::Opening).await;
        }
        Ok(LedgerRole { epoch, is_paused: false, engine: Some(handle), tasks })
    }

    /// Changes the role at the end of each epoch, and before a recovery.
    ///
    /// # Errors
    /// The failure of a part without which the node cannot go on.
    async fn run(self, mut role: LedgerRole) -> anyhow::Result<()> {
        let (mut head, mut recovery) = (self.chain.head(), self.chain.recovery_changes());
        loop {
            while self.is_over(&role) {
                role = self.change(role).await?;
            }
            tokio::select! {
                error = role.failed() => return Err(error),
                changed = head.changed() => changed?,
                changed = recovery.changed() => changed?,
            };
        }
    }

    fn is_over(&self, role: &LedgerRole) -> bool {
        self.chain.ledger().epoch() != role.epoch
            || match self.chain.awaited_recovery() {
                Some(_) => role.engine.is_some(),
                None => role.is_paused,
            }
    }

    async fn change(&self, mut role: LedgerRole) -> anyhow::Result<LedgerRole> {
        self.routes.suspend();
        role.tasks.shutdown().await;
        self.engine.shutdown().await?;
        self.chain.end_voting();
        // The engine takes no more of them now.
        let waiting = role.engine.map(|engine| engine.waiting_txs()).unwrap_or_default();
        let mut next = self.begin().await?;
        let validators = self.chain.ledger().validators().len();
        let votes = next.engine.is_some();
        if next.epoch != role.epoch {
            tracing::info!(epoch = next.epoch, validators, votes, "the validators have changed");
        }
        let submit = self.routes.own();
        next.tasks.spawn("the transactions of the last epoch", async move {
            for tx in waiting {
                // Some are final already.
                if let Err(error) = submit(tx.tx().clone()).await {
                    tracing::debug!(%error, "a transaction did not pass to the new epoch");
                }
            }
            std::future::pending().await
        });
        Ok(next)
    }
}

/// Submits transactions to the engine of a validator. While the validator lacks its ledger, the
/// engine cannot check transactions, and they go to `without_ledger`.
fn submit_to_engine<T: Send + 'static>(
    handle: &Arc<Handle>,
    hash: fn(T) -> HashedTx,
    without_ledger: Submit<T>,
) -> Submit<T> {
    let (pool, progress) = (handle.clone(), handle.progress());
    Arc::new(move |tx: T| {
        if matches!(progress.borrow().stage, Stage::Lacking(_)) {
            return without_ledger(tx);
        }
        let pool = pool.clone();
        let submit = async move { pool.submit(hash(tx)).await };
        Box::pin(async move { submit.await.map_err(|error| error.to_string()) })
    })
}

/// Helps the engine of a validator that lacks old blocks: the ledger fetches them from peers, and
/// the engine continues after them.
fn assist(
    handle: &Arc<Handle>,
    chain: &Chain,
    streams: &Arc<dyn Streams>,
) -> impl Future<Output = anyhow::Result<()>> + Send + use<> {
    let engine = handle.clone();
    let advance = move |block, certificate| -> Answer<'static, _> {
        let engine = engine.clone();
        Box::pin(async move { engine.advance(block, &certificate).await })
    };
    chain::unblock_engine(chain.clone(), streams.clone(), handle.progress(), Box::new(advance))
}
