//! The limits that the tasks of a model need.

mod llama;
mod onnx;

use model_format::{Architecture, Manifest, Options};

/// Upper bounds. A task needs `start_fuel` once, `item_fuel` and `output_bytes` for each item, and
/// the `memory_bytes` of its largest item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    pub start_fuel: u64,
    pub item_fuel: u64,
    pub memory_bytes: u64,
    pub output_bytes: u64,
}

/// The cost of an item of this size. The manifest must list its files.
pub fn cost(manifest: &Manifest, options: &Options, item_bytes: u64) -> Cost {
    match &manifest.architecture {
        Architecture::Llama(model) => llama::cost(manifest, model, options, item_bytes),
        Architecture::Onnx(model) => onnx::cost(model, options, item_bytes),
    }
}
