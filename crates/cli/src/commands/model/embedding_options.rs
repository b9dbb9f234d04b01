//! The options of `polity model add` for embedding models, and how commands show their values.

use clap::builder::BoolishValueParser;
use model_format::{Architecture, Manifest, Pipeline, Pooling};
use model_import::EmbeddingSettings;

/// The key of the guessed settings in a model's catalog entry. They stay out of the manifest, so
/// that equal settings give equal CIDs.
pub(super) const GUESSED: &str = "guessed";

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Embedding models")]
pub(super) struct EmbeddingOptions {
    /// How the vectors of all tokens become one. Default: the model's, or else mean
    #[arg(long, value_name = "MODE", ignore_case = true)]
    pooling: Option<PoolingMode>,
    /// Read at most this many tokens of a text. Default: the model's
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(4..))]
    max_tokens: Option<u32>,
    /// Scale vectors to length 1. Default: the model's, or else true
    #[arg(long, value_name = "BOOL", value_parser = BoolishValueParser::new())]
    normalize: Option<bool>,
    /// Put this before every text, such as 'passage: '. Default: the model's default prompt
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    prefix: Option<String>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum PoolingMode {
    Mean,
    #[value(alias = "first")]
    Cls,
    Max,
    #[value(alias = "lasttoken")]
    Last,
}

impl EmbeddingOptions {
    pub(super) fn settings(&self) -> EmbeddingSettings {
        EmbeddingSettings {
            pooling: self.pooling.map(|mode| match mode {
                PoolingMode::Mean => Pooling::Mean,
                PoolingMode::Cls => Pooling::First,
                PoolingMode::Max => Pooling::Max,
                PoolingMode::Last => Pooling::Last,
            }),
            max_tokens: self.max_tokens,
            normalize: self.normalize,
            prefix: self.prefix.clone(),
        }
    }
}

/// The settings of an embedding model, by the names of their options. Other models have none.
pub(super) fn fields(manifest: &Manifest, guessed: &[&str]) -> Vec<(&'static str, String)> {
    let Architecture::Onnx(model) = &manifest.architecture else { return Vec::new() };
    let Pipeline::TextEmbedding { text, pooling, normalize } = &model.pipeline else {
        return Vec::new();
    };
    let pooling = match pooling {
        _ if model.outputs.iter().any(model_import::is_pooled) => "in the graph",
        Pooling::Mean => "mean",
        Pooling::First => "cls",
        Pooling::Max => "max",
        Pooling::Last => "last",
    };
    let mut fields = vec![
        ("pooling", pooling.to_string()),
        ("max-tokens", text.max_tokens.to_string()),
        ("normalize", normalize.to_string()),
        (
            "prefix",
            if text.prefix.is_empty() { "none".into() } else { format!("{:?}", text.prefix) },
        ),
    ];
    for (_, value) in fields.iter_mut().filter(|(name, _)| guessed.contains(name)) {
        value.push_str(" (guessed)");
    }
    fields
}
