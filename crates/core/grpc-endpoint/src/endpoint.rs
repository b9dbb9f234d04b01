//! Routes a call to its service, and ends it with its deadline or its grant.

use crate::{
    DESCRIPTORS, Rest,
    deadline::Deadline,
    error::{refusal, status, unknown_method, with_stable_code},
    pb::{files_server, jobs_server, keys_server, names_server, node_server},
    session::Session,
    transfer::{Ending, request_body, response_body},
};
use api::{
    ApiError, Code, path,
    request::{
        Scope,
        list::{OrderJob, SetKey},
    },
};
use bytes::Bytes;
use hyper::{Request, Response, body::Body as HttpBody};
use std::{convert::Infallible, fmt::Display, sync::Arc, time::Duration};
use tokio::sync::Semaphore;
use tonic::{
    Status,
    body::Body,
    codegen::{BoxFuture, Service},
};
use tonic_health::{ServingStatus, pb::health_server};
use tonic_reflection::pb::{v1, v1alpha};

const SERVICES: [&str; 5] = [
    files_server::SERVICE_NAME,
    jobs_server::SERVICE_NAME,
    keys_server::SERVICE_NAME,
    names_server::SERVICE_NAME,
    node_server::SERVICE_NAME,
];
const HEALTH: &str = health_server::SERVICE_NAME;
const REFLECTION: &str = v1::server_reflection_server::SERVICE_NAME;
const OLDER_REFLECTION: &str = v1alpha::server_reflection_server::SERVICE_NAME;

/// Calls without a token that are under way at the same time.
const MAX_PUBLIC_CALLS: usize = 256;
/// Their messages hold only the name of a service, a file or a symbol.
const PUBLIC_MESSAGE_BYTES: usize = 4 << 10;
/// A file of 16 MiB, and the other bytes of its message.
const UPLOAD_MESSAGE_BYTES: usize = (16 << 20) + (1 << 10);

type Answering = BoxFuture<Response<Body>, Infallible>;
type Handler = Box<dyn Fn(Request<Body>) -> Answering + Send + Sync>;

#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// How long a client may be silent before it has sent its whole request.
    pub silence: Duration,
    /// How long a client may read nothing of an answer.
    pub unread: Duration,
}

