//! Reads a language model from a folder that `transformers` has saved.

use super::{
    Fields, Published, as_u32, elements, is_known, not_for_generation, safetensors, unknown_family,
    unsupported,
};
use crate::{Error, source};
use model_format::{Llama, RopeScaling, TOKENIZER_FILE};
use serde_json::Value;
use std::path::Path;

pub(super) fn read(folder: &Path) -> Result<Published, Error> {
    let config = required(folder, "config.json")?;
    if !is_known(&config) {
        return Err(unknown_family(&config["model_type"]));
    }
    let path = folder.join("config.json");
    let mut model = dimensions(&Fields { path: &path, values: &config, prefix: "" })?;
    let mut tensors = safetensors::read(folder)?;
    // A model without a head has no `model.` in its names, and a classifier's head is `score`.
    if ["embed_tokens.weight", "score.weight"].iter().any(|name| tensors.contains_key(*name)) {
        return Err(not_for_generation(&model.family));
    }
    if config["tie_word_embeddings"] == true {
        if let Some(output) = tensors.remove("output.weight") {
            tensors.entry("token_embd.weight".into()).or_insert(output);
        }
    } else if !tensors.contains_key("output.weight") {
        return Err(Error::damaged(folder, "the tensor lm_head.weight is missing"));
    }
    let tokenizer = required(folder, TOKENIZER_FILE)?;
    read_chat(folder, &tokenizer, &mut model)?;
    for settings in [config, source::read_json(&folder.join("generation_config.json"))?] {
        model.end_tokens.extend(elements(&settings["eos_token_id"]).iter().filter_map(as_u32));
    }
    Ok(Published { model, tensors, tokenizer, licence: source::licence(folder)? })
}

fn required(folder: &Path, name: &str) -> Result<Value, Error> {
    match source::read_json(&folder.join(name))? {
        Value::Null => Err(Error::Unsupported(format!(
            "{} has no {name}; download it too, or write it with `save_pretrained`",
            folder.display()
        ))),
        value => Ok(value),
    }
}

fn dimensions(config: &Fields) -> Result<Llama, Error> {
    let activation = config.get("hidden_act");
    if !(activation.is_null() || activation == "silu" || activation == "swish") {
        return Err(unsupported(format!("the activation {activation}")));
    }
    if let Some(method) = config.get("quantization_config").get("quant_method") {
        return Err(unsupported(format!("the quantisation {method}")));
    }
    // Version 5 of `transformers` has all settings of RoPE in `rope_parameters`.
    let key = if config.get("rope_scaling").is_null() { "rope_parameters" } else { "rope_scaling" };
    let rope = Fields { values: config.get(key), ..*config };
    let rope_number = |key, default| rope.number(key, Some(config.number(key, Some(default))?));
    if rope_number("partial_rotary_factor", 1.0)? != 1.0 {
        return Err(unsupported("RoPE on a part of each head"));
    }
    let family = config.get("model_type").as_str().unwrap_or_default();
    let mut context_tokens = config.count("max_position_embeddings", None)?;
    // Within its length, a sliding window is full attention.
    if family == "mistral" || config.get("use_sliding_window") == true {
        context_tokens = context_tokens.min(config.count("sliding_window", Some(u32::MAX))?);
    }
    let width = config.count("hidden_size", None)?;
    let heads = config.count("num_attention_heads", None)?;
    Ok(Llama {
        family: family.into(),
        context_tokens,
        vocabulary: config.count("vocab_size", None)?,
        layers: config.count("num_hidden_layers", None)?,
        width,
        feed_forward_width: config.count("intermediate_size", None)?,
        heads,
        key_value_heads: config.count("num_key_value_heads", Some(heads))?,
        head_width: config.count("head_dim", Some(width / heads.max(1)))?,
        norm_epsilon: config.number("rms_norm_eps", Some(1e-6))?,
        rope_theta: rope_number("rope_theta", 10_000.0)?,
        rope_scaling: rope_scaling(&rope)?,
        ..Llama::default()
    })
}

fn rope_scaling(rope: &Fields) -> Result<Option<RopeScaling>, Error> {
    let number = |key| rope.number(key, None);
    match rope.get("rope_type").as_str().or(rope.get("type").as_str()) {
        None | Some("default") => Ok(None),
        Some("linear") => Ok(Some(RopeScaling::Linear { factor: number("factor")? })),
        Some("llama3") => Ok(Some(RopeScaling::Llama3 {
            factor: number("factor")?,
            low_frequency: number("low_freq_factor")?,
            high_frequency: number("high_freq_factor")?,
            original_tokens: number("original_max_position_embeddings")?,
        })),
        Some(other) => Err(unsupported(format!("the RoPE scaling {other:?}"))),
    }
}

/// Reads the chat template, and the special tokens that it may name.
fn read_chat(folder: &Path, tokenizer: &Value, model: &mut Llama) -> Result<(), Error> {
    let settings = source::read_json(&folder.join("tokenizer_config.json"))?;
    let older = source::read_json(&folder.join("special_tokens_map.json"))?;
    for name in ["bos_token", "eos_token", "pad_token", "unk_token"] {
        let token = settings.get(name).unwrap_or(&older[name]);
        if let Some(text) = token.as_str().or(token["content"].as_str()) {
            model.special_tokens.insert(name.into(), text.into());
        }
    }
    if let Some(end) = model.special_tokens.get("eos_token") {
        let added = elements(&tokenizer["added_tokens"]);
        let token = added.iter().find(|token| token["content"] == *end);
        model.end_tokens.extend(token.and_then(|token| as_u32(&token["id"])));
    }
    let templates = &settings["chat_template"];
    let named = elements(templates).iter().find(|template| template["name"] == "default");
    let template = named.map_or(templates, |named| &named["template"]).as_str().map(Into::into);
    model.chat_template = source::read_text(&folder.join("chat_template.jinja"))?.or(template);
    Ok(())
}
