//! REST handlers that send a file by its path below a CID, whole or a byte range of it, list
//! directories, and send all results of a job.

use crate::{
    error_response::ErrorResponse,
    handlers::{ApiState, HandlerResult, malformed},
    ipfs::{
        BlockSource, Content, HttpError, PREFETCH_BLOCKS, Prefetcher, RequestedRange, ResolvedPath,
        abort_body, applicable_range, matches_etag, parse_path, parse_range, resolve,
    },
};
use api::{
    ApiError, Code, FileEntry, path,
    request::{Caller, Scope},
};
use axum::{
    Extension,
    body::{Body, Bytes},
    extract::{Path, Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures::{StreamExt, stream};
use objects::{DirectoryWalker, Entry, Node, Resolved};
use protocol::JobId;
use std::{io, ops::Range, time::Duration};
use tokio::sync::OwnedSemaphorePermit;

/// Names that the listing of one directory may have.
const ENTRIES: u64 = 10_000_000;

pub(crate) async fn file(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Read)?;
    let permit = acquire_permit(&state)?;
    let rest = request.uri().path().strip_prefix(path::FILES_PATH).unwrap_or_default();
    let (root, names, slash) = parse_path(rest.trim_start_matches('/'))?;
    // The node's fetch of a block fails by itself when it stalls.
    let source = BlockSource { api: state.api, limit: Duration::MAX };
    let ResolvedPath { end, .. } = resolve(&source, root, names).await?;
    let cid = end.cid;
    match &end.node {
        Some(Node::Raw(_) | Node::File(_)) if slash => {
            Err(no_file(&format!("{cid} is not a directory")))
        }
        Some(Node::Raw(_) | Node::File(_)) => {
            Ok(file_response(request.method(), request.headers(), &end, source, permit))
        }
        Some(Node::Directory(_) | Node::Shard(_)) if slash => {
            directory_response(end, source, permit)
        }
        Some(Node::Directory(_) | Node::Shard(_)) => {
            let listing = "the same path with a slash at its end lists it";
            Err(ErrorResponse(no_file(&format!("{cid} is a directory")).0.next(listing)))
        }
        Some(Node::Symlink(to)) => Err(no_file(&format!("{cid} is a link to {to:?}"))),
        None => {
            let block = format!("its block is at {}/{cid}", path::BLOBS_PATH);
            Err(ErrorResponse(no_file(&format!("{cid} is a DAG-CBOR value")).0.next(block)))
        }
    }
}

/// An error breaks the connection, so that the client cannot mistake a part for the whole.
pub(crate) async fn results_archive(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Path(job): Path<String>,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Read)?;
    let job: JobId = job.parse().map_err(malformed)?;
    let permit = acquire_permit(&state)?;
    let chunks = state.api.results_archive(caller, job).await?.map(move |chunk| {
        let _held = &permit;
        chunk.map_err(|error| error.message)
    });
    let head = [
        (header::CONTENT_TYPE, path::TAR.to_string()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{job}.tar\"")),
    ];
    Ok(with_headers(Body::from_stream(chunks).into_response(), head))
}

pub(crate) fn acquire_permit(state: &ApiState) -> Result<OwnedSemaphorePermit, ApiError> {
    state.files.clone().try_acquire_owned().map_err(|_| {
        ApiError::new(Code::Busy, "too many files are being sent")
            .next("ask again when one is done")
    })
}

fn no_file(why: &str) -> ErrorResponse {
    ErrorResponse(ApiError::new(Code::NotFound, format!("there is no such file: {why}")))
}

