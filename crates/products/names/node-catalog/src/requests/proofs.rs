//! Proves the entry of a name in this node's replica.

use super::names::bounded;
use crate::CatalogReplica;
use api::{ApiError, request::list::ProveName};
use bytes::Bytes;
use futures::FutureExt;
use identity::{Signed, canonical};
use node_core::{RoutesTo, errors::internal};
use protocol::{
    limits,
    proofs::{CatalogStatement, NameProof, ProofFile},
};
use std::collections::BTreeSet;

pub(super) fn routes(routes: &mut RoutesTo<'_, CatalogReplica>) {
    routes.on(|catalog, request: ProveName, _| catalog.prove_name(request).boxed());
}

impl CatalogReplica {
    async fn prove_name(&self, request: ProveName) -> Result<Bytes, ApiError> {
        let (home, me, ledger) = (self.home(), self.owner()?, self.home().chain.ledger());
        // One lock covers the choice of the record, its path and the root.
        let (found, path, statement) = {
            let mut catalog = self.lock();
            let resolver = crate::NameResolver { me, ledger: &ledger, catalog: &catalog };
            let found = resolver.find(bounded(&request.name)?, false)?.0.clone();
            let (root, time, challenge) = (catalog.root(), home.clock.now(), request.challenge);
            let statement = CatalogStatement { root, record: found.id, time, challenge };
            let path = catalog.path_to(&found.id);
            (found, path, statement)
        };
        let record =
            canonical::decode(found.bytes(), limits::CATALOG_RECORD_BYTES).map_err(internal)?;
        let statement = Signed::new(statement, home.chain.network(), &home.key);
        let signers = BTreeSet::from([found.writer, statement.by]);
        let members = home.proven_members(&signers).await?;
        let proof = NameProof { members, record, path, statement };
        Ok(ProofFile::Name(Box::new(proof)).encode().into())
    }
}
