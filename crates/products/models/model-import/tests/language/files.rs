//! Writes a tiny model as `transformers` and llama.cpp save it.

use kernels::Quantization;
use serde_json::{Map, Value, json};
use std::{fs, path::Path};

/// The names in both formats, and the shape.
pub(crate) type Tensor<'a> = (&'a str, &'a str, &'a [usize]);

pub(crate) const TENSORS: [Tensor; 11] = [
    ("embed_tokens", "token_embd", &[5, 32]),
    ("norm", "output_norm", &[32]),
    ("layers.0.input_layernorm", "blk.0.attn_norm", &[32]),
    ("layers.0.post_attention_layernorm", "blk.0.ffn_norm", &[32]),
    ("layers.0.self_attn.q_proj", "blk.0.attn_q", &[32, 32]),
    ("layers.0.self_attn.k_proj", "blk.0.attn_k", &[16, 32]),
    ("layers.0.self_attn.v_proj", "blk.0.attn_v", &[16, 32]),
    ("layers.0.self_attn.o_proj", "blk.0.attn_output", &[32, 32]),
    ("layers.0.mlp.gate_proj", "blk.0.ffn_gate", &[96, 32]),
    ("layers.0.mlp.up_proj", "blk.0.ffn_up", &[96, 32]),
    ("layers.0.mlp.down_proj", "blk.0.ffn_down", &[32, 96]),
];

pub(crate) fn values((name, _, shape): Tensor) -> Vec<f32> {
    let seed: usize = name.bytes().map(usize::from).sum();
    (0..shape.iter().product()).map(|i: usize| ((i * i + seed) % 251) as f32 / 64.0 - 2.0).collect()
}

fn bytes(values: &[f32]) -> Vec<u8> {
    values.iter().flat_map(|value| value.to_le_bytes()).collect()
}

pub(crate) fn write(folder: &Path, name: &str, bytes: impl AsRef<[u8]>) {
    fs::write(folder.join(name), bytes).expect("the folder is writable");
}

/// The header, and the size of the data after it.
pub(crate) fn safetensors_header(tensors: &[Tensor]) -> (Vec<u8>, usize) {
    let (mut header, mut end) = (json!({"__metadata__": {"format": "pt"}}), 0);
    for (name, _, shape) in tensors {
        let start = end;
        end += 4 * shape.iter().product::<usize>();
        header[format!("model.{name}.weight")] =
            json!({"dtype": "F32", "shape": shape, "data_offsets": [start, end]});
    }
    (text(&header.to_string()), end)
}

/// A folder with two shards, and with these changes to its `config.json`.
pub(crate) fn folder(changes: Value) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let (path, mut places) = (folder.path(), Map::new());
    for (shard, tensors) in ["1.safetensors", "2.safetensors"].into_iter().zip(TENSORS.chunks(6)) {
        let data = tensors.iter().flat_map(|tensor| bytes(&values(*tensor))).collect();
        write(path, shard, [safetensors_header(tensors).0, data].concat());
        places.extend(
            tensors.iter().map(|(name, ..)| (format!("model.{name}.weight"), shard.into())),
        );
    }
    let mut config = json!({
        "model_type": "llama", "hidden_size": 32, "intermediate_size": 96, "num_hidden_layers": 1,
        "num_attention_heads": 4, "num_key_value_heads": 2, "max_position_embeddings": 64,
        "vocab_size": 5, "tie_word_embeddings": true, "eos_token_id": 1,
    });
    for (key, value) in changes.as_object().expect("the changes are an object") {
        config[key] = value.clone();
    }
    write(path, "config.json", format!("{config:#}"));
    write(path, "model.safetensors.index.json", json!({"weight_map": places}).to_string());
    write(path, "tokenizer.json", r#"{"model": {"vocab": {"a": 2, "b": 3}, "merges": []}}"#);
    folder
}

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u64).to_le_bytes(), text.as_bytes()].concat()
}

/// GGUF's type and bytes.
fn typed(value: &Value) -> ([u8; 4], Vec<u8>) {
    let (kind, bytes): (u32, _) = match (value, value.as_u64()) {
        (Value::String(string), _) => (8, text(string)),
        (Value::Array(list), _) => {
            let start = typed(&list[0]).0.into_iter().chain((list.len() as u64).to_le_bytes());
            (9, start.chain(list.iter().flat_map(|value| typed(value).1)).collect())
        }
        (_, Some(count)) => (4, (count as u32).to_le_bytes().into()),
        _ => (6, bytes(&[value.as_f64().expect("a number") as f32])),
    };
    (kind.to_le_bytes(), bytes)
}

/// The same model in Q8_0.
pub(crate) fn gguf() -> Vec<u8> {
    let metadata = [
        ("general.architecture", json!("llama")),
        ("llama.context_length", json!(64)),
        ("llama.block_count", json!(1)),
        ("llama.embedding_length", json!(32)),
        ("llama.feed_forward_length", json!(96)),
        ("llama.attention.head_count", json!(4)),
        ("llama.attention.head_count_kv", json!(2)),
        ("llama.attention.layer_norm_rms_epsilon", json!(1e-6)),
        ("tokenizer.ggml.model", json!("llama")),
        ("tokenizer.ggml.tokens", json!(["ba", "</s>", "a", "b", "ab"])),
        ("tokenizer.ggml.scores", json!([-2.0, 0.0, 0.0, 0.0, -1.0])),
        ("tokenizer.ggml.token_type", json!([1, 3, 1, 1, 1])),
        ("tokenizer.ggml.eos_token_id", json!(1)),
    ];
    let (mut file, mut data) = (b"GGUF\x03\0\0\0".to_vec(), Vec::new());
    file.extend([TENSORS.len(), metadata.len()].map(|n| (n as u64).to_le_bytes()).concat());
    for (key, value) in metadata {
        let (kind, bytes) = typed(&value);
        file.extend([text(key), kind.into(), bytes].concat());
    }
    for tensor @ (_, name, shape) in TENSORS {
        let mut values = values(tensor);
        if name.ends_with("_q") || name.ends_with("_k") {
            let heads = values.chunks(8 * 32);
            let rows =
                heads.flat_map(|head| [0, 4, 1, 5, 2, 6, 3, 7].map(|i| &head[32 * i..][..32]));
            values = rows.flatten().copied().collect();
        }
        let (kind, bytes): (u32, _) = match shape {
            [_] => (0, bytes(&values)),
            _ => (8, Quantization::Q8.quantize(&values)),
        };
        file.extend(text(&format!("{name}.weight")));
        file.extend((shape.len() as u32).to_le_bytes());
        file.extend(shape.iter().rev().flat_map(|size| (*size as u64).to_le_bytes()));
        file.extend(kind.to_le_bytes().into_iter().chain((data.len() as u64).to_le_bytes()));
        data.extend(bytes);
        data.resize(data.len().next_multiple_of(32), 0);
    }
    file.resize(file.len().next_multiple_of(32), 0);
    [file, data].concat()
}
