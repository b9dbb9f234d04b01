//! Takes the lines that clients send to a source.

use crate::{Fault, FlowHandle, no_part, source::room_bytes};
use api::{ApiError, AppendedLines, Code, request::list::AppendLines};
use concurrency::blocking;
use dataflow::{Chunk, decode_message};
use protocol::flow::{Format, SourceAddress};
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, time::Duration};
use work::flow::{Flow, RunState};

/// How long a request waits for room in the stream.
const ROOM_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a request is tried while other machines add lines to the same source.
const TRIES: usize = 64;
/// Senders whose latest numbers a source remembers.
const SENDERS: usize = 256;
/// Bytes of a sender's name.
const SENDER_BYTES: usize = 64;

/// The state that such a source keeps between requests.
#[derive(Default, Serialize, Deserialize)]
struct Position {
    /// The most recent sender comes last.
    senders: VecDeque<(String, u64)>,
    /// The header line of a table.
    header: Option<String>,
}

impl Position {
    fn has(&self, (sender, number): &(String, u64)) -> bool {
        self.senders.iter().any(|(name, last)| name == sender && last >= number)
    }

    fn record(&mut self, sequence: (String, u64)) {
        self.senders.retain(|(name, _)| *name != sequence.0);
        if self.senders.len() == SENDERS {
            self.senders.pop_front();
        }
        self.senders.push_back(sequence);
    }
}

impl FlowHandle {
    pub(crate) async fn append_lines(
        &self,
        request: AppendLines,
    ) -> Result<AppendedLines, ApiError> {
        let AppendLines { source, text, base64, sequence, end, .. } = request;
        let format = self.read(|flow| format_of(flow, &source))??;
        if sequence.as_ref().is_some_and(|(sender, _)| sender.len() > SENDER_BYTES) {
            let message = format!("the name of a sender has {SENDER_BYTES} bytes at most");
            return Err(ApiError::new(Code::Refused, message));
        }
        let bytes = bytes_of(text, base64)?;
        for _ in 0..TRIES {
            let ready = async {
                let permit = self.shared.appending.acquire().await.map_err(|_| Fault::Outdated)?;
                let has_room = |flow: &Flow| {
                    let is_open =
                        flow.state == RunState::Running && room_bytes(flow, &source).is_some();
                    (is_open || flow.streams[&source].ended).then_some(())
                };
                self.until(has_room).await.map(|()| permit)
            };
            let Ok(permit) = tokio::time::timeout(ROOM_TIMEOUT, ready).await else {
                return Err(self.no_room()?);
            };
            let _permit = permit?;
            match Box::pin(self.try_append(&source, format, bytes.clone(), &sequence, end)).await {
                Err(Fault::Outdated) => self.catch_up().await?,
                done => {
                    done?;
                    return Ok(AppendedLines {
                        lines: self.read_stream(&source, |s| s.end.lines)?,
                    });
                }
            }
        }
        Err(Fault::Outdated.into())
    }

    async fn try_append(
        &self,
        source: &str,
        format: Format,
        bytes: bytes::Bytes,
        sequence: &Option<(String, u64)>,
        ended: bool,
    ) -> Result<(), Fault> {
        let (state, has_ended) =
            self.read(|flow| (flow.sources[source].clone(), flow.streams[source].ended))?;
        let position = state.position.as_deref().map(serde_json::from_str).transpose();
        let mut position: Position = position.map_err(damaged)?.unwrap_or_default();
        let is_repeated = sequence.as_ref().is_some_and(|sequence| position.has(sequence));
        if is_repeated || (has_ended && ended && bytes.is_empty()) {
            return Ok(());
        }
        if has_ended {
            return Err(Fault::failed(format!("the source {source} has ended"))
                .next("begin the flow again with: polity stream run --restart FILE"));
        }
        let origin = match sequence.clone() {
            Some((sender, number)) => {
                let origin = format!("request {number} of {sender}");
                position.record((sender, number));
                origin
            }
            None => "a request".into(),
        };
        let decode = move || (decode_message(&bytes, format, &mut position.header), position);
        let (content, position) = blocking(decode).await?;
        let position = serde_json::to_string(&position).map_err(damaged)?;
        self.append(source, state.appends, Chunk { content, position, origin, ended }).await
    }

    fn no_room(&self) -> Result<ApiError, Fault> {
        let message = match self.read(|flow| flow.state)? {
            RunState::Running => "the flow is behind, and the buffer of its source is full",
            RunState::Paused => "the flow is paused",
            RunState::Stopped => "the flow is stopped",
        };
        let next = format!("send the lines again later; see: polity stream explain {}", self.name);
        Ok(ApiError::new(Code::Busy, message).next(next))
    }
}

fn format_of(flow: &Flow, source: &str) -> Result<Format, ApiError> {
    let sources = &flow.spec.sources;
    let spec = sources.get(source).ok_or_else(|| no_part("source", source, sources.keys()))?;
    if spec.from != (SourceAddress::Api {}) {
        let message = format!("the source {source} reads its lines by itself");
        return Err(ApiError::new(Code::Refused, message)
            .next("send lines to a source with from = \"http\" or \"stdin\""));
    }
    Ok(spec.format)
}

fn bytes_of(text: String, base64: Option<String>) -> Result<bytes::Bytes, ApiError> {
    let Some(base64) = base64 else { return Ok(text.into()) };
    if !text.is_empty() {
        return Err(ApiError::new(Code::Refused, "send either 'text' or 'base64', not both"));
    }
    let bytes = data_encoding::BASE64.decode(base64.as_bytes());
    let invalid = |error| ApiError::new(Code::Refused, format!("'base64' is not Base64: {error}"));
    Ok(bytes.map_err(invalid)?.into())
}

fn damaged(error: serde_json::Error) -> Fault {
    Fault::failed(format!("the position of the source is damaged: {error}"))
}
