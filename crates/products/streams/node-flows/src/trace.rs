//! Follows a line back through the steps that made it, to the sources.

use crate::{Fault, FlowHandle, history::Seek};
use api::{
    ApiError, Code, LineRange, LineTrace, TracedBatch, TracedStep, TracedTask, VersionStart,
    request::list::TraceLine,
};
use concurrency::blocking;
use protocol::{
    Height, JobId, Receipt, TaskIndex,
    flow::{Batch, Origin, Span, StepTask, producer_of},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use work::{TaskStatus, flow::SEGMENT_BATCHES};

/// Batches of one input of a step that a trace lists.
const INPUT_BATCHES: usize = 16;
/// Batches of a trace.
const BATCHES: usize = 256;
/// Bytes at the end of a stream that are searched for a text.
const SEARCHED_BYTES: u64 = 256 << 20;

/// The blocks that made the tasks of finished orders final.
type Heights = BTreeMap<JobId, BTreeMap<TaskIndex, Height>>;

fn range_of(stream: &str, span: Span) -> LineRange {
    LineRange { stream: stream.into(), first_line: span.start.lines + 1, count: span.size().lines }
}

impl FlowHandle {
    pub(crate) async fn trace(&self, request: TraceLine) -> Result<LineTrace, ApiError> {
        let stream = request.stream;
        self.require_stream(&stream)?;
        let line = match (request.line, request.text) {
            (Some(line), None) => line,
            (None, Some(text)) => self.search(&stream, &text).await?,
            _ => return Err(ApiError::new(Code::Refused, "name either a 'line' or a 'text'")),
        };
        let (start, end) = self.read_stream(&stream, |kept| (kept.start.lines, kept.end.lines))?;
        if line <= start || line > end {
            let kept = if end > start {
                format!("lines {} to {end}", start + 1)
            } else {
                "no lines".into()
            };
            let message = format!("{stream} has no line {line}; the cluster has {kept} of it");
            return Err(ApiError::new(Code::NotFound, message));
        }
        let first = self.batch(&stream, Seek::After(line - 1)).await?.ok_or(Fault::Outdated)?;
        let piece = self.flows.piece(first.clone(), line - 1, line).await?;
        let text = String::from_utf8_lossy(&piece.text).trim_end_matches('\n').into();
        let mut trace = LineTrace {
            stream: stream.clone(),
            line,
            text,
            batches: Vec::new(),
            incomplete: false,
        };

        let mut queue = VecDeque::from([(stream, first)]);
        let (mut seen, mut heights) = (BTreeSet::new(), Heights::new());
        while let Some((stream, batch)) = queue.pop_front() {
            let only_line = trace.batches.is_empty().then_some(line);
            let traced = self.traced_batch(&stream, &batch, only_line, &mut heights).await?;
            for input in
                traced.step.iter().flat_map(|step| &step.inputs).filter(|input| input.count > 0)
            {
                let (batches, has_all) = self.batches_of(input).await?;
                trace.incomplete |= !has_all;
                let new = batches
                    .into_iter()
                    .filter(|batch| seen.insert((input.stream.clone(), batch.number)));
                queue.extend(new.map(|batch| (input.stream.clone(), batch)));
            }
            trace.batches.push(traced);
            if trace.batches.len() == BATCHES {
                trace.incomplete |= !queue.is_empty();
                break;
            }
        }
        Ok(trace)
    }

    /// The number of the latest line that contains a text.
    async fn search(&self, stream: &str, text: &str) -> Result<u64, ApiError> {
        let (first, mut until, end) =
            self.read_stream(stream, |s| (s.first_batch(), s.batches, s.end))?;
        let mut searched = protocol::flow::Offset::default();
        while until > first && searched.bytes < SEARCHED_BYTES {
            // Segments begin at multiples of their size.
            let from = (until - 1) - (until - 1) % SEGMENT_BATCHES as u64;
            let batches = self.batches(stream, Seek::Number(from), (until - from) as usize).await?;
            for batch in batches.into_iter().rev().filter(|batch| !batch.span.is_empty()) {
                let Span { start, end: batch_end } = batch.span;
                let piece = self.flows.piece(batch, start.lines, batch_end.lines).await?;
                let lines = String::from_utf8_lossy(&piece.text);
                if let Some(back) = lines.lines().rev().position(|line| line.contains(text)) {
                    return Ok(batch_end.lines - back as u64);
                }
                searched = end.since(start);
                if searched.bytes >= SEARCHED_BYTES {
                    break;
                }
            }
            until = from;
        }
        let message =
            format!("none of the last {} lines of {stream} contains the text", searched.lines);
        Err(ApiError::new(Code::NotFound, message).next("name the line by its number"))
    }

    /// The first batches with these lines, and whether they have them all.
    async fn batches_of(&self, lines: &LineRange) -> Result<(Vec<Batch>, bool), Fault> {
        let (mut next, end) = (lines.first_line - 1, lines.first_line - 1 + lines.count);
        let mut batches = Vec::new();
        while next < end && batches.len() < INPUT_BATCHES {
            let batch = self.batch(&lines.stream, Seek::After(next)).await?;
            let Some(batch) = batch.filter(|batch| batch.span.start.lines <= next) else { break };
            next = batch.span.end.lines;
            batches.push(batch);
        }
        Ok((batches, next >= end))
    }

    async fn traced_batch(
        &self,
        stream: &str,
        batch: &Batch,
        only_line: Option<u64>,
        heights: &mut Heights,
    ) -> Result<TracedBatch, Fault> {
        let stage = producer_of(stream);
        let (origin, step) = match &batch.origin {
            Origin::Source(origin) => (Some(origin.clone()), None),
            Origin::Step(_) => (None, self.traced_step(stage, batch, only_line, heights).await?),
            Origin::Side(number) => match self.batch(stage, Seek::Number(*number)).await? {
                Some(main) if main.number == *number => {
                    (None, self.traced_step(stage, &main, None, heights).await?)
                }
                _ => (None, None),
            },
        };
        Ok(TracedBatch { lines: range_of(stream, batch.span), time: batch.time, origin, step })
    }

    async fn traced_step(
        &self,
        name: &str,
        batch: &Batch,
        only_line: Option<u64>,
        heights: &mut Heights,
    ) -> Result<Option<TracedStep>, Fault> {
        let Some(step) = batch.step() else { return Ok(None) };
        let of_stage = |flow: &work::flow::Flow| {
            let stage = flow.stages.get(name)?;
            let inputs = flow.stage_spec(name).inputs.iter().zip(&step.inputs);
            let inputs = inputs.map(|(input, span)| range_of(&input.stream, *span)).collect();
            Some((inputs, stage.version(step.version).cloned(), batch.number >= stage.confirmed))
        };
        let (inputs, version, unverified) = self.read(of_stage)?.ok_or(Fault::Outdated)?;
        let (mut tasks, mut lines_before) = (Vec::new(), batch.span.start.lines);
        for task in &step.tasks {
            let printed = lines_before + 1..=lines_before + task.lines;
            lines_before += task.lines;
            if only_line.is_none_or(|line| printed.contains(&line)) {
                let height = self.final_height(task, heights).await?;
                let StepTask {
                    shard, job, task, signers, stdin, state_before, state_after, ..
                } = task.clone();
                tasks.push(TracedTask {
                    shard,
                    job,
                    task,
                    signers,
                    stdin,
                    state_before,
                    state_after,
                    unverified,
                    height,
                });
            }
        }
        Ok(Some(TracedStep {
            stage: name.into(),
            number: batch.number + 1,
            inputs,
            version: step.version,
            version_since: version
                .as_ref()
                .map(|v| VersionStart { step: v.first_step + 1, line: v.lines_before + 1 }),
            code: version.map(|version| version.code),
            tasks,
        }))
    }

    async fn final_height(
        &self,
        task: &StepTask,
        heights: &mut Heights,
    ) -> Result<Option<Height>, Fault> {
        let (live, receipt) = self.read_with_jobs(|flow, work| {
            let live = work.job(&task.job).and_then(|record| match record.status(task.task)? {
                TaskStatus::Final(_, height) => Some(height),
                _ => None,
            });
            (
                live,
                flow.closed_orders
                    .iter()
                    .find(|order| order.job == task.job)
                    .and_then(|o| o.receipt),
            )
        })?;
        if let Some(receipt) = receipt.filter(|_| !heights.contains_key(&task.job)) {
            let bytes = self.flows.load(receipt).await?;
            let receipt = blocking(move || Receipt::decode(&bytes)).await?;
            let receipt =
                receipt.map_err(|error| Fault::failed(format!("a receipt is damaged: {error}")))?;
            let settled = receipt.body.parts.iter().flat_map(|part| {
                part.agreements.tasks.iter().map(|agreed| (agreed.task, part.header.height))
            });
            heights.insert(task.job, settled.collect());
        }
        Ok(live.or_else(|| heights.get(&task.job)?.get(&task.task).copied()))
    }
}
