//! Parses the header of a GGUF file: its metadata, and the list of its tensors.

use super::{Encoding, Tensor, as_u32, check_layout, unsupported};
use crate::{Error, source};
use serde_json::{Map, Value};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{BufReader, Read as _},
    path::Path,
};

/// Bounds the memory for the metadata. The largest vocabularies need a million values.
const MAX_VALUES: u64 = 4 << 20;
const MAX_TENSORS: u64 = 1 << 16;
const ARRAY: u32 = 9;

pub(super) fn read(path: &Path) -> Result<(Value, BTreeMap<String, Tensor>), Error> {
    let (file, size_bytes) = source::open(path)?;
    let mut header = Header { path, file: BufReader::new(file), position: 0, values: 0 };
    if header.bytes()? != *b"GGUF" {
        return Err(Error::Unsupported(format!(
            "{} is not a GGUF file; name a .gguf or .onnx file, or the folder with config.json and \
             the .safetensors files",
            path.display()
        )));
    }
    let version = header.u32()?;
    if !matches!(version, 2 | 3) {
        return Err(unsupported(format!("version {version} of GGUF")));
    }
    let (tensor_count, value_count) = (header.u64()?, header.u64()?);
    header.require(tensor_count <= MAX_TENSORS)?;
    let mut metadata = Map::new();
    for _ in 0..value_count {
        let (key, kind) = (header.text()?, header.u32()?);
        metadata.insert(key, header.value(kind)?);
    }
    let mut tensors = BTreeMap::new();
    for _ in 0..tensor_count {
        let tensor = header.tensor()?;
        header.require(tensors.insert(tensor.name.clone(), tensor).is_none())?;
    }
    let alignment = u64::from(metadata.get("general.alignment").and_then(as_u32).unwrap_or(32));
    header.require(alignment > 0)?;
    for tensor in tensors.values_mut() {
        tensor.offset = tensor.offset.saturating_add(header.position.next_multiple_of(alignment));
    }
    check_layout(path, tensors.values().collect(), size_bytes, alignment)?;
    Ok((metadata.into(), tensors))
}

struct Header<'a> {
    path: &'a Path,
    file: BufReader<File>,
    position: u64,
    values: u64,
}

impl Header<'_> {
    fn tensor(&mut self) -> Result<Tensor, Error> {
        let (name, dimensions) = (self.text()?, self.u32()?);
        self.require(dimensions <= 4)?;
        let mut shape = (0..dimensions).map(|_| self.u64()).collect::<Result<Vec<_>, _>>()?;
        shape.reverse();
        let (kind, offset) = (self.u32()?, self.u64()?);
        let encoding = Encoding::from_gguf(kind).ok_or_else(|| {
            Error::Unsupported(format!(
                "the tensor {name:?} has GGUF's type {kind}, which is not supported; use the \
                 model's Q8_0, Q4_0 or F16 file"
            ))
        })?;
        Ok(Tensor { name, path: self.path.into(), offset, shape, encoding, is_interleaved: false })
    }

    fn value(&mut self, kind: u32) -> Result<Value, Error> {
        self.values += 1;
        self.require(self.values <= MAX_VALUES)?;
        Ok(match kind {
            0 => u8::from_le_bytes(self.bytes()?).into(),
            1 => i8::from_le_bytes(self.bytes()?).into(),
            2 => u16::from_le_bytes(self.bytes()?).into(),
            3 => i16::from_le_bytes(self.bytes()?).into(),
            4 => self.u32()?.into(),
            5 => i32::from_le_bytes(self.bytes()?).into(),
            6 => f32::from_le_bytes(self.bytes()?).into(),
            7 => (self.bytes()? != [0]).into(),
            8 => self.text()?.into(),
            ARRAY => {
                let (kind, count) = (self.u32()?, self.u64()?);
                self.require(kind != ARRAY)?;
                (0..count).map(|_| self.value(kind)).collect::<Result<_, _>>()?
            }
            10 => self.u64()?.into(),
            11 => i64::from_le_bytes(self.bytes()?).into(),
            12 => f64::from_le_bytes(self.bytes()?).into(),
            _ => return Err(self.invalid()),
        })
    }

    fn text(&mut self) -> Result<String, Error> {
        let length = self.u64()?;
        self.require(self.position.saturating_add(length) <= source::MAX_TEXT_BYTES)?;
        let mut bytes = vec![0; length as usize];
        self.fill(&mut bytes)?;
        String::from_utf8(bytes).map_err(|_| self.invalid())
    }

    fn u32(&mut self) -> Result<u32, Error> {
        self.bytes().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, Error> {
        self.bytes().map(u64::from_le_bytes)
    }

    fn bytes<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), Error> {
        self.position += bytes.len() as u64;
        self.file.read_exact(bytes).map_err(Error::io(self.path))
    }

    fn require(&self, is_valid: bool) -> Result<(), Error> {
        if is_valid { Ok(()) } else { Err(self.invalid()) }
    }

    fn invalid(&self) -> Error {
        Error::damaged(self.path, format!("its header is invalid at byte {}", self.position))
    }
}
