//! Writes the lines of a stream to a sink, and takes back what was corrected.

use crate::{Fault, FlowHandle};
use api::ApiError;
use dataflow::{Delivery, open_sink};
use protocol::flow::{SinkAddress, SinkSpec};
use work::flow::{Flow, FlowUpdate, RunState, Sink};

/// Bytes that a sink gets at once.
const WRITE_BYTES: u64 = 8 << 20;

/// What a sink has to do next.
enum SinkWork {
    TakeBack {
        kept_lines: u64,
    },
    Write {
        until: u64,
        agreed_lines: u64,
    },
    Close,
    /// The flow is paused, or the sink was changed or removed.
    Disconnect,
}

/// The state of a sink, unless the owner has changed or removed it.
fn state_of(flow: &Flow, name: &str, spec: &SinkSpec) -> Option<Sink> {
    flow.sinks.get(name).copied().filter(|_| flow.spec.sinks.get(name) == Some(spec))
}

/// The work for a sink that has so many lines, and its correction.
fn next_work(flow: &Flow, name: &str, spec: &SinkSpec, lines: u64) -> Option<(SinkWork, u64)> {
    let Some(sink) = state_of(flow, name, spec) else { return Some((SinkWork::Disconnect, 0)) };
    let until = flow.offered_lines(&spec.input, spec.wait);
    let work = match sink.take_back {
        _ if flow.state != RunState::Running => SinkWork::Disconnect,
        Some(kept_lines) => SinkWork::TakeBack { kept_lines },
        None if until > lines => {
            SinkWork::Write { until, agreed_lines: flow.agreed_lines(&spec.input) }
        }
        None if flow.streams[&spec.input].ended => SinkWork::Close,
        None => return None,
    };
    Some((work, sink.correction))
}

impl FlowHandle {
    /// Writes to a sink until its stream has ended.
    pub(crate) async fn run_sink(&self, name: &str) -> Result<(), Fault> {
        self.until_running().await?;
        let spec = self.read(|flow| flow.spec.sinks.get(name).cloned())?.ok_or(Fault::Outdated)?;
        if self.sink_state(name, &spec)?.closed {
            return Ok(());
        }
        let mut sink = open_sink(&spec.to, &self.part(name, spec.to.secret())?).await?;
        self.catch_up().await?;
        let mut lines = self.resume_after(name, &spec, sink.lines_held()).await?;
        if self.read(|flow| next_work(flow, name, &spec, lines).is_none())? {
            self.report(name, None).await?;
        }
        loop {
            let (work, correction) = self.until(|flow| next_work(flow, name, &spec, lines)).await?;
            let delivered = |offset, closed| FlowUpdate::Delivered {
                sink: name.into(),
                correction,
                offset,
                closed,
            };
            let update = match work {
                SinkWork::Disconnect => return Err(Fault::Outdated),
                SinkWork::TakeBack { kept_lines } => {
                    sink.take_back(kept_lines, correction).await?;
                    lines = lines.min(kept_lines);
                    FlowUpdate::TakenBack { sink: name.into(), correction }
                }
                SinkWork::Write { until, agreed_lines } => {
                    // A delivery is either agreed or not.
                    let until = if lines < agreed_lines { until.min(agreed_lines) } else { until };
                    let pieces = self.lines(&spec.input, lines, until, WRITE_BYTES).await?;
                    let end = pieces.last().ok_or(Fault::Outdated)?.span.end;
                    // The pieces may be from before and after a correction.
                    if self.sink_state(name, &spec)?.correction != correction {
                        continue;
                    }
                    let unverified = end.lines > agreed_lines;
                    let batches = pieces.into_iter().map(|piece| {
                        let (after, text, time) = (piece.span.start.lines, piece.text, piece.time);
                        Delivery { after, text, time, unverified }
                    });
                    sink.write(&batches.collect::<Vec<_>>(), correction).await?;
                    lines = end.lines;
                    delivered(end, false)
                }
                SinkWork::Close => {
                    sink.close().await?;
                    let end = self.read_stream(&spec.input, |stream| stream.end)?;
                    return self.update(delivered(end, true)).await;
                }
            };
            match self.update(update).await {
                // A correction came meanwhile, which is the next work.
                Ok(()) | Err(Fault::Outdated) => {}
                Err(problem) => return Err(problem),
            }
        }
    }

