//! Reads a source, and adds its lines to its stream.

use crate::{Fault, FlowHandle};
use dataflow::{Chunk, DeadLine, open_source, split_undo};
use protocol::flow::{Offset, POSITION_BYTES};
use std::time::Instant;
use work::flow::{Append, Flow, FlowUpdate, RunState};

/// Bytes that a source reads at once.
const CHUNK_BYTES: usize = 4 << 20;
/// Characters that a batch keeps of the place where it was read.
const ORIGIN_CHARS: usize = 300;
/// The minimum time from one small batch to the next. Each costs the cluster two writes to disk.
const BATCH_MS: u64 = 5;
/// A batch with fewer bytes is small.
const SMALL_BYTES: usize = 64 << 10;

impl FlowHandle {
    /// Reads a source until it ends.
    pub(crate) async fn run_source(&self, name: &str) -> Result<(), Fault> {
        self.until_running().await?;
        self.update(FlowUpdate::Reopen { source: name.into() }).await?;
        let (spec, state, ended) = self.read(|flow| {
            (flow.spec.sources[name].clone(), flow.sources[name].clone(), flow.streams[name].ended)
        })?;
        if ended {
            return Ok(());
        }
        let part = self.part(name, spec.from.secret())?;
        let mut source = open_source(&spec, &part, state.position.as_deref()).await?;
        self.report(name, None).await?;
        let halted = || self.until(|flow| (flow.state != RunState::Running).then_some(()));
        for number in state.appends.. {
            let begun = Instant::now();
            let read = async {
                let max_bytes = self.until(|flow| room_bytes(flow, name)).await?;
                Ok::<_, Fault>(source.next(max_bytes).await?)
            };
            let chunk = tokio::select! {
                chunk = read => chunk?,
                _ = halted() => return Err(Fault::Outdated),
            };
            let (ended, is_small) = (chunk.ended, chunk.content.lines.len() < SMALL_BYTES);
            self.append(name, number, chunk).await?;
            source.accepted().await?;
            if ended {
                break;
            }
            let rest_ms = BATCH_MS.saturating_sub(begun.elapsed().as_millis() as u64);
            if is_small && rest_ms > 0 {
                self.home().clock.pause(rest_ms).await;
            }
        }
        Ok(())
    }

    /// Adds a chunk to the stream of a source that has added `number` before.
    pub(crate) async fn append(&self, name: &str, number: u64, chunk: Chunk) -> Result<(), Fault> {
        let Chunk { content, position, origin, ended } = chunk;
        if position.len() > POSITION_BYTES {
            return Err(Fault::failed("the source needs more than 64 KiB to remember its place"));
        }
        let (taken_back, lines) = match self.read(|flow| flow.spec.sources[name].undo.clone())? {
            Some(prefix) => split_undo(&content.lines, &prefix),
            None => (0, content.lines),
        };
        let rewind = self.place_before(name, taken_back).await?;
        let texts = [lines.into(), DeadLine::encode_all(&content.dead).into()];
        let [lines, dead] = self.flows.store_lines(texts).await?;
        self.flows.replicate(&[lines.cid, dead.cid]).await?;
        let origin = origin.chars().take(ORIGIN_CHARS).collect();
        let append =
            Append { source: name.into(), number, rewind, lines, dead, position, origin, ended };
        self.update(FlowUpdate::Append(Box::new(append))).await
    }

    /// The place before the last `count` lines of a stream; `None` for no lines.
    async fn place_before(&self, name: &str, count: u64) -> Result<Option<Offset>, Fault> {
        if count == 0 {
            return Ok(None);
        }
        let lines = self.read_stream(name, |stream| stream.end.lines)?;
        let kept = lines.checked_sub(count).ok_or_else(|| {
            Fault::failed(format!("the source takes back {count} lines, and has sent only {lines}"))
        })?;
        self.offset_after(name, kept).await.map(Some)
    }
}

/// How much a source may read now; `None` while its readers are too far behind.
pub(crate) fn room_bytes(flow: &Flow, source: &str) -> Option<usize> {
    let buffer_bytes =
        usize::try_from(flow.retention_of(source).buffer_bytes).unwrap_or(usize::MAX);
    flow.full_stream(source).is_none().then_some(CHUNK_BYTES.min(buffer_bytes))
}
