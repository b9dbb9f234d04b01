//! Finds the weights in the shards, and applies them.

use crate::damaged;
use model_format::{Llama, Precision, WeightShape};
use model_host::{Element, Matrix, Product, Quantization, Quantized, Strides};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::File,
    io::{Error, Result},
};

/// The open files by their names.
pub(crate) struct Shards<'a>(BTreeMap<&'a str, File>);

pub(crate) struct Weights<'a> {
    pub(crate) embeddings: Linear<'a>,
    pub(crate) layers: Vec<Layer<'a>>,
    pub(crate) output_norm: Norm,
    pub(crate) output: Linear<'a>,
}

pub(crate) struct Layer<'a> {
    pub(crate) attention_norm: Norm,
    pub(crate) query: Linear<'a>,
    pub(crate) query_norm: Option<Norm>,
    pub(crate) key: Linear<'a>,
    pub(crate) key_norm: Option<Norm>,
    pub(crate) value: Linear<'a>,
    pub(crate) attention_output: Linear<'a>,
    pub(crate) feed_forward_norm: Norm,
    pub(crate) gate: Linear<'a>,
    pub(crate) up: Linear<'a>,
    pub(crate) down: Linear<'a>,
}

/// A matrix with a row for each output.
pub(crate) struct Linear<'a> {
    storage: Storage<'a>,
    rows: usize,
    columns: usize,
    bias: Option<Vec<f32>>,
}

enum Storage<'a> {
    Floats { file: &'a File, offset: u64, element: Element },
    Quantized(Quantized<'a>),
}

/// Divides by the root of the mean square, and scales each value.
pub(crate) struct Norm {
    scales: Vec<f32>,
    epsilon: f32,
}

impl<'a> Shards<'a> {
    pub(crate) fn open(model: &'a Llama) -> model_task::Result<Self> {
        let mut files = BTreeMap::new();
        for name in model.weights.values().map(|weight| weight.file.as_str()) {
            if let Entry::Vacant(entry) = files.entry(name) {
                let file = File::open(model_task::model_path(name)?);
                entry.insert(file.map_err(|error| damaged(format!("{name}: {error}")))?);
            }
        }
        Ok(Self(files))
    }
}

impl<'a> Weights<'a> {
    pub(crate) fn find(model: &'a Llama, shards: &'a Shards) -> Result<Self> {
        let shapes = model.shapes().into_iter().map(|shape| (shape.name.clone(), shape)).collect();
        let index = Index { model, shards, shapes };
        let layer = |layer| {
            let linear = |name| index.linear(&format!("blk.{layer}.{name}"));
            let norm = |name| index.norm(&format!("blk.{layer}.{name}.weight"));
            let optional_norm = |name| {
                index.has(&format!("blk.{layer}.{name}.weight")).then(|| norm(name)).transpose()
            };
            Ok(Layer {
                attention_norm: norm("attn_norm")?,
                query: linear("attn_q")?,
                query_norm: optional_norm("attn_q_norm")?,
                key: linear("attn_k")?,
                key_norm: optional_norm("attn_k_norm")?,
                value: linear("attn_v")?,
                attention_output: linear("attn_output")?,
                feed_forward_norm: norm("ffn_norm")?,
                gate: linear("ffn_gate")?,
                up: linear("ffn_up")?,
                down: linear("ffn_down")?,
            })
        };
        Ok(Self {
            embeddings: index.linear("token_embd")?,
            layers: (0..model.layers).map(layer).collect::<Result<_>>()?,
            output_norm: index.norm("output_norm.weight")?,
            output: index.linear(if index.has("output.weight") {
                "output"
            } else {
                "token_embd"
            })?,
        })
    }
}

struct Index<'a> {
    model: &'a Llama,
    shards: &'a Shards<'a>,
    shapes: BTreeMap<String, WeightShape>,
}

impl<'a> Index<'a> {
    /// Whether the model has this weight, or must have it.
    fn has(&self, name: &str) -> bool {
        let is_stored = self.model.weights.contains_key(name);
        self.shapes.get(name).is_some_and(|shape| shape.is_required || is_stored)
    }

