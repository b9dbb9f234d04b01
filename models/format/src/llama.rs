//! What the Llama program must know of a model.

use crate::Precision;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A decoder with RMS norms, rotary positions, grouped-query attention and gated SiLU layers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Llama {
    /// `llama`, `mistral`, `qwen2` or `qwen3`.
    pub family: String,
    /// The maximum length of a prompt together with its answer.
    pub context_tokens: u32,
    pub vocabulary: u32,
    pub layers: u32,
    pub width: u32,
    pub feed_forward_width: u32,
    pub heads: u32,
    pub key_value_heads: u32,
    pub head_width: u32,
    pub norm_epsilon: f32,
    pub rope_theta: f32,
    pub rope_scaling: Option<RopeScaling>,
    /// Tokens that end an answer.
    pub end_tokens: Vec<u32>,
    /// A Jinja program.
    pub chat_template: Option<String>,
    /// Variables of the template, such as `bos_token`.
    pub special_tokens: BTreeMap<String, String>,
    /// The weights by their names in GGUF. Queries and keys have the row order of `transformers`.
    pub weights: BTreeMap<String, StoredWeight>,
}

/// How the rotation of each pair of a head's values is slowed for long contexts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RopeScaling {
    Linear { factor: f32 },
    Llama3 { factor: f32, low_frequency: f32, high_frequency: f32, original_tokens: f32 },
    PerPair { factors: Vec<f32> },
}

/// Floats are stored row by row, and quantised weights as the kernels pack them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredWeight {
    pub file: String,
    pub offset: u64,
    pub precision: Precision,
}

/// A weight that a model of some dimensions may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WeightShape {
    pub name: String,
    /// `None` for a vector, which is always stored in FP32.
    pub rows: Option<u32>,
    pub columns: u32,
    pub is_required: bool,
}

impl Llama {
    /// The program reads a prompt in chunks of this many tokens.
    pub const CHUNK_TOKENS: usize = 128;
    /// Perplexity is measured in separate windows of this many tokens.
    pub const WINDOW_TOKENS: usize = 512;
    /// The attention cache must leave room in the 4 GiB of a program.
    pub const MAX_CACHE_BYTES: u64 = 2 << 30;
    /// The tokenizer needs a few hundred bytes of memory for each byte of a text.
    pub const MAX_TEXT_BYTES: usize = 1 << 20;

    /// Checks that the dimensions agree, and that no product of them overflows.
    pub fn check(&self) -> Result<(), String> {
        for (name, value, max) in [
            ("context length", self.context_tokens, 1 << 24),
            ("vocabulary size", self.vocabulary, 1 << 20),
            ("number of layers", self.layers, 256),
            ("hidden size", self.width, 1 << 15),
            ("feed-forward size", self.feed_forward_width, 1 << 17),
            ("number of heads", self.heads, 256),
            ("number of key and value heads", self.key_value_heads, self.heads),
            ("head size", self.head_width, 512),
        ] {
            if !(1..=max).contains(&value) {
                return Err(format!("its {name} is {value}, but must be from 1 to {max}"));
            }
        }
        if !self.heads.is_multiple_of(self.key_value_heads) || !self.head_width.is_multiple_of(2) {
            return Err("its heads have an odd size, or do not form equal groups".into());
        }
        let mut numbers = vec![self.norm_epsilon, self.rope_theta];
        match &self.rope_scaling {
            None => {}
            Some(RopeScaling::Linear { factor }) => numbers.push(*factor),
            Some(RopeScaling::Llama3 {
                factor,
                low_frequency,
                high_frequency,
                original_tokens,
            }) => {
                numbers.extend([*factor, high_frequency - low_frequency, *original_tokens]);
            }
            Some(RopeScaling::PerPair { factors }) => {
                if factors.len() != self.head_width as usize / 2 {
                    return Err("its RoPE factors do not match its head size".into());
                }
                numbers.extend(factors);
            }
        }
        if !numbers.iter().all(|number| number.is_finite() && *number > 0.0) {
            return Err("its norm and RoPE settings must be positive numbers".into());
        }
        Ok(())
    }

    /// Whether the model may write its reasoning between `<think>` tags before it answers.
    pub fn can_reason(&self) -> bool {
        self.chat_template.as_ref().is_some_and(|template| template.contains("think>"))
    }

    /// The part of the context whose cache fits into memory.
    pub fn usable_context_tokens(&self) -> u32 {
        self.context_tokens
            .min((Self::MAX_CACHE_BYTES / self.cache_bytes_per_token().max(1)) as u32)
    }

    /// The size of the keys and values of one token.
    pub fn cache_bytes_per_token(&self) -> u64 {
        [self.layers, self.key_value_heads, self.head_width]
            .into_iter()
            .fold(8, |bytes, count| bytes.saturating_mul(count.into()))
    }

    /// All possible weights of a checked model, in the order of their use. Without
    /// `output.weight`, the embeddings take its place.
    pub fn shapes(&self) -> Vec<WeightShape> {
        let (width, wide) = (self.width, self.feed_forward_width);
        let [queries, keys] = [self.heads, self.key_value_heads].map(|n| n * self.head_width);
        let mut shapes = Vec::new();
        let mut add = |name, rows, columns, is_required| {
            shapes.push(WeightShape { name, rows, columns, is_required });
        };
        add("token_embd.weight".into(), Some(self.vocabulary), width, true);
        for layer in 0..self.layers {
            for name in ["attn_norm", "ffn_norm"] {
                add(format!("blk.{layer}.{name}.weight"), None, width, true);
            }
            for name in ["attn_q_norm", "attn_k_norm"] {
                let is_required = self.family == "qwen3";
                add(format!("blk.{layer}.{name}.weight"), None, self.head_width, is_required);
            }
            let is_qwen2 = self.family == "qwen2";
            for (name, rows, columns, needs_bias) in [
                ("attn_q", queries, width, is_qwen2),
                ("attn_k", keys, width, is_qwen2),
                ("attn_v", keys, width, is_qwen2),
                ("attn_output", width, queries, false),
                ("ffn_gate", wide, width, false),
                ("ffn_up", wide, width, false),
                ("ffn_down", width, wide, false),
            ] {
                add(format!("blk.{layer}.{name}.weight"), Some(rows), columns, true);
                add(format!("blk.{layer}.{name}.bias"), None, rows, needs_bias);
            }
        }
        add("output_norm.weight".into(), None, width, true);
        add("output.weight".into(), Some(self.vocabulary), width, false);
        shapes
    }
}
