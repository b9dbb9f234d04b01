//! Checks the tensors of a graph, and moves the large ones into shards.

use super::protobuf::{Message, Value, field};
use crate::{Error, source};
use model_format::{ElementType, MAX_FILE_BYTES, Precision};
use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    ops::Range,
    path::{Path, PathBuf},
};

const SHARD_BYTES: u64 = 256 << 20;
const ALIGNMENT_BYTES: u64 = 64;
/// The program holds the weights in its own 4 GiB of memory.
const MAX_LOADED_BYTES: u64 = 3 << 30;
const SIZE_ADVICE: &str = "choose a smaller model, or a quantised file if its publisher has one";

#[derive(Default)]
pub(super) struct Weights {
    shards: Vec<Vec<Piece>>,
    pub(super) loaded_bytes: u64,
    floats: u64,
    halves: u64,
    bytes: u64,
    /// Whether each byte holds two weights.
    pub(super) is_int4: bool,
    /// See [`crate::Settings::is_download`].
    pub(super) is_download: bool,
}

/// A tensor's bytes, and their place in a shard.
struct Piece {
    path: PathBuf,
    range: Range<u64>,
    offset: u64,
}

impl Piece {
    fn size_bytes(&self) -> u64 {
        self.range.end - self.range.start
    }
}

/// The type with this number in onnx.proto, if the program has it.
pub(super) fn element_type(number: Option<i64>, name: &str) -> Result<ElementType, Error> {
    let unsupported = match number.unwrap_or_default() {
        1 => return Ok(ElementType::Float32),
        2 => return Ok(ElementType::Uint8),
        3 => return Ok(ElementType::Int8),
        6 => return Ok(ElementType::Int32),
        7 => return Ok(ElementType::Int64),
        9 => return Ok(ElementType::Bool),
        10 => return Ok(ElementType::Float16),
        11 => return Ok(ElementType::Float64),
        0 => "is not a tensor".into(),
        8 => "holds strings".into(),
        16 => "holds BF16 numbers".into(),
        other => format!("has the ONNX data type {other}"),
    };
    Err(Error::Unsupported(format!(
        "the model's value {name:?} {unsupported}, which is not supported; export the model with \
         tensors of FP32, FP16, INT8, INT32 or INT64"
    )))
}

impl Weights {
    /// Checks a tensor of the file `model`. A large one then names its place in a shard.
    pub(super) fn add(&mut self, model: &Path, tensor: &mut Message) -> Result<(), Error> {
        let name = tensor.text(field::TENSOR_NAME).to_owned();
        let element = element_type(tensor.int(field::TENSOR_TYPE), &name)?;
        let shape: Vec<_> = tensor.ints(field::TENSOR_SHAPE).collect();
        let mismatch = || {
            Error::damaged(model, format!("the data of {name:?} does not have its shape {shape:?}"))
        };
        // The program makes a 32-bit copy of the types that it cannot use in place.
        let (stored, copied, total) = match element {
            ElementType::Int8 | ElementType::Uint8 => (1, 0, &mut self.bytes),
            ElementType::Float16 => (2, 4, &mut self.halves),
            ElementType::Float32 => (4, 0, &mut self.floats),
            ElementType::Float64 => (8, 4, &mut self.floats),
            ElementType::Bool => (1, 4, &mut 0),
            ElementType::Int32 => (4, 0, &mut 0),
            ElementType::Int64 => (8, 4, &mut 0),
        };
        let times = |bytes: u64, size: &i64| bytes.checked_mul(u64::try_from(*size).ok()?);
        let size_bytes = shape.iter().try_fold(stored, times).ok_or_else(mismatch)?;
        let place = take_place(model, tensor, size_bytes, self.is_download)?;
        let placed_bytes = place.as_ref().map_or(0, |(_, range)| range.end - range.start);
        if inline_bytes(tensor, stored).map(|bytes| bytes + placed_bytes) != Some(size_bytes) {
            return Err(mismatch());
        }
        Error::check_size(format!("the tensor {name:?}"), size_bytes, MAX_FILE_BYTES, SIZE_ADVICE)?;
        *total += size_bytes / stored;
        self.loaded_bytes += size_bytes + size_bytes / stored * copied;
        if let Some((path, range)) = place {
            self.place(tensor, Piece { path, range, offset: 0 });
        }
        Ok(())
    }

    fn place(&mut self, tensor: &mut Message, piece: Piece) {
        let size_bytes = piece.size_bytes();
        let last = self.shards.last().and_then(|shard| shard.last());
        let end = last.map_or(0, |last| last.offset + last.size_bytes());
        let mut offset = end.next_multiple_of(ALIGNMENT_BYTES);
        match self.shards.last_mut().filter(|_| offset + size_bytes <= SHARD_BYTES) {
            Some(shard) => shard.push(Piece { offset, ..piece }),
            None => {
                offset = 0;
                self.shards.push(vec![piece]);
            }
        }
        tensor.push(field::TENSOR_IS_EXTERNAL, 1);
        for (key, value) in [
            ("location", shard_name(self.shards.len() - 1)),
            ("offset", offset.to_string()),
            ("length", size_bytes.to_string()),
        ] {
            tensor.push(field::TENSOR_EXTERNAL, Message::named(key).with(field::VALUE, &*value));
        }
    }

    pub(super) fn parameters(&self) -> u64 {
        self.floats + self.halves + (self.bytes << u32::from(self.is_int4))
    }

