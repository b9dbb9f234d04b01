//! Answers requests about stored content.

pub(crate) mod maintenance;
pub(crate) mod object_store;

use super::ApiService;
use node_core::RoutesTo;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    object_store::routes(routes);
}
