//! Reads the lines of a step, and divides them among the shards.

use super::plan::StepPlan;
use crate::{
    Fault, FlowHandle,
    history::{Piece, Seek},
};
use bytes::Bytes;
use concurrency::blocking;
use dataflow::{DeadLine, Shards};
use objects::Cid;
use protocol::flow::Span;
use work::flow::Flow;

/// What a step reads.
pub(super) struct StepInput {
    /// Of each input of the stage.
    pub(super) spans: Vec<Span>,
    /// The stdin of each shard.
    pub(super) shards: Vec<Bytes>,
    /// The file that has the stdin of the only shard, if that is one whole batch.
    pub(super) stored: Option<Cid>,
    /// Lines without a key.
    pub(super) dead: Vec<DeadLine>,
    pub(super) is_last: bool,
    /// For a trial: the first step of its stage that it has not read whole after this one.
    pub(super) first_unread_step: Option<u64>,
}

impl StepInput {
    pub(super) fn lines(&self) -> u64 {
        self.spans.iter().map(|span| span.size().lines).sum()
    }

    /// The line of a step that has one, as its program gets it.
    pub(super) fn only_line(&self) -> Option<Bytes> {
        self.shards.iter().find(|stdin| !stdin.is_empty()).cloned()
    }
}

impl FlowHandle {
    pub(super) async fn step_input(
        &self,
        plan: &StepPlan,
        max_lines: Option<u64>,
    ) -> Result<StepInput, Fault> {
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
            && let [Piece { text, file: stored, .. }] = &pieces[..]
        {
            let (shards, stored, dead) = (vec![text.clone()], *stored, Vec::new());
            return Ok(StepInput { spans, shards, stored, dead, is_last, first_unread_step });
        }
        let spec = plan.spec.clone();
        let Shards { inputs, dead } = blocking(move || split(&spec, &texts)).await?;
        let shards = inputs.into_iter().map(Bytes::from).collect();
        Ok(StepInput { spans, shards, stored: None, dead, is_last, first_unread_step })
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
