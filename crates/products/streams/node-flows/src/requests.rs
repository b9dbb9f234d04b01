//! The requests about flows.

use crate::Flows;
use api::{
    ApiError, Code, FlowChange, FlowInfo, NodeApi, defaults,
    request::list::{
        AppendLines, ChangeFlow, CompareTrial, GetFlow, ListFlowOrders, ListFlows, ReadStream,
        RemoveFlow, StartFlow, TraceLine,
    },
};
use futures::FutureExt;
use node_core::{
    RoutesTo,
    errors::{blob_error, missing},
};
use objects::Cid;
use protocol::{
    flow::{FlowSpec, StageCode},
    port::Blobs,
};

pub(crate) fn routes(routes: &mut RoutesTo<'_, Flows>) {
    routes.on(|flows, StartFlow { flow, spec }, call| {
        flows.start_flow(flow, *spec, call.node).boxed()
    });
    routes.on(|flows, ListFlows {}, _| flows.list().boxed());
    routes.on(|flows, GetFlow { flow }, _| {
        async move { flows.find(&flow).await?.describe() }.boxed()
    });
    routes.on(|flows, ChangeFlow { flow, change }, _| flows.change_flow(flow, change).boxed());
    routes.on(|flows, RemoveFlow { flow }, _| {
        async move { flows.find(&flow).await?.remove().await }.boxed()
    });
    routes.on(|flows, request: AppendLines, _| {
        async { flows.find(&request.flow).await?.append_lines(request).await }.boxed()
    });
    routes.on(|flows, request: ReadStream, _| {
        async { flows.find(&request.flow).await?.read_page(request).await }.boxed()
    });
    routes.on(|flows, request: TraceLine, _| {
        async { flows.find(&request.flow).await?.trace(request).await }.boxed()
    });
    routes.on(|flows, CompareTrial { flow, stage }, _| {
        async move { flows.find(&flow).await?.compare_trial(&stage).await }.boxed()
    });
    routes.on(|flows, ListFlowOrders { flow }, _| {
        async move { flows.find(&flow).await?.orders() }.boxed()
    });
}

impl Flows {
    async fn start_flow(
        &self,
        name: String,
        mut spec: FlowSpec,
        node: &dyn NodeApi,
    ) -> Result<FlowInfo, ApiError> {
        self.check(&name, &spec)?;
        self.stop_revoked().await?;
        let running = self.spec_of(&name).await?;
        if running.is_none() && !spec.stages.is_empty() {
            self.context.owner_key()?;
        }
        let strictest = spec.stages.values().filter_map(|stage| stage.verify).max_by_key(|it| it.k);
        self.context.survey_for(strictest).await;
        let status = node.status().await?;
        for (stage_name, stage) in &mut spec.stages {
            self.check_stage_files(&stage.code).await?;
            // A running stage keeps its verification, even if too few owners are connected now.
            let earlier =
                running.as_ref().and_then(|running| running.stages.get(stage_name)?.verify);
            if earlier.is_some() && stage.verify.is_none_or(|asked| Some(asked) == earlier) {
                stage.verify = earlier;
                continue;
            }
            let chosen =
                defaults::verification(stage.verify, status.parties_for_jobs(), status.distinct);
            let (verification, _) = chosen.map_err(|reason| {
                ApiError::new(Code::Refused, format!("stage {stage_name}: {reason}"))
                    .next("see which nodes are connected with: polity node list")
            })?;
            stage.verify = Some(verification);
        }
        self.start(&name, spec).await
    }

    async fn change_flow(&self, name: String, change: FlowChange) -> Result<(), ApiError> {
        let flow = self.find(&name).await?;
        match &change {
            FlowChange::SetCode { code, .. } | FlowChange::Try { code, .. } => {
                self.check_stage_files(code).await?;
            }
            FlowChange::Rules { rules, .. } => self.require_file(*rules, "the rules").await?,
            FlowChange::Resume {} => self.stop_revoked().await?,
            _ => {}
        }
        flow.change(change).await
    }

    async fn check_stage_files(&self, code: &StageCode) -> Result<(), ApiError> {
        for cid in code.objects() {
            self.require_file(cid, &format!("a file of {}", code.label)).await?;
        }
        self.context.check_program(code.program).await
    }

    async fn require_file(&self, cid: Cid, what: &str) -> Result<(), ApiError> {
        let is_here = self.home().store.has(vec![cid]).await.map_err(blob_error)? == [true];
        if is_here { Ok(()) } else { Err(missing(cid, what)) }
    }
}
