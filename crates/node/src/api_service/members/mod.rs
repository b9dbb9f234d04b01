//! Answers requests about who belongs to the network or the cluster, and with which rights.

pub(crate) mod cluster;
pub(crate) mod disputes;
pub(crate) mod evidence;
pub(crate) mod expulsions;
pub(crate) mod grants;
pub(crate) mod invitations;
pub(crate) mod log_proofs;
pub(crate) mod owner;
pub(crate) mod recovery;
pub(crate) mod revocations;
pub(crate) mod validators;

use super::ApiService;
use node_core::RoutesTo;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    cluster::routes(routes);
    disputes::routes(routes);
    evidence::routes(routes);
    expulsions::routes(routes);
    grants::routes(routes);
    invitations::routes(routes);
    log_proofs::routes(routes);
    owner::routes(routes);
    recovery::routes(routes);
    revocations::routes(routes);
    validators::routes(routes);
}
