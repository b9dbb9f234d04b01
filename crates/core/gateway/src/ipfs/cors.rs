//! Lets web pages of other origins read the content (Fetch standard, "CORS protocol").
//!
//! Every page that a person visits can send requests to loopback and to the person's network. So on
//! a loopback address only pages of this machine may read the answers, unless the owner names
//! others. Elsewhere the gateway answers to any host name, so a page could read it anyway by
//! pointing a name of its own at it.

use crate::auth::host_is;
use axum::{
    http::{HeaderMap, HeaderName, HeaderValue, header},
    response::Response,
};
use std::sync::Arc;

/// The headers that are the same for every page.
const HEADERS: [(HeaderName, &str); 3] = [
    (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, OPTIONS"),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        "Accept, Cache-Control, Content-Type, If-None-Match, If-Range, Range, User-Agent, \
         X-Requested-With",
    ),
    (
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        "Content-Disposition, Content-Length, Content-Location, Content-Range, ETag, X-Ipfs-Path, \
         X-Ipfs-Roots, X-Chunked-Output, X-Stream-Output",
    ),
];

/// Which pages may read answers.
#[derive(Clone)]
pub(super) enum CrossOrigin {
    All,
    Some {
        /// Origins with their scheme, as `https://example.org`.
        origins: Arc<[String]>,
        /// Host names whose pages may read, whatever their port.
        hosts: Arc<[String]>,
    },
}

impl CrossOrigin {
    /// The rule for the configured `origins`. `hosts` are the accepted host names of a gateway on
    /// loopback.
    pub(super) fn new(origins: &[String], hosts: Option<Arc<[String]>>) -> Self {
        match hosts {
            Some(hosts) if !origins.iter().any(|origin| origin == "*") => {
                Self::Some { origins: origins.into(), hosts }
            }
            _ => Self::All,
        }
    }

    /// Adds the headers that let the page of this request read the response.
    pub(super) fn add_headers(&self, request: &HeaderMap, response: &mut Response) {
        let headers = response.headers_mut();
        let allowed = match self {
            Self::All => HeaderValue::from_static("*"),
            Self::Some { origins, hosts } => {
                headers.append(header::VARY, HeaderValue::from_static("Origin"));
                let Some(origin) = request.get(header::ORIGIN) else { return };
                let text = origin.to_str().unwrap_or_default();
                let host = text.split_once("://").map(|(_, host)| host).unwrap_or_default();
                if !origins.iter().any(|allowed| allowed == text) && !host_is(host, hosts) {
                    return;
                }
                origin.clone()
            }
        };
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        headers.extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    }
}
