//! Proves a key on the ledger, or its absence, against a new block.

use crate::{Kv, errors::rerouted, ledger_txs::no_block, random_id, route::parse_key};
use api::{ApiError, Code, kv::Consistency, request::list::ProveKey};
use bytes::Bytes;
use node_core::errors::internal;
use protocol::proofs::{ChallengeAnswer, KeyProof, ProofFile};

/// How many new blocks a proof tries. Nearly every block has a certificate of its own.
const ATTEMPTS: usize = 3;

impl Kv {
    pub(crate) async fn prove_key(&self, request: ProveKey) -> Result<Bytes, ApiError> {
        let route = self.route(&request.key, true, false).await?;
        let (owner, key) = (route.owner, parse_key(&route.keys.start)?);
        if !matches!(route.consistency, Consistency::Ledger | Consistency::Hybrid) {
            let message = format!(
                "{key} has the consistency {}, so it is not on the ledger",
                route.consistency
            );
            return Err(ApiError::new(Code::Refused, message)
                .next("keep what you must prove below a ledger or hybrid prefix"));
        }
        for _ in 0..ATTEMPTS {
            let (node, salt) = (self.context.me(), random_id()?);
            let answer =
                request.challenge.map(|challenge| ChallengeAnswer { node, challenge, salt });
            let ledger = match answer {
                Some(answer) => self.ledger_with_nonce(answer.nonce()).await?,
                None => self.fresh_ledger().await?,
            };
            let (header, key) = (ledger.tip().clone(), key.clone());
            let block = self.home().chain.block(header.height).await.map_err(internal)?;
            let certificate = block.and_then(|(_, certificate)| certificate);
            let Some(certificate) = certificate.filter(|_| header.recovery_id().is_none()) else {
                continue;
            };
            let path = tokio::task::spawn_blocking(move || ledger.key_path(owner, key, answer));
            let Some(path) = path.await.map_err(internal)? else { continue };
            path.consistency().ok_or_else(rerouted)?;
            let members = self.home().proven_owner(owner, certificate.epoch).await?;
            let proof = KeyProof { members, header, certificate, path };
            return Ok(ProofFile::Key(Box::new(proof)).encode().into());
        }
        Err(no_block())
    }
}
