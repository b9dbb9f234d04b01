//! Tells which programs are being compiled, so that a waiting user learns why nothing happens.

use super::private_jobs::sees_private;
use crate::api_service::ApiService;
use api::{CompilationInfo, request::list::ListCompilations};
use futures::FutureExt;
use identity::PublicKey;
use node_core::RoutesTo;
use objects::Cid;
use protocol::{Attempt, JobId, TaskIndex, Time};
use std::collections::BTreeMap;
use work::Work;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ListCompilations { job }, call| {
        api.list_compilations(job, sees_private(&call.caller)).map(Ok).boxed()
    });
}

impl ApiService {
    /// A job that is not live waits for no compilation.
    async fn list_compilations(
        &self,
        job: Option<JobId>,
        sees_private: bool,
    ) -> Vec<CompilationInfo> {
        let compilations = self.context.executor.compilations();
        let local = compilations.local().into_iter();
        let local =
            local.map(|(program, permille)| CompilationInfo { program, node: None, permille });
        let Some(job) = job else { return local.collect() };
        let now = self.home().clock.now();
        let (found, _) = self.home().cluster.read_local(|work| program_and_nodes(work, job, now));
        let Some((program, mut nodes)) = found else { return Vec::new() };
        // The order of a private job hides its program. Nodes only report on a public one.
        let program = match self.home().private.get(&job) {
            None => Some(program),
            Some(_) if !sees_private => None,
            Some(_) => self.table(job, program).await.ok().and_then(|table| {
                table.private().and_then(|terms| terms.public.get(&terms.program).copied())
            }),
        };
        let Some(program) = program else { return Vec::new() };
        nodes.retain(|node| !self.home().is_local(node));
        let remote = compilations.remote(&*self.home().streams, &nodes, program).await;
        let remote = remote.into_iter().map(|(node, permille)| CompilationInfo {
            program,
            node: Some(node),
            permille,
        });
        local.filter(|it| it.program == program).chain(remote).collect()
    }
}

/// The program of a live job, and the nodes that owe it an answer.
fn program_and_nodes(work: &Work, job: JobId, now: Time) -> Option<(Cid, Vec<PublicKey>)> {
    let program = work.job(&job)?.order().payload.program;
    Some((program, unanswered_replicas(work, job, now).into_keys().collect()))
}

/// The replicas of a job for which each node owes an answer.
pub(crate) fn unanswered_replicas(
    work: &Work,
    job: JobId,
    now: Time,
) -> BTreeMap<PublicKey, Vec<(JobId, TaskIndex, Attempt)>> {
    let Some(record) = work.job(&job) else { return BTreeMap::new() };
    let mut unanswered = work.unanswered(now);
    unanswered.retain(|_, replicas| {
        replicas.retain(|(id, task, _)| record.statement_id(*task) == *id);
        !replicas.is_empty()
    });
    unanswered
}
