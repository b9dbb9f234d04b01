//! Adds tasks to standing orders, and closes them.

use crate::api_service::ApiService;
use api::{
    AddedTasks, ApiError, Code,
    request::list::{AddTasks, CloseJob},
    table_of_added,
};
use futures::FutureExt;
use node_core::{
    RoutesTo,
    errors::{unavailable, unknown_job},
    home::{Files, table_block},
};
use protocol::JobId;
use work::{Input, Work};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, request: AddTasks, _| api.add_tasks(request).boxed());
    routes.on(|api, CloseJob { job }, _| api.close_job(job).boxed());
}

impl ApiService {
    async fn add_tasks(&self, request: AddTasks) -> Result<AddedTasks, ApiError> {
        let sizes = self.input_sizes(&request.inputs, &request.tasks).await?;
        let build = |first| {
            let table = table_of_added(&request, first, |cid| sizes[cid])?;
            let block = table_block(&table)?;
            Ok((table, block))
        };
        self.home().add_tasks(request.job, request.first, Files::Unchecked, build).await
    }

    async fn close_job(&self, job: JobId) -> Result<(), ApiError> {
        let find = move |work: &Work| {
            let accepts = work.job(&job).map(|record| record.order().payload.kind.accepts_tasks());
            (accepts, work.knows(&job))
        };
        match self.home().cluster.read(find).await.map_err(unavailable)? {
            (Some(true), _) => {
                let input = Input::Close { job };
                self.home().submit_input_with_timeout(input).await.map_err(unavailable)
            }
            (Some(false), _) => {
                let message = format!("{job} is not a standing order; it ends by itself");
                Err(ApiError::new(Code::Refused, message)
                    .next("end it early with: polity job cancel"))
            }
            // It has ended, also if the answer to an earlier request was lost.
            (None, true) => Ok(()),
            (None, false) => Err(unknown_job(&job)),
        }
    }
}
