//! Reads a stream page by page.

use super::handle::FlowHandle;
use crate::failure::Failure;
use api::{NodeApi, StreamPage, path::STREAM_WAIT_MS, request::list::ReadStream};

/// A reader that remembers its place in a stream.
pub struct StreamReader<'a, N> {
    flow: &'a FlowHandle<'a, N>,
    request: ReadStream,
}

impl<'a, N: NodeApi> StreamReader<'a, N> {
    /// A reader whose first page is the answer to `request`, whatever flow that names. With
    /// `follow` the node waits for a line before it answers with an empty page.
    pub fn new(flow: &'a FlowHandle<'a, N>, request: ReadStream, follow: bool) -> Self {
        let wait_ms = follow.then_some(STREAM_WAIT_MS);
        Self { flow, request: ReadStream { flow: flow.name.into(), wait_ms, ..request } }
    }

    /// The lines that follow those of the previous page.
    ///
    /// # Errors
    /// If the flow is gone, or the node stays away.
    pub async fn next_page(&mut self) -> Result<StreamPage, Failure> {
        let page = self.flow.repeat(self.request.clone()).await?;
        self.request.since = None;
        self.request.after = Some(page.after);
        self.request.corrections = Some(page.corrections);
        Ok(page)
    }
}
