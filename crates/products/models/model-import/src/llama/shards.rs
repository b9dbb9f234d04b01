//! Checks the tensors against the model's dimensions, and converts them into shards.

use super::{Tensor, encoding::encode};
use crate::Error;
use kernels::{BLOCK_COLUMNS, GROUP_ROWS, Quantization};
use model_format::{Llama, MAX_FILE_BYTES, MAX_MODEL_BYTES, Precision, StoredWeight};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read as _, Seek as _, SeekFrom, Write as _},
    path::Path,
};

/// Only a shard with a single tensor is larger.
const SHARD_BYTES: u64 = 256 << 20;
/// Every tensor begins at a cache line.
const ALIGNMENT: u64 = 64;

pub(super) struct ShardPlan {
    /// The precision of most weights in the layers.
    pub(super) precision: Precision,
    head_width: usize,
    entries: Vec<Entry>,
}

/// A vector is a matrix with one column.
struct Entry {
    name: String,
    tensor: Tensor,
    rows: usize,
    columns: usize,
    precision: Precision,
}

impl ShardPlan {
    pub(super) fn new(
        path: &Path,
        model: &Llama,
        mut tensors: BTreeMap<String, Tensor>,
        wanted: Option<Precision>,
    ) -> Result<Self, Error> {
        let is_tied = !tensors.contains_key("output.weight");
        let output = if is_tied { "token_embd.weight" } else { "output.weight" };
        let mut entries = Vec::new();
        for shape in model.shapes() {
            let name = shape.name;
            let Some(tensor) = tensors.remove(&name) else {
                if shape.is_required {
                    return Err(Error::damaged(path, format!("the tensor {name} is missing")));
                }
                continue;
            };
            let expected: Vec<_> =
                shape.rows.into_iter().chain([shape.columns]).map(u64::from).collect();
            if tensor.shape != expected {
                let cause = format!(
                    "the tensor {:?} has the shape {:?}, but the model's settings need {expected:?}",
                    tensor.name, tensor.shape
                );
                return Err(Error::damaged(&tensor.path, cause));
            }
            let (rows, columns) = (expected[0] as usize, *expected.get(1).unwrap_or(&1) as usize);
            let own = tensor.encoding.precision();
            let precision = match wanted.or(own).unwrap_or(Precision::Int8) {
                _ if shape.rows.is_none() => Precision::Fp32,
                // The last product suffers most from rounding.
                Precision::Int4 if name == output && own != Some(Precision::Int4) => {
                    Precision::Int8
                }
                precision => precision,
            };
            if !columns.is_multiple_of(tensor.encoding.block().0) {
                return Err(super::unsupported(format!("the quantised vector {name}")));
            }
            if quantization(precision).is_some() && !columns.is_multiple_of(BLOCK_COLUMNS) {
                return Err(Error::Unsupported(format!(
                    "the rows of {name} have {columns} values, but INT8 and INT4 need a multiple of \
                     {BLOCK_COLUMNS}; leave out --quantize"
                )));
            }
            entries.push(Entry { name, tensor, rows, columns, precision });
        }
        if let Some(Tensor { name, .. }) = tensors.values().next() {
            return Err(Error::Unsupported(format!(
                "the tensor {name:?} has no place in a {} model with these settings; check that all \
                 files belong to one model for text generation",
                model.family
            )));
        }
        let layers = || entries.iter().filter(|entry| entry.name.starts_with("blk."));
        let share = |precision: &Precision| -> u64 {
            layers().filter(|entry| entry.precision == *precision).map(Entry::values).sum()
        };
        let precision = layers().map(|entry| entry.precision).max_by_key(share);
        let precision = precision.expect("a checked model has a layer");
        Ok(Self { precision, head_width: model.head_width as usize, entries })
    }

    pub(super) fn parameters(&self) -> u64 {
        self.entries.iter().map(Entry::values).sum()
    }

