//! The DeCube API, beside `/v1`. Each route translates to requests of the list.

mod catalog;
mod consensus;
mod gossip;
mod storage;

use crate::{
    body::read_whole,
    error_response::ErrorResponse,
    handlers::{ApiState, HandlerResult, malformed},
};
use api::{
    ApiError, Code, EntryInfo, path,
    request::{Caller, Format, Json, Request, Scope, call_as, list::GetName, read_json},
};
use axum::{
    RequestExt,
    extract::{self, FromRequest, Path, Query},
    handler::Handler,
    http::{Method, StatusCode, header},
    response::IntoResponse,
    routing::{MethodFilter, MethodRouter, on},
};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Serialize, de::DeserializeOwned};

type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// What a request or an answer carries.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    Nothing,
    Bytes,
    Json(SchemaOf),
    /// The fields of this type are the parameters of the query.
    Query(SchemaOf),
}

fn json<T: JsonSchema>() -> Content {
    Content::Json(SchemaGenerator::subschema_for::<T>)
}

/// A route with its description.
pub(crate) struct Route {
    pub(crate) method: Method,
    /// A parameter with a star can have slashes.
    pub(crate) path: &'static str,
    pub(crate) id: &'static str,
    pub(crate) about: &'static str,
    pub(crate) request: Content,
    pub(crate) answer: Content,
    pub(crate) handler: MethodRouter<ApiState>,
}

/// What the description of the API says about a route.
struct Operation {
    id: &'static str,
    about: &'static str,
    request: Content,
    answer: Content,
}

fn route<T: 'static>(
    method: Method,
    path: &'static str,
    operation: Operation,
    handler: impl Handler<T, ApiState>,
) -> Route {
    let Operation { id, about, request, answer } = operation;
    let filter = MethodFilter::try_from(method.clone()).expect("the routes have usual methods");
    Route { method, path, id, about, request, answer, handler: on(filter, handler) }
}

pub(crate) fn routes() -> Vec<Route> {
    let parts = [catalog::routes(), gossip::routes(), consensus::routes(), storage::routes()];
    parts.into_iter().flatten().collect()
}

/// A request, with its caller and the node. Its parts are read with errors in the API's form.
struct Call {
    node: Node,
    request: extract::Request,
}

/// The node, as one caller may use it.
#[derive(Clone)]
struct Node {
    state: ApiState,
    caller: Caller,
}

impl FromRequest<ApiState> for Call {
    type Rejection = ErrorResponse;

    async fn from_request(
        request: extract::Request,
        state: &ApiState,
    ) -> Result<Self, ErrorResponse> {
        let caller = request.extensions().get::<Caller>().cloned();
        let caller =
            caller.ok_or_else(|| ApiError::new(Code::Unauthorized, "the token is missing"))?;
        caller.check(Scope::Read)?;
        Ok(Self { node: Node { state: state.clone(), caller }, request })
    }
}

impl Call {
    async fn path<T: DeserializeOwned + Send + 'static>(&mut self) -> Result<T, ApiError> {
        let values = self.request.extract_parts::<Path<T>>().await;
        values.map(|Path(values)| values).map_err(|rejection| malformed(rejection.body_text()))
    }

    fn query<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let values = Query::try_from_uri(self.request.uri());
        values.map(|Query(values)| values).map_err(|rejection| malformed(rejection.body_text()))
    }

    async fn body<T: DeserializeOwned>(
        self,
        limit_bytes: usize,
    ) -> Result<(Node, T), ErrorResponse> {
        // A caller without the right must not make the node read a large body.
        self.node.caller.check(Scope::Command)?;
        let bytes = read_whole(self.request, limit_bytes, self.node.state.idle_timeout).await?;
        if !bytes.trim_ascii_start().starts_with(b"{") {
            return Err(malformed("the body is not a JSON object").into());
        }
        Ok((self.node, read_json(&bytes)?))
    }
}

impl Node {
    async fn ask<R: Request>(&self, request: R) -> Result<R::Answer, ApiError> {
        call_as(&*self.state.api, self.caller.clone(), request).await
    }

    async fn entry(&self, name: &str) -> Result<EntryInfo, ApiError> {
        Ok(self.ask(GetName { name: name.into(), with_path: false }).await?.entry)
    }

    async fn entry_if_any(&self, name: &str) -> Result<Option<EntryInfo>, ApiError> {
        match self.entry(name).await {
            Err(error) if error.code == Code::NotFound => Ok(None),
            found => found.map(Some),
        }
    }
}

fn answer<T: Serialize + DeserializeOwned>(value: &T) -> HandlerResult {
    Ok((StatusCode::OK, [(header::CONTENT_TYPE, path::JSON)], Json::encode(value)?).into_response())
}
