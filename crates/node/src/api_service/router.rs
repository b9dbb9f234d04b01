//! The whole API of a node, as the gateway and the capabilities see it.

use super::{ApiService, maintenance};
use api::{
    ApiError, BackupBytes, Blocks, ChangeEvents, ClusterApi, GrantToken, JobEvents,
    MaintenanceEvents, MaintenanceTask, NodeApi, Received, Reply, StorageApi, Submission,
    request::{AnyAnswer, AnyRequest, Caller, RequestHandler},
};
use futures::FutureExt;
use node_core::{Call, Routes};
use protocol::{
    JobId,
    port::{Answer, Stream},
};
use std::{future::ready, sync::Arc};

/// Passes requests to their handlers, and streams to the [`ApiService`].
pub(crate) struct Router {
    routes: Routes,
    service: Arc<ApiService>,
}

impl Router {
    /// # Errors
    /// If a request has no handler, or several.
    pub(crate) fn new(service: ApiService) -> anyhow::Result<Self> {
        let (service, mut routes) = (Arc::new(service), Routes::default());
        super::routes(&mut routes.to(service.clone()));
        for capability in service.capabilities.iter() {
            capability.clone().routes(&mut routes);
        }
        routes.check()?;
        Ok(Self { routes, service })
    }
}

impl RequestHandler for Router {
    fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        self.routes.answer(request, Call { caller, node: self })
    }
}

impl NodeApi for Router {
    fn submit(&self, submission: Submission) -> Reply<'_, JobEvents> {
        async move {
            let job = self.service.admit_and_log(submission).await?;
            self.service.follow_job(job).await
        }
        .boxed()
    }

    fn events(&self, job: JobId) -> Reply<'_, JobEvents> {
        self.service.follow_job(job).boxed()
    }

    fn changes(&self) -> Reply<'_, ChangeEvents> {
        ready(Ok(self.service.follow_changes())).boxed()
    }

    fn connect_service(&self, service: String, slot: Option<String>) -> Reply<'_, Stream> {
        let (services, slot) = (&self.service.services, slot.unwrap_or_default());
        async move { services.connect(&service, &slot).await }.boxed()
    }

    fn authenticate(&self, token: &GrantToken) -> Result<Caller, ApiError> {
        self.service.caller_of(token)
    }

    fn token_ended(&self, token: GrantToken) -> Answer<'_, ApiError> {
        self.service.token_ended(token).boxed()
    }
}

impl StorageApi for Router {
    fn put(&self, blocks: Blocks) -> Reply<'_, Received> {
        self.service.put_blocks(blocks).boxed()
    }

    fn maintain(&self, task: MaintenanceTask) -> Reply<'_, MaintenanceEvents> {
        ready(Ok(maintenance::start(self.service.maintenance.clone(), task))).boxed()
    }
}

impl ClusterApi for Router {
    fn backup(&self) -> Reply<'_, BackupBytes> {
        self.service.create_backup().boxed()
    }
}
