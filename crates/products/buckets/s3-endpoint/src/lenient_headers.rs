//! Takes requests with dates and ranges that S3 tolerates and `s3s` refuses, such as `Expires: 0`.
//!
//! The headers are signed, and `s3s` has no hook between checking and parsing them. So a verified
//! request goes to a second service without them, and its operation gets them back.

use crate::request_checks::query;
use async_trait::async_trait;
use hyper::{
    HeaderMap, Method, Request, Uri,
    header::{AUTHORIZATION, HeaderName, HeaderValue},
    http::Extensions,
};
use s3s::{
    Body, S3Error, S3Request, S3Response, S3Result, StdError,
    dto::{Range, Timestamp, TimestampFormat},
    route::S3Route,
    s3_error,
    service::S3Service,
};
use url::form_urlencoded;

pub(crate) struct LenientHeaders(pub(crate) S3Service);

/// The request whose signature was verified. It travels in the extensions of the second one.
#[derive(Clone)]
pub(crate) struct Original(pub(crate) S3Request<()>);

fn is_unparsable(name: &HeaderName, value: &HeaderValue) -> bool {
    let text = || String::from_utf8_lossy(value.as_bytes());
    match name.as_str() {
        "range" => Range::parse(&text()).is_err(),
        name if name == "expires" || name.ends_with("modified-since") => {
            Timestamp::parse(TimestampFormat::HttpDate, &text()).is_err()
        }
        _ => false,
    }
}

#[async_trait]
impl S3Route for LenientHeaders {
    fn is_match(&self, _: &Method, _: &Uri, headers: &HeaderMap, _: &mut Extensions) -> bool {
        headers.iter().any(|(name, value)| is_unparsable(name, value))
    }

    async fn call(&self, mut request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let mut second = Request::new(std::mem::take(&mut request.input));
        *second.method_mut() = request.method.clone();
        *second.uri_mut() = without_signature(&request.uri)?;
        for (name, value) in &request.headers {
            if *name != AUTHORIZATION && !is_unparsable(name, value) {
                second.headers_mut().append(name, value.clone());
            }
        }
        *second.extensions_mut() = std::mem::take(&mut request.extensions);
        second.extensions_mut().insert(Original(request.map_input(drop)));
        let response = self.0.call(second).await;
        let response =
            response.map_err(|error| s3_error!(InternalError, "{}", StdError::from(error)))?;
        let (head, body) = response.into_parts();
        Ok(S3Response { status: Some(head.status), ..S3Response::with_headers(body, head.headers) })
    }
}

fn without_signature(uri: &Uri) -> S3Result<Uri> {
    let kept = query(uri).filter(|(name, _)| name != "X-Amz-Signature" && name != "Signature");
    let kept = form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).finish();
    format!("{}?{kept}", uri.path()).parse::<Uri>().map_err(S3Error::internal_error)
}

/// Gives an operation the request as its client sent it.
pub(crate) fn restore<T>(request: &mut S3Request<T>) {
    if let Some(Original(original)) = request.extensions.remove() {
        request.uri = original.uri;
        request.headers = original.headers;
        request.trailing_headers = original.trailing_headers;
    }
}
