//! Chooses the files of a repository that a model needs.

use crate::{Error, Source, remote::ListedFile};
use serde_json::Value;
use std::{collections::BTreeSet, path::Path};

pub(crate) const CONFIG: &str = "config.json";
/// The model card, which names the licence.
const CARD: &str = "README.md";
const SAFETENSORS_INDEX: &str = "model.safetensors.index.json";
/// The files that may accompany safetensors or ONNX weights.
const COMPANIONS: [&str; 11] = [
    CONFIG,
    "generation_config.json",
    "tokenizer.json",
    "tokenizer_config.json",
    "special_tokens_map.json",
    "chat_template.jinja",
    "preprocessor_config.json",
    "modules.json",
    "config_sentence_transformers.json",
    "sentence_bert_config.json",
    "1_Pooling/config.json",
];
/// How `transformers` ends the names of classes that generate text.
const GENERATORS: [&str; 3] = ["ForCausalLM", "LMHeadModel", "ForConditionalGeneration"];
const PICKLES: [&str; 5] = [".bin", ".pt", ".pth", ".ckpt", ".pkl"];
pub(crate) const MAX_COMPANION_BYTES: u64 = 64 << 20;
const MAX_CHOICES_SHOWN: usize = 30;

/// The models that the caller can use. Other models are refused before their weights are
/// downloaded.
#[derive(Clone, Copy)]
pub struct Requirements<'a> {
    /// The values of `model_type` in `config.json` for which safetensors will do.
    pub families: &'a [&'a str],
    /// The maximum size of the weights after their conversion.
    pub max_bytes: u64,
    /// The bits of a weight after its conversion, if there is one.
    pub weight_bits: Option<u64>,
    /// The names of the ONNX files with the wanted precision, best first.
    pub onnx_names: &'a [&'a str],
    /// Whether the user wants something other than generated text, even from a language model.
    pub has_other_purpose: bool,
    pub importer: &'a dyn Importer,
}

/// Reads the formats of models. An error is a sentence for the user.
pub trait Importer {
    /// The names of the files beside an ONNX file in which its graph keeps tensors.
    fn data_files(&self, graph: &Path) -> Result<BTreeSet<String>, String>;

    /// Checks a model whose weight files have their real sizes and headers, and zeros after these.
    fn check_preview(&self, model: &Path) -> Result<(), String>;
}

pub(crate) struct Selection<'a> {
    pub(crate) companions: Vec<&'a ListedFile>,
    /// The main file, or the safetensors.
    pub(crate) weights: Vec<&'a ListedFile>,
    /// The `.gguf` or `.onnx` file.
    pub(crate) main_file: Option<&'a str>,
}

pub(crate) fn select<'a>(
    source: &Source,
    all: &'a [ListedFile],
    config: &Value,
    requirements: Requirements<'_>,
) -> Result<Selection<'a>, Error> {
    let Requirements { max_bytes, weight_bits, .. } = requirements;
    let repository = source.repository.clone();
    let main_file = main_file(source, all, config, requirements)?;
    let is_weights =
        |path: &str| main_file.map_or_else(|| is_safetensors(path), |main| path == main);
    let is_companion = |path: &str| match main_file {
        _ if path == CARD => true,
        Some(main) if main.ends_with(".gguf") => false,
        Some(main) => {
            let folder = main.trim_end_matches(|letter| letter != '/');
            COMPANIONS.contains(&path.strip_prefix(folder).unwrap_or(path))
        }
        None => COMPANIONS.contains(&path) || path == SAFETENSORS_INDEX,
    };
    let weights = all.iter().filter(|file| is_weights(&file.path));
    let stored_bytes = weights.clone().fold(0, |sum: u64, it| sum.saturating_add(it.size_bytes));
    let dtype = config["dtype"].as_str().or(config["torch_dtype"].as_str());
    let is_half = main_file.is_none() && matches!(dtype, Some("float16" | "bfloat16"));
    let stored_bits = if is_half { 16 } else { 32 };
    let size_bytes = stored_bytes.saturating_mul(weight_bits.unwrap_or(stored_bits)) / stored_bits;
    if size_bytes > max_bytes {
        let advice = if stored_bytes / stored_bits * 4 > max_bytes {
            "choose a smaller model"
        } else {
            "choose a lower precision with --quantize, or a smaller model"
        };
        return Err(Error::TooLarge { repository, size_bytes, max_bytes, advice });
    }
    let files: Vec<_> = all.iter().filter(|file| is_companion(&file.path)).collect();
    if let Some(large) = files.iter().find(|file| file.size_bytes > MAX_COMPANION_BYTES) {
        let what = format!("{} of at most {} MiB", large.path, MAX_COMPANION_BYTES >> 20);
        return Err(Error::Missing { repository, what });
    }
    if main_file.is_none() && !files.iter().any(|file| file.path == "tokenizer.json") {
        return Err(Error::Missing { repository, what: "tokenizer.json".into() });
    }
    Ok(Selection { companions: files, weights: weights.collect(), main_file })
}

