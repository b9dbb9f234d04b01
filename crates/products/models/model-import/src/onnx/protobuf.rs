//! Reads and writes the Protobuf messages of an ONNX file. Large tensors stay in the file.

use crate::{Error, source};
use std::{
    fs::File,
    io::{self, BufReader, Read},
    ops::Range,
    path::Path,
};

const MAX_DEPTH: u32 = 48;
/// The memory for everything but the large tensors.
const MAX_GRAPH_BYTES: u64 = 256 << 20;
const MAX_INLINE_TENSOR_BYTES: u64 = 1024;

/// Field numbers of onnx.proto.
pub(super) mod field {
    pub(crate) const MODEL_GRAPH: u64 = 7;
    pub(crate) const MODEL_OPSET: u64 = 8;
    pub(crate) const GRAPH_NODE: u64 = 1;
    pub(crate) const GRAPH_INITIALIZER: u64 = 5;
    pub(crate) const GRAPH_INPUT: u64 = 11;
    pub(crate) const GRAPH_OUTPUT: u64 = 12;
    pub(crate) const NODE_INPUT: u64 = 1;
    pub(crate) const NODE_OUTPUT: u64 = 2;
    pub(crate) const NODE_OPERATOR: u64 = 4;
    pub(crate) const NODE_ATTRIBUTE: u64 = 5;
    pub(crate) const NODE_DOMAIN: u64 = 7;
    pub(crate) const ATTRIBUTE_FLOAT: u64 = 2;
    pub(crate) const ATTRIBUTE_INT: u64 = 3;
    pub(crate) const ATTRIBUTE_TEXT: u64 = 4;
    pub(crate) const ATTRIBUTE_TENSOR: u64 = 5;
    pub(crate) const ATTRIBUTE_GRAPH: u64 = 6;
    pub(crate) const ATTRIBUTE_INTS: u64 = 8;
    pub(crate) const ATTRIBUTE_TEXTS: u64 = 9;
    pub(crate) const ATTRIBUTE_TYPE: u64 = 20;
    pub(crate) const TENSOR_SHAPE: u64 = 1;
    pub(crate) const TENSOR_TYPE: u64 = 2;
    pub(crate) const TENSOR_FLOATS: u64 = 4;
    pub(crate) const TENSOR_INT32S: u64 = 5;
    pub(crate) const TENSOR_INT64S: u64 = 7;
    pub(crate) const TENSOR_NAME: u64 = 8;
    pub(crate) const TENSOR_RAW: u64 = 9;
    pub(crate) const TENSOR_DOUBLES: u64 = 10;
    pub(crate) const TENSOR_EXTERNAL: u64 = 13;
    pub(crate) const TENSOR_IS_EXTERNAL: u64 = 14;
    pub(crate) const PORT_TYPE: u64 = 2;
    pub(crate) const TYPE_TENSOR: u64 = 1;
    pub(crate) const TYPE_ELEMENT: u64 = 1;
    pub(crate) const TYPE_SHAPE: u64 = 2;
    pub(crate) const SHAPE_DIMENSION: u64 = 1;
    pub(crate) const DIMENSION_SIZE: u64 = 1;
    /// Of an attribute, a port, an operator set, or an entry of external data.
    pub(crate) const NAME: u64 = 1;
    /// Of an operator set, or an entry of external data.
    pub(crate) const VALUE: u64 = 2;
}

#[derive(Clone, Debug, Default)]
pub(super) struct Message(Vec<(u64, Value)>);

#[derive(Clone, Debug)]
pub(super) enum Value {
    Int(i64),
    Float(f32),
    Double(f64),
    Bytes(Vec<u8>),
    Message(Message),
    /// Bytes that were not read.
    InFile(Range<u64>),
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Bytes(text.into())
    }
}

impl From<Message> for Value {
    fn from(message: Message) -> Self {
        Self::Message(message)
    }
}

