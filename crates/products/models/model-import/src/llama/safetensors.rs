//! Lists the tensors in the safetensors files of a folder.

use super::{Encoding, Tensor, check_layout, elements, unsupported};
use crate::{Error, source};
use serde_json::{Map, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read as _,
    path::Path,
};

const SINGLE_FILE: &str = "model.safetensors";
const INDEX_FILE: &str = "model.safetensors.index.json";

/// Parts of names in `transformers` and in GGUF.
const NAMES: [(&str, &str); 15] = [
    ("model.embed_tokens", "token_embd"),
    ("model.norm", "output_norm"),
    ("lm_head", "output"),
    ("model.layers", "blk"),
    ("input_layernorm", "attn_norm"),
    ("post_attention_layernorm", "ffn_norm"),
    ("self_attn.q_proj", "attn_q"),
    ("self_attn.k_proj", "attn_k"),
    ("self_attn.v_proj", "attn_v"),
    ("self_attn.o_proj", "attn_output"),
    ("self_attn.q_norm", "attn_q_norm"),
    ("self_attn.k_norm", "attn_k_norm"),
    ("mlp.gate_proj", "ffn_gate"),
    ("mlp.up_proj", "ffn_up"),
    ("mlp.down_proj", "ffn_down"),
];

pub(super) fn read(folder: &Path) -> Result<BTreeMap<String, Tensor>, Error> {
    let index = source::read_json(&folder.join(INDEX_FILE))?;
    let has_single_file = folder.join(SINGLE_FILE).exists();
    let places = index["weight_map"].as_object().filter(|_| !has_single_file);
    let mut paths = source::list(folder, &["safetensors"])?;
    if let Some(places) = places {
        let mut names: BTreeSet<_> = places.values().filter_map(Value::as_str).collect();
        paths.retain(|path| names.remove(source::name(path).as_str()));
        if let Some(name) = names.first() {
            return Err(Error::damaged(folder, format!("the shard {name:?} is missing")));
        }
    } else if has_single_file {
        paths = vec![folder.join(SINGLE_FILE)];
    }
    let mut tensors = BTreeMap::new();
    for path in paths {
        for tensor in read_file(&path)? {
            let name = tensor.name.clone();
            let place = places.and_then(|places| places.get(&name));
            if let Some(place) = place.filter(|place| **place != source::name(&path)) {
                let cause = format!("it holds the tensor {name:?}, which belongs in {place}");
                return Err(Error::damaged(&path, cause));
            }
            let key = NAMES.iter().fold(name.clone(), |key, (from, to)| key.replace(from, to));
            // Old files store the frequencies, which follow from the settings.
            if !name.ends_with("rotary_emb.inv_freq") && tensors.insert(key, tensor).is_some() {
                return Err(Error::damaged(folder, format!("it has the tensor {name:?} twice")));
            }
        }
    }
    Ok(tensors)
}

fn read_file(path: &Path) -> Result<Vec<Tensor>, Error> {
    let (mut file, size_bytes) = source::open(path)?;
    let invalid = || Error::damaged(path, "it has no valid safetensors header");
    let mut length = [0; 8];
    file.read_exact(&mut length).map_err(Error::io(path))?;
    let length = u64::from_le_bytes(length);
    if length > source::MAX_TEXT_BYTES {
        return Err(invalid());
    }
    let mut header = vec![0; length as usize];
    file.read_exact(&mut header).map_err(Error::io(path))?;
    let header: Map<String, Value> = serde_json::from_slice(&header).map_err(|_| invalid())?;
    let mut tensors = Vec::new();
    for (name, entry) in header.into_iter().filter(|(name, _)| name != "__metadata__") {
        let encoding = match entry["dtype"].as_str().ok_or_else(invalid)? {
            "F32" => Encoding::F32,
            "F16" => Encoding::F16,
            "BF16" => Encoding::Bf16,
            other => return Err(unsupported(format!("tensors of the type {other:?}"))),
        };
        let shape: Option<_> = elements(&entry["shape"]).iter().map(Value::as_u64).collect();
        let offset = entry["data_offsets"][0].as_u64().and_then(|at| at.checked_add(8 + length));
        let (shape, offset) = shape.zip(offset).ok_or_else(invalid)?;
        let path = path.into();
        tensors.push(Tensor { name, path, offset, shape, encoding, is_interleaved: false });
    }
    check_layout(path, tensors.iter().collect(), size_bytes, 1)?;
    Ok(tensors)
}
