//! Records what this owner and the others owe each other, enforces credit, and writes statements.
//!
//! A home puts agreed tasks into its `outbox`, and offers signed bills in a `session`. A worker signs
//! those that match its `deliveries`, and takes `proofs` from the ledger for the rest.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod deliveries;
mod driver;
mod entry_log;
mod incoming;
mod outbox;
mod payments;
mod proofs;
mod record_file;
mod requests;
mod session;
mod store;
#[cfg(test)]
mod tests;
mod wire;

use anyhow::{Context, ensure};
use api::{ApiError, Code, NodeApi, Reply};
use concurrency::{StreamLimits, block_in_place, blocking, lock};
use futures::FutureExt;
use identity::PublicKey;
use node_core::{
    Capability, NodeContext, Routes, TaskSet, errors::refused, home::Home,
    restrictions::Restrictions,
};
use objects::Cid;
use protocol::{DAY_MS, accounts::Amount, port::Incoming};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex},
};
use store::{AccountStore, owner_of};
use tokio::sync::SetOnce;

const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 128, strangers: 0, per_peer: 16 };
/// The bytes that one party can make this node store in a day: about 200,000 bills.
const DAILY_BYTES: usize = 256 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// A program with its arguments, which exits with 0 if a reported payment has arrived.
    pub confirm_payment: Vec<String>,
    /// How long a final task waits for its home's bill, before the ledger's proof replaces that.
    pub bill_wait_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { confirm_payment: Vec::new(), bill_wait_ms: 60_000 }
    }
}

pub struct AccountService {
    home: Home,
    restrictions: Restrictions,
    config: Config,
    store: SetOnce<Arc<AccountStore>>,
    cursors: Mutex<BTreeMap<PublicKey, wire::Cursor>>,
    /// For each party, a day's number and the bytes received on that day.
    received: Mutex<BTreeMap<PublicKey, (u64, usize)>>,
}

impl AccountService {
    /// `price` is this node's minimum for a billion units of fuel.
    pub fn start(
        context: &NodeContext,
        config: Config,
        price: u64,
        tasks: &mut TaskSet,
    ) -> Arc<Self> {
        let service = Arc::new(Self {
            home: context.home.clone(),
            restrictions: context.restrictions.clone(),
            config,
            store: SetOnce::new(),
            cursors: Mutex::default(),
            received: Mutex::default(),
        });
        let (dir, price) = (context.data.root().join("accounts"), Amount::from_units(price));
        tasks.spawn("the accounts", service.clone().run(dir, price));
        service
    }

    async fn run(self: Arc<Self>, dir: PathBuf, price: Amount) -> anyhow::Result<()> {
        let (home, mut head) = (self.home.clone(), self.home.chain.head());
        let owner = loop {
            match owner_of(&home.chain, &home.key.public()) {
                Some(owner) => break owner,
                None => head.changed().await?,
            }
        };
        let open = move || {
            AccountStore::open(&dir, &home, owner, price).with_context(|| dir.display().to_string())
        };
        let store = Arc::new(blocking(open).await??);
        let is_first =
            self.store.set(store.clone()).is_ok() && self.home.accounting.set(store).is_ok();
        ensure!(is_first, "they were opened twice");
        let (exchanging, billing) =
            (self.clone().exchange_changes(), self.clone().bill_running_jobs());
        tokio::try_join!(exchanging, billing, self.prove_debts()).map(drop)
    }

    /// Counts against the daily allowance of an owner's party. A blocked owner has none.
    fn charge(&self, owner: PublicKey, bytes: usize) -> Result<(), ApiError> {
        if self.restrictions.of(&owner).is_blocked {
            return Err(refused("it has blocked you"));
        }
        let party = self.home.chain.ledger().roster().party(&owner);
        let (today, mut received) = (self.home.clock.now().0 / DAY_MS, lock(&self.received));
        let used = received.get(&party).filter(|(day, _)| *day == today).map_or(0, |it| it.1);
        if used >= DAILY_BYTES {
            return Err(ApiError::new(
                Code::Busy,
                "it has taken enough entries and payments for today",
            ));
        }
        received.insert(party, (today, used + bytes));
        Ok(())
    }
}

impl Capability for AccountService {
    fn routes(self: Arc<Self>, routes: &mut Routes) {
        requests::routes(&mut routes.to(self));
    }

    fn spawn(self: Arc<Self>, _: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        let (chain, streams) = (self.home.chain.clone(), self.home.streams.clone());
        let answer = move |Incoming { peer, stream }| {
            let service = self.clone();
            async move {
                service.serve(peer, stream).await;
                anyhow::Ok(())
            }
        };
        let serving = chain.serve_peers(streams, wire::ACCOUNTS, STREAM_LIMITS, answer)?;
        tasks.spawn("the exchange of account entries", serving);
        Ok(())
    }

    fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
        async { Ok(Vec::new()) }.boxed()
    }

    fn is_busy(&self) -> Reply<'_, bool> {
        async { Ok(false) }.boxed()
    }

    fn metrics(&self) -> String {
        self.store.get().map(|store| block_in_place(|| store.metrics())).unwrap_or_default()
    }
}
