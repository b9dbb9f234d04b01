//! Sends requests about one flow, and repeats them while the node is busy or away.

use crate::failure::Failure;
use api::{
    ApiError, Code, FlowChange, FlowInfo, NodeApi,
    request::{
        Request, call, call_if_supported,
        list::{ChangeFlow, GetFlow, ListFlows},
    },
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a node may be away: enough for a restart of its machine.
const LONGEST_ABSENCE: Duration = Duration::from_secs(300);
/// The pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(250);

/// A flow of a node.
pub struct FlowHandle<'a, N> {
    pub node: &'a N,
    pub name: &'a str,
    /// Called once for each request that is retried, with the reason.
    pub on_repeat: &'a dyn Fn(&ApiError),
}

impl<N: NodeApi> FlowHandle<'_, N> {
    /// Describes the flow.
    ///
    /// # Errors
    /// If the flow is gone, or the node stays away.
    pub async fn info(&self) -> Result<FlowInfo, Failure> {
        self.repeat(GetFlow { flow: self.name.into() }).await
    }

    /// Tells a sink of the kind `api` that its reader has read this many lines, up to a page with
    /// this number of corrections.
    ///
    /// # Errors
    /// As for [`Self::info`].
    pub async fn acknowledge(
        &self,
        sink: &str,
        lines: u64,
        corrections: u64,
    ) -> Result<(), Failure> {
        let change =
            FlowChange::Acknowledge { sink: sink.into(), lines, corrections: Some(corrections) };
        self.repeat(ChangeFlow { flow: self.name.into(), change }).await
    }

    /// Sends a request that may arrive twice, until the node answers it. A busy node is asked for
    /// as long as the caller waits, because that is how a full buffer slows its writer.
    pub(super) async fn repeat<R: Request>(&self, request: R) -> Result<R::Answer, Failure> {
        let (mut away_since, mut is_reported) = (None, false);
        loop {
            let error = match call(self.node, request.clone()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            match error.code {
                Code::Busy => away_since = None,
                Code::Unreachable | Code::Unavailable | Code::Cut
                    if away_since.get_or_insert_with(Instant::now).elapsed() < LONGEST_ABSENCE => {}
                _ => return Err(error.into()),
            }
            if !std::mem::replace(&mut is_reported, true) {
                (self.on_repeat)(&error);
            }
            sleep(PAUSE).await;
        }
    }
}

/// The flows of a node. A node of a version without flows has none.
///
/// # Errors
/// Why the node does not answer.
pub async fn list_if_supported(node: &(impl NodeApi + ?Sized)) -> Result<Vec<FlowInfo>, ApiError> {
    Ok(call_if_supported(node, ListFlows {}).await?.unwrap_or_default())
}
