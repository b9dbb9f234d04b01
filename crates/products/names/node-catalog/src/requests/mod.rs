//! The requests about names, signers and signed requests.

mod attestations;
mod names;
mod proofs;
mod signers;

use crate::CatalogReplica;
use node_core::RoutesTo;

pub(crate) fn routes(routes: &mut RoutesTo<'_, CatalogReplica>) {
    names::routes(routes);
    proofs::routes(routes);
    signers::routes(routes);
    attestations::routes(routes);
}
