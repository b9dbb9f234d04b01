//! The trait that every capability of a node implements.

use crate::{Routes, TaskSet};
use api::{NodeApi, Reply};
use objects::Cid;
use std::sync::Arc;

/// A product that runs on a node, such as flows or services.
///
/// [`Self::gc_roots`] and [`Self::is_busy`] have no default: a capability that left them out would
/// lose its content, or be stopped in the middle of its work.
pub trait Capability: Send + Sync {
    /// Registers a handler for each of its requests.
    fn routes(self: Arc<Self>, routes: &mut Routes);

    /// Starts the tasks that need the whole API.
    fn spawn(self: Arc<Self>, api: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()>;

    /// The objects that garbage collection must keep, with everything below them. An error stops
    /// the collection. A root that the store lacks is reported as missing, so leave out roots that
    /// only other nodes may have: see [`crate::fetch::ObjectFetcher::only_stored`].
    fn gc_roots(&self) -> Reply<'_, Vec<Cid>>;

    /// Makes the capability's names in the catalog cover all writes that it has acknowledged.
    /// Returns a message for each name that it must leave as it is.
    fn update_names(&self) -> Reply<'_, Vec<String>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }

    /// Whether a node in the background must keep running. After an error it does.
    fn is_busy(&self) -> Reply<'_, bool>;

    /// The capability's metrics, in the format of [`crate::metrics::MetricsText`].
    fn metrics(&self) -> String {
        String::new()
    }
}
