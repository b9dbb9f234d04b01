//! Reads how a text becomes a vector from the files of sentence-transformers. Copies of a model
//! often lack them, so every setting that is not stated is reported as a guess.

use super::pipeline::{Published, unfit};
use crate::{Caveats, EmbeddingSettings, Error, source};
use model_format::{Pipeline, Pooling, Port};
use serde_json::Value;

const POOLING_FILE: &str = "1_Pooling/config.json";
const PROMPTS_FILE: &str = "config_sentence_transformers.json";
/// Only the first of these outputs is pooled.
const OUTPUTS: [&str; 3] = ["sentence_embedding", "token_embeddings", "last_hidden_state"];
/// nomic, e5 and bge name their prefixes only in the model card.
const CARD_PREFIXES: [&str; 3] =
    ["search_query: ", "query: ", "Represent this sentence for searching relevant passages: "];
/// With these, the library overrides the tokenizer's settings or applies a chat template.
const IGNORED_SETTINGS: [&str; 4] =
    ["tokenizer_args", "processor_kwargs", "processing_kwargs", "modality_config/message"];
const MAX_PROMPTS_SHOWN: usize = 4;

/// The steps around the graph, and the output that they read.
pub(super) fn pipeline<'a>(
    model: &'a Published<'_>,
    given: &EmbeddingSettings,
    caveats: &mut Caveats,
) -> Result<(Pipeline, &'a Port), Error> {
    let mut text = model.text(given.max_tokens, caveats)?;
    let names = if given.pooling.is_some() { &OUTPUTS[1..] } else { &OUTPUTS[..] };
    let output = model.output(names, &[2, 3]).ok_or_else(|| unfit("gives no embeddings"))?;
    let is_pooled = is_pooled(output);
    let modules = model.json("modules.json")?;
    let normalize = given.normalize.or(normalizes(&modules, is_pooled)?);
    let pooling_config = model.json(POOLING_FILE)?;
    let pooling = match (given.pooling, is_pooled) {
        (Some(_), true) => {
            let advice = "the model's graph does its own pooling; leave out --pooling";
            return Err(Error::Unsupported(advice.into()));
        }
        (None, true) => Some(Pooling::First),
        (Some(pooling), false) => Some(pooling),
        (None, false) => pooling(&pooling_config, !modules.is_null())?,
    };
    let prompts = model.json(PROMPTS_FILE)?;
    let default = prompts["default_prompt_name"].as_str().map(|name| &prompts["prompts"][name]);
    let prefix = given.prefix.as_deref().or(default.and_then(Value::as_str));
    text.prefix = prefix.unwrap_or_default().into();

    let sentence = model.json("sentence_bert_config.json")?;
    let has_length = !sentence.is_null();
    let settings = [
        ("pooling", pooling.is_some()),
        ("max-tokens", given.max_tokens.is_some() || has_length),
        ("normalize", normalize.is_some()),
        ("prefix", prefix.is_some() || !prompts.is_null()),
    ];
    caveats
        .guessed
        .extend(settings.iter().filter(|(_, is_known)| !is_known).map(|(name, _)| *name));
    if given.prefix.is_none() {
        caveats.notes.extend(prefix_advice(model, &prompts["prompts"])?);
    }
    if pooling_config["include_prompt"] == false {
        let note = "Unlike the model's library, Polity also pools the tokens of a prefix, so \
                    vectors with a prefix will differ.";
        caveats.notes.push(note.into());
    }
    if let Some(count) = prompts["truncate_dim"].as_u64() {
        caveats.notes.push(format!(
            "The model's library keeps the first {count} numbers of a vector, and Polity all."
        ));
    }
    for name in IGNORED_SETTINGS {
        let setting = sentence.pointer(&format!("/{name}")).and_then(Value::as_object);
        if setting.is_some_and(|fields| !fields.is_empty()) {
            caveats.notes.push(format!(
                "Polity ignores {name} in sentence_bert_config.json, so its vectors may differ \
                 from those of the model's library."
            ));
        }
    }
    let pooling = pooling.unwrap_or(Pooling::Mean);
    Ok((Pipeline::TextEmbedding { text, pooling, normalize: normalize.unwrap_or(true) }, output))
}

/// Whether an output has one vector for the whole text.
pub fn is_pooled(output: &Port) -> bool {
    output.name == OUTPUTS[0] || output.shape.len() == 2
}

fn normalizes(modules: &Value, is_pooled: bool) -> Result<Option<bool>, Error> {
    let Some(modules) = modules.as_array() else { return Ok(None) };
    let mut normalize = false;
    for module in modules {
        match module["type"].as_str().and_then(|name| name.rsplit('.').next()) {
            Some("Normalize") => normalize = true,
            Some("Transformer" | "Pooling") => {}
            _ if is_pooled => {}
            _ => return Err(unfit(&format!("lacks its step {} in the graph", module["type"]))),
        }
    }
    Ok(Some(normalize))
}

fn pooling(config: &Value, is_required: bool) -> Result<Option<Pooling>, Error> {
    let modes: Vec<_> = match &config["pooling_mode"] {
        Value::String(mode) => vec![mode.as_str()],
        Value::Array(modes) => modes.iter().filter_map(Value::as_str).collect(),
        _ => {
            let flags = config.as_object().into_iter().flatten().filter(|(_, set)| **set == true);
            flags.filter_map(|(key, _)| key.strip_prefix("pooling_mode_")).collect()
        }
    };
    match modes[..] {
        [] if is_required => Err(Error::Unsupported(format!(
            "the model has modules.json, but no mode in {POOLING_FILE}; give it with --pooling"
        ))),
        [] => Ok(None),
        ["mean" | "mean_tokens"] => Ok(Some(Pooling::Mean)),
        ["cls" | "cls_token"] => Ok(Some(Pooling::First)),
        ["max" | "max_tokens"] => Ok(Some(Pooling::Max)),
        ["lasttoken"] => Ok(Some(Pooling::Last)),
        _ => Err(unfit(&format!("pools by {modes:?}, which is not supported"))),
    }
}

/// Names the prefixes between which only the user can choose.
fn prefix_advice(model: &Published<'_>, prompts: &Value) -> Result<Option<String>, Error> {
    let named = prompts.as_object().into_iter().flatten();
    let named: Vec<_> = named
        .filter(|(_, text)| text.as_str().is_some_and(|text| !text.is_empty()))
        .take(MAX_PROMPTS_SHOWN)
        .map(|(name, text)| format!("{text} for {name}"))
        .collect();
    let found = if named.is_empty() {
        let card = source::read_text(&model.folder.join("README.md"))?.unwrap_or_default();
        let prefix = CARD_PREFIXES.iter().find(|prefix| card.contains(**prefix));
        prefix.map(|prefix| format!("The model card mentions prefixes such as {prefix:?}"))
    } else {
        Some(format!("The model has prefixes, such as {}", named.join(", ")))
    };
    Ok(found.map(|found| format!("{found}. Choose one with --prefix, here or for each run.")))
}
