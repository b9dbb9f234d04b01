//! The whole API of a node, as the gateway and the capabilities see it.

use super::{ApiService, guests::GuestView, jobs::results_archive, storage::maintenance};
use api::{
    ApiError, ArchiveBytes, BackupBytes, Blocks, ChangeEvents, ClusterApi, GrantToken, JobEvents,
    MaintenanceEvents, MaintenanceTask, NodeApi, Received, Reply, StorageApi, Submission,
    request::{AnyAnswer, AnyRequest, Caller, RequestHandler},
};
use cluster::Following;
use futures::{FutureExt, StreamExt};
use node_core::{Call, Routes};
use protocol::{
    JobId,
    port::{Answer, Events, Stream},
};
use std::{future::ready, sync::Arc};

/// Passes requests to their handlers, and streams to the [`ApiService`].
#[derive(Clone)]
pub(crate) struct Router {
    routes: Arc<Routes>,
    pub(super) service: Arc<ApiService>,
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
        Ok(Self { routes: Arc::new(routes), service })
    }

    async fn catch_up(&self) -> Following {
        self.service.home().cluster.catch_up().await
    }
}

/// Makes a cluster worker follow the log for as long as a client listens.
fn while_following<T: 'static>(events: Events<T>, following: Following) -> Events<T> {
    events
        .inspect(move |_| {
            let _kept = &following;
        })
        .boxed()
}

impl RequestHandler for Router {
    fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        // The handlers of these requests look at the caller's grant themselves.
        let is_about_grant = matches!(
            request,
            AnyRequest::GetRights(_) | AnyRequest::GetService(_) | AnyRequest::RevokeGrant(_)
        );
        if caller.acts_as_guest(request.scope()) && !is_about_grant {
            return async move {
                let view = GuestView::of(self, &caller).expect("the caller is a guest");
                let _following = self.catch_up().await;
                view.answer(caller, request).await
            }
            .boxed();
        }
        if !self.routes.is_about_cluster(&request) {
            return self.routes.answer(request, Call { caller, node: self });
        }
        async move {
            let _following = self.catch_up().await;
            self.routes.answer(request, Call { caller, node: self }).await
        }
        .boxed()
    }
}

impl NodeApi for Router {
    fn submit(&self, submission: Submission) -> Reply<'_, JobEvents> {
        async move {
            let following = self.catch_up().await;
            let job = self.service.admit_and_log(submission, None).await?;
            Ok(while_following(self.service.follow_job(job).await?, following))
        }
        .boxed()
    }

    fn events(&self, job: JobId) -> Reply<'_, JobEvents> {
        async move {
            let following = self.catch_up().await;
            Ok(while_following(self.service.follow_job(job).await?, following))
        }
        .boxed()
    }

    fn events_for(&self, caller: Caller, job: JobId) -> Reply<'_, JobEvents> {
        self.service.if_visible(caller, job, self.events(job)).boxed()
    }

    fn results_archive(&self, caller: Caller, job: JobId) -> Reply<'_, ArchiveBytes> {
        async move {
            let _following = self.catch_up().await;
            let opening = results_archive::open(self.service.clone(), job);
            self.service.if_visible(caller, job, opening).await
        }
        .boxed()
    }

    fn changes(&self) -> Reply<'_, ChangeEvents> {
        let following = self.service.home().cluster.follow();
        ready(Ok(while_following(self.service.follow_changes(), following))).boxed()
    }

    fn connect_service(&self, service: String, slot: Option<String>) -> Reply<'_, Stream> {
        let (services, slot) = (&self.service.services, slot.unwrap_or_default());
        async move { services.connect(&service, &slot).await }.boxed()
    }

    fn connect_licensed(
        &self,
        licence: protocol::fleet::Grant,
        service: String,
        slot: Option<String>,
    ) -> Reply<'_, Stream> {
        self.service.services.connect_licensed(licence, service, slot).boxed()
    }

    fn authenticate(&self, token: &GrantToken) -> Result<Caller, ApiError> {
        self.service.caller_of(token)
    }

    fn for_guest(&self, caller: &Caller) -> Option<Arc<dyn NodeApi>> {
        Some(Arc::new(GuestView::of(self, caller)?))
    }

    fn token_ended(&self, token: GrantToken) -> Answer<'_, ApiError> {
        self.service.token_ended(token).boxed()
    }
}

impl StorageApi for Router {
    fn put(&self, blocks: Blocks) -> Reply<'_, Received> {
        self.service.put_blocks(blocks).boxed()
    }

    fn put_private(&self, upload: String, blocks: Blocks) -> Reply<'_, ()> {
        self.service.put_private(upload, blocks).boxed()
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
