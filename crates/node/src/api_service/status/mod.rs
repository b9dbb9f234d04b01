//! Answers requests about the state of this node, its peers and the ledger.

pub(crate) mod history;
pub(crate) mod live_view;
pub(crate) mod machines;
pub(crate) mod overview;
pub(crate) mod quorum_metrics;
pub(crate) mod reach;

use super::ApiService;
use node_core::RoutesTo;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    history::routes(routes);
    live_view::routes(routes);
    machines::routes(routes);
    overview::routes(routes);
    reach::routes(routes);
}
