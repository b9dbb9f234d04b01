//! Imports Llama-like language models from safetensors folders and GGUF files.

mod config;
mod encoding;
mod gguf;
mod gguf_file;
mod gguf_tokenizer;
mod safetensors;
mod shards;

use crate::{Caveats, Error, Imported, Settings, source};
use encoding::Encoding;
use model_format::{Architecture, FORMAT, Llama, Manifest, Purpose, TOKENIZER_FILE};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// The values of `model_type` in `config.json` that the Llama program runs.
pub const FAMILIES: [&str; 4] = ["llama", "mistral", "qwen2", "qwen3"];

/// A model as its files describe it, before any check.
struct Published {
    model: Llama,
    /// By their names in GGUF.
    tensors: BTreeMap<String, Tensor>,
    tokenizer: Value,
    licence: Option<String>,
}

/// A model that can run, before the conversion of its weights.
struct Checked {
    model: Llama,
    plan: shards::ShardPlan,
    tokenizer: String,
    licence: Option<String>,
}

struct Tensor {
    /// As the file spells it.
    name: String,
    path: PathBuf,
    offset: u64,
    /// Rows first.
    shape: Vec<u64>,
    encoding: Encoding,
    /// Whether the rows of both halves of each head alternate.
    is_interleaved: bool,
}

pub(crate) fn is_known(config: &Value) -> bool {
    config["model_type"].as_str().is_some_and(|family| FAMILIES.contains(&family))
}

pub(crate) fn import(
    path: &Path,
    settings: &Settings,
    out_dir: &Path,
    on_progress: &dyn Fn(u16),
) -> Result<Imported, Error> {
    let Checked { mut model, plan, tokenizer, licence } = read(path)?.check(path, settings)?;
    model.weights = plan.write(out_dir, on_progress)?;
    let tokenizer_path = out_dir.join(TOKENIZER_FILE);
    fs::write(&tokenizer_path, tokenizer).map_err(Error::io(&tokenizer_path))?;
    let manifest = Manifest {
        format: FORMAT,
        source: source::name(path),
        revision: None,
        licence,
        purpose: Purpose::TextGeneration,
        precision: plan.precision,
        parameters: plan.parameters(),
        files: Vec::new(),
        architecture: Architecture::Llama(Box::new(model)),
    };
    Ok(Imported { manifest, caveats: Caveats::default() })
}

pub(crate) fn check(path: &Path, settings: &Settings) -> Result<(), Error> {
    let mut published = read(path)?;
    // GGUF keeps these factors among the weights, which a preview lacks.
    published.model.rope_scaling = None;
    published.check(path, settings).map(drop)
}

impl Published {
    fn check(self, path: &Path, settings: &Settings) -> Result<Checked, Error> {
        let Self { mut model, tensors, tokenizer, licence } = self;
        let generates = settings.purpose.map_or_else(
            || !path.join("modules.json").exists(),
            |purpose| purpose == Purpose::TextGeneration,
        );
        if !generates {
            return Err(not_for_generation(&model.family));
        }
        settings.embedding.check_purpose(Purpose::TextGeneration)?;
        model.check().map_err(|cause| Error::damaged(path, cause))?;
        model.context_tokens = model.usable_context_tokens();
        model.end_tokens.sort_unstable();
        model.end_tokens.dedup();
        if let Some(kind) = tokenizer["model"].get("type").filter(|kind| *kind != "BPE") {
            return Err(unsupported(format!("the tokenizer {kind}")));
        }
        check_tokenizer(&tokenizer, model.vocabulary)
            .map_err(|cause| Error::damaged(path, cause))?;
        let tokenizer = tokenizer.to_string();
        let plan = shards::ShardPlan::new(path, &model, tensors, settings.precision)?;
        plan.check_size(tokenizer.len() as u64)?;
        Ok(Checked { model, plan, tokenizer, licence })
    }
}

