//! Parses a request to the IPFS gateway: path, query and headers.

use super::{
    accept::{self, Format},
    entity_bytes::EntityBytes,
    http_error::HttpError,
};
use axum::{
    extract::Query,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header},
};
use objects::{LinkCid, MAX_SEGMENTS, resolve_relative};
use percent_encoding::percent_decode_str;

const PREFIX: &str = "/ipfs/";

/// Which blocks a CAR stream contains besides those of its path (`dag-scope`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Scope {
    /// Only the block at the end of the path.
    Block,
    /// The blocks of the file or directory there.
    Entity,
    /// All blocks below it.
    All,
}

impl Scope {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Block => "block",
            Self::Entity => "entity",
            Self::All => "all",
        }
    }
}

/// The parameters of a CAR stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct CarOptions {
    pub(super) scope: Scope,
    pub(super) bytes: Option<EntityBytes>,
    /// Whether a block is sent again at every link to it.
    pub(super) repeats: bool,
}

/// A parsed request.
#[derive(Clone, Debug)]
pub(super) struct ContentRequest {
    /// The first part of the path.
    pub(super) root: LinkCid,
    /// The decoded parts of the path after the CID.
    pub(super) segments: Vec<String>,
    pub(super) slash: bool,
    /// The path as the client sent it.
    pub(super) path: String,
    /// The query string as the client sent it.
    pub(super) query: Option<String>,
    pub(super) format: Format,
    /// The `Content-Location` of the response, if its format does not follow from the path alone.
    pub(super) location: Option<String>,
    pub(super) car: CarOptions,
    /// The name under which a browser saves the content.
    pub(super) filename: Option<String>,
    pub(super) download: bool,
    /// Whether the gateway may send only content that the node already holds (`only-if-cached`).
    pub(super) cached: bool,
    /// Whether this is a `HEAD` request.
    pub(super) head: bool,
    pub(super) if_none_match: Option<String>,
    pub(super) range: Option<String>,
    pub(super) if_range: Option<HeaderValue>,
}

type Pairs = Vec<(String, String)>;

impl ContentRequest {
    /// Parses a request.
    ///
    /// # Errors
    /// 404 outside `/ipfs/`, 406 for unsupported formats, 400 for anything malformed.
    pub(super) fn read(uri: &Uri, headers: &HeaderMap, head: bool) -> Result<Self, HttpError> {
        let rest = uri.path().strip_prefix(PREFIX).filter(|rest| !rest.is_empty());
        let rest = rest.ok_or_else(|| {
            HttpError::new(
                StatusCode::NOT_FOUND,
                "there is only /ipfs/{cid} here, and paths below it",
            )
        })?;
        let (root, segments, slash) = parse_path(rest)?;
        if !slash && segments.is_empty() && text(headers, "service-worker") == Some("script") {
            return Err(HttpError::bad_request(
                "a service worker needs the slash at the end of its scope",
            ));
        }
        let Query(query) = Query::<Pairs>::try_from_uri(uri)
            .map_err(|error| HttpError::bad_request(error.body_text()))?;
        let accepted =
            accept::parse_accept(text(headers, header::ACCEPT.as_str()).unwrap_or_default());
        let query_format = parse_format(value(&query, "format"))?;
        let Some(format) = query_format.or(accepted.format) else {
            let message = "raw blocks, CAR streams (version 1, order dfs), files and listings are \
                           served here; nothing else";
            return Err(HttpError::new(StatusCode::NOT_ACCEPTABLE, message));
        };
        let cache = text(headers, header::CACHE_CONTROL.as_str()).unwrap_or_default();
        let owned = |name: HeaderName| text(headers, name.as_str()).map(String::from);
        Ok(Self {
            root,
            segments,
            slash,
            path: uri.path().to_string(),
            query: uri.query().map(String::from),
            format,
            location: location(uri, query_format, accepted.format),
            car: car(&query, accepted.repeats)?,
            filename: value(&query, "filename").filter(|name| !name.is_empty()).map(String::from),
            download: value(&query, "download") == Some("true"),
            cached: cache.split(',').any(|part| part.trim().eq_ignore_ascii_case("only-if-cached")),
            head,
            if_none_match: owned(header::IF_NONE_MATCH),
            range: owned(header::RANGE),
            if_range: headers.get(header::IF_RANGE).cloned(),
        })
    }

