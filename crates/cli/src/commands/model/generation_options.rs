//! The options of `polity model run` for language models.

use client::{failure::Failure, model::Model, text_file};
use model_format::{Architecture, Options, PromptForm, Purpose};
use std::path::PathBuf;

const MAX_SYSTEM_BYTES: u64 = 1 << 20;
const DEFAULT_THINK_TOKENS: u32 = 2048;

#[derive(Debug, Default, PartialEq, clap::Args)]
#[command(next_help_heading = "Language models")]
pub(super) struct GenerationOptions {
    /// The system message. Default: the one in the model's chat template
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, group = "form")]
    system: Option<String>,
    /// Read the system message from a file
    #[arg(long, value_name = "FILE", group = "form")]
    system_file: Option<PathBuf>,
    /// Each input is a conversation: a JSON list of objects with "role" and "content"
    #[arg(long, group = "form")]
    messages: bool,
    /// Continue each text, without the chat template
    #[arg(long, group = "form")]
    raw: bool,
    /// Measure the model's perplexity on each text
    #[arg(long, group = "form")]
    perplexity: bool,
    /// Let a reasoning model, such as Qwen3, think before it answers
    #[arg(long, conflicts_with_all = ["raw", "perplexity"])]
    think: bool,
    /// The maximum length of an answer with its reasoning. Default: 256, or 2048 with --think
    #[arg(long, value_name = "N")]
    max_tokens: Option<u32>,
    /// From 0 to 2. Default: 0, which always takes the most likely token
    #[arg(long, value_name = "T")]
    temperature: Option<f32>,
    /// Sample only from the most likely tokens whose probabilities add up to P. Default: 1
    #[arg(long, value_name = "P")]
    top_p: Option<f32>,
    /// Sample only from the K most likely tokens. Default: all
    #[arg(long, value_name = "K")]
    top_k: Option<u32>,
    /// End an answer before this text. Can be given several times
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    stop: Vec<String>,
    /// The seed for sampling. Default: none, so every run gives the same answer
    #[arg(long, value_name = "TEXT")]
    seed: Option<String>,
}

impl GenerationOptions {
    pub(super) fn options(self, model: &Model) -> Result<Options, Failure> {
        if model.manifest.purpose != Purpose::TextGeneration && self != Self::default() {
            return Err(Failure::usage(format!("{} is not a language model", model.reference()))
                .next("leave out the options for language models, such as --max-tokens"));
        }
        let architecture = &model.manifest.architecture;
        if self.think && !matches!(architecture, Architecture::Llama(llama) if llama.can_reason()) {
            return Err(Failure::usage(format!("{} is not a reasoning model", model.reference()))
                .next("leave out --think"));
        }
        let form = match self {
            Self { messages: true, .. } => PromptForm::Messages,
            Self { raw: true, .. } => PromptForm::Raw,
            Self { perplexity: true, .. } => PromptForm::Perplexity,
            _ => PromptForm::User,
        };
        let from_file = self.system_file.map(|path| text_file::read(&path, MAX_SYSTEM_BYTES));
        let default = Options::default();
        let default_tokens = if self.think { DEFAULT_THINK_TOKENS } else { default.max_tokens };
        Ok(Options {
            form,
            system: from_file
                .transpose()?
                .map(|text| text.replace("\r\n", "\n").trim_end().into())
                .or(self.system),
            max_tokens: self.max_tokens.unwrap_or(default_tokens),
            temperature: self.temperature.unwrap_or(default.temperature),
            top_p: self.top_p.unwrap_or(default.top_p),
            stop: self.stop,
            seed: self.seed.unwrap_or_default(),
            top_k: self.top_k.unwrap_or_default(),
            think: self.think,
            ..default
        })
    }
}