/// The gRPC services of one listener.
pub struct Endpoint {
    timeouts: Timeouts,
    /// Health and reflection, by the name of the service.
    public: [(&'static str, Handler); 3],
    public_calls: Arc<Semaphore>,
}

/// Whether a call with this path needs no token. Like the OpenAPI document, health and reflection
/// tell nothing about the node's data.
pub fn is_public(path: &str) -> bool {
    [HEALTH, REFLECTION, OLDER_REFLECTION].contains(&service_of(path))
}

impl Endpoint {
    pub async fn new(timeouts: Timeouts) -> Self {
        // A node opens its API last and closes it first, so its services serve while it answers.
        let (reporter, health) = tonic_health::server::health_reporter();
        for service in SERVICES {
            reporter.set_service_status(service, ServingStatus::Serving).await;
        }
        let reflection = || {
            tonic_reflection::server::Builder::configure()
                .register_encoded_file_descriptor_set(DESCRIPTORS)
                .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
                .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
                .register_encoded_file_descriptor_set(v1alpha::FILE_DESCRIPTOR_SET)
        };
        let current = reflection().build_v1().expect("the build has checked the descriptors");
        let older = reflection().build_v1alpha().expect("the build has checked the descriptors");
        let public = [
            (HEALTH, handler(health.max_decoding_message_size(PUBLIC_MESSAGE_BYTES))),
            (REFLECTION, handler(current.max_decoding_message_size(PUBLIC_MESSAGE_BYTES))),
            (OLDER_REFLECTION, handler(older.max_decoding_message_size(PUBLIC_MESSAGE_BYTES))),
        ];
        Self { timeouts, public, public_calls: Arc::new(Semaphore::new(MAX_PUBLIC_CALLS)) }
    }

    /// Answers a call. `admitted` is the gateway's decision about it: the way to the REST API,
    /// `None` for a call that [`is_public`], or the reason for its refusal.
    pub async fn answer<B>(
        &self,
        request: Request<B>,
        admitted: Result<Option<Arc<dyn Rest>>, ApiError>,
    ) -> Response<Body>
    where
        B: HttpBody<Data = Bytes, Error: Display> + Send + Unpin + 'static,
    {
        let request = request.map(|body| request_body(body, self.timeouts.silence));
        let answered = match admitted {
            Ok(rest) => self.answer_admitted(request, rest).await,
            Err(error) => Err(refusal(error)),
        };
        answered.unwrap_or_else(Status::into_http)
    }

    async fn answer_admitted(
        &self,
        request: Request<Body>,
        rest: Option<Arc<dyn Rest>>,
    ) -> Result<Response<Body>, Status> {
        let deadline = Deadline::of(request.headers()).map_err(status)?;
        let ((answering, message_bytes), permit) = match &rest {
            Some(rest) => (route(rest.clone(), request).map_err(status)?, None),
            None => {
                let permit = self.public_calls.clone().try_acquire_owned().map_err(|_| {
                    let message = "too many calls of health and reflection are under way";
                    status(ApiError::new(Code::Busy, message).next("try again later"))
                })?;
                (self.route_public(request).map_err(status)?, Some(permit))
            }
        };
        let ending = Ending { deadline, rest, _permit: permit };
        let Ok(mut response) = tokio::select! {
            biased;
            reason = ending.grant_ended() => return Err(reason),
            reason = deadline.exceeded() => return Err(reason),
            response = answering => response,
        };
        let Some(failure) = Status::from_header_map(response.headers()) else {
            return Ok(response.map(|body| response_body(body, ending, self.timeouts.unread)));
        };
        with_stable_code(failure, message_bytes).add_header(response.headers_mut())?;
        Ok(response)
    }

    fn route_public(&self, request: Request<Body>) -> Result<(Answering, usize), ApiError> {
        let found = self.public.iter().find(|(name, _)| *name == service_of(request.uri().path()));
        let (_, handler) = found.ok_or_else(unknown_method)?;
        Ok((handler(request), PUBLIC_MESSAGE_BYTES))
    }
}

/// Starts a call, and gives the maximum size of its messages. The REST API checks the caller's
/// rights only after a message is decoded, so a caller who will be refused must not send a large
/// one.
fn route(rest: Arc<dyn Rest>, request: Request<Body>) -> Result<(Answering, usize), ApiError> {
    let service = service_of(request.uri().path()).to_owned();
    let caller = rest.caller();
    let may_upload = caller.guest().is_some() || caller.check(Scope::Command).is_ok();
    let limit = match service.as_str() {
        jobs_server::SERVICE_NAME if caller.check_request::<OrderJob>().is_ok() => {
            path::ORDER_BYTES
        }
        files_server::SERVICE_NAME if may_upload => UPLOAD_MESSAGE_BYTES,
        keys_server::SERVICE_NAME if caller.check_request::<SetKey>().is_ok() => path::ORDER_BYTES,
        _ => path::REQUEST_BYTES,
    };
    let session = Session { rest, message_bytes: limit };
    let answering = match service.as_str() {
        files_server::SERVICE_NAME => {
            files_server::FilesServer::new(session).max_decoding_message_size(limit).call(request)
        }
        jobs_server::SERVICE_NAME => {
            jobs_server::JobsServer::new(session).max_decoding_message_size(limit).call(request)
        }
        keys_server::SERVICE_NAME => {
            keys_server::KeysServer::new(session).max_decoding_message_size(limit).call(request)
        }
        names_server::SERVICE_NAME => {
            names_server::NamesServer::new(session).max_decoding_message_size(limit).call(request)
        }
        node_server::SERVICE_NAME => {
            node_server::NodeServer::new(session).max_decoding_message_size(limit).call(request)
        }
        _ => return Err(unknown_method()),
    };
    Ok((answering, limit))
}

/// The service in a path such as `/polity.v1.Jobs/GetJob`.
fn service_of(path: &str) -> &str {
    path.split('/').nth(1).unwrap_or_default()
}

/// Hides the type of a generated server, which is always ready for a call.
fn handler<S>(server: S) -> Handler
where
    S: Service<Request<Body>, Future = Answering> + Clone + Send + Sync + 'static,
{
    Box::new(move |request| server.clone().call(request))
}
