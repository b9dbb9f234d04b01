//! Reads the lines of a step, and divides them among the shards.

use super::plan::StepPlan;
use crate::{
    Fault, FlowHandle,
    history::{Piece, Seek},
};
use bytes::Bytes;
use concurrency::blocking;
use dataflow::{DeadLine, Shards};
use objects::{CHUNK_BYTES, Cid};
use protocol::flow::{Offset, Span};
use work::flow::Flow;

/// What a step reads.
pub(super) struct StepInput {
    /// Of each input of the stage.
    pub(super) spans: Vec<Span>,
    pub(super) stdin: Stdin,
    /// Lines without a key.
    pub(super) dead: Vec<DeadLine>,
    pub(super) is_last: bool,
    /// For a trial: the first step of its stage that it has not read whole after this one.
    pub(super) first_unread_step: Option<u64>,
}

pub(super) enum Stdin {
    /// The text for each shard.
    Texts(Vec<Bytes>),
    /// One stored batch for the only shard, with its text if the home has read it.
    Batch { file: Cid, text: Option<Bytes> },
}

impl StepInput {
    pub(super) fn lines(&self) -> u64 {
        self.spans.iter().map(|span| span.size().lines).sum()
    }

    /// The line of a step that has one, as its program gets it.
    pub(super) fn only_line(&self) -> Option<Bytes> {
        let texts = match &self.stdin {
            Stdin::Texts(texts) => texts.as_slice(),
            Stdin::Batch { text, .. } => text.as_slice(),
        };
        texts.iter().find(|text| !text.is_empty()).cloned()
    }
}

impl FlowHandle {
    pub(super) async fn step_input(
        &self,
        plan: &StepPlan,
        max_lines: Option<u64>,
    ) -> Result<StepInput, Fault> {
        if max_lines.is_none()
            && let Some(input) = self.large_batch_input(plan).await?
        {
            return Ok(input);
        }
        let (ends, is_last) = self.ends(plan).await?;
        let waiting = ends.iter().zip(&plan.cursors).filter(|(end, cursor)| **end > cursor.lines);
        let waiting = waiting.count().max(1) as u64;
        // A trial reads a step whole, so that its output can be compared.
        let share_bytes =
            if plan.first_unread_step.is_some() { u64::MAX } else { plan.max_bytes / waiting };
        let mut room_lines = max_lines.unwrap_or(u64::MAX);
        let share_lines = room_lines.div_ceil(waiting);

        let (mut spans, mut texts) = (Vec::new(), Vec::new());
        for ((input, start), end) in plan.spec.inputs.iter().zip(&plan.cursors).zip(&ends) {
            let until = (*end).min(start.lines.saturating_add(share_lines.min(room_lines)));
            let pieces = self.lines(&input.stream, start.lines, until, share_bytes).await?;
            let span =
                Span { start: *start, end: pieces.last().map_or(*start, |last| last.span.end) };
            if span.is_empty() && until > start.lines {
                return Err(Fault::Outdated);
            }
            room_lines -= span.size().lines;
            spans.push(span);
            texts.push(pieces);
        }
        let has_all = spans.iter().zip(&ends).all(|(span, end)| span.end.lines >= *end);
        let first_unread_step = plan.first_unread_step.map(|step| step + u64::from(has_all));
        if let ([pieces], 1) = (&texts[..], plan.spec.shards)
            && let [Piece { text, file, .. }] = &pieces[..]
        {
            let stdin = match *file {
                Some(file) => Stdin::Batch { file, text: Some(text.clone()) },
                None => Stdin::Texts(vec![text.clone()]),
            };
            return Ok(StepInput { spans, stdin, dead: Vec::new(), is_last, first_unread_step });
        }
        let spec = plan.spec.clone();
        let Shards { inputs, dead } = blocking(move || split(&spec, &texts)).await?;
        let stdin = Stdin::Texts(inputs.into_iter().map(Bytes::from).collect());
        Ok(StepInput { spans, stdin, dead, is_last, first_unread_step })
    }

    /// The input without its text, if the step passes one large batch to its only shard.
    async fn large_batch_input(&self, plan: &StepPlan) -> Result<Option<StepInput>, Fault> {
        let ([input], 1, None) = (&plan.spec.inputs[..], plan.spec.shards, plan.first_unread_step)
        else {
            return Ok(None);
        };
        let (cursor, until) = (plan.cursors[0], plan.available[0]);
        let batch = self.batch(&input.stream, Seek::After(cursor.lines)).await?;
        let Some(batch) = batch.filter(|it| is_large_step(it.span, cursor, until, plan.max_bytes))
        else {
            return Ok(None);
        };
        // The file is longer if lines were taken back.
        let is_whole = self.flows.fetch(batch.content).await? == batch.span.size().bytes;
        Ok(is_whole.then(|| StepInput {
            spans: vec![batch.span],
            stdin: Stdin::Batch { file: batch.content, text: None },
            dead: Vec::new(),
            is_last: false,
            first_unread_step: None,
        }))
    }

    /// The line of each input up to which the step may read, and whether the step is the last one.
    async fn ends(&self, plan: &StepPlan) -> Result<(Vec<u64>, bool), Fault> {
        let Some(number) = plan.first_unread_step else {
            return Ok((plan.available.clone(), plan.is_last));
        };
        let batch = self.batch(Flow::original_of(&plan.stage), Seek::Number(number)).await?;
        let step = batch.as_ref().and_then(|batch| batch.step()).ok_or(Fault::Outdated)?;
        Ok((step.inputs.iter().map(|span| span.end.lines).collect(), step.is_last))
    }
}

/// Whether a step reads exactly this batch, and the batch has several blocks and lines. The text of
/// a single line is needed if it fails.
fn is_large_step(batch: Span, cursor: Offset, until: u64, max_bytes: u64) -> bool {
    let Offset { lines, bytes } = batch.size();
    let ends_step = batch.end.lines == until || (batch.end.lines < until && bytes >= max_bytes);
    batch.start == cursor && ends_step && lines > 1 && bytes > CHUNK_BYTES as u64
}

fn split(spec: &protocol::flow::StageSpec, texts: &[Vec<Piece>]) -> Shards {
    let mut shards = Shards::new(spec.shards);
    for (input, pieces) in spec.inputs.iter().zip(texts) {
        let prefix =
            if spec.inputs.len() > 1 { format!("{}\t", input.stream) } else { String::new() };
        // With one shard the key chooses nothing, and the program finds lines that lack it.
        let key = input.key.as_deref().filter(|_| spec.shards > 1);
        pieces.iter().for_each(|piece| shards.add(&piece.text, key, &prefix));
    }
    shards
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_that_is_the_whole_step_stays_unread() {
        const BYTES: u64 = 4 << 20;
        let start = Offset { lines: 10, bytes: 100 };
        let batch = |lines| Span { start, end: start.plus(Offset { lines, bytes: BYTES }) };
        assert!(is_large_step(batch(5), start, 15, 2 * BYTES));
        assert!(is_large_step(batch(5), start, 16, BYTES));
        assert!(!is_large_step(batch(5), start, 16, 2 * BYTES), "the step has room for more");
        assert!(!is_large_step(batch(5), start, 14, BYTES), "the step ends within the batch");
        assert!(!is_large_step(batch(5), Offset { lines: 11, bytes: 110 }, 15, BYTES));
        assert!(!is_large_step(batch(1), start, 11, BYTES));
    }
}
