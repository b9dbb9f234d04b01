//! Matrix products, softmax and activations whose bits are equal on every processor.
//!
//! `scalar`, `functions` and `elementary` are the specification, and `vector` computes the same bits
//! faster. Results, refusals and prices are part of an engine's fingerprint, so they never
//! change. See docs/reference/kernels.md.

mod call;
mod elementary;
mod functions;
mod half;
mod known_answers;
mod matrix;
mod number;
mod prices;
mod processor;
mod quantization;
mod scalar;
mod threads;
mod vector;

pub use call::{Call, Kernel, MEMORY, Refusal};
pub use elementary::Elementary;
pub use half::{bf16_to_f32, f16_to_f32, f32_to_bf16, f32_to_f16};
pub use prices::{elementary_fingerprint, fingerprint};
pub use processor::{Form, Processor, Stopped};
pub use quantization::{BLOCK_COLUMNS, GROUP_ROWS, MAX_QUANTIZED_COLUMNS, Quantization};
pub use threads::Threads;