    fn linear(&self, name: &str) -> Result<Linear<'a>> {
        let bias = format!("{name}.bias");
        let bias = self.has(&bias).then(|| self.vector(&bias)).transpose()?;
        Ok(Linear { bias, ..self.matrix(&format!("{name}.weight"))? })
    }

    fn norm(&self, name: &str) -> Result<Norm> {
        Ok(Norm { scales: self.vector(name)?, epsilon: self.model.norm_epsilon })
    }

    fn vector(&self, name: &str) -> Result<Vec<f32>> {
        let matrix = self.matrix(name)?;
        let mut values = vec![0.0; matrix.columns];
        matrix.read_row(0, &mut values).map(|()| values)
    }

    fn matrix(&self, name: &str) -> Result<Linear<'a>> {
        let stored = self.model.weights.get(name);
        let stored = stored.ok_or_else(|| Error::other(format!("{name} is missing")))?;
        let (file, offset) = (&self.shards.0[stored.file.as_str()], stored.offset);
        let shape = &self.shapes[name];
        let (rows, columns) = (shape.rows.unwrap_or(1) as usize, shape.columns as usize);
        let floats = |element: Element| {
            let size_bytes = rows as u64 * (columns * element.size_bytes()) as u64;
            (size_bytes, Storage::Floats { file, offset, element })
        };
        let quantized = |quantization| {
            let matrix = Quantized { file, offset_bytes: offset, quantization, rows, columns };
            (matrix.size_bytes(), Storage::Quantized(matrix))
        };
        let (size_bytes, storage) = match stored.precision {
            Precision::Fp32 => floats(Element::F32),
            Precision::Fp16 => floats(Element::F16),
            Precision::Bf16 => floats(Element::Bf16),
            Precision::Int8 => quantized(Quantization::Q8),
            Precision::Int4 => quantized(Quantization::Q4),
        };
        if offset.saturating_add(size_bytes) > file.metadata()?.len() {
            return Err(Error::other(format!("{} ends before {name} does", stored.file)));
        }
        Ok(Linear { storage, rows, columns, bias: None })
    }
}

impl Linear<'_> {
    /// Replaces `output` by the result for each token of `input`.
    pub(crate) fn apply(&self, input: &[f32], output: &mut Vec<f32>) -> Result<()> {
        let (rows, columns, tokens) = (self.rows, self.columns, input.len() / self.columns);
        output.resize(tokens * rows, 0.0);
        match self.storage {
            Storage::Quantized(matrix) => matrix.product(input, output, rows)?,
            Storage::Floats { file, offset, element } => Product::new(tokens, rows, columns).run(
                Matrix::in_memory(input, Strides::row_major(columns)),
                Matrix::in_file(file, offset, element, Strides::column_major(columns)),
                output,
                Strides::row_major(rows),
            )?,
        }
        if let Some(bias) = &self.bias {
            for token in output.chunks_exact_mut(rows) {
                combine(token, bias, |value, bias| value + bias);
            }
        }
        Ok(())
    }

    pub(crate) fn read_row(&self, row: usize, output: &mut [f32]) -> Result<()> {
        match self.storage {
            Storage::Quantized(matrix) => matrix.read_row(row, output),
            // A product with 1 widens the numbers.
            Storage::Floats { file, offset, element } => {
                let offset = offset + row as u64 * (self.columns * element.size_bytes()) as u64;
                let strides = Strides::row_major(self.columns);
                let one = Matrix::in_memory(&[1f32], strides);
                let row = Matrix::in_file(file, offset, element, strides);
                Product::new(1, self.columns, 1).run(one, row, output, strides)
            }
        }
    }
}

/// Loops over this many values become vector instructions, with one check of the fuel.
const LANES: usize = 16;

impl Norm {
    /// Normalises each run of as many values as there are scales.
    pub(crate) fn apply(&self, values: &mut [f32]) {
        for run in values.chunks_exact_mut(self.scales.len()) {
            let (blocks, rest) = run.as_chunks::<LANES>();
            let sums = blocks.iter().fold([0.0; LANES], |sums, block| {
                std::array::from_fn(|lane| sums[lane] + block[lane] * block[lane])
            });
            let sum: f32 = sums.into_iter().chain(rest.iter().map(|value| value * value)).sum();
            let factor = 1.0 / (sum / run.len() as f32 + self.epsilon).sqrt();
            combine(run, &self.scales, |value, scale| value * factor * scale);
        }
    }
}

/// Updates each value with its counterpart in a slice of the same length.
pub(crate) fn combine(values: &mut [f32], others: &[f32], update: impl Fn(f32, f32) -> f32) {
    let (blocks, rest) = values.as_chunks_mut::<LANES>();
    let (other_blocks, other_rest) = others.as_chunks::<LANES>();
    for (block, other) in blocks.iter_mut().zip(other_blocks) {
        *block = std::array::from_fn(|lane| update(block[lane], other[lane]));
    }
    for (value, other) in rest.iter_mut().zip(other_rest) {
        *value = update(*value, *other);
    }
}
