//! Responds with CAR streams: the blocks along a path and those of the content at its end, depth
//! first.

use super::{
    disposition::disposition,
    file::abort_body,
    head::{CACHE_FOREVER, ResponseHead},
    http_error::HttpError,
    prefetch::{BlockSource, PREFETCH_BLOCKS, Prefetcher},
    request::{CarOptions, ContentRequest, Scope},
    resolve::ResolvedPath,
};
use axum::{
    body::{Body, Bytes},
    http::StatusCode,
    response::Response,
};
use futures::stream;
use identity::Digest;
use objects::{Cid, DagLimits, DagWalker, DirectoryWalker, Error, FileWalker, LinkCid, Node, car};
use std::{
    collections::{HashSet, VecDeque},
    io,
};
use tokio::sync::OwnedSemaphorePermit;

/// Maximum depth of links that are followed.
const DEPTH: u32 = 4096;
/// Directory entries that may be read to find the blocks of the directory.
const ENTRIES: u64 = 1 << 32;

/// Yields the blocks of a stream in their order.
enum Traversal {
    /// The block at the end of the path, which the stream has already.
    Block,
    All(DagWalker),
    File(FileWalker),
    Directory(DirectoryWalker),
}

impl Traversal {
    /// The traversal of the content at the end of a path.
    fn new(
        request: &ContentRequest,
        resolved: &ResolvedPath,
        blocks: u64,
    ) -> Result<Self, HttpError> {
        let end = &resolved.end;
        let limits = DagLimits { blocks, bytes: u64::MAX, depth: DEPTH };
        Ok(match request.car.scope {
            Scope::Block => Self::Block,
            Scope::All if request.car.repeats => {
                Self::All(DagWalker::with_repeats(end.cid, limits))
            }
            Scope::All => Self::All(DagWalker::new(end.cid, limits)),
            Scope::Entity => match &end.node {
                Some(Node::Raw(_) | Node::File(_)) => {
                    let size_bytes = match &end.node {
                        Some(Node::File(file)) => file.size_bytes,
                        _ => end.bytes.len() as u64,
                    };
                    let range = request.car.bytes.map(|bytes| bytes.of(size_bytes)).transpose()?;
                    let range = range.unwrap_or(0..size_bytes);
                    Self::File(FileWalker::range(end.cid, size_bytes, range))
                }
                Some(Node::Directory(_) | Node::Shard(_)) => {
                    Self::Directory(DirectoryWalker::lenient(end.cid, ENTRIES))
                }
                Some(Node::Symlink(_)) | None => Self::Block,
            },
        })
    }

    fn wanted(&self) -> Vec<Cid> {
        match self {
            Self::Block => Vec::new(),
            Self::All(walker) => walker.upcoming().take(PREFETCH_BLOCKS).collect(),
            Self::File(walker) => walker.upcoming().take(PREFETCH_BLOCKS).collect(),
            Self::Directory(walker) => walker.upcoming().take(PREFETCH_BLOCKS).collect(),
        }
    }

    /// The first of the wanted blocks, as its link spells it.
    fn wanted_link(&self) -> Option<&LinkCid> {
        match self {
            Self::Block => None,
            Self::All(walker) => walker.wanted_link(),
            Self::File(walker) => walker.wanted_link(),
            Self::Directory(walker) => walker.wanted_link(),
        }
    }

    fn give(&mut self, cid: Cid, bytes: &Bytes) -> Result<(), Error> {
        match self {
            Self::Block => cid.check(bytes),
            Self::All(walker) => walker.give(cid, bytes),
            Self::File(walker) => walker.give(cid, bytes.clone()).map(drop),
            Self::Directory(walker) => walker.give(cid, bytes.clone()).map(drop),
        }
    }
}

struct CarStream {
    /// Bytes that are ready to be sent.
    pieces: VecDeque<Bytes>,
    /// Blocks of the path that are not sent yet.
    path: VecDeque<LinkCid>,
    /// The block at the end of the path, which was already read for the response head. None if it
    /// is in its own CID: such blocks are never sent.
    end: Option<(LinkCid, Bytes)>,
    traversal: Traversal,
    prefetcher: Prefetcher,
    /// The blocks of a file that were sent, if each is sent only once. [`DagWalker`] skips repeated
    /// blocks itself.
    sent: Option<HashSet<Cid>>,
    /// The number of blocks that may still be read.
    left: u64,
    _permit: OwnedSemaphorePermit,
}

