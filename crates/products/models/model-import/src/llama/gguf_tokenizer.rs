//! Rebuilds `tokenizer.json` from the metadata of a GGUF file.

use super::{Fields, as_u32, elements, unsupported};
use crate::Error;
use model_format::Llama;
use serde_json::{Map, Value, json};

/// Types of tokens.
const UNKNOWN: u32 = 2;
const CONTROL: u32 = 3;
const USER_DEFINED: u32 = 4;

/// Bounds the search for merges, which is quadratic.
const MAX_TOKEN_BYTES: usize = 4096;
/// GGUF has no list of end tokens, so these are known by their text.
const END_TOKENS: [&str; 5] =
    ["<|endoftext|>", "<|im_end|>", "<|eot_id|>", "<|eom_id|>", "<|end_of_text|>"];

/// Also sets the model's vocabulary size, special tokens and end tokens.
pub(super) fn rebuild(fields: &Fields, model: &mut Llama) -> Result<Value, Error> {
    let tokens: Vec<String> = fields.parse("tokens", None, |list| {
        let texts = list.as_array()?.iter().map(Value::as_str);
        texts
            .map(|text| text.filter(|text| text.len() <= MAX_TOKEN_BYTES).map(Into::into))
            .collect()
    })?;
    model.vocabulary = tokens.len() as u32;
    let ids: Map<_, _> = tokens.iter().cloned().zip((0..).map(|id: u32| id.into())).collect();
    for (key, name) in [("bos", "bos"), ("eos", "eos"), ("padding", "pad"), ("unknown", "unk")] {
        let id = as_u32(fields.get(&format!("{key}_token_id")));
        if let Some(token) = id.and_then(|id| tokens.get(id as usize)) {
            model.special_tokens.insert(format!("{name}_token"), token.clone());
        }
    }
    let ends = ["eos_token_id", "eot_token_id", "eom_token_id"].map(|key| fields.get(key));
    let ends = ends.into_iter().chain(END_TOKENS.iter().filter_map(|text| ids.get(*text)));
    model.end_tokens = ends.filter_map(as_u32).collect();

    let (mut tokenizer, adds_start) = match fields.get("model").as_str() {
        Some("gpt2") => byte_level(fields, &ids)?,
        Some("llama") => (sentence_piece(fields, &tokens, &ids)?, true),
        _ => return Err(unsupported(format!("the tokenizer {}", fields.get("model")))),
    };
    let adds_start = fields.get("add_bos_token").as_bool().unwrap_or(adds_start);
    if let Some(start) = model.special_tokens.get("bos_token").filter(|_| adds_start) {
        let part = |kind: &str, id: &str| json!({kind: {"id": id, "type_id": 0}});
        let (first, text) = (part("SpecialToken", start), part("Sequence", "A"));
        tokenizer["post_processor"] = json!({
            "type": "TemplateProcessing",
            "single": [first, text],
            "pair": [first, text, first, part("Sequence", "B")],
            "special_tokens": {start: {"id": start, "ids": [ids[start]], "tokens": [start]}},
        });
    }
    let added = tokens.iter().zip(elements(fields.get("token_type"))).filter_map(|(text, kind)| {
        let kind = as_u32(kind).filter(|kind| [UNKNOWN, CONTROL, USER_DEFINED].contains(kind))?;
        Some(json!({
            "id": ids[text], "content": text, "special": kind != USER_DEFINED,
            "single_word": false, "lstrip": false, "rstrip": false, "normalized": false,
        }))
    });
    tokenizer["added_tokens"] = added.collect();
    tokenizer["model"]["vocab"] = ids.into();
    Ok(tokenizer)
}

/// Also says whether a text begins with the start token by default.
fn byte_level(fields: &Fields, ids: &Map<String, Value>) -> Result<(Value, bool), Error> {
    let bytes = |splits: bool| {
        json!({
            "type": "ByteLevel", "add_prefix_space": false, "trim_offsets": false,
            "use_regex": splits,
        })
    };
    let words = |max_digits: u8| {
        let pattern = [
            r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+",
            &format!(r"\p{{N}}{{1,{max_digits}}}"),
            r" ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+",
        ];
        let pattern = json!({"Regex": pattern.join("|")});
        json!({"type": "Split", "pattern": pattern, "behavior": "Isolated", "invert": false})
    };
    let name = fields.get("pre").as_str().unwrap_or("default");
    let is_llama3 = matches!(name, "llama3" | "llama-v3" | "llama-bpe");
    let is_qwen = matches!(name, "qwen2" | "deepseek-r1-qwen");
    let steps = match name {
        _ if is_llama3 => vec![words(3), bytes(false)],
        _ if is_qwen => vec![words(1), bytes(false)],
        "gpt-2" => vec![bytes(true)],
        "smollm" | "starcoder" | "refact" => {
            vec![json!({"type": "Digits", "individual_digits": true}), bytes(true)]
        }
        _ => return Err(unsupported(format!("GGUF's pre-tokenizer {name:?}"))),
    };
    let merges: Value = fields.parse("merges", None, |list| {
        let pairs = list.as_array()?.iter().map(|merge| {
            let (left, right) = merge.as_str()?.split_once(' ')?;
            let tokens = [left, right, &[left, right].concat()];
            tokens.iter().all(|token| ids.contains_key(*token)).then(|| json!([left, right]))
        });
        pairs.collect()
    })?;
    let tokenizer = json!({
        "normalizer": is_qwen.then(|| json!({"type": "NFC"})),
        "pre_tokenizer": {"type": "Sequence", "pretokenizers": steps},
        "decoder": bytes(true),
        "model": {"type": "BPE", "ignore_merges": is_llama3, "merges": merges},
    });
    Ok((tokenizer, is_llama3))
}

/// SentencePiece merges the two neighbours that form the token with the highest score.
fn sentence_piece(
    fields: &Fields,
    tokens: &[String],
    ids: &Map<String, Value>,
) -> Result<Value, Error> {
    let scores: Vec<f64> = fields.parse("scores", None, |list| {
        let list = list.as_array().filter(|list| list.len() == tokens.len())?;
        list.iter().map(Value::as_f64).collect()
    })?;
    let mut ranked: Vec<_> = scores.iter().zip(tokens).collect();
    // Runs of spaces share one score; taking the longest first merges them from the left.
    ranked.sort_by(|a, b| b.0.total_cmp(a.0).then(b.1.len().cmp(&a.1.len())));
    let merges: Vec<_> = ranked
        .into_iter()
        .flat_map(|(_, token)| (1..token.len()).rev().filter_map(|at| token.split_at_checked(at)))
        .filter(|(left, right)| ids.contains_key(*left) && ids.contains_key(*right))
        .collect();
    let replace = |from, to| json!({"type": "Replace", "pattern": {"String": from}, "content": to});
    let mut normalizers = vec![replace(" ", "▁")];
    let mut decoders =
        vec![replace("▁", " "), json!({"type": "ByteFallback"}), json!({"type": "Fuse"})];
    if fields.get("add_space_prefix") != false {
        normalizers.push(json!({"type": "Prepend", "prepend": "▁"}));
        decoders.push(json!({"type": "Strip", "content": " ", "start": 1, "stop": 0}));
    }
    let unknown = tokens.get(fields.count("unknown_token_id", Some(0))? as usize);
    Ok(json!({
        "normalizer": {"type": "Sequence", "normalizers": normalizers},
        "decoder": {"type": "Sequence", "decoders": decoders},
        "model": {
            "type": "BPE", "byte_fallback": true, "fuse_unk": true, "unk_token": unknown,
            "merges": merges,
        },
    }))
}
