//! Serves the lines of a stream to clients.

use crate::{Fault, FlowHandle, history::Seek, no_part};
use api::{ApiError, StreamLines, StreamPage, path::STREAM_WAIT_MS, request::list::ReadStream};
use protocol::flow::Wait;
use std::time::Duration;
use work::flow::Flow;

/// Bytes of a page.
const PAGE_BYTES: u64 = 2 << 20;
/// How often a page is read again because lines were taken back meanwhile.
const TRIES: usize = 16;

/// The lines that a stream has for one reader.
struct Offer {
    kept_lines: Option<u64>,
    after: u64,
    until: u64,
    agreed_lines: u64,
    corrections: u64,
    ended: bool,
}

impl Offer {
    /// `after` and `corrections` say what the reader has had.
    fn of(flow: &Flow, name: &str, wait: Wait, after: u64, corrections: u64) -> Option<Self> {
        let stream = flow.streams.get(name)?;
        let kept_lines = stream.kept_since(corrections).filter(|kept| *kept < after);
        Some(Self {
            kept_lines,
            after: kept_lines.unwrap_or(after).max(stream.start.lines),
            until: flow.offered_lines(name, wait),
            agreed_lines: flow.agreed_lines(name),
            corrections: stream.corrections,
            ended: stream.ended,
        })
    }

    fn has_updates(&self) -> bool {
        self.until > self.after || self.kept_lines.is_some() || self.ended
    }
}

impl FlowHandle {
    pub(crate) fn require_stream(&self, name: &str) -> Result<(), ApiError> {
        self.read(|flow| match flow.streams.contains_key(name) {
            true => Ok(()),
            false => Err(no_part("stream", name, flow.streams.keys())),
        })?
    }

    pub(crate) async fn read_page(&self, request: ReadStream) -> Result<StreamPage, ApiError> {
        let name = &request.stream;
        self.require_stream(name)?;
        let (end, corrections) =
            self.read_stream(name, |stream| (stream.end.lines, stream.corrections))?;
        let after = match (request.after, request.since) {
            (Some(after), _) => after,
            (None, Some(time)) => self
                .batch(name, Seek::Time(time))
                .await?
                .map_or(end, |batch| batch.span.start.lines),
            (None, None) => 0,
        };
        let corrections = request.corrections.unwrap_or(corrections);
        let wait = Wait { agreed: request.agreed, depth: request.depth.unwrap_or(0) };
        let update = self.until(|flow| {
            Offer::of(flow, name, wait, after, corrections)
                .is_none_or(|o| o.has_updates())
                .then_some(())
        });
        let longest = Duration::from_millis(request.wait_ms.unwrap_or(0).min(STREAM_WAIT_MS));
        tokio::time::timeout(longest, update).await.unwrap_or(Ok(()))?;
        for _ in 0..TRIES {
            let offer = self
                .read(|flow| Offer::of(flow, name, wait, after, corrections))?
                .ok_or(Fault::Outdated)?;
            let page = self.page(name, &offer).await?;
            if self.read_stream(name, |stream| stream.corrections)? == offer.corrections {
                return Ok(page);
            }
        }
        Err(Fault::Outdated.into())
    }

    async fn page(&self, name: &str, offer: &Offer) -> Result<StreamPage, Fault> {
        let pieces = self.lines(name, offer.after, offer.until, PAGE_BYTES).await?;
        let after = pieces.last().map_or(offer.after, |last| last.span.end.lines);
        let batches = pieces.into_iter().map(|piece| StreamLines {
            first_line: piece.span.start.lines + 1,
            time: piece.time,
            unverified: piece.span.end.lines > offer.agreed_lines,
            text: String::from_utf8_lossy(&piece.text).into_owned(),
        });
        Ok(StreamPage {
            kept_lines: offer.kept_lines,
            batches: batches.collect(),
            after,
            corrections: offer.corrections,
            more: after < offer.until,
            ended: offer.ended && after >= offer.until,
        })
    }
}
