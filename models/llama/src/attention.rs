//! Rotary positions, and attention over the cached keys and values of one layer.

use model_format::{Llama, RopeScaling};
use model_host::{Matrix, Product, Strides};
use std::{f64::consts::TAU, io::Result, ops::Range};

/// Rotates each value of a head's first half with its counterpart in the second half.
pub(crate) struct Rope {
    /// In radians per token.
    frequencies: Vec<f64>,
    /// For each token of the current chunk, and each frequency.
    sines: Vec<f32>,
    cosines: Vec<f32>,
}

impl Rope {
    pub(crate) fn new(model: &Llama) -> Self {
        let pairs = model.head_width as usize / 2;
        let frequency = |pair: usize| {
            let plain = f64::from(model.rope_theta).powf(-(pair as f64) / pairs as f64);
            match model.rope_scaling {
                None => plain,
                Some(RopeScaling::Linear { factor }) => plain / f64::from(factor),
                Some(RopeScaling::PerPair { ref factors }) => plain / f64::from(factors[pair]),
                Some(RopeScaling::Llama3 {
                    factor,
                    low_frequency,
                    high_frequency,
                    original_tokens,
                }) => {
                    let [low, high] = [low_frequency, high_frequency].map(f64::from);
                    let turns = f64::from(original_tokens) * plain / TAU;
                    let kept = ((turns - low) / (high - low)).clamp(0.0, 1.0);
                    plain * (kept + (1.0 - kept) / f64::from(factor))
                }
            }
        };
        let frequencies = (0..pairs).map(frequency).collect();
        Self { frequencies, sines: Vec::new(), cosines: Vec::new() }
    }

    pub(crate) fn move_to(&mut self, positions: Range<usize>) {
        let angles = positions.flat_map(|at| self.frequencies.iter().map(move |f| at as f64 * f));
        (self.sines, self.cosines) = angles.map(|a| (a.sin() as f32, a.cos() as f32)).unzip();
    }

    /// `values` belong to the last tokens of the chunk.
    pub(crate) fn rotate(&self, values: &mut [f32], heads: usize) {
        let pairs = self.frequencies.len();
        let angles = self.sines.rchunks_exact(pairs).zip(self.cosines.rchunks_exact(pairs));
        for (token, (sines, cosines)) in values.rchunks_exact_mut(heads * 2 * pairs).zip(angles) {
            for head in token.chunks_exact_mut(2 * pairs) {
                let (first, second) = head.split_at_mut(pairs);
                for (((x, y), sin), cos) in first.iter_mut().zip(second).zip(sines).zip(cosines) {
                    (*x, *y) = (*x * cos - *y * sin, *y * cos + *x * sin);
                }
            }
        }
    }
}

/// Both parts are laid out so that the outputs of their products lie side by side.
pub(crate) struct Cache<'a> {
    model: &'a Llama,
    /// A column for each token.
    keys: Vec<f32>,
    /// A row for each token.
    values: Vec<f32>,
    /// The number of keys or values of a token.
    width: usize,
    capacity: usize,
}

impl<'a> Cache<'a> {
    pub(crate) fn new(model: &'a Llama, tokens: usize) -> Self {
        // Rows of an odd number of cache lines do not evict each other.
        let capacity = tokens.next_multiple_of(16) | 16;
        let width = (model.key_value_heads * model.head_width) as usize;
        let (keys, values) = (vec![0.0; capacity * width], Vec::with_capacity(tokens * width));
        Self { model, keys, values, width, capacity }
    }

    pub(crate) fn push(&mut self, keys: &[f32], values: &[f32]) {
        for (token, position) in keys.chunks_exact(self.width).zip(self.values.len() / self.width..)
        {
            for (row, key) in self.keys.chunks_exact_mut(self.capacity).zip(token) {
                row[position] = *key;
            }
        }
        self.values.extend_from_slice(values);
    }

    /// Replaces the queries of the last tokens by the values that they attend to.
    pub(crate) fn attend(&self, queries: &mut [f32], scores: &mut Vec<f32>) -> Result<()> {
        let (heads, size) = (self.model.heads as usize, self.model.head_width as usize);
        let group = heads * size / self.width;
        let (tokens, length) = (queries.len() / (heads * size), self.values.len() / self.width);
        // The rows of a product are the tokens of one head, or the heads that share their keys.
        let (rows, stride, step) =
            if tokens == 1 { (group, size, group) } else { (tokens, heads * size, 1) };
        let (query_strides, score_strides) =
            (Strides::row_major(stride), Strides::row_major(length));
        scores.resize(rows * length, 0.0);
        for head in (0..heads).step_by(step) {
            let (queries, first) = (&mut queries[head * size..], head / group * size);
            let keys = &self.keys[first * self.capacity..];
            Product { alpha: 1.0 / (size as f64).sqrt(), ..Product::new(rows, length, size) }.run(
                Matrix::in_memory(queries, query_strides),
                Matrix::in_memory(keys, Strides::row_major(self.capacity)),
                scores,
                score_strides,
            )?;
            model_host::causal_softmax(scores, length, length - tokens + 1)?;
            Product::new(rows, size, length).run(
                Matrix::in_memory(scores, score_strides),
                Matrix::in_memory(&self.values[first..], Strides::row_major(self.width)),
                queries,
                query_strides,
            )?;
        }
        Ok(())
    }
}
