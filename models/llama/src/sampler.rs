//! Chooses the next token, greedily or at random.

use model_format::Options;
use std::{cmp::Reverse, io};

pub(crate) struct Sampler {
    temperature: f32,
    top_p: f32,
    top_k: usize,
    /// Of the generator SplitMix64.
    state: u64,
}

pub(crate) fn check(options: &Options) -> Result<(), String> {
    if (0.0..=f32::MAX).contains(&options.temperature) && (0.0..=1.0).contains(&options.top_p) {
        return Ok(());
    }
    Err("the temperature must be 0 or more, and top_p from 0 to 1".into())
}

impl Sampler {
    pub(crate) fn new(options: &Options, prompt: &str) -> Self {
        let Options { temperature, top_p, top_k, .. } = *options;
        let mut sampler = Self { temperature, top_p, top_k: top_k as usize, state: 0 };
        // No text holds the byte 0xff.
        for byte in options.seed.bytes().chain([0xff]).chain(prompt.bytes()) {
            sampler.state = sampler.random() ^ u64::from(byte);
        }
        sampler
    }

    pub(crate) fn choose(&mut self, logits: &mut [f32]) -> io::Result<u32> {
        let best = most_likely(logits)?;
        if self.temperature == 0.0 {
            return Ok(best as u32);
        }
        let max = logits[best];
        logits.iter_mut().for_each(|logit| *logit = (*logit - max) / self.temperature);
        model_host::softmax(logits, logits.len())?;
        // All tokens below this probability together stay outside `top_p`.
        let floor = if self.top_k == 0 { (1.0 - self.top_p) / logits.len() as f32 } else { 0.0 };
        let tokens = logits.iter().copied().zip(0..);
        let mut tokens: Vec<(f32, u32)> = tokens.filter(|(share, _)| *share > floor).collect();
        let mut bound = f64::from(self.top_p);
        if (1..tokens.len()).contains(&self.top_k) {
            tokens.select_nth_unstable_by_key(self.top_k, |(share, id)| {
                (Reverse(share.to_bits()), *id)
            });
            tokens.truncate(self.top_k);
            bound *= total(&tokens);
        }
        if self.top_p < 1.0 {
            tokens.sort_by_key(|(share, _)| Reverse(share.to_bits()));
            let last = passing(&tokens, bound);
            tokens.truncate(last.map_or(tokens.len(), |last| last + 1));
        }
        let draw = (self.random() >> 11) as f64 / (1u64 << 53) as f64;
        Ok(passing(&tokens, draw * total(&tokens)).map_or(best as u32, |index| tokens[index].1))
    }

    fn random(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.state ^ self.state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ bits >> 31
    }
}

fn total(tokens: &[(f32, u32)]) -> f64 {
    tokens.iter().map(|(share, _)| f64::from(*share)).sum()
}

/// The index at which the sum of the probabilities reaches `bound`.
fn passing(tokens: &[(f32, u32)], bound: f64) -> Option<usize> {
    let mut sum = 0.0;
    tokens.iter().position(|(share, _)| {
        sum += f64::from(*share);
        sum >= bound
    })
}

/// The first of the largest logits.
pub(crate) fn most_likely(logits: &[f32]) -> io::Result<usize> {
    // Integers in the order of the floats let the compiler use vectors. The kernels' NaN is largest.
    let rank = |logit: &f32| {
        let bits = logit.to_bits() as i32;
        if bits < 0 { i32::MIN - bits } else { bits }
    };
    let max = logits.iter().map(rank).fold(i32::MIN, i32::max);
    let best = logits.iter().position(|logit| rank(logit) == max);
    best.filter(|best| logits[*best].is_finite())
        .ok_or_else(|| io::Error::other("its weights give NaN or infinity"))
}
