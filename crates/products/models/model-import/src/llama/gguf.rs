//! Reads a language model from a GGUF file, as llama.cpp writes it.

use super::{
    FAMILIES, Fields, Published, Tensor, gguf_file, gguf_tokenizer, not_for_generation,
    unknown_family, unsupported,
};
use crate::Error;
use model_format::{Llama, RopeScaling};
use std::{
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    path::Path,
};

pub(super) fn read(path: &Path) -> Result<Published, Error> {
    let (metadata, mut tensors) = gguf_file::read(path)?;
    if metadata["split.count"].as_u64() > Some(1) {
        return Err(Error::Unsupported(format!(
            "{} is one part of a model; join the parts with `llama-gguf-split --merge`",
            path.display()
        )));
    }
    let architecture = &metadata["general.architecture"];
    let family = architecture.as_str().filter(|family| FAMILIES.contains(family));
    let family = family.ok_or_else(|| unknown_family(architecture))?;
    let fields = Fields { path, values: &metadata, prefix: &format!("{family}.") };
    if fields.count("expert_count", Some(0))? > 0 {
        return Err(unsupported("a mixture of experts"));
    }
    if fields.get("pooling_type").as_u64() > Some(0) {
        return Err(not_for_generation(family));
    }
    let width = fields.count("embedding_length", None)?;
    let heads = fields.count("attention.head_count", None)?;
    let head_width = fields.count("attention.key_length", Some(width / heads.max(1)))?;
    if fields.count("rope.dimension_count", Some(head_width))? != head_width {
        return Err(unsupported("RoPE on a part of each head"));
    }
    let context_tokens = fields.count("context_length", None)?;
    let mut model = Llama {
        family: family.into(),
        context_tokens: match fields.count("attention.sliding_window", Some(0))? {
            0 => context_tokens,
            window => context_tokens.min(window),
        },
        layers: fields.count("block_count", None)?,
        width,
        feed_forward_width: fields.count("feed_forward_length", None)?,
        heads,
        key_value_heads: fields.count("attention.head_count_kv", Some(heads))?,
        head_width,
        norm_epsilon: fields.number("attention.layer_norm_rms_epsilon", None)?,
        rope_theta: fields.number("rope.freq_base", Some(10_000.0))?,
        rope_scaling: rope_scaling(&fields, tensors.remove("rope_freqs.weight"))?,
        chat_template: metadata["tokenizer.chat_template"].as_str().map(Into::into),
        ..Llama::default()
    };
    for (name, tensor) in &mut tensors {
        let is_rotated = name.contains(".attn_q.") || name.contains(".attn_k.");
        tensor.is_interleaved = is_rotated && matches!(family, "llama" | "mistral");
    }
    let fields = Fields { prefix: "tokenizer.ggml.", ..fields };
    let tokenizer = gguf_tokenizer::rebuild(&fields, &mut model)?;
    let licence = metadata["general.license"].as_str().map(Into::into);
    Ok(Published { model, tensors, tokenizer, licence })
}

fn rope_scaling(fields: &Fields, factors: Option<Tensor>) -> Result<Option<RopeScaling>, Error> {
    let factor = match fields.get("rope.scaling.type").as_str() {
        Some("none") => 1.0,
        None | Some("linear") => {
            let older = fields.number("rope.scale_linear", Some(1.0))?;
            fields.number("rope.scaling.factor", Some(older))?
        }
        Some(other) => return Err(unsupported(format!("the RoPE scaling {other:?}"))),
    };
    let Some(Tensor { path, offset, shape, encoding, .. }) = factors else {
        return Ok((factor != 1.0).then_some(RopeScaling::Linear { factor }));
    };
    let size = encoding.size_bytes(&shape).filter(|size| *size <= 4096);
    let size = size.ok_or_else(|| Error::damaged(&path, "it has too many RoPE factors"))?;
    let mut bytes = vec![0; size as usize];
    let mut file = File::open(&path).map_err(Error::io(&path))?;
    file.seek(SeekFrom::Start(offset)).map_err(Error::io(&path))?;
    file.read_exact(&mut bytes).map_err(Error::io(&path))?;
    let factors = encoding.decode(&bytes).iter().map(|own| own * factor).collect();
    Ok(Some(RopeScaling::PerPair { factors }))
}