/// The file, or the range of it that the request asks for. The media type is always that of plain
/// bytes, so that no browser renders the content.
fn file_response(
    method: &Method,
    asked: &HeaderMap,
    file: &Resolved,
    source: BlockSource,
    permit: OwnedSemaphorePermit,
) -> Response {
    let text = |name: HeaderName| asked.get(name).and_then(|value| value.to_str().ok());
    let etag = format!("\"{}\"", file.cid);
    if matches_etag(text(header::IF_NONE_MATCH), &etag) {
        return (StatusCode::NOT_MODIFIED, [(header::ETAG, etag)]).into_response();
    }
    let content = Content::of(file);
    let size_bytes = content.size_bytes();
    // RFC 9110 defines ranges for GET only.
    let range = text(header::RANGE).filter(|_| method == Method::GET);
    let range = applicable_range(range, asked.get(header::IF_RANGE), &etag);
    let (status, bytes) = match parse_range(range, size_bytes) {
        RequestedRange::Whole => (StatusCode::OK, 0..size_bytes),
        RequestedRange::Bytes(bytes) => (StatusCode::PARTIAL_CONTENT, bytes),
        RequestedRange::Unsatisfiable => return unsatisfiable(size_bytes),
    };
    let mut head = vec![
        (header::ETAG, etag),
        (header::ACCEPT_RANGES, "bytes".into()),
        (header::CONTENT_TYPE, path::BYTES.into()),
        (header::CONTENT_LENGTH, (bytes.end - bytes.start).to_string()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".into()),
    ];
    if status == StatusCode::PARTIAL_CONTENT {
        let Range { start, end } = bytes;
        head.push((header::CONTENT_RANGE, format!("bytes {start}-{}/{size_bytes}", end - 1)));
    }
    let body = match *method {
        Method::HEAD => Body::empty(),
        _ => content.body(bytes, source, permit),
    };
    with_headers((status, body).into_response(), head)
}

fn unsatisfiable(size_bytes: u64) -> Response {
    let error = ApiError::new(Code::Malformed, format!("the file has {size_bytes} bytes"));
    let mut response = ErrorResponse(error).into_response();
    *response.status_mut() = StatusCode::RANGE_NOT_SATISFIABLE;
    with_headers(response, [(header::CONTENT_RANGE, format!("bytes */{size_bytes}"))])
}

fn with_headers(
    mut response: Response,
    head: impl IntoIterator<Item = (HeaderName, String)>,
) -> Response {
    for (name, value) in head {
        let value = HeaderValue::try_from(value)
            .expect("the header is made of CIDs, numbers and fixed text");
        response.headers_mut().insert(name, value);
    }
    response
}

/// A directory as a JSON list, sent while the directory is being read.
fn directory_response(
    directory: Resolved,
    source: BlockSource,
    permit: OwnedSemaphorePermit,
) -> HandlerResult {
    let mut walker = DirectoryWalker::lenient(directory.cid, ENTRIES);
    let first = walker.give(directory.cid, directory.bytes).map_err(HttpError::from)?;
    let (prefetcher, text) = (Prefetcher::new(source), Vec::new());
    let mut listing = Listing { walker, prefetcher, text, begun: false, _permit: permit };
    listing.add(first);
    let body = Body::from_stream(stream::try_unfold(Some(listing), Listing::step));
    let head = [(header::CONTENT_TYPE, path::JSON)];
    Ok((head, body).into_response())
}

struct Listing {
    walker: DirectoryWalker,
    prefetcher: Prefetcher,
    /// JSON that is ready to be sent.
    text: Vec<u8>,
    /// Whether the list has an entry already.
    begun: bool,
    _permit: OwnedSemaphorePermit,
}

impl Listing {
    fn add(&mut self, entries: Vec<Entry>) {
        for Entry { name, cid, size_bytes } in entries {
            self.text.push(if self.begun { b',' } else { b'[' });
            self.begun = true;
            let entry = FileEntry { name, cid, dag_bytes: size_bytes };
            self.text.extend(serde_json::to_vec(&entry).expect("an entry has a JSON form"));
        }
    }

    /// The next part of the JSON list. An error breaks the connection, so that the client cannot
    /// take an incomplete list for a complete one.
    async fn step(listing: Option<Self>) -> Result<Option<(Bytes, Option<Self>)>, io::Error> {
        let Some(mut listing) = listing else { return Ok(None) };
        while let Some(cid) = listing.walker.wanted() {
            if !listing.text.is_empty() {
                let text = std::mem::take(&mut listing.text);
                return Ok(Some((text.into(), Some(listing))));
            }
            let wanted: Vec<_> = listing.walker.upcoming().take(PREFETCH_BLOCKS).collect();
            let block = listing.prefetcher.first(&wanted).await;
            let entries =
                block.and_then(|block| listing.walker.give(cid, block).map_err(HttpError::from));
            listing.add(entries.map_err(|error| abort_body("listing", cid, &error))?);
        }
        let end: &[u8] = if listing.begun { b"]" } else { b"[]" };
        listing.text.extend(end);
        Ok(Some((listing.text.into(), None)))
    }
}
