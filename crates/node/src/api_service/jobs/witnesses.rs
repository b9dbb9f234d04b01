//! Answers the requests of `polity witness`.

use crate::{api_service::ApiService, rerun::MAX_SOURCES};
use api::{
    ApiError, Code,
    request::list::{DisputeResult, ProveValidators},
};
use bytes::Bytes;
use futures::FutureExt;
use identity::{PublicKey, Signed};
use ledger::DisputeRecord;
use node_core::{
    NodeContext, RoutesTo,
    errors::{internal, refused},
    sources::sources,
    worker::{Executor, RerunPool},
};
use protocol::{Audit, Claim, Dispute, OutcomeDigest, Tx, VERDICT_RULES, Witnesses};
use std::time::Duration;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ProveValidators {}, _| prove_validators(&api.context).boxed());
    routes.on(|api, request: DisputeResult, _| dispute(&api.context, request).boxed());
}

async fn prove_validators(context: &NodeContext) -> Result<Bytes, ApiError> {
    let members = context.home.proven_validators().await?;
    Ok(Witnesses { members, receipts: Vec::new() }.encode().into())
}

async fn dispute(context: &NodeContext, request: DisputeResult) -> Result<(), ApiError> {
    let DisputeResult { tx, task, outcome } = request;
    let home = &context.home;
    home.require_rules(VERDICT_RULES).await?;
    let found = home.chain.find(&tx).await.map_err(internal)?;
    let found = found.as_ref().and_then(|(block, index)| block.txs.get(*index));
    let Some(Tx::Agree(agreements)) = found else {
        return Err(ApiError::new(Code::NotFound, format!("this node has no agreement {tx}"))
            .next("try the node of a validator"));
    };
    let mut dispute = Dispute::of(agreements, task);
    let job = dispute.statement_id();
    let network = home.chain.network();
    dispute.audits.push(Signed::new(Audit { job, task, outcome }, network, &home.key));
    dispute.check_claims(network).map_err(refused)?;
    let me = home.key.public();
    let holders = dispute.claims.iter().map(Claim::node).chain([dispute.order.payload.home]);
    let holders: Vec<_> = holders.collect();
    let from = sources(&home.chain, me, home.streams.peers(), &holders, MAX_SOURCES);
    let limit = Duration::from_millis(home.chain.ledger().params().rerun_limits().wall_ms);
    tokio::time::timeout(limit, confirm(&context.executor, &dispute, outcome, &from))
        .await
        .map_err(|_| refused("the task runs for longer than validators spend on a verdict"))??;
    let tx = Tx::Dispute(Box::new(Signed::new(dispute, network, &home.key)));
    let is_filed = |record: &DisputeRecord| record.outcome().is_some() || record.covers(&me);
    context.submit_until_final(&tx, |ledger| ledger.dispute(&job, task).is_some_and(is_filed)).await
}

/// A wrong finding gets its signer sanctioned, so this node files only what it has computed.
pub(crate) async fn confirm(
    executor: &Executor,
    Dispute { order, addition, task, .. }: &Dispute,
    outcome: OutcomeDigest,
    from: &[PublicKey],
) -> Result<(), ApiError> {
    let message = match executor.rerun(RerunPool::Replicas, order, *addition, *task, from).await {
        Ok(found) if found.digest() == outcome => return Ok(()),
        Ok(_) => format!("this node ran task {task}, and did not get the witnesses' result"),
        Err(reason) => format!("this node could not run task {task}: {reason}"),
    };
    Err(refused(message).next("check the results yourself with: polity verify DIR --rerun"))
}
