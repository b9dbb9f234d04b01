//! Collects evidence, opinions and boot quotes, and applies this owner's judgement of the others.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod boot;
mod driver;
mod findings;
mod local_evidence;
mod metrics;
pub mod overview;
mod own_records;
mod records;
mod requests;
pub mod rotation;
mod state;
mod trust_file;

pub use trust::Config;

use api::{ApiError, Code, NodeApi, Reply};
use concurrency::{block_in_place, blocking, lock};
use futures::FutureExt;
use node_catalog::CatalogReplica;
use node_core::{Capability, NodeContext, Routes, TaskSet, errors::internal};
use objects::Cid;
use state::State;
use std::sync::{Arc, Mutex};

/// Keeps this owner's judgement current. Cheap to clone.
#[derive(Clone)]
pub struct TrustService {
    context: NodeContext,
    catalog: CatalogReplica,
    config: Config,
    /// `None` until the ledger says who owns this node.
    state: Arc<Mutex<Option<State>>>,
}

impl TrustService {
    /// Applies the judgement, so that the parts that start later never work without it.
    ///
    /// # Errors
    /// If the node is stopping.
    pub async fn open(
        context: NodeContext,
        catalog: CatalogReplica,
        config: Config,
    ) -> Result<Self, ApiError> {
        let service = Self { context, catalog, config, state: Arc::default() };
        match service.read(|_| ()).await {
            Err(error) if error.code != Code::NotAdmitted => Err(error),
            _ => Ok(service),
        }
    }

    /// Brings the judgement up to date, and reads it.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        // The worker waits for restrictions, also on a node that has no owner.
        let unrestricted = |_: &ApiError| self.context.restrictions.set([].into());
        let (service, me) = (self.clone(), self.catalog.owner().inspect_err(unrestricted)?);
        let update = move || {
            let mut state = lock(&service.state);
            let state = state.get_or_insert_with(|| State::load(&service, me));
            state.update(&service);
            read(state)
        };
        blocking(update).await.map_err(internal)
    }
}

impl Capability for TrustService {
    fn routes(self: Arc<Self>, routes: &mut Routes) {
        requests::routes(&mut routes.to(self));
    }

    fn spawn(self: Arc<Self>, _: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        tasks.spawn("the judgement of other owners", Self::clone(&self).run());
        Ok(())
    }

    fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
        async { Ok(Vec::new()) }.boxed()
    }

    fn is_busy(&self) -> Reply<'_, bool> {
        async { Ok(false) }.boxed()
    }

    fn metrics(&self) -> String {
        let summary = block_in_place(|| lock(&self.state).as_ref().map(State::summary));
        summary.as_ref().map(metrics::text).unwrap_or_default()
    }
}
