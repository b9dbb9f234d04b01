//! Builds evidence files from disputes and accusations on the chain.

use crate::api_service::ApiService;
use api::{ApiError, Code, evidence_id, request::list::GetEvidence};
use bytes::Bytes;
use futures::FutureExt;
use identity::{Digest, PublicKey};
use ledger::{DisputeRecord, DisputeStatus};
use node_core::{
    RoutesTo,
    errors::{internal, members_not_proven},
};
use protocol::{Decided, Dispute, Evidence, Proof, TaskTable, Tx, dispute_id};
use std::collections::BTreeSet;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, GetEvidence { id }, _| api.build_evidence(id).boxed());
}

impl ApiService {
    /// Builds the evidence file with this id.
    async fn build_evidence(&self, id: Digest) -> Result<Bytes, ApiError> {
        let ledger = self.home().chain.ledger();
        let disputed = ledger.disputes().find(|record| dispute_id(&record.job, record.task) == id);
        let (proof, named) = match disputed {
            Some(record) => self.verdict(record).await?,
            None if ledger.findings().iter().any(|found| evidence_id(found) == Some(id)) => {
                self.contradiction(id).await?
            }
            None => return Err(unknown(id)),
        };
        let chain = &self.home().chain;
        let members = chain.member_proofs(&named, &[], None).await.map_err(internal)?;
        let members = members.ok_or_else(members_not_proven)?;
        let epoch = ledger.epoch().max(members.epoch());
        let evidence = Evidence {
            genesis: chain.genesis().clone(),
            proof,
            hand_overs: chain.hand_overs(epoch).await.map_err(internal)?,
            key_changes: ledger.key_proofs(members.inviters()),
            vouchers: members.vouchers,
            membership: members.membership,
        };
        evidence.verify(Some(self.home().chain.network())).map_err(internal)?;
        Ok(evidence.encode().into())
    }

    /// The proof of a verdict, and the nodes that it names.
    async fn verdict(
        &self,
        record: &DisputeRecord,
    ) -> Result<(Proof, BTreeSet<PublicKey>), ApiError> {
        let DisputeStatus::Decided { height, .. } = record.status else {
            let message = format!("the validators did not decide about task {}", record.task);
            return Err(ApiError::new(Code::NotFinished, message)
                .next("see its state with: polity ledger disputes"));
        };
        let chain = &self.home().chain;
        let epoch = chain.epoch_of(height);
        let disputes = chain.filings(record).await.map_err(internal)?;
        let verdicts =
            chain.verdicts_on(std::slice::from_ref(record), true).await.map_err(internal)?;
        let first = disputes.first().ok_or_else(|| self.pruned("the block of this dispute"))?;
        let table = self.table_of(&first.payload).await?;
        let claims = disputes.iter().flat_map(|dispute| &dispute.payload.claims);
        let audits = disputes.iter().flat_map(|dispute| &dispute.payload.audits);
        let nodes = claims.map(protocol::Claim::node).chain(audits.map(|audit| audit.by));
        // A validator that ruled differently is named too.
        let nodes = nodes.chain(verdicts.iter().map(|verdict| verdict.by)).collect();
        Ok((Proof::Verdict(Box::new(Decided { table, disputes, verdicts, epoch })), nodes))
    }

    async fn table_of(&self, dispute: &Dispute) -> Result<TaskTable, ApiError> {
        let table = dispute.addition.map_or(dispute.order.payload.table, |added| added.table);
        let bytes = self.fetch_block(table).await?;
        TaskTable::decode(&bytes).map_err(internal)
    }

    /// The proof of a contradiction, from the transaction with the accusation.
    async fn contradiction(&self, tx: Digest) -> Result<(Proof, BTreeSet<PublicKey>), ApiError> {
        let found = self.home().chain.find(&tx).await.map_err(internal)?;
        let (block, index) = found.ok_or_else(|| self.pruned("the block of this accusation"))?;
        let tx = block.txs.get(index).cloned();
        let Some(Tx::Accuse(accusation)) = tx else { return Err(internal("it accuses nobody")) };
        let named = BTreeSet::from([accusation.payload.against]);
        Ok((Proof::Contradiction(Box::new(accusation.payload.contradiction)), named))
    }
}

fn unknown(id: Digest) -> ApiError {
    ApiError::new(Code::NotFound, format!("the ledger holds no evidence named {id}"))
        .next("list the evidence with: polity ledger evidence")
}