fn read(path: &Path) -> Result<Published, Error> {
    if !path.is_dir() {
        return gguf::read(path);
    }
    if !source::list(path, &["safetensors"])?.is_empty() {
        return config::read(path);
    }
    let pickle = source::list(path, &["bin", "pt", "pth", "ckpt", "pkl"])?.into_iter().next();
    let cause = match (&source::list(path, &["gguf"])?[..], pickle) {
        ([file], _) => return gguf::read(file),
        ([], Some(pickle)) => return Err(Error::Pickle(pickle)),
        ([], None) => "no .safetensors, .gguf or .onnx file; name the folder with the weights",
        _ => "several .gguf files; name one of them",
    };
    Err(Error::Unsupported(format!("{} has {cause}", path.display())))
}

fn check_tokenizer(tokenizer: &Value, vocabulary: u32) -> Result<(), String> {
    let ids = tokenizer["model"]["vocab"].as_object();
    let last = ids.and_then(|ids| ids.values().filter_map(Value::as_u64).max());
    match last.ok_or("its tokenizer has no vocabulary")? {
        last if last < vocabulary.into() => Ok(()),
        last => Err(format!("its tokenizer has token {last}, but its weights only {vocabulary}")),
    }
}

/// Refuses files in which two tensors share bytes, or one does not fill its place.
fn check_layout(
    path: &Path,
    mut tensors: Vec<&Tensor>,
    size_bytes: u64,
    alignment: u64,
) -> Result<(), Error> {
    tensors.sort_by_key(|tensor| tensor.offset);
    for (index, Tensor { name, offset, shape, encoding, .. }) in tensors.iter().enumerate() {
        let end = encoding.size_bytes(shape).and_then(|size| size.checked_add(*offset));
        let next = tensors.get(index + 1).map_or(size_bytes, |next| next.offset);
        let cause = match end {
            Some(end) if end > size_bytes => format!("it ends before the tensor {name:?} does"),
            Some(end) if end <= next && next - end < alignment => continue,
            _ => format!("the shape {shape:?} of the tensor {name:?} does not match its bytes"),
        };
        return Err(Error::damaged(path, cause));
    }
    Ok(())
}

fn unknown_family(family: &Value) -> Error {
    Error::Unsupported(format!(
        "the architecture {family} is not supported for generating text, in any format; choose \
         one of {}. Models for embeddings or classification need an ONNX file",
        FAMILIES.join(", ")
    ))
}

/// Why the ONNX export of a language model cannot run, and whether another format would.
pub(crate) fn onnx_refusal(config: &Value) -> Error {
    if config["model_type"].is_string() && !is_known(config) {
        return unknown_family(&config["model_type"]);
    }
    Error::Unsupported(format!(
        "ONNX exports of language models cannot run; to generate text, use safetensors or GGUF \
         with one of the architectures {}",
        FAMILIES.join(", ")
    ))
}

fn not_for_generation(family: &str) -> Error {
    Error::Unsupported(format!(
        "Polity runs {family} models only to generate text, not to embed or classify it; choose \
         an encoder with an ONNX file, such as one of the bge, e5 or MiniLM models"
    ))
}

fn unsupported(feature: impl std::fmt::Display) -> Error {
    Error::Unsupported(format!(
        "the model uses {feature}, which is not supported; choose another model or another form of it"
    ))
}

/// The settings in `config.json` or in a GGUF file.
struct Fields<'a> {
    path: &'a Path,
    values: &'a Value,
    prefix: &'a str,
}

impl Fields<'_> {
    fn get(&self, key: &str) -> &Value {
        &self.values[format!("{}{key}", self.prefix)]
    }

    fn count(&self, key: &str, default: Option<u32>) -> Result<u32, Error> {
        self.parse(key, default, as_u32)
    }

    fn number(&self, key: &str, default: Option<f32>) -> Result<f32, Error> {
        self.parse(key, default, |value| Some(value.as_f64()? as f32))
    }

    fn parse<T>(
        &self,
        key: &str,
        default: Option<T>,
        parse: impl Fn(&Value) -> Option<T>,
    ) -> Result<T, Error> {
        let value = self.get(key);
        let value = if value.is_null() { default } else { parse(value) };
        let cause = || format!("its setting {}{key} is missing or invalid", self.prefix);
        value.ok_or_else(|| Error::damaged(self.path, cause()))
    }
}

fn as_u32(value: &Value) -> Option<u32> {
    value.as_u64()?.try_into().ok()
}

/// The elements of a list, or a single value.
fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}