/// Responds with a CAR stream.
pub(super) fn respond(
    request: &ContentRequest,
    resolved: ResolvedPath,
    source: &BlockSource,
    blocks: u64,
    permit: OwnedSemaphorePermit,
) -> Result<Response, HttpError> {
    let mut traversal = Traversal::new(request, &resolved, blocks)?;
    // An invalid first block gives an error status instead of a stream that breaks off.
    traversal.give(resolved.end.cid, &resolved.end.bytes)?;
    let head = head(request, &resolved);
    if request.head || request.has(&head.etag) {
        return Ok(head.respond(request, StatusCode::OK, Body::empty()));
    }
    let link = resolved.cid().clone();
    let ResolvedPath { end, path_blocks, .. } = resolved;
    let keeps_sent = matches!(traversal, Traversal::File(_)) && !request.car.repeats;
    let car_stream = CarStream {
        pieces: VecDeque::from([car::header_of_links(vec![link.clone()]).into()]),
        path: path_blocks.into(),
        sent: keeps_sent.then(|| HashSet::from([end.cid])),
        end: link.inline().is_none().then_some((link, end.bytes)),
        traversal,
        prefetcher: Prefetcher::new(source.clone()),
        left: blocks,
        _permit: permit,
    };
    let body = Body::from_stream(stream::try_unfold(car_stream, CarStream::step));
    Ok(head.respond(request, StatusCode::OK, body))
}

fn media_type(repeats: bool) -> String {
    format!(
        "{}; version=1; order=dfs; dups={}",
        super::accept::CAR,
        if repeats { 'y' } else { 'n' }
    )
}

fn head(request: &ContentRequest, resolved: &ResolvedPath) -> ResponseHead {
    let cid = resolved.cid();
    let scope = request.car.scope.name();
    // Streams of the same blocks differ if their paths or ranges do, so the ETag contains a digest
    // of both. Clients cache ETags, so this text must stay the same for the same request, including
    // the `Debug` forms of `Scope` and `EntityBytes` in it.
    let CarOptions { scope: blocks, bytes, repeats } = request.car;
    let parameters = format!(
        "CarAsk {{ scope: {blocks:?}, bytes: {bytes:?}, repeats: {repeats} }} {:?}",
        request.segments
    );
    let variant = Digest::of("polity car variant", &[parameters.as_bytes()]).to_string();
    let name = request.filename.clone().unwrap_or_else(|| format!("{cid}.car"));
    ResponseHead {
        etag: format!("\"{scope}.{cid}.car.{}\"", &variant[..16]),
        cache: CACHE_FOREVER,
        media_type: media_type(request.car.repeats),
        disposition: Some(disposition(true, Some(&name))),
        roots: resolved.roots.clone(),
        size_bytes: None,
        ranges: false,
    }
}

impl CarStream {
    /// The next bytes. An error breaks the connection in the middle of the body, so that the client
    /// cannot take an incomplete stream for a complete one.
    async fn step(mut self) -> Result<Option<(Bytes, Self)>, io::Error> {
        loop {
            if let Some(piece) = self.pieces.pop_front() {
                return Ok(Some((piece, self)));
            }
            if let Some((link, bytes)) = self.end.take_if(|_| self.path.is_empty()) {
                self.add(&link, bytes);
                continue;
            }
            let (link, wanted) = match self.path.front() {
                Some(link) => (Some(link), link.cid().into_iter().collect()),
                None => (self.traversal.wanted_link(), self.traversal.wanted()),
            };
            let Some((link, cid)) = link.cloned().zip(wanted.first().copied()) else {
                return self.finish().await.map(|()| None);
            };
            match self.read(cid, &wanted).await {
                Ok(Some(bytes)) => self.add(&link, bytes),
                Ok(None) => {}
                Err(error) => return Err(abort_body("CAR stream", cid, &error)),
            }
        }
    }

    /// Ends the stream, with an error if it lacks blocks of a codec or hash that is not supported.
    async fn finish(self) -> Result<(), io::Error> {
        let Traversal::All(walker) = &self.traversal else { return Ok(()) };
        let Some(Err(error)) = walker.left_out().first.as_ref().map(LinkCid::cid) else {
            return Ok(());
        };
        tracing::debug!(reason = %error, "a CAR stream was cut off");
        // Lets the server send the blocks in its buffer, which it drops at an error.
        tokio::task::yield_now().await;
        Err(io::Error::other(error))
    }

    /// Reads the next block; `None` if it was sent before.
    async fn read(&mut self, cid: Cid, wanted: &[Cid]) -> Result<Option<Bytes>, HttpError> {
        let left = self.left.checked_sub(1);
        self.left =
            left.ok_or_else(|| HttpError::bad_request("more blocks than one stream may have"))?;
        let bytes = self.prefetcher.first(wanted).await?;
        if self.path.pop_front().is_some() {
            cid.check(&bytes)?;
            return Ok(Some(bytes));
        }
        self.traversal.give(cid, &bytes)?;
        let is_new = self.sent.as_mut().is_none_or(|sent| sent.insert(cid));
        Ok(is_new.then_some(bytes))
    }

    fn add(&mut self, link: &LinkCid, bytes: Bytes) {
        self.pieces.push_back(car::section_head_of_link(link, bytes.len()).into());
        if !bytes.is_empty() {
            self.pieces.push_back(bytes);
        }
    }
}
