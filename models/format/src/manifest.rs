//! The description of a model: where it is from, what it does, and which files it has.

use crate::{Llama, Onnx};
use serde::{Deserialize, Serialize};

/// The version of the manifest and of the files that it names.
pub const FORMAT: u32 = 1;
/// The version for a model with a prefix, which a reader of [`FORMAT`] would silently leave out.
pub const PREFIX_FORMAT: u32 = 2;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    /// A repository of the hub, or the name of a local file or folder without its path.
    pub source: String,
    /// The commit of that repository.
    pub revision: Option<String>,
    pub licence: Option<String>,
    pub purpose: Purpose,
    pub precision: Precision,
    pub parameters: u64,
    /// The tokenizer, the shards, and all other files beside the manifest.
    pub files: Vec<ModelFile>,
    pub architecture: Architecture,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelFile {
    pub name: String,
    pub cid: String,
    pub size_bytes: u64,
}

/// Which program runs the model, and what that program must know.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Architecture {
    Llama(Box<Llama>),
    Onnx(Box<Onnx>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    TextGeneration,
    TextEmbedding,
    TextClassification,
    ImageClassification,
    Tensors,
}

/// How the large weights are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Precision {
    Fp32,
    Fp16,
    Bf16,
    Int8,
    Int4,
}
