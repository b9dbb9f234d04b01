//! The requests about names, signers and signed requests.

mod attestations;
mod names;
mod signers;

use crate::CatalogService;
use node_core::RoutesTo;

pub(crate) fn routes(routes: &mut RoutesTo<'_, CatalogService>) {
    names::routes(routes);
    signers::routes(routes);
    attestations::routes(routes);
}
