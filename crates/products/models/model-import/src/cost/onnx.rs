//! The limits that the ONNX program needs, with a margin above the worst measured runs.

use super::Cost;
use model_format::{
    MAX_COMPRESSION, MAX_IMAGE_PIXELS, MAX_LABELS, MAX_NPZ_BYTES, MAX_TEXT_BYTES_PER_TOKEN, Onnx,
    Options, Pipeline, Port,
};

const MIB: f64 = 1_048_576.0;
const MAX_MEMORY_BYTES: u64 = 4 << 30;

/// The cost of one item outside the graph, and the size of its input to the graph.
struct Item {
    elements: f64,
    pairs: f64,
    fuel: f64,
    memory_bytes: f64,
}

/// Computes with floats, because the numbers of a manifest could overflow integers.
pub(super) fn cost(model: &Onnx, options: &Options, item_bytes: u64) -> Cost {
    let work = &model.workload;
    let (nodes, weights) = (work.nodes as f64, work.weight_bytes as f64);
    let tokenizer = work.tokenizer_bytes as f64;
    let item = item(model, options, item_bytes as f64);
    let graph =
        item.elements * work.fuel_per_element as f64 + item.pairs * work.fuel_per_pair as f64;
    let values = item.elements * work.values_per_element as f64;
    let memory = 64.0 * MIB + 2.0 * weights + 40.0 * tokenizer + 32.0 * values + item.memory_bytes;
    let output = match &model.pipeline {
        Pipeline::TextEmbedding { .. } => {
            let width = model.outputs.first().and_then(|port| *port.shape.last()?);
            20.0 * f64::from(width.unwrap_or(8192))
        }
        Pipeline::TextClassification { classes, .. }
        | Pipeline::ImageClassification { classes, .. } => {
            let longest = classes.labels.iter().map(String::len).max().unwrap_or_default();
            (MAX_LABELS * (64 + 6 * longest)) as f64
        }
        Pipeline::Tensors => {
            let size = |port| fixed_size(port).unwrap_or((4.0 * values).max(MIB));
            model
                .outputs
                .iter()
                .map(|port| 1024.0 + 8.0 * size(port))
                .sum::<f64>()
                .min(1024.0 * MIB)
        }
    };
    Cost {
        start_fuel: (1e8 + 5e5 * nodes + 12.0 * weights + 1000.0 * tokenizer) as u64,
        item_fuel: (1e7 + 5e4 * nodes + weights + graph + item.fuel) as u64,
        memory_bytes: (memory as u64).min(MAX_MEMORY_BYTES),
        output_bytes: 4096 + output as u64,
    }
}

fn item(model: &Onnx, options: &Options, bytes: f64) -> Item {
    match &model.pipeline {
        Pipeline::TextEmbedding { text, .. } | Pipeline::TextClassification { text, .. } => {
            let bytes = bytes + options.prefix.as_ref().unwrap_or(&text.prefix).len() as f64;
            let max_tokens = f64::from(text.max_tokens);
            let padded = model.inputs.iter().find_map(|port| *port.shape.get(1)?);
            // A few tokens are special.
            let tokens = padded.map_or(max_tokens.min(bytes + 4.0), f64::from);
            let read = bytes.min(max_tokens * MAX_TEXT_BYTES_PER_TOKEN as f64);
            Item {
                // Products of integers compute whole tiles of rows.
                elements: tokens + 16.0,
                pairs: tokens * tokens,
                // WordPiece tries every part of a long, unknown word.
                fuel: 200.0 * bytes + 1.5e5 * read,
                // Three sets of attention scores with 32 heads.
                memory_bytes: 6.0 * bytes + 1000.0 * read + 384.0 * tokens * tokens,
            }
        }
        Pipeline::ImageClassification { image, .. } => {
            let crop = f64::from(image.crop[0]) * f64::from(image.crop[1]);
            // A pixel can be one bit.
            let pixels = (8.0 * MAX_COMPRESSION as f64 * bytes).min(MAX_IMAGE_PIXELS as f64);
            Item {
                elements: 3.0 * crop,
                // Transformers relate patches of at least 8 by 8 pixels.
                pairs: 3.0 * crop * crop / 64.0,
                fuel: 1000.0 * bytes + 400.0 * pixels + 2000.0 * crop,
                memory_bytes: 2.0 * bytes + 12.0 * pixels + 1000.0 * crop,
            }
        }
        Pipeline::Tensors => {
            let fixed = model.inputs.iter().map(fixed_size).sum::<Option<f64>>();
            let elements = fixed.unwrap_or(bytes);
            let unpacked = (MAX_COMPRESSION as f64 * bytes).min(MAX_NPZ_BYTES as f64);
            // The constants cover work that the estimate of the graph cannot see.
            Item {
                elements,
                pairs: elements * elements.min(512.0),
                fuel: 1e10 + 200.0 * bytes + 50.0 * unpacked,
                memory_bytes: 256.0 * MIB + 8.0 * bytes + 2.0 * unpacked,
            }
        }
    }
}

fn fixed_size(port: &Port) -> Option<f64> {
    let size: Option<f64> = port.shape.iter().map(|size| size.map(f64::from)).product();
    size.filter(|_| !port.shape.is_empty())
}
