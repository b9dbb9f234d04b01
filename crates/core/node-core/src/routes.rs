//! Routes each request of the API to its handler.

use anyhow::ensure;
use api::{
    ApiError, NodeApi, Reply,
    path::{CLUSTER_PATH, FLOWS_PATH, JOBS_PATH, NODES_PATH, SERVICES_PATH},
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestVisitor, unsupported, visit_requests,
    },
};
use futures::FutureExt;
use std::{collections::HashMap, future::ready, sync::Arc};

/// Handlers below these paths may use the local copy of the cluster's state. A cluster worker
/// updates it for them; for other handlers only a proposal or a linearizable read does that.
const CLUSTER_PATHS: [&str; 5] = [CLUSTER_PATH, FLOWS_PATH, JOBS_PATH, NODES_PATH, SERVICES_PATH];

/// The context of a request.
#[derive(Clone)]
pub struct Call<'a> {
    /// The caller has the right that `api::request::list` requires for this request.
    pub caller: Caller,
    /// The whole API. Requests to it have all rights of the node's owner.
    pub node: &'a dyn NodeApi,
}

/// The handlers of a node, by the names of their requests.
#[derive(Default)]
pub struct Routes {
    handlers: HashMap<&'static str, Box<dyn Handler>>,
    registered_twice: Vec<&'static str>,
}

/// Registers handlers that get a reference to `S`.
pub struct RoutesTo<'r, S> {
    routes: &'r mut Routes,
    state: Arc<S>,
}

type AsyncFn<S, R> = for<'a> fn(&'a S, R, Call<'a>) -> Reply<'a, <R as Request>::Answer>;
type SyncFn<S, R> = fn(&S, R, Call<'_>) -> Result<<R as Request>::Answer, ApiError>;

impl Routes {
    pub fn to<S>(&mut self, state: Arc<S>) -> RoutesTo<'_, S> {
        RoutesTo { routes: self, state }
    }

    /// # Errors
    /// If a request of `api::request::list` has no handler, or several.
    pub fn check(&self) -> anyhow::Result<()> {
        let twice = &self.registered_twice;
        ensure!(twice.is_empty(), "these requests have several handlers: {}", twice.join(", "));
        let mut missing = RequestNames(Vec::new());
        visit_requests(&mut missing);
        missing.0.retain(|name| !self.handlers.contains_key(name));
        ensure!(missing.0.is_empty(), "these requests have no handler: {}", missing.0.join(", "));
        Ok(())
    }

    /// Whether a cluster worker must follow the log while it answers this request.
    pub fn is_about_cluster(&self, request: &AnyRequest) -> bool {
        self.handlers
            .get(request.name())
            .is_some_and(|handler| CLUSTER_PATHS.contains(&handler.base_path()))
    }

    pub fn answer<'a>(&'a self, request: AnyRequest, call: Call<'a>) -> Reply<'a, AnyAnswer> {
        match self.handlers.get(request.name()) {
            Some(handler) => handler.answer(request, call),
            None => unsupported(),
        }
    }

    fn insert(&mut self, name: &'static str, handler: Box<dyn Handler>) {
        if self.handlers.insert(name, handler).is_some() {
            self.registered_twice.push(name);
        }
    }
}

impl<S: Send + Sync + 'static> RoutesTo<'_, S> {
    /// Registers the handler for requests of the type `R`.
    pub fn on<R: Request>(&mut self, handler: AsyncFn<S, R>) {
        self.insert(Function::Async(handler));
    }

    /// Like [`Self::on`], for a synchronous handler.
    pub fn on_sync<R: Request>(&mut self, handler: SyncFn<S, R>) {
        self.insert(Function::Sync(handler));
    }

    fn insert<R: Request>(&mut self, function: Function<S, R>) {
        self.routes.insert(R::NAME, Box::new((self.state.clone(), function)));
    }
}

enum Function<S, R: Request> {
    Async(AsyncFn<S, R>),
    Sync(SyncFn<S, R>),
}

/// Erases the types of a function's state and request.
trait Handler: Send + Sync {
    fn base_path(&self) -> &'static str;

    fn answer<'a>(&'a self, request: AnyRequest, call: Call<'a>) -> Reply<'a, AnyAnswer>;
}

impl<S: Send + Sync, R: Request> Handler for (Arc<S>, Function<S, R>) {
    fn base_path(&self) -> &'static str {
        R::PATH[0]
    }

    fn answer<'a>(&'a self, request: AnyRequest, call: Call<'a>) -> Reply<'a, AnyAnswer> {
        let (state, function) = self;
        let request = R::from_any(request).expect("a handler is stored under its request's name");
        R::reply(match function {
            Function::Async(function) => function(state, request, call),
            Function::Sync(function) => ready(function(state, request, call)).boxed(),
        })
    }
}

struct RequestNames(Vec<&'static str>);

impl RequestVisitor for RequestNames {
    fn visit<R: Request>(&mut self) {
        self.0.push(R::NAME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{
        ClusterApi, Code, StorageApi,
        request::{
            RequestHandler, call,
            list::{CheckName, GetHead, GetMetrics},
        },
    };

    struct Node(Routes);

    impl RequestHandler for Node {
        fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
            self.0.answer(request, Call { caller, node: self })
        }
    }

    impl StorageApi for Node {}
    impl ClusterApi for Node {}
    impl NodeApi for Node {}

    /// Gives every request but one a handler.
    struct AllBut(&'static str, Routes);

    impl RequestVisitor for AllBut {
        fn visit<R: Request>(&mut self) {
            if R::NAME != self.0 {
                self.1.to(Arc::new(())).on::<R>(|_, _, _| unsupported());
            }
        }
    }

    #[tokio::test]
    async fn a_handler_gets_its_state_its_request_and_the_whole_api() {
        let mut routes = Routes::default();
        routes.to(Arc::new(7)).on_sync(|number, GetMetrics {}, _| Ok(number.to_string()));
        routes.to(Arc::new("/")).on(|separator, CheckName { name }, call| {
            async move { Ok(name + separator + &call.node.metrics().await?) }.boxed()
        });
        let node = Node(routes);
        assert_eq!(call(&node, CheckName { name: "fit".into() }).await.unwrap(), "fit/7");
        assert_eq!(call(&node, GetHead {}).await.unwrap_err().code, Code::Unsupported);
    }

    #[test]
    fn every_request_needs_exactly_one_handler() {
        let mut all = AllBut(GetHead::NAME, Routes::default());
        visit_requests(&mut all);
        let mut routes = all.1;
        let error = |routes: &Routes| routes.check().unwrap_err().to_string();
        assert_eq!(error(&routes), "these requests have no handler: GetHead");
        routes.to(Arc::new(())).on(|_, GetHead {}, _| unsupported());
        routes.check().unwrap();
        routes.to(Arc::new(())).on(|_, GetHead {}, _| unsupported());
        assert_eq!(error(&routes), "these requests have several handlers: GetHead");
    }
}
