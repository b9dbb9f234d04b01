//! Chooses the files of a repository that a model needs.

use crate::{Error, Source, remote::ListedFile};
use serde_json::Value;

pub(crate) const CONFIG: &str = "config.json";
/// The model card, which names the licence.
const CARD: &str = "README.md";
const SAFETENSORS_INDEX: &str = "model.safetensors.index.json";
/// The files that may accompany safetensors or ONNX weights.
const COMPANIONS: [&str; 10] = [
    CONFIG,
    "generation_config.json",
    "tokenizer.json",
    "tokenizer_config.json",
    "special_tokens_map.json",
    "chat_template.jinja",
    "preprocessor_config.json",
    "modules.json",
    "sentence_bert_config.json",
    "1_Pooling/config.json",
];
const PICKLES: [&str; 5] = [".bin", ".pt", ".pth", ".ckpt", ".pkl"];
pub(crate) const MAX_COMPANION_BYTES: u64 = 64 << 20;
const MAX_CHOICES_SHOWN: usize = 30;

/// The models that the caller can use. Other models are refused before their weights are
/// downloaded.
#[derive(Clone, Copy, Debug)]
pub struct Requirements<'a> {
    /// The values of `model_type` in `config.json` for which safetensors will do.
    pub families: &'a [&'a str],
    /// The maximum size of the weights after their conversion.
    pub max_bytes: u64,
    /// The bits of a weight after its conversion, if there is one.
    pub weight_bits: Option<u64>,
    /// The names of the ONNX files with the wanted precision, best first.
    pub onnx_names: &'a [&'a str],
}

pub(crate) struct Selection<'a> {
    /// The weights come last, so a cache that has them has everything.
    pub(crate) files: Vec<&'a ListedFile>,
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
    let is_weights = |path: &str| match main_file {
        // ONNX keeps large tensors in `model.onnx_data` or `model.onnx.data`.
        Some(main) => path.strip_prefix(main).is_some_and(|end| {
            end.is_empty() || end.starts_with("_data") || end.starts_with(".data")
        }),
        None => is_safetensors(path),
    };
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
        return Err(Error::TooLarge { repository, size_bytes, max_bytes });
    }
    let mut files: Vec<_> = all.iter().filter(|file| is_companion(&file.path)).collect();
    if let Some(large) = files.iter().find(|file| file.size_bytes > MAX_COMPANION_BYTES) {
        let what = format!("{} of at most {} MiB", large.path, MAX_COMPANION_BYTES >> 20);
        return Err(Error::Missing { repository, what });
    }
    if main_file.is_none() && !files.iter().any(|file| file.path == "tokenizer.json") {
        return Err(Error::Missing { repository, what: "tokenizer.json".into() });
    }
    files.extend(weights);
    Ok(Selection { files, main_file })
}

/// `None` stands for the safetensors.
fn main_file<'a>(
    source: &Source,
    all: &'a [ListedFile],
    config: &Value,
    Requirements { families, onnx_names, .. }: Requirements<'_>,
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
    // The ONNX program cannot generate text with the export of a language model.
    let mut whole: Vec<_> = paths().filter(is_whole).collect();
    whole.retain(|path| !is_known || path.ends_with(".gguf"));
    let named = |name: &&str| whole.iter().find(|path| path.trim_start_matches("onnx/") == *name);
    if let Some(preferred) = onnx_names.iter().find_map(named) {
        return Ok(Some(preferred));
    }
    let has = |end: &str| paths().any(|path| path.ends_with(end));
    Err(match (&whole[..], family) {
        ([only], _) => return Ok(Some(only)),
        ([_, ..], _) => {
            let files = whole.iter().take(MAX_CHOICES_SHOWN).map(ToString::to_string).collect();
            Error::Ambiguous { repository, files }
        }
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