impl Message {
    pub(super) fn read_model(path: &Path) -> Result<Self, Error> {
        let (file, size_bytes) = source::open(path)?;
        let mut reader = Reader { file: BufReader::new(file), position: 0, used_bytes: 0 };
        reader.message(Kind::Model, size_bytes, 0).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => Error::damaged(path, error),
            _ => Error::io(path)(error),
        })
    }

    /// The first nodes of a file that has only zeros from some byte on.
    pub(super) fn read_first_nodes(path: &Path) -> Result<Vec<Self>, Error> {
        let (file, size_bytes) = source::open(path)?;
        let mut reader = Reader { file: BufReader::new(file), position: 0, used_bytes: 0 };
        let mut nodes = Vec::new();
        if let Err(error) = reader.first_nodes(size_bytes, &mut nodes) {
            if !matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) {
                return Err(Error::io(path)(error));
            }
            // The zeros may begin within this node.
            nodes.pop();
        }
        Ok(nodes)
    }

    pub(super) fn named(name: &str) -> Self {
        Self::default().with(field::NAME, name)
    }

    pub(super) fn with(mut self, field: u64, value: impl Into<Value>) -> Self {
        self.push(field, value);
        self
    }

    pub(super) fn push(&mut self, field: u64, value: impl Into<Value>) {
        self.0.push((field, value.into()));
    }

    pub(super) fn take(&mut self, field: u64) -> Vec<Value> {
        self.0.extract_if(.., |entry| entry.0 == field).map(|entry| entry.1).collect()
    }

    pub(super) fn values(&self, field: u64) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(move |entry| entry.0 == field).map(|entry| &entry.1)
    }

    pub(super) fn messages(&self, field: u64) -> impl Iterator<Item = &Self> {
        self.values(field).filter_map(|value| match value {
            Value::Message(message) => Some(message),
            _ => None,
        })
    }

    /// The `location` of every external tensor below this message.
    pub(super) fn data_locations(&self) -> Vec<&str> {
        let own = self.find(field::TENSOR_EXTERNAL, "location");
        let below = self.0.iter().flat_map(|(_, value)| match value {
            Value::Message(message) => message.data_locations(),
            _ => Vec::new(),
        });
        below.chain(own.map(|entry| entry.text(field::VALUE))).collect()
    }

    pub(super) fn messages_mut(&mut self, field: u64) -> impl Iterator<Item = &mut Self> {
        self.0.iter_mut().filter_map(move |entry| match entry {
            (number, Value::Message(message)) if *number == field => Some(message),
            _ => None,
        })
    }

    pub(super) fn message(&self, field: u64) -> Option<&Self> {
        self.messages(field).last()
    }

    /// The message in a repeated field that has this name.
    pub(super) fn find(&self, field: u64, name: &str) -> Option<&Self> {
        self.messages(field).find(|message| message.text(field::NAME) == name)
    }

    pub(super) fn texts(&self, field: u64) -> impl Iterator<Item = &str> {
        self.values(field).filter_map(|value| match value {
            Value::Bytes(bytes) => str::from_utf8(bytes).ok(),
            _ => None,
        })
    }

    pub(super) fn text(&self, field: u64) -> &str {
        self.texts(field).last().unwrap_or_default()
    }

    /// Packed or not.
    pub(super) fn ints(&self, field: u64) -> impl Iterator<Item = i64> {
        self.values(field).flat_map(|value| {
            let (single, mut packed) = match value {
                Value::Int(number) => (Some(*number), &[][..]),
                Value::Bytes(bytes) => (None, &bytes[..]),
                _ => (None, &[][..]),
            };
            let next = move || read_varint(&mut packed).ok().map(u64::cast_signed);
            single.into_iter().chain(std::iter::from_fn(next))
        })
    }

    pub(super) fn int(&self, field: u64) -> Option<i64> {
        self.ints(field).last()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let sized = |bytes: &[u8]| [&varint(bytes.len() as u64), bytes].concat();
        let mut encoded = Vec::new();
        for (field, value) in &self.0 {
            let (wire_type, bytes) = match value {
                Value::Int(number) => (0, varint(number.cast_unsigned())),
                Value::Double(number) => (1, number.to_le_bytes().into()),
                Value::Bytes(bytes) => (2, sized(bytes)),
                Value::Message(message) => (2, sized(&message.encode())),
                Value::Float(number) => (5, number.to_le_bytes().into()),
                Value::InFile(_) => unreachable!("every large tensor was moved to a shard"),
            };
            encoded.extend(varint(field << 3 | wire_type));
            encoded.extend(bytes);
        }
        encoded
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Model,
    Graph,
    Node,
    Attribute,
    Tensor,
    Port,
    Type,
    TensorType,
    Shape,
    Flat,
}

