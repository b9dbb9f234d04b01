//! Builds the status line and headers of responses.

use super::{http_error::HttpError, request::ContentRequest};
use axum::{
    body::Body,
    http::{HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use objects::LinkCid;

/// Content that a CID names never changes.
pub(super) const CACHE_FOREVER: &str = "public, max-age=29030400, immutable";
/// The gateway generates this page, so another version may generate a different one.
pub(super) const CACHE_ONE_WEEK: &str = "public, max-age=604800, stale-while-revalidate=2678400";

/// The headers that depend on the content.
pub(super) struct ResponseHead {
    pub(super) etag: String,
    pub(super) cache: &'static str,
    pub(super) media_type: String,
    pub(super) disposition: Option<String>,
    /// The CIDs along the path, as they are spelled.
    pub(super) roots: Vec<LinkCid>,
    /// The size of the body, if it is known before the body is sent.
    pub(super) size_bytes: Option<u64>,
    /// Whether the client may request ranges.
    pub(super) ranges: bool,
}

impl ResponseHead {
    /// Responds with these headers. The body is left out of a response to `HEAD`, and if the client
    /// already has the content.
    pub(super) fn respond(
        self,
        request: &ContentRequest,
        status: StatusCode,
        body: Body,
    ) -> Response {
        let has = request.has(&self.etag);
        let status = if has { StatusCode::NOT_MODIFIED } else { status };
        let body = if has || request.head { Body::empty() } else { body };
        let mut response = (status, body).into_response();
        let headers = response.headers_mut();
        let mut set = |name: HeaderName, value: &str| {
            // All values consist of CIDs, fixed text, or text that came in a valid header or path,
            // so this never fails.
            if let Ok(value) = HeaderValue::from_str(value) {
                headers.insert(name, value);
            }
        };
        set(header::ETAG, &self.etag);
        set(header::CACHE_CONTROL, self.cache);
        set(header::VARY, "Accept");
        set(HeaderName::from_static("x-ipfs-path"), &request.path);
        let roots: Vec<_> = self.roots.iter().map(LinkCid::to_string).collect();
        set(HeaderName::from_static("x-ipfs-roots"), &roots.join(","));
        if has {
            return response;
        }
        set(header::CONTENT_TYPE, &self.media_type);
        set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
        set(header::ACCEPT_RANGES, if self.ranges { "bytes" } else { "none" });
        if let Some(disposition) = &self.disposition {
            set(header::CONTENT_DISPOSITION, disposition);
        }
        if let Some(size_bytes) = self.size_bytes {
            set(header::CONTENT_LENGTH, &size_bytes.to_string());
        }
        response
    }
}

/// The response to a request for a range outside the content.
pub(super) fn unsatisfiable(size_bytes: u64) -> Response {
    let message = format!("there are {size_bytes} bytes");
    let mut response = HttpError::new(StatusCode::RANGE_NOT_SATISFIABLE, message).into_response();
    if let Ok(value) = HeaderValue::from_str(&format!("bytes */{size_bytes}")) {
        response.headers_mut().insert(header::CONTENT_RANGE, value);
    }
    response
}

/// Sets the `Content-Range` header.
pub(super) fn content_range(response: &mut Response, part: &std::ops::Range<u64>, size_bytes: u64) {
    let text = format!("bytes {}-{}/{size_bytes}", part.start, part.end - 1);
    if let Ok(value) = HeaderValue::from_str(&text) {
        response.headers_mut().insert(header::CONTENT_RANGE, value);
    }
}
