//! The program that runs ONNX models on texts, images and tensors.
//!
//! The graph runs once for each item, so no answer depends on the other items.

mod answer;
mod graph;
mod image;
mod kernels;
mod npy;
mod npz;
mod resize;
mod tensors;
mod text;

use graph::Graph;
use model_format::{Answer, Architecture, Pipeline};
use model_task::{Result, Task};
use std::process::{self, ExitCode};
use text::Encoder;

fn main() -> ExitCode {
    // rten asserts some of what it expects of a graph.
    std::panic::set_hook(Box::new(|panic| {
        let cause = panic.payload_as_str().unwrap_or("no cause is known");
        eprintln!("the model cannot be computed ({cause}); check it and its inputs");
        process::exit(1);
    }));
    kernels::install();
    model_task::run(answer_items)
}

fn answer_items(task: &Task) -> Result<()> {
    let Architecture::Onnx(model) = &task.manifest.architecture else {
        return Err("this is not an ONNX model; run it with `polity model run`".into());
    };
    let graph = Graph::load(model)?;
    match &model.pipeline {
        Pipeline::TextEmbedding { text, pooling, normalize } => {
            let encoder = Encoder::new(task.tokenizer()?, text, &model.inputs)?;
            task.answer_each(|item| {
                let text::Encoded { inputs, tokens, truncated } =
                    encoder.encode(item, &task.options)?;
                let vectors = graph.run_for_floats(inputs)?;
                let embedding = answer::embedding(&vectors, tokens, *pooling, *normalize)?;
                Ok(Answer::Embedding { embedding, tokens: tokens as u32, truncated })
            })
        }
        Pipeline::TextClassification { text, classes } => {
            let encoder = Encoder::new(task.tokenizer()?, text, &model.inputs)?;
            task.answer_each(|item| {
                let text::Encoded { inputs, truncated, .. } =
                    encoder.encode(item, &task.options)?;
                let labels = answer::labels(graph.run_for_floats(inputs)?, classes)?;
                Ok(Answer::Labels { labels, truncated })
            })
        }
        Pipeline::ImageClassification { image, classes } => task.answer_each(|item| {
            let input = resize::prepare(&image::decode(&item.bytes)?, image)?;
            let labels = answer::labels(graph.run_for_floats(vec![input.into()])?, classes)?;
            Ok(Answer::Labels { labels, truncated: false })
        }),
        Pipeline::Tensors => task.answer_each(|item| tensors::answer(model, &graph, item)),
    }
}

/// The error for a model whose files do not fit together.
fn invalid_model(cause: impl std::fmt::Display) -> String {
    format!("the model is invalid or not supported ({cause}); export and add it again")
}
