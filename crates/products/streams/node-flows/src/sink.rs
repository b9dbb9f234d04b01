//! Writes the lines of a stream to a sink, and takes back what was corrected.

use crate::{Fault, FlowHandle, history::Seek};
use api::ApiError;
use concurrency::lock;
use dataflow::{Attempt, Delivery, Pacer, Setback, open_csv_sink, open_sink};
use offline::text::{format_duration, format_size};
use protocol::flow::{Offset, SinkAddress, SinkSpec};
use std::{sync::Mutex, time::Duration};
use work::flow::{Flow, FlowUpdate, Problem, RunState, Sink};

/// Shorter pauses are routine behind a rate limit, and the owner does not see them.
const REPORTED_PAUSE: Duration = Duration::from_millis(500);

/// Lines that were read for a sink, so that small writes do not load a large batch again and again.
#[derive(Default)]
struct Waiting {
    start: Offset,
    batches: Vec<Delivery>,
}

impl Waiting {
    fn bytes(&self) -> u64 {
        self.batches.iter().map(|batch| batch.text.len() as u64).sum()
    }
}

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

/// The work for a sink that has that many lines, and its correction.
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
    pub(crate) async fn run_sink(&self, name: &str) {
        let previous = Mutex::new(None::<(SinkSpec, Pacer)>);
        let connect = || async {
            self.until_running().await?;
            let spec =
                self.read(|flow| flow.spec.sinks.get(name).cloned())?.ok_or(Fault::Outdated)?;
            let kept = lock(&previous).take().filter(|(earlier, _)| *earlier == spec);
            let mut pacer = kept.map_or_else(|| Pacer::new(&spec), |(_, pacer)| pacer);
            let result = self.connect_and_write(name, &spec, &mut pacer).await;
            *lock(&previous) = Some((spec, pacer));
            result
        };
        self.keep_trying(name, connect).await;
    }

    async fn connect_and_write(
        &self,
        name: &str,
        spec: &SinkSpec,
        pacer: &mut Pacer,
    ) -> Result<(), Fault> {
        if self.sink_state(name, spec)?.closed {
            return Ok(());
        }
        let part = self.part(name, spec.to.secret())?;
        let mut sink = match &spec.csv_columns {
            Some(columns) => open_csv_sink(&spec.to, columns, &part).await?,
            None => open_sink(&spec.to, &part).await?,
        };
        self.catch_up().await?;
        self.settle_at_new_address(name, spec, sink.as_mut()).await?;
        let mut lines = self.resume_after(name, spec, sink.lines_held()).await?;
        if self.read(|flow| next_work(flow, name, spec, lines).is_none())? {
            self.report(name, None).await?;
        }
        let mut waiting = Waiting::default();
        let mut last_correction = self.sink_state(name, spec)?.correction;
        loop {
            let (work, correction) = self.until(|flow| next_work(flow, name, spec, lines)).await?;
            if std::mem::replace(&mut last_correction, correction) != correction {
                waiting.batches.clear();
            }
            let delivered = |offset, closed| FlowUpdate::Delivered {
                sink: name.into(),
                correction,
                offset,
                closed,
            };
            let setback = match work {
                SinkWork::Disconnect => return Err(Fault::Outdated),
                SinkWork::TakeBack { kept_lines } => {
                    let result = sink.take_back(kept_lines, correction).await;
                    if result.is_ok() {
                        lines = lines.min(kept_lines);
                        self.record_progress(FlowUpdate::TakenBack {
                            sink: name.into(),
                            correction,
                        })
                        .await?;
                        self.report(name, None).await?;
                    }
                    result.err().map(|error| pacer.setback(error))
                }
                SinkWork::Write { until, agreed_lines } => {
                    let limit_bytes = pacer.limit_bytes();
                    if waiting.bytes() < limit_bytes {
                        waiting = self
                            .read_waiting(spec, lines, until, agreed_lines, limit_bytes)
                            .await?;
                    }
                    // The lines may be from before and after a correction.
                    if self.sink_state(name, spec)?.correction != correction {
                        continue;
                    }
                    let Attempt { done, setback } =
                        pacer.write(sink.as_mut(), &mut waiting.batches, correction).await;
                    if done.lines > 0 {
                        waiting.start = waiting.start.plus(done);
                        lines = waiting.start.lines;
                        self.record_progress(delivered(waiting.start, false)).await?;
                    }
                    let has_caught_up = lines == until && done.bytes < limit_bytes / 2;
                    if has_caught_up && !pacer.gap().is_zero() {
                        tokio::time::sleep(pacer.gap()).await;
                    }
                    setback
                }
                SinkWork::Close => {
                    sink.close().await?;
                    let end = self.read_stream(&spec.input, |stream| stream.end)?;
                    return self.update(delivered(end, true)).await;
                }
            };
            match setback {
                None => {}
                Some(Setback::Wait { pause, reason }) => {
                    self.back_off(name, pause, &reason).await?
                }
                Some(Setback::Line { number, bytes, error }) if spec.to.can_skip() => {
                    return Err(self.line_fault(name, spec, number, bytes, &error));
                }
                Some(Setback::Line { error, .. } | Setback::Broken(error)) => {
                    return Err(error.into());
                }
            }
        }
    }

    async fn read_waiting(
        &self,
        spec: &SinkSpec,
        after: u64,
        until: u64,
        agreed_lines: u64,
        limit_bytes: u64,
    ) -> Result<Waiting, Fault> {
        // A write is either agreed or not.
        let unverified = after >= agreed_lines;
        let until = if unverified { until } else { until.min(agreed_lines) };
        let pieces = self.lines(&spec.input, after, until, limit_bytes).await?;
        let start = pieces.first().ok_or(Fault::Outdated)?.span.start;
        let batches = pieces.into_iter().map(|piece| {
            let (after, text, time) = (piece.span.start.lines, piece.text, piece.time);
            Delivery { after, text, time, unverified }
        });
        Ok(Waiting { start, batches: batches.collect() })
    }

    async fn record_progress(&self, update: FlowUpdate) -> Result<(), Fault> {
        match self.update(update).await {
            // A correction came meanwhile, which is the next work.
            Err(Fault::Outdated) => Ok(()),
            result => result,
        }
    }

    /// Waits for the receiver. The owner ends a long pause by resuming or changing the flow.
    async fn back_off(&self, name: &str, pause: Duration, reason: &str) -> Result<(), Fault> {
        let is_reported = pause >= REPORTED_PAUSE;
        if is_reported {
            let message =
                format!("{reason} The sink tries again after {}.", format_duration(pause));
            self.report(name, Some(Problem { is_permanent: false, message, next: None })).await?;
        }
        let cleared = self.until(|flow| (!flow.problems.contains_key(name)).then_some(()));
        tokio::select! {
            () = tokio::time::sleep(pause) => Ok(()),
            result = cleared, if is_reported => result,
        }
    }

    fn line_fault(
        &self,
        name: &str,
        spec: &SinkSpec,
        number: u64,
        bytes: u64,
        error: &dataflow::Error,
    ) -> Fault {
        let (flow, input) = (&self.name, &spec.input);
        let line = format!("line {number} of {input} ({})", format_size(bytes));
        let (fault, condition) = match error {
            dataflow::Error::Rejected(_) => {
                (Fault::failed(format!("the receiver refuses {line}: {error}")), "to leave it out")
            }
            _ => (
                Fault::retrying(format!("it cannot deliver {line}: {error}")),
                "if the line is the cause",
            ),
        };
        let edit = match spec.skip.is_empty() {
            true => format!("skip = [{number}] to"),
            false => format!("{number} to 'skip' in"),
        };
        fault.next(format!(
            "{condition}, add {edit} [sink.{name}] and run the flow's file again; see the line \
             with: polity stream read {flow}/{input} --from {number}"
        ))
    }

    /// Sets the position of a sink that was added or moved. The log records this before the first
    /// write, so that afterwards the stored position is known to be this sink's own.
    async fn settle_at_new_address(
        &self,
        name: &str,
        spec: &SinkSpec,
        sink: &mut dyn dataflow::Sink,
    ) -> Result<(), Fault> {
        let Sink { has_new_address: true, cursor: offset, correction, .. } =
            self.sink_state(name, spec)?
        else {
            return Ok(());
        };
        let last_time = sink.start_after(offset.lines).await?;
        if let Some((time, held)) = last_time.zip(sink.lines_held()) {
            let batch = self.batch(&spec.input, Seek::After(held - 1)).await?;
            if batch.is_none_or(|batch| batch.time != time) {
                return Err(Fault::failed(
                    "the table has other lines from an earlier sink of this name",
                )
                .next("give the sink another name or table, or delete these rows"));
            }
        }
        // The owner may have moved the sink again meanwhile.
        self.sink_state(name, spec)?;
        self.update(FlowUpdate::Delivered { sink: name.into(), correction, offset, closed: false })
            .await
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

    /// Records that a client has received that many lines of a sink.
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
