//! The requests about flows that need the owner's key or the check of programs.

use super::{ApiService, order_job::missing};
use crate::home::blob_error;
use api::{ApiError, Code, FlowChange, FlowInfo, Totals, defaults};
use objects::Cid;
use protocol::{
    flow::{FlowSpec, StageCode},
    port::Blobs,
};

impl ApiService {
    pub(super) async fn start_flow(
        &self,
        name: String,
        mut spec: FlowSpec,
    ) -> Result<FlowInfo, ApiError> {
        self.flows.check(&name, &spec)?;
        let running = self.flows.spec_of(&name).await?;
        if running.is_none() && !spec.stages.is_empty() {
            self.owner_key()?;
        }
        let status = self.current_status(Totals::default());
        for (stage_name, stage) in &mut spec.stages {
            self.check_stage_files(&stage.code).await?;
            // A flow keeps its verification while owners are away.
            let earlier =
                running.as_ref().and_then(|running| running.stages.get(stage_name)?.verify);
            if earlier.is_some() && stage.verify.is_none_or(|asked| Some(asked) == earlier) {
                stage.verify = earlier;
                continue;
            }
            let chosen = defaults::verification(stage.verify, status.parties, status.distinct);
            let (verification, _) = chosen.map_err(|reason| {
                ApiError::new(Code::Refused, format!("stage {stage_name}: {reason}"))
                    .next("see which nodes are connected with: polity node list")
            })?;
            stage.verify = Some(verification);
        }
        self.flows.start(&name, spec).await
    }

    pub(super) async fn change_flow(
        &self,
        name: String,
        change: FlowChange,
    ) -> Result<(), ApiError> {
        let flow = self.flows.find(&name).await?;
        match &change {
            FlowChange::SetCode { code, .. } | FlowChange::Try { code, .. } => {
                self.check_stage_files(code).await?;
            }
            FlowChange::Rules { rules, .. } => self.require_file(*rules, "the rules").await?,
            _ => {}
        }
        flow.change(change).await
    }

    async fn check_stage_files(&self, code: &StageCode) -> Result<(), ApiError> {
        for cid in code.objects() {
            self.require_file(cid, &format!("a file of {}", code.label)).await?;
        }
        self.check_program(code.program).await
    }

    async fn require_file(&self, cid: Cid, what: &str) -> Result<(), ApiError> {
        let is_here = self.home.store.has(vec![cid]).await.map_err(blob_error)? == [true];
        if is_here { Ok(()) } else { Err(missing(cid, what)) }
    }
}
