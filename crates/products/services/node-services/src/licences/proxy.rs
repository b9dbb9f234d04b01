//! Passes the HTTP requests of one connection to a service, as far as their licences allow.

use super::{Licence, Tokens, heads, hide_reason};
use crate::{
    Services,
    host::http::{self, Connection},
    wire::LINGER,
};
use api::{ApiError, Code};
use bytes::Bytes;
use futures::{FutureExt, stream};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Request, Response, StatusCode,
    body::{Body as _, Incoming},
    client::conn::http1::{SendRequest, handshake},
    header::{self, HeaderValue},
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use protocol::{port::Stream, service::cgi::Caller};
use std::{convert::Infallible, sync::Arc};
use tokio::{io, sync::Mutex, time::timeout};
use tokio_util::compat::FuturesAsyncReadCompatExt;

const CALLS_LEFT: &str = "polity-calls-left";

type Body = UnsyncBoxBody<Bytes, ApiError>;

/// Where the licence of a request comes from.
pub(crate) enum Admission {
    /// The whole connection is authenticated.
    Holder(Arc<Licence>),
    /// Each request at a published address has a token.
    Token(Arc<Tokens>, Caller),
}

pub(crate) struct Proxy {
    services: Services,
    service: String,
    slot: String,
    admission: Admission,
    upstream: Mutex<Option<Upstream>>,
}

/// A connection to an instance.
struct Upstream {
    sender: SendRequest<Body>,
    _task: Connection,
    /// The licence whose next request may use it, so that no holder gets an answer meant for another.
    reusable_by: Option<Arc<Licence>>,
}

impl Proxy {
    pub(crate) fn new(
        services: Services,
        service: String,
        slot: String,
        admission: Admission,
    ) -> Self {
        Self { services, service, slot, admission, upstream: Mutex::default() }
    }

    pub(crate) async fn serve(self, stream: Stream) -> anyhow::Result<()> {
        let proxy = Arc::new(self);
        let service = service_fn(move |request| {
            let proxy = proxy.clone();
            async move { Ok::<_, Infallible>(proxy.answer(request).await.unwrap_or_else(refusal)) }
                .boxed()
        });
        let mut stream = stream.compat();
        http::server().serve_connection(TokioIo::new(&mut stream), service).await?;
        // Closing with an unread body would reset the connection, and the caller would miss the answer.
        timeout(LINGER, io::copy(&mut stream, &mut io::sink())).await??;
        Ok(())
    }

    async fn answer(&self, mut request: Request<Incoming>) -> Result<Response<Body>, ApiError> {
        let licence = match &self.admission {
            Admission::Holder(licence) => licence.clone(),
            Admission::Token(tokens, _) => {
                // The host may be another owner's, so it must not get the token.
                let token = request.headers_mut().remove(header::AUTHORIZATION);
                tokens.check(&self.services, token, &self.service, &self.slot)?
            }
        };
        let has_body = !request.body().is_end_stream();
        heads::prepare_request(&mut request, has_body, &licence.grant.limits)?;
        licence.run(self.forward(request, &licence)).await?
    }

    async fn forward(
        &self,
        request: Request<Incoming>,
        licence: &Arc<Licence>,
    ) -> Result<Response<Body>, ApiError> {
        self.services.check_not_used_up(licence).await?;
        let mut upstream = self.upstream.lock().await;
        let is_own = |it: &Arc<Licence>| Arc::ptr_eq(it, licence);
        let mut open = upstream.take().filter(|it| it.reusable_by.as_ref().is_some_and(is_own));
        if let Some(Upstream { sender, .. }) = &mut open
            && sender.ready().await.is_err()
        {
            open = None;
        }
        let open = upstream.insert(match open {
            Some(open) => open,
            None => self.connect().await?,
        });
        // A call counts only once an instance is there to take it.
        let left = match &licence.calls {
            Some(calls) => Some(self.services.spend(calls, 1).await?),
            None => None,
        };
        let is_last = request.headers().contains_key(header::CONNECTION);
        let request = request.map(|body| self.metered(body, licence));
        let mut response = match open.sender.try_send_request(request).await {
            Ok(response) => response,
            Err(mut error) => {
                // The request comes back if the instance closed the connection before any of it was sent.
                let request = error.take_message().ok_or_else(|| broken(error.into_error()))?;
                let cut = |_| ApiError::new(Code::Cut, "the service stopped during the call");
                *open = self.connect().await.map_err(cut)?;
                open.sender.send_request(request).await.map_err(broken)?
            }
        };
        open.reusable_by = (!is_last).then(|| licence.clone());
        heads::prepare_response(&mut response);
        match left {
            Some(left) => response.headers_mut().insert(CALLS_LEFT, left.into()),
            None => response.headers_mut().remove(CALLS_LEFT),
        };
        Ok(response.map(|body| self.metered(body, licence)))
    }

    async fn connect(&self) -> Result<Upstream, ApiError> {
        let caller =
            if let Admission::Token(_, caller) = self.admission { Some(caller) } else { None };
        let connected = self.services.connect_caller(&self.service, &self.slot, caller).await;
        let stream = connected.map_err(hide_reason)?;
        let (sender, connection) =
            handshake(TokioIo::new(stream.compat())).await.map_err(broken)?;
        Ok(Upstream { sender, _task: Connection::new(tokio::spawn(connection)), reusable_by: None })
    }

    /// Counts the bytes of a body, and cuts it off when the licence ends or is used up.
    fn metered(&self, body: Incoming, licence: &Arc<Licence>) -> Body {
        if body.is_end_stream() {
            return Body::default();
        }
        let state = (body, self.services.clone(), licence.clone());
        let frames = stream::try_unfold(state, |(mut body, services, licence)| async move {
            let Some(frame) = licence.run(body.frame()).await? else { return Ok(None) };
            let frame = frame.map_err(broken)?;
            if let Some((bytes, data)) = licence.bytes.as_ref().zip(frame.data_ref()) {
                services.spend(bytes, data.len() as u64).await?;
            }
            Ok::<_, ApiError>(Some((frame, (body, services, licence))))
        });
        Body::new(StreamBody::new(frames))
    }
}

impl Licence {
    /// Runs `work` until it is done or the licence ends.
    async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, ApiError> {
        tokio::select! {
            biased;
            reason = self.ended.clone() => Err(reason),
            done = work => Ok(done),
        }
    }
}

/// Keeps the reason if this node cut off the request's body.
fn broken(error: hyper::Error) -> ApiError {
    let own = std::error::Error::source(&error).and_then(|it| it.downcast_ref::<ApiError>());
    own.cloned().unwrap_or_else(|| ApiError::new(Code::Cut, format!("the call broke off: {error}")))
}

fn refusal(error: ApiError) -> Response<Body> {
    let json = Full::from(format!("{}\n", serde_json::json!(error)));
    let mut response = Response::new(Body::new(json.map_err(|never| match never {})));
    *response.status_mut() = match error.code {
        Code::Malformed => StatusCode::BAD_REQUEST,
        Code::Unauthorized => StatusCode::UNAUTHORIZED,
        Code::Refused => StatusCode::PAYMENT_REQUIRED,
        Code::NotAdmitted => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Cut => StatusCode::BAD_GATEWAY,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    if error.code == Code::Unauthorized {
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}