    fn sink_state(&self, name: &str, spec: &SinkSpec) -> Result<Sink, Fault> {
        self.read(|flow| state_of(flow, name, spec))?.ok_or(Fault::Outdated)
    }

    /// The lines that a sink has when it is opened. One that counts them knows better than the log.
    async fn resume_after(
        &self,
        name: &str,
        spec: &SinkSpec,
        held: Option<u64>,
    ) -> Result<u64, Fault> {
        let sink = self.sink_state(name, spec)?;
        let (start, end) =
            self.read_stream(&spec.input, |kept| (kept.start.lines, kept.end.lines))?;
        let Some(held) = held else { return Ok(sink.cursor.lines) };
        let staying = held.min(sink.take_back.unwrap_or(held));
        if !(start..=end).contains(&staying) {
            return Err(Fault::failed(format!(
                "the sink has {held} lines, and the cluster has lines {} to {end}: the sink is a new \
                 one, or one of them was restored from an older backup",
                start + 1
            ))
            .next(
                "name the earlier sink, restore the newer backup, or begin again with: polity stream run --restart FILE",
            ));
        }
        // The sink wrote them before the cluster learned of it.
        if sink.take_back.is_none() && held > sink.cursor.lines {
            let (offset, correction) =
                (self.offset_after(&spec.input, held).await?, sink.correction);
            let sink = name.into();
            self.update(FlowUpdate::Delivered { sink, correction, offset, closed: false }).await?;
        }
        Ok(held)
    }

    /// Records that a client has had so many lines of a sink.
    pub(crate) async fn acknowledge(
        &self,
        name: &str,
        lines: u64,
        corrections: Option<u64>,
    ) -> Result<(), ApiError> {
        let find = |flow: &Flow| {
            let of_clients =
                flow.spec.sinks.iter().filter(|(_, sink)| sink.to == SinkAddress::Api {});
            let found = of_clients.clone().find(|(other, _)| *other == name);
            let names = of_clients.map(|(name, _)| name);
            let (_, spec) = found.ok_or_else(|| super::no_part("sink for clients", name, names))?;
            // Other lines may have taken the place of those that the client has had.
            let kept = corrections.and_then(|seen| flow.streams[&spec.input].kept_since(seen));
            let lines = lines.min(kept.unwrap_or(lines));
            Ok::<_, ApiError>((spec.input.clone(), lines, flow.sinks[name].correction))
        };
        let (input, lines, correction) = self.read(find)??;
        let offset = self.offset_after(&input, lines).await?;
        let update = FlowUpdate::Delivered { sink: name.into(), correction, offset, closed: true };
        match self.update(update).await {
            // The lines were taken back, which the client learns when it reads on.
            Ok(()) | Err(Fault::Outdated) => Ok(()),
            Err(problem) => Err(problem.into()),
        }
    }

    /// Closes a sink for clients that has had all lines before its stream ended.
    pub(crate) async fn close_api_sink(&self, name: &str) -> Result<(), Fault> {
        let has_all = |flow: &Flow| {
            let (stream, sink) =
                (&flow.streams[&flow.spec.sinks.get(name)?.input], *flow.sinks.get(name)?);
            (stream.ended && sink.cursor == stream.end).then_some(sink)
        };
        let sink = self.until(has_all).await?;
        let (correction, offset) = (sink.correction, sink.cursor);
        self.update(FlowUpdate::Delivered { sink: name.into(), correction, offset, closed: true })
            .await
    }
}