    /// Quantised models often keep their embeddings as floats, and those can be most of the weights.
    pub(super) fn precision(&self) -> Precision {
        if self.is_int4 {
            Precision::Int4
        } else if self.bytes * 10 > self.parameters() {
            Precision::Int8
        } else if self.halves > self.floats {
            Precision::Fp16
        } else {
            Precision::Fp32
        }
    }

    pub(super) fn check_size(&self) -> Result<(), Error> {
        Error::check_size(
            "the loaded ONNX model".into(),
            self.loaded_bytes,
            MAX_LOADED_BYTES,
            SIZE_ADVICE,
        )
    }

    /// Writes the shards, and returns their names.
    pub(super) fn write(
        &self,
        out: &Path,
        on_progress: &dyn Fn(u16),
    ) -> Result<Vec<String>, Error> {
        let total_bytes: u64 = self.shards.iter().flatten().map(Piece::size_bytes).sum();
        let mut done_bytes = 0;
        let names: Vec<_> = (0..self.shards.len()).map(shard_name).collect();
        for (name, pieces) in names.iter().zip(&self.shards) {
            let path = out.join(name);
            let mut shard = File::create(&path).map_err(Error::io(&path))?;
            for piece in pieces {
                let mut file = File::open(&piece.path).map_err(Error::io(&piece.path))?;
                file.seek(SeekFrom::Start(piece.range.start)).map_err(Error::io(&piece.path))?;
                shard.set_len(piece.offset).map_err(Error::io(&path))?;
                shard.seek(SeekFrom::End(0)).map_err(Error::io(&path))?;
                let copied = io::copy(&mut file.take(piece.size_bytes()), &mut shard);
                if copied.map_err(Error::io(&path))? < piece.size_bytes() {
                    return Err(Error::damaged(&piece.path, "it ends too early"));
                }
                done_bytes += piece.size_bytes();
                on_progress((done_bytes * 1000 / total_bytes.max(1)) as u16);
            }
        }
        Ok(names)
    }
}

fn shard_name(index: usize) -> String {
    format!("weights-{index}.data")
}

/// The size of the numbers in the message itself. `None` if some are still in the file.
fn inline_bytes(tensor: &Message, element_bytes: u64) -> Option<u64> {
    let integers = tensor.ints(field::TENSOR_INT32S).chain(tensor.ints(field::TENSOR_INT64S));
    let fields = [field::TENSOR_RAW, field::TENSOR_FLOATS, field::TENSOR_DOUBLES];
    let sizes =
        fields.into_iter().flat_map(|field| tensor.values(field)).map(|value| match value {
            Value::Bytes(bytes) => Some(bytes.len() as u64),
            Value::Float(_) => Some(4),
            Value::Double(_) => Some(8),
            _ => None,
        });
    Some(sizes.sum::<Option<u64>>()? + integers.count() as u64 * element_bytes)
}

/// Removes the reference to the tensor's bytes, if they are not in the message itself.
fn take_place(
    model: &Path,
    tensor: &mut Message,
    size_bytes: u64,
    is_download: bool,
) -> Result<Option<(PathBuf, Range<u64>)>, Error> {
    let is_external = matches!(tensor.take(field::TENSOR_IS_EXTERNAL)[..], [Value::Int(1)]);
    let mut place =
        is_external.then(|| external_place(model, tensor, size_bytes, is_download)).transpose()?;
    tensor.take(field::TENSOR_EXTERNAL);
    for field in [field::TENSOR_RAW, field::TENSOR_FLOATS] {
        for value in tensor.take(field) {
            match value {
                Value::InFile(range) if place.is_none() => place = Some((model.into(), range)),
                Value::Bytes(bytes) if bytes.is_empty() => {}
                other => tensor.push(field, other),
            }
        }
    }
    Ok(place)
}

/// How exporters end the names of files with external data, apart from a number.
const DATA_ENDINGS: [&str; 7] =
    ["data", ".bin", "weights", ".weight", ".bias", "_attr__value", "onnx__MatMul"];

fn external_place(
    model: &Path,
    tensor: &Message,
    size_bytes: u64,
    is_download: bool,
) -> Result<(PathBuf, Range<u64>), Error> {
    let entry = |key| tensor.find(field::TENSOR_EXTERNAL, key).map(|pair| pair.text(field::VALUE));
    let number = |key, default: u64| {
        let invalid = |_| Error::damaged(model, format!("the {key} of a tensor is not a number"));
        entry(key).map_or(Ok(default), str::parse).map_err(invalid)
    };
    let location = Path::new(entry("location").unwrap_or_default());
    let folder = super::parent(model);
    let path = folder.join(location);
    // Every member can read a model, so it must not take in the user's other files.
    let name = source::name(location);
    let is_number = |letter: char| letter.is_ascii_digit() || letter == '_';
    let is_data = !name.starts_with('.')
        && DATA_ENDINGS.iter().any(|end| name.trim_end_matches(is_number).ends_with(end));
    if !(is_data || is_download) || path != folder.join(name) || source::leaves_folder(&path)? {
        return Err(Error::Unsupported(format!(
            "the model reads {location:?}, which is outside its folder or not a data file; \
             export it with its data beside it, in model.onnx.data"
        )));
    }
    let start = number("offset", 0)?;
    let end = start.saturating_add(number("length", size_bytes)?);
    let metadata = path.metadata().map_err(Error::io(&path))?;
    if !metadata.is_file() || end > metadata.len() {
        // Explains a Git LFS pointer. Whole files skip it: numbers can begin like a pickle.
        source::open(&path)?;
        return Err(Error::damaged(&path, "it ends too early"));
    }
    Ok((path, start..end))
}
