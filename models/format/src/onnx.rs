//! What the ONNX program must know of a model.

use crate::is_default;
use serde::{Deserialize, Serialize};

/// The graph, whose large tensors are external data in the shards.
pub const GRAPH_FILE: &str = "model.onnx";
/// The maximum number of pixels of an item.
pub const MAX_IMAGE_PIXELS: u64 = 64 << 20;
/// The maximum width and height to which a model resizes images.
const MAX_IMAGE_SIDE: u32 = 2048;
/// The maximum size of the arrays of an `.npz` file, when unpacked.
pub const MAX_NPZ_BYTES: u64 = 256 << 20;
/// Deflate shrinks data by at most this factor.
pub const MAX_COMPRESSION: u64 = 1032;
/// The program reads at most this many bytes of a text for each token that the model reads.
pub const MAX_TEXT_BYTES_PER_TOKEN: u64 = 32;
/// An answer names at most this many of the most likely labels.
pub const MAX_LABELS: usize = 32;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Onnx {
    pub shards: Vec<String>,
    pub inputs: Vec<Port>,
    /// Only the outputs from which the answer is made.
    pub outputs: Vec<Port>,
    pub pipeline: Pipeline,
    pub workload: Workload,
}

/// An input or output of the graph.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    pub name: String,
    pub element: ElementType,
    /// `None` is a size that varies. Empty for a scalar, or if the graph states no shape.
    pub shape: Vec<Option<u32>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ElementType {
    Bool,
    Int8,
    Uint8,
    Int32,
    Int64,
    Float16,
    Float32,
    Float64,
}

/// What happens before and after the graph.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pipeline {
    TextEmbedding { text: TextInput, pooling: Pooling, normalize: bool },
    TextClassification { text: TextInput, classes: Classes },
    ImageClassification { image: ImageInput, classes: Classes },
    Tensors,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextInput {
    /// Special tokens count.
    pub max_tokens: u32,
    pub lowercase: bool,
    /// The token that fills an input of fixed length.
    pub padding_id: u32,
    /// Goes before every text, unless the task's options have another prefix.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prefix: String,
}

/// How the vectors of all tokens become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pooling {
    Mean,
    Max,
    First,
    Last,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Classes {
    /// If the model names none, a label is the number of its class.
    pub labels: Vec<String>,
    pub scoring: Scoring,
}

/// How the outputs become scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scoring {
    Softmax,
    Sigmoid,
    Unchanged,
}

/// An image is resized, cropped to its centre, and normalised.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ImageInput {
    pub resize: Resize,
    /// Otherwise bilinear.
    pub bicubic: bool,
    /// Width and height.
    pub crop: [u32; 2],
    /// timm rounds half a pixel of margin to the even number, and transformers rounds it down.
    pub round_margin: bool,
    /// For red, green and blue, in units of a byte.
    pub mean: [f32; 3],
    pub deviation: [f32; 3],
}

impl ImageInput {
    /// Whether the crop lies in the resized image, and all numbers are in range.
    pub fn is_valid(&self) -> bool {
        let size = match self.resize {
            Resize::ShortestSide(side) => [side; 2],
            Resize::Exact(size) => size,
        };
        size.iter().zip(self.crop).all(|(side, crop)| (1..=*side).contains(&crop))
            && size.iter().all(|side| *side <= MAX_IMAGE_SIDE)
            && self.mean.iter().all(|mean| mean.is_finite())
            && self.deviation.iter().all(|deviation| deviation.is_normal())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resize {
    ShortestSide(u32),
    /// Width and height.
    Exact([u32; 2]),
}

/// Estimates from which the limits of a task follow. An element is a token or an input's number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    pub nodes: u64,
    /// The memory that the weights need when loaded.
    pub weight_bytes: u64,
    pub tokenizer_bytes: u64,
    pub fuel_per_element: u64,
    /// For attention, which relates each token to every other.
    pub fuel_per_pair: u64,
    /// The size of the largest intermediate value.
    pub values_per_element: u64,
}
