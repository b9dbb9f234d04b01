//! Responds with files, directories and symbolic links in the form that browsers expect.

use super::{
    accept::{CBOR, DAG_CBOR, Format},
    disposition::disposition,
    file::{self, Content},
    head::{CACHE_FOREVER, ResponseHead},
    http_error::HttpError,
    listing,
    media_type::{self, SNIFFED_BYTES},
    prefetch::BlockSource,
    range::{self, RequestedRange},
    request::ContentRequest,
    resolve::{ResolvedPath, resolve},
};
use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use objects::{FileWalker, Node, Resolved};
use tokio::sync::OwnedSemaphorePermit;

/// The file that is shown instead of the listing of its directory.
const INDEX: &str = "index.html";

/// Responds with the content at the end of the path.
pub(super) async fn respond(
    request: &ContentRequest,
    resolved: ResolvedPath,
    source: &BlockSource,
    permit: OwnedSemaphorePermit,
) -> Result<Response, HttpError> {
    let end = &resolved.end;
    match &end.node {
        Some(Node::Directory(_) | Node::Shard(_)) if !request.slash => {
            Ok(redirect_to_slash(request))
        }
        Some(Node::Directory(_) | Node::Shard(_)) => match index_page(source, &resolved).await? {
            Some(page) => {
                // The client requested the directory, so the directory's CID is the ETag.
                let head = head(request, &resolved, Some(INDEX));
                Ok(file::respond(request, head, Content::of(&page), source, permit))
            }
            None => listing::respond(request, resolved, source, permit).await,
        },
        Some(_) if request.slash => {
            let message = format!("{} is not a directory", resolved.cid());
            Err(HttpError::new(StatusCode::NOT_FOUND, message))
        }
        Some(Node::Symlink(target)) => {
            let mut head = head(request, &resolved, None);
            head.media_type = "inode/symlink".into();
            let content = Content::Here(target.clone().into());
            Ok(file::respond(request, head, content, source, permit))
        }
        Some(Node::Raw(_) | Node::File(_)) => {
            let name = request.segments.last().map(String::as_str);
            let (mut head, content) = (head(request, &resolved, name), Content::of(end));
            let by_name = request.filename.as_deref().or(name).and_then(media_type::of_name);
            if by_name.is_none() && may_fetch_start(request, &head.etag, &content) {
                head.media_type =
                    media_type::media_type(None, &first_bytes(source, end).await?).into();
            }
            Ok(file::respond(request, head, content, source, permit))
        }
        None => {
            let mut head = head(request, &resolved, None);
            head.media_type = if request.format == Format::Cbor { CBOR } else { DAG_CBOR }.into();
            if request.format != Format::Plain {
                head.etag = format!("\"{}.{}\"", resolved.cid(), request.format.name());
            }
            let name = format!("{}.cbor", resolved.cid());
            let name = request.filename.as_deref().unwrap_or(&name);
            head.disposition = Some(disposition(true, Some(name)));
            let content = Content::Here(end.bytes.clone());
            Ok(file::respond(request, head, content, source, permit))
        }
    }
}

/// The directory's `index.html`, if that is a file.
async fn index_page(
    source: &BlockSource,
    directory: &ResolvedPath,
) -> Result<Option<Resolved>, HttpError> {
    match resolve(source, directory.cid().clone(), vec![INDEX.into()]).await {
        Ok(ResolvedPath { end, .. }) => {
            Ok(matches!(end.node, Some(Node::Raw(_) | Node::File(_))).then_some(end))
        }
        // The directory has no such file. If it has one that cannot be fetched now, a listing in
        // its place would stay in the caches of clients.
        Err(error) if error.status == StatusCode::NOT_FOUND && !error.came_from_node() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether the first leaf of a file is fetched for its media type. A later range must not depend on
/// that leaf, unless the client demands a format.
fn may_fetch_start(request: &ContentRequest, etag: &str, content: &Content) -> bool {
    if matches!(content, Content::Here(_)) || request.has(etag) || (request.head && request.cached)
    {
        return false;
    }
    let range = range::applicable_range(request.range.as_deref(), request.if_range.as_ref(), etag);
    match range::parse_range(range, content.size_bytes()) {
        RequestedRange::Whole => true,
        RequestedRange::Bytes(part) => part.start == 0 || request.format != Format::Plain,
        RequestedRange::Unsatisfiable => false,
    }
}

/// The first [`SNIFFED_BYTES`] of a file.
async fn first_bytes(source: &BlockSource, file: &Resolved) -> Result<Vec<u8>, HttpError> {
    let mut walker = FileWalker::range(file.cid, u64::MAX, 0..SNIFFED_BYTES as u64);
    let mut start = walker.give(file.cid, file.bytes.clone())?.to_vec();
    while let Some(cid) = walker.wanted() {
        start.extend_from_slice(&walker.give(cid, source.block(cid).await?)?);
    }
    Ok(start)
}

fn head(request: &ContentRequest, resolved: &ResolvedPath, name: Option<&str>) -> ResponseHead {
    let filename = request.filename.as_deref();
    let start: &[u8] = match &resolved.end.node {
        Some(Node::Raw(bytes)) => bytes,
        // Most larger files have all their data in leaves, which are not fetched yet.
        Some(Node::File(file)) => &file.data,
        _ => &[],
    };
    ResponseHead {
        etag: format!("\"{}\"", resolved.cid()),
        cache: CACHE_FOREVER,
        media_type: media_type::media_type(filename.or(name), start).into(),
        disposition: (request.download || filename.is_some())
            .then(|| disposition(request.download, filename)),
        roots: resolved.roots.clone(),
        size_bytes: None,
        ranges: true,
    }
}

/// Redirects to the path with a slash at its end, because links in a listing or an index page are
/// relative to the directory.
fn redirect_to_slash(request: &ContentRequest) -> Response {
    let query = request.query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
    let location = format!("{}/{query}", request.path);
    let mut response = StatusCode::MOVED_PERMANENTLY.into_response();
    if let Ok(location) = HeaderValue::from_str(&location) {
        response.headers_mut().insert(header::LOCATION, location);
    }
    response
}