impl Kind {
    /// The kind of message in a field, if the import looks into it.
    fn of_field(self, number: u64) -> Option<Self> {
        Some(match (self, number) {
            (Self::Model, field::MODEL_GRAPH) => Self::Graph,
            (Self::Model, field::MODEL_OPSET) => Self::Flat,
            (Self::Graph, field::GRAPH_NODE) => Self::Node,
            (Self::Graph, field::GRAPH_INITIALIZER) => Self::Tensor,
            (Self::Graph, field::GRAPH_INPUT | field::GRAPH_OUTPUT) => Self::Port,
            (Self::Node, field::NODE_ATTRIBUTE) => Self::Attribute,
            (Self::Attribute, field::ATTRIBUTE_TENSOR) => Self::Tensor,
            (Self::Attribute, field::ATTRIBUTE_GRAPH) => Self::Graph,
            (Self::Tensor, field::TENSOR_EXTERNAL) => Self::Flat,
            (Self::Port, field::PORT_TYPE) => Self::Type,
            (Self::Type, field::TYPE_TENSOR) => Self::TensorType,
            (Self::TensorType, field::TYPE_SHAPE) => Self::Shape,
            (Self::Shape, field::SHAPE_DIMENSION) => Self::Flat,
            _ => return None,
        })
    }
}

struct Reader {
    file: BufReader<File>,
    position: u64,
    used_bytes: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect(|count| self.position += *count as u64)
    }
}

impl Reader {
    fn first_nodes(&mut self, end: u64, nodes: &mut Vec<Message>) -> io::Result<()> {
        let mut kind = Kind::Model;
        loop {
            self.reserve(size_of::<Message>() as u64)?;
            let key = read_varint(self)?;
            match (kind, key >> 3, key & 7) {
                (Kind::Model, field::MODEL_GRAPH, 2) => {
                    read_varint(self)?;
                    kind = Kind::Graph;
                }
                (Kind::Model, 1.., 0) => {
                    read_varint(self)?;
                }
                (Kind::Model, number @ 1.., 2) => {
                    self.sized_value(kind, number, end, 0)?;
                }
                (Kind::Graph, field::GRAPH_NODE, 2) => {
                    if let Value::Message(node) =
                        self.sized_value(kind, field::GRAPH_NODE, end, 1)?
                    {
                        nodes.push(node);
                    }
                }
                (Kind::Graph, 1.., _) => return Ok(()),
                _ => return Err(invalid(NOT_ONNX)),
            }
        }
    }

    fn message(&mut self, kind: Kind, end: u64, depth: u32) -> io::Result<Message> {
        if depth > MAX_DEPTH {
            return Err(invalid("its graphs are nested too deeply"));
        }
        let mut message = Message::default();
        while self.position < end {
            self.reserve(size_of::<(u64, Value)>() as u64)?;
            let key = read_varint(self)?;
            let value = match (key >> 3, key & 7) {
                (1.., 0) => Value::Int(read_varint(self)?.cast_signed()),
                (1.., 1) => Value::Double(f64::from_le_bytes(read_array(self)?)),
                (number @ 1.., 2) => self.sized_value(kind, number, end, depth)?,
                (1.., 5) => Value::Float(f32::from_le_bytes(read_array(self)?)),
                _ => return Err(invalid(NOT_ONNX)),
            };
            message.push(key >> 3, value);
        }
        if self.position == end { Ok(message) } else { Err(invalid(NOT_ONNX)) }
    }

    fn sized_value(&mut self, kind: Kind, number: u64, end: u64, depth: u32) -> io::Result<Value> {
        let size_bytes = read_varint(self)?;
        let range = self.position..self.position.saturating_add(size_bytes);
        if range.end > end {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(inner) = kind.of_field(number) {
            return self.message(inner, range.end, depth + 1).map(Value::Message);
        }
        let is_data = matches!(number, field::TENSOR_RAW | field::TENSOR_FLOATS);
        if kind == Kind::Tensor && is_data && size_bytes > MAX_INLINE_TENSOR_BYTES {
            self.file.seek_relative(size_bytes.cast_signed())?;
            self.position = range.end;
            return Ok(Value::InFile(range));
        }
        self.reserve(size_bytes)?;
        let mut bytes = vec![0; size_bytes as usize];
        self.read_exact(&mut bytes)?;
        Ok(Value::Bytes(bytes))
    }

    fn reserve(&mut self, size_bytes: u64) -> io::Result<()> {
        self.used_bytes += size_bytes;
        if self.used_bytes > MAX_GRAPH_BYTES {
            return Err(invalid("its graph takes more than 256 MiB without the weights"));
        }
        Ok(())
    }
}

const NOT_ONNX: &str = "it is not in the ONNX format";

fn invalid(cause: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, cause)
}

fn read_array<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes).map(|()| bytes)
}

fn read_varint(reader: &mut impl Read) -> io::Result<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let [byte] = read_array(reader)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(invalid(NOT_ONNX))
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}