    /// Whether the client already has the content with this ETag (RFC 9110, section 13.1.2).
    pub(super) fn has(&self, etag: &str) -> bool {
        matches_etag(self.if_none_match.as_deref(), etag)
    }
}

/// Whether an `If-None-Match` header names this ETag.
pub(crate) fn matches_etag(if_none_match: Option<&str>, etag: &str) -> bool {
    let tags = if_none_match.unwrap_or_default().split(',').map(str::trim);
    tags.map(|tag| tag.strip_prefix("W/").unwrap_or(tag)).any(|tag| tag == "*" || tag == etag)
}

/// The `Content-Location` for caches that look at the path alone: the path with the format that the
/// `Accept` header chose, or with its own if the header asks for another one.
fn location(uri: &Uri, query: Option<Format>, accepted: Option<Format>) -> Option<String> {
    let accepted = accepted.filter(|format| *format != Format::Plain)?;
    let (path, more) = (uri.path(), uri.query());
    match query {
        Some(format) if format == accepted => None,
        Some(_) => Some(format!("{path}?{}", more.unwrap_or_default())),
        None => {
            let more = more.map(|query| format!("&{query}")).unwrap_or_default();
            Some(format!("{path}?format={}{more}", accepted.name()))
        }
    }
}

/// Splits a content path into its root, the decoded names below the root, and whether it names a
/// directory.
pub(crate) fn parse_path(rest: &str) -> Result<(LinkCid, Vec<String>, bool), HttpError> {
    let mut parts = rest.split('/');
    let root: LinkCid = parts.next().unwrap_or_default().parse()?;
    root.cid()?;
    let mut segments = Vec::new();
    for part in parts {
        if segments.len() > MAX_SEGMENTS {
            return Err(HttpError::bad_request(format!("a path of over {MAX_SEGMENTS} parts")));
        }
        let decoded = percent_decode_str(part).decode_utf8();
        let decoded =
            decoded.map_err(|_| HttpError::bad_request("a part of the path is not UTF-8"))?;
        segments.push(decoded.into_owned());
    }
    let slash = segments.last().is_some_and(|last| matches!(last.as_str(), "" | "." | ".."));
    Ok((root, resolve_relative(segments)?, slash))
}

fn parse_format(query_format: Option<&str>) -> Result<Option<Format>, HttpError> {
    match query_format {
        None => Ok(None),
        Some("raw") => Ok(Some(Format::Raw)),
        Some("car") => Ok(Some(Format::Car)),
        Some("dag-cbor") => Ok(Some(Format::DagCbor)),
        Some("cbor") => Ok(Some(Format::Cbor)),
        Some("json") => Ok(Some(Format::Json)),
        Some("dag-json") => {
            let message = "format=dag-json: content is not converted here";
            Err(HttpError::new(StatusCode::NOT_ACCEPTABLE, message))
        }
        Some(other) => Err(HttpError::bad_request(format!(
            "format={other}: only raw, car, dag-cbor, cbor and json are served here"
        ))),
    }
}

fn car(query: &Pairs, accepted: Option<bool>) -> Result<CarOptions, HttpError> {
    let [version, order, dups] = ["car-version", "car-order", "car-dups"].map(|n| value(query, n));
    if !accept::supports_car(version, order, dups) {
        return Err(HttpError::bad_request(
            "CAR streams here have version 1, order dfs, and dups y or n",
        ));
    }
    let bytes = value(query, "entity-bytes").map(str::parse).transpose()?;
    let scope = match value(query, "dag-scope") {
        None | Some("all") if bytes.is_some() => Scope::Entity,
        None | Some("all") => Scope::All,
        Some("entity") => Scope::Entity,
        Some("block") => Scope::Block,
        Some(other) => {
            let message = format!("dag-scope={other}: expected block, entity or all");
            return Err(HttpError::bad_request(message));
        }
    };
    let repeats = dups.map(|dups| dups == "y").or(accepted).unwrap_or(false);
    Ok(CarOptions { scope, bytes, repeats })
}

fn value<'a>(query: &'a Pairs, wanted: &str) -> Option<&'a str> {
    query.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str())
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}