/// `None` stands for the safetensors.
fn main_file<'a>(
    source: &Source,
    all: &'a [ListedFile],
    config: &Value,
    Requirements { families, onnx_names, has_other_purpose, .. }: Requirements<'_>,
) -> Result<Option<&'a str>, Error> {
    let repository = source.repository.clone();
    let paths = || all.iter().map(|file| file.path.as_str());
    let is_whole = |path: &&str| path.ends_with(".gguf") || path.ends_with(".onnx");
    if let Some(named) = &source.file {
        return match paths().find(|path| path == named) {
            Some(path) if is_whole(&path) => Ok(Some(path)),
            Some(_) => Err(Error::FileType(source.name())),
            None => Err(Error::Missing { repository, what: format!("file {named}") }),
        };
    }
    let family = config["model_type"].as_str().or(config["architecture"].as_str());
    let is_known = family.is_some_and(|family| families.contains(&family));
    if is_known && paths().any(is_safetensors) {
        return Ok(None);
    }
    let class = config["architectures"][0].as_str().unwrap_or_default();
    let generates = GENERATORS.iter().any(|end| class.ends_with(end))
        && !has_other_purpose
        && !paths().any(|path| path == "modules.json");
    // The ONNX program cannot generate text with the export of a language model.
    let mut whole: Vec<_> = paths().filter(is_whole).collect();
    whole.retain(|path| !is_known || path.ends_with(".gguf"));
    let named = |name: &&str| whole.iter().find(|path| path.trim_start_matches("onnx/") == *name);
    if let Some(preferred) = onnx_names.iter().find_map(named) {
        return Ok(Some(preferred));
    }
    // A single export may still give tensors, which the importer sees from the start of its graph.
    if generates && whole.len() > 1 {
        whole.retain(|path| path.ends_with(".gguf"));
    }
    let has = |end: &str| paths().any(|path| path.ends_with(end));
    Err(match (&whole[..], family) {
        ([only], _) => return Ok(Some(only)),
        ([_, ..], _) => {
            let files = whole.iter().take(MAX_CHOICES_SHOWN).map(ToString::to_string).collect();
            Error::Ambiguous { repository, files }
        }
        (_, Some(found)) if generates && !is_known => {
            Error::Family { repository, found: found.into(), known: families.join(", ") }
        }
        _ if has(".onnx") => Error::OnlyOnnx(repository),
        _ if !has(".safetensors") && PICKLES.into_iter().any(has) => Error::Pickle(repository),
        (_, Some(found)) if !is_known => {
            Error::Architecture { repository, found: found.into(), known: families.join(", ") }
        }
        _ => {
            let what = format!("GGUF file, ONNX file, or model.safetensors with a valid {CONFIG}");
            Error::Missing { repository, what }
        }
    })
}

/// Leaves out adapters, and second copies such as `consolidated.safetensors`.
fn is_safetensors(path: &str) -> bool {
    let is_shard = path.starts_with("model") && path.contains("-of-") && !path.contains('/');
    path == "model.safetensors" || (is_shard && path.ends_with(".safetensors"))
}
