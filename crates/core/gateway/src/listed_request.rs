//! Answers the requests of the list over HTTP.

use crate::{
    body::read_whole,
    handlers::{ApiState, HandlerResult, malformed},
};
use api::{
    ApiError,
    request::{
        AnyAnswer, AnyRequest, Caller, HttpRequest, Request, encode_answer, split_attachment,
    },
};
use axum::{
    Extension,
    body::Bytes,
    extract::{self, RawPathParams, State, rejection::RawPathParamsRejection},
    http::{Method, header},
    response::IntoResponse,
    routing::{MethodFilter, MethodRouter, on},
};

/// The fields of a request that are in its path.
type PathValues = Vec<(String, String)>;
/// A media type, and the bytes of an answer.
type Encoded = (&'static str, Bytes);

/// What differs between the requests of the list. A generic handler would be compiled once for each
/// request, together with much of axum.
#[derive(Clone, Copy)]
pub(crate) struct ListedRequest {
    method: &'static str,
    body_bytes: usize,
    check_caller: fn(&Caller) -> Result<(), ApiError>,
    decode: fn(PathValues, &str, Bytes) -> Result<AnyRequest, ApiError>,
    encode: fn(AnyAnswer) -> Result<Encoded, ApiError>,
}

impl ListedRequest {
    pub(crate) fn of<R: Request>() -> Self {
        Self {
            method: R::METHOD,
            body_bytes: R::BODY_BYTES,
            check_caller: Caller::check_request::<R>,
            decode: decode::<R>,
            encode: |answer| encode_answer::<R>(&answer.into_answer::<R>()?),
        }
    }

    pub(crate) fn route(self) -> MethodRouter<ApiState> {
        let method: Method = self.method.parse().expect("the list has only methods of HTTP");
        let handler = move |State(state): State<ApiState>,
                            Extension(caller): Extension<Caller>,
                            params: Result<RawPathParams, RawPathParamsRejection>,
                            request: extract::Request| async move {
            let params = params.map_err(|rejection| malformed(rejection.body_text()))?;
            let values = params.iter().map(|(name, value)| (name.into(), value.into())).collect();
            self.answer(&state, caller, values, request).await
        };
        on(MethodFilter::try_from(method).expect("axum knows the usual methods"), handler)
    }

    pub(crate) async fn answer(
        self,
        state: &ApiState,
        caller: Caller,
        values: PathValues,
        request: extract::Request,
    ) -> HandlerResult {
        // A caller without the right must not make the node read a large body.
        (self.check_caller)(&caller)?;
        let query = request.uri().query().unwrap_or_default().to_string();
        let body = match self.method {
            "POST" => read_whole(request, self.body_bytes, state.idle_timeout).await?,
            _ => Bytes::new(),
        };
        let request = (self.decode)(values, &query, body)?;
        let answer = state.api.answer(caller, request).await?;
        let (media, bytes) = (self.encode)(answer)?;
        Ok(([(header::CONTENT_TYPE, media)], bytes).into_response())
    }
}

/// Reads a request, and checks its bounds.
fn decode<R: Request>(
    values: PathValues,
    query: &str,
    body: Bytes,
) -> Result<AnyRequest, ApiError> {
    let (body, content) =
        if R::HAS_ATTACHMENT { split_attachment(body) } else { (body, Bytes::new()) };
    let mut request: R = HttpRequest::decode(values, query, &body)?;
    request.attach(content);
    request.check()?;
    Ok(request.into_any())
}