    pub(super) fn check_size(&self, other_bytes: u64) -> Result<(), Error> {
        let size_bytes = other_bytes + self.entries.iter().map(Entry::size_bytes).sum::<u64>();
        // A weight takes 4.5 bits in INT4.
        let can_shrink =
            self.precision != Precision::Int4 && self.parameters() * 9 / 16 < MAX_MODEL_BYTES;
        let advice = match self.precision {
            _ if !can_shrink => "choose a smaller model",
            Precision::Int8 => "use --quantize int4, or choose a smaller model",
            _ => "choose a lower precision with --quantize, or a smaller model",
        };
        Error::check_size("the model".into(), size_bytes, MAX_MODEL_BYTES, advice)?;
        self.entries.iter().try_for_each(|entry| {
            Error::check_size(
                format!("the tensor {}", entry.name),
                entry.size_bytes(),
                MAX_FILE_BYTES,
                advice,
            )
        })
    }

    pub(super) fn write(
        &self,
        out_dir: &Path,
        on_progress: &dyn Fn(u16),
    ) -> Result<BTreeMap<String, StoredWeight>, Error> {
        let mut weights = BTreeMap::new();
        let (mut shard, mut offset, mut done, total) = (1, 0, 0, self.parameters());
        for entry in &self.entries {
            if offset > 0 && offset + entry.size_bytes() > SHARD_BYTES {
                (shard, offset) = (shard + 1, 0);
            }
            let file = format!("weights-{shard:02}.bin");
            let path = out_dir.join(&file);
            let out = File::options().create(true).append(true).open(&path);
            let mut out = out.map_err(Error::io(&path))?;
            out.set_len(offset).map_err(Error::io(&path))?;
            entry.convert(self.head_width, |bytes, values| {
                done += values as u64;
                on_progress((done * 1000 / total) as u16);
                out.write_all(bytes).map_err(Error::io(&path))
            })?;
            let stored = StoredWeight { file, offset, precision: entry.precision };
            weights.insert(entry.name.clone(), stored);
            offset += entry.size_bytes();
        }
        Ok(weights)
    }
}

impl Entry {
    fn values(&self) -> u64 {
        self.rows as u64 * self.columns as u64
    }

    fn size_bytes(&self) -> u64 {
        let size = match quantization(self.precision) {
            Some(quantization) => quantization.packed_bytes(self.rows as u64, self.columns as u64),
            None => self.values() * if self.precision == Precision::Fp32 { 4 } else { 2 },
        };
        size.next_multiple_of(ALIGNMENT)
    }

    /// Converts whole heads and groups of rows at a time. `emit` also gets their number of values.
    fn convert(
        &self,
        head_width: usize,
        mut emit: impl FnMut(&[u8], usize) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Tensor { name, path, offset, encoding, is_interleaved, .. } = &self.tensor;
        let mut file = File::open(path).map_err(Error::io(path))?;
        file.seek(SeekFrom::Start(*offset)).map_err(Error::io(path))?;
        let (block_values, block_bytes) = encoding.block();
        let row_bytes = self.columns / block_values * block_bytes;
        let step = GROUP_ROWS * if *is_interleaved { head_width } else { 4 };
        for first in (0..self.rows).step_by(step) {
            let rows = step.min(self.rows - first);
            let mut bytes = vec![0; rows * row_bytes];
            file.read_exact(&mut bytes).map_err(Error::io(path))?;
            if *is_interleaved {
                let ordered = bytes.chunks(head_width * row_bytes).flat_map(|head| {
                    let rows = head.chunks(row_bytes);
                    rows.clone().step_by(2).chain(rows.skip(1).step_by(2))
                });
                bytes = ordered.collect::<Vec<_>>().concat();
            }
            if encoding.precision() != Some(self.precision) {
                bytes = encode(&encoding.decode(&bytes), self.precision).ok_or_else(|| {
                    Error::Unsupported(format!(
                        "the tensor {name:?} holds NaN, or a value too large for this precision; \
                         download the model again, or leave out --quantize"
                    ))
                })?;
            }
            if let Some(quantization) = quantization(self.precision) {
                bytes = quantization.pack(&bytes, self.columns);
            }
            emit(&bytes, rows * self.columns)?;
        }
        Ok(())
    }
}

fn quantization(precision: Precision) -> Option<Quantization> {
    match precision {
        Precision::Int8 => Some(Quantization::Q8),
        Precision::Int4 => Some(Quantization::Q4),
        Precision::Fp32 | Precision::Fp16 | Precision::Bf16 => None,
    }
}
