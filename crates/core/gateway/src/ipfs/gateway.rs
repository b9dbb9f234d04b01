//! Runs the IPFS gateway: listens, and routes each request to the module for its format.

use super::{
    Config,
    accept::{Format, RAW},
    car,
    cors::CrossOrigin,
    disposition::disposition,
    file::{self, Content},
    head::{CACHE_FOREVER, ResponseHead},
    http_error::HttpError,
    plain,
    prefetch::BlockSource,
    request::ContentRequest,
    resolve::{ResolvedPath, resolve},
};
use crate::{
    Error,
    auth::{LOOPBACK_HOSTS, host_is_one_of},
    server::{ConnectionLimits, ServerHandle, listen},
};
use api::NodeApi;
use axum::{
    Router,
    body::Bytes,
    extract::{Request, State},
    http::{HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use objects::{LinkCid, Node, Resolved};
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

#[derive(Clone)]
struct IpfsGateway {
    source: BlockSource,
    answers: Arc<Semaphore>,
    response_timeout: Duration,
    car_blocks: u64,
    /// Accepted host names; `None` accepts any.
    hosts: Option<Arc<[String]>>,
    cross_origin: CrossOrigin,
}

/// Serves the content that `api` can read to any client, until `stop` is sent or dropped. Returns
/// `None` if the configuration names no address.
///
/// # Errors
/// [`Error::Listen`], which says what the operator can do.
pub async fn serve(
    config: &Config,
    api: Arc<dyn NodeApi>,
    stop: oneshot::Receiver<()>,
) -> Result<Option<ServerHandle>, Error> {
    let Some(addr) = config.addr else { return Ok(None) };
    let hosts: Option<Arc<[String]>> = addr.ip().is_loopback().then(|| {
        let loopback = LOOPBACK_HOSTS.into_iter().map(String::from);
        loopback.chain(config.hosts.iter().cloned()).collect()
    });
    let gateway = IpfsGateway {
        source: BlockSource { api, limit: Duration::from_millis(config.block_ms) },
        answers: Arc::new(Semaphore::new(config.answers)),
        response_timeout: Duration::from_millis(config.begin_ms),
        car_blocks: config.car_blocks,
        cross_origin: CrossOrigin::new(&config.origins, hosts.clone()),
        hosts,
    };
    let connection_limits = ConnectionLimits {
        connections: config.connections,
        head_timeout: Duration::from_millis(config.head_ms),
        write_timeout: Duration::from_millis(config.silence_ms),
    };
    let router = Router::new().fallback(handle).with_state(gateway);
    listen(addr, router, connection_limits, stop).await.map(Some)
}

async fn handle(State(gateway): State<IpfsGateway>, request: Request) -> Response {
    if gateway.hosts.as_ref().is_some_and(|hosts| !host_is_one_of(request.headers(), hosts)) {
        let message = "this gateway does not answer to that name; its owner can name it in `hosts`";
        return HttpError::new(StatusCode::FORBIDDEN, message).into_response();
    }
    let headers = request.headers().clone();
    let mut response = gateway.answer(request).await;
    gateway.cross_origin.add_headers(&headers, &mut response);
    response
}

/// The methods that the gateway answers.
const METHODS: &str = "GET, HEAD, OPTIONS";

impl IpfsGateway {
    async fn answer(&self, request: Request) -> Response {
        let head = match *request.method() {
            Method::GET => false,
            Method::HEAD => true,
            Method::OPTIONS => {
                return (StatusCode::NO_CONTENT, [(header::ALLOW, METHODS)]).into_response();
            }
            _ => {
                let message = "content can be read, not changed";
                let error = HttpError::new(StatusCode::METHOD_NOT_ALLOWED, message);
                return ([(header::ALLOW, METHODS)], error).into_response();
            }
        };
        match ContentRequest::read(request.uri(), request.headers(), head) {
            Ok(request) => self.respond(request).await.unwrap_or_else(HttpError::into_response),
            Err(error) => error.into_response(),
        }
    }

    async fn respond(&self, request: ContentRequest) -> Result<Response, HttpError> {
        let permit = self.answers.clone().try_acquire_owned().map_err(|_| {
            HttpError::new(StatusCode::TOO_MANY_REQUESTS, "too many answers are under way")
        })?;
        let response =
            tokio::time::timeout(self.response_timeout, self.respond_to(&request, permit)).await;
        let mut response = response.unwrap_or_else(|_| {
            Err(HttpError::timeout("the requested content did not arrive in time"))
        })?;
        let location = request.location.as_deref().map(HeaderValue::from_str);
        if let Some(Ok(location)) = location {
            response.headers_mut().insert(header::CONTENT_LOCATION, location);
        }
        Ok(response)
    }

    async fn respond_to(
        &self,
        request: &ContentRequest,
        permit: OwnedSemaphorePermit,
    ) -> Result<Response, HttpError> {
        let root = &request.root;
        if request.cached && !self.is_local(root).await? {
            let message = format!("{root} is not here, and nothing may be fetched");
            return Err(HttpError::new(StatusCode::PRECONDITION_FAILED, message));
        }
        // A single block is not parsed: it may have any codec, and may be malformed.
        if request.format == Format::Raw && request.segments.is_empty() {
            let bytes = self.block(root).await?;
            return Ok(self.raw(request, vec![root.clone()], bytes, permit));
        }
        let resolved = if request.format == Format::Car && request.segments.is_empty() {
            self.root_block(root).await?
        } else {
            resolve(&self.source, root.clone(), request.segments.clone()).await?
        };
        match request.format {
            Format::Plain => plain::respond(request, resolved, &self.source, permit).await,
            Format::DagCbor | Format::Cbor | Format::Json => {
                let (cid, name) = (resolved.cid().clone(), request.format.name());
                let response = plain::respond(request, resolved, &self.source, permit).await?;
                // Content is sent as it is, or not at all.
                let media_type = response.headers().get(header::CONTENT_TYPE);
                let (status, wanted) = (response.status(), request.format.media_type());
                let is_other = media_type.map(HeaderValue::as_bytes) != wanted.map(str::as_bytes);
                if is_other && (status.is_success() || status == StatusCode::MOVED_PERMANENTLY) {
                    let message = format!("{cid} is not available as {name}");
                    return Err(HttpError::new(StatusCode::NOT_ACCEPTABLE, message));
                }
                Ok(response)
            }
            Format::Car => car::respond(request, resolved, &self.source, self.car_blocks, permit),
            Format::Raw => Ok(self.raw(request, resolved.roots, resolved.end.bytes, permit)),
        }
    }

    /// Reads a block of any codec as if it were the end of a path.
    async fn root_block(&self, link: &LinkCid) -> Result<ResolvedPath, HttpError> {
        let (cid, bytes) = (link.cid()?, self.block(link).await?);
        // Content that is not UnixFS can be sent as one block or with everything below it.
        let node = Node::parse_lenient(cid, bytes.clone()).ok().map(|(node, _)| node);
        let end = Resolved { cid, bytes, node, roots: vec![cid] };
        Ok(ResolvedPath { end, roots: vec![link.clone()], path_blocks: Vec::new() })
    }

    /// The bytes that a CID names.
    async fn block(&self, link: &LinkCid) -> Result<Bytes, HttpError> {
        if let Some(block) = link.inline() {
            return Ok(block.bytes);
        }
        let cid = link.cid()?;
        let bytes = self.source.block(cid).await?;
        cid.check(&bytes)?;
        Ok(bytes)
    }

    async fn is_local(&self, link: &LinkCid) -> Result<bool, HttpError> {
        if link.inline().is_some() {
            return Ok(true);
        }
        let cid = link.cid()?;
        let here = tokio::time::timeout(self.source.limit, self.source.api.has(vec![cid])).await;
        let here = here.map_err(|_| HttpError::timeout("the node did not answer in time"))?;
        Ok(here?.first().copied().unwrap_or(false))
    }

    fn raw(
        &self,
        request: &ContentRequest,
        roots: Vec<LinkCid>,
        bytes: Bytes,
        permit: OwnedSemaphorePermit,
    ) -> Response {
        let cid = roots.last().unwrap_or(&request.root);
        let name = request.filename.clone().unwrap_or_else(|| format!("{cid}.bin"));
        let head = ResponseHead {
            etag: format!("\"{cid}.raw\""),
            cache: CACHE_FOREVER,
            media_type: RAW.into(),
            disposition: Some(disposition(true, Some(&name))),
            roots,
            size_bytes: None,
            ranges: true,
        };
        file::respond(request, head, Content::Here(bytes), &self.source, permit)
    }
}
