//! The forward pass over one text.

use crate::{
    attention::{Cache, Rope},
    sampler::most_likely,
    weights::{Weights, combine},
};
use model_format::Llama;
use std::io::Result;

pub(crate) struct Decoder<'a> {
    model: &'a Llama,
    weights: &'a Weights<'a>,
    rope: Rope,
    caches: Vec<Cache<'a>>,
    position: usize,
    buffers: Buffers,
}

/// Each has a row for every token of a chunk.
#[derive(Default)]
struct Buffers {
    state: Vec<f32>,
    /// The input of a part of a layer, and then what that part adds to the state.
    branch: Vec<f32>,
    queries: Vec<f32>,
    keys: Vec<f32>,
    values: Vec<f32>,
    scores: Vec<f32>,
    gate: Vec<f32>,
    up: Vec<f32>,
    logits: Vec<f32>,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(model: &'a Llama, weights: &'a Weights, max_tokens: usize) -> Self {
        let caches = (0..model.layers).map(|_| Cache::new(model, max_tokens)).collect();
        let (rope, buffers) = (Rope::new(model), Buffers::default());
        Self { model, weights, rope, caches, position: 0, buffers }
    }

    /// Reads more tokens, and gives the logits of the next one.
    pub(crate) fn predict(&mut self, tokens: &[u32]) -> Result<&mut [f32]> {
        for chunk in tokens.chunks(Llama::CHUNK_TOKENS) {
            self.read(chunk, 1)?;
        }
        self.logits()
    }

    /// The negative log-likelihood of all tokens after the first.
    pub(crate) fn loss(&mut self, tokens: &[u32]) -> Result<f64> {
        let (vocabulary, mut loss) = (self.model.vocabulary as usize, 0.0);
        let chunks = tokens[..tokens.len() - 1].chunks(Llama::CHUNK_TOKENS);
        for (chunk, targets) in chunks.zip(tokens[1..].chunks(Llama::CHUNK_TOKENS)) {
            self.read(chunk, chunk.len())?;
            for (logits, target) in self.logits()?.chunks_exact_mut(vocabulary).zip(targets) {
                // The target's own probability may round to 0; the largest one cannot.
                let best = most_likely(logits)?;
                loss += f64::from(logits[best]) - f64::from(logits[*target as usize]);
                model_host::softmax(logits, vocabulary)?;
                loss -= f64::from(logits[best]).ln();
            }
        }
        Ok(loss)
    }

    /// Caches a chunk, and leaves the final state of its last `wanted` tokens.
    fn read(&mut self, tokens: &[u32], wanted: usize) -> Result<()> {
        let Buffers { state, branch, queries, keys, values, scores, gate, up, .. } =
            &mut self.buffers;
        let (model, width) = (self.model, self.model.width as usize);
        state.resize(tokens.len() * width, 0.0);
        for (token, row) in tokens.iter().zip(state.chunks_exact_mut(width)) {
            self.weights.embeddings.read_row(*token as usize, row)?;
        }
        self.rope.move_to(self.position..self.position + tokens.len());
        self.position += tokens.len();
        for ((layer, cache), number) in self.weights.layers.iter().zip(&mut self.caches).zip(1..) {
            branch.clone_from(state);
            layer.attention_norm.apply(branch);
            layer.key.apply(branch, keys)?;
            layer.value.apply(branch, values)?;
            if let Some(norm) = &layer.key_norm {
                norm.apply(keys);
            }
            self.rope.rotate(keys, model.key_value_heads as usize);
            cache.push(keys, values);
            if number == model.layers {
                let unwanted = ..(tokens.len() - wanted) * width;
                state.drain(unwanted);
                branch.drain(unwanted);
            }

            layer.query.apply(branch, queries)?;
            if let Some(norm) = &layer.query_norm {
                norm.apply(queries);
            }
            self.rope.rotate(queries, model.heads as usize);
            cache.attend(queries, scores)?;
            layer.attention_output.apply(queries, branch)?;
            combine(state, branch, |state, change| state + change);

            branch.clone_from(state);
            layer.feed_forward_norm.apply(branch);
            layer.gate.apply(branch, gate)?;
            model_host::silu(gate)?;
            layer.up.apply(branch, up)?;
            combine(gate, up, |gate, up| gate * up);
            layer.down.apply(gate, branch)?;
            combine(state, branch, |state, change| state + change);
        }
        Ok(())
    }

    fn logits(&mut self) -> Result<&mut [f32]> {
        let Buffers { state, logits, .. } = &mut self.buffers;
        self.weights.output_norm.apply(state);
        self.weights.output.apply(state, logits)?;
        Ok(logits)
    }
}
