//! What a task is asked, and what it answers for each item.

use crate::is_default;
use serde::{Deserialize, Serialize};

/// Settings for all items of a task. All but the last two are for language models.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    pub form: PromptForm,
    /// The system message before a [`PromptForm::User`] prompt.
    pub system: Option<String>,
    pub max_tokens: u32,
    /// 0 takes the most likely token, and of equally likely ones that with the lowest id.
    pub temperature: f32,
    pub top_p: f32,
    /// Texts that end the answer, and are no part of it.
    pub stop: Vec<String>,
    /// The job's seed. Sampling depends on it and on the item's bytes.
    pub seed: String,
    /// Samples only from this many of the most likely tokens; 0 takes all.
    #[serde(skip_serializing_if = "is_default")]
    pub top_k: u32,
    /// Lets a reasoning model use up to three quarters of `max_tokens` before it answers.
    #[serde(skip_serializing_if = "is_default")]
    pub think: bool,
    /// Writes each [`Delta`] to stdout as a line of JSON.
    #[serde(skip_serializing_if = "is_default")]
    pub stream: bool,
    /// Replaces the prefix of an ONNX model for texts.
    #[serde(skip_serializing_if = "is_default")]
    pub prefix: Option<String>,
    /// Takes each item as exact UTF-8: it may be blank, and keeps its spaces and line ends.
    #[serde(skip_serializing_if = "is_default")]
    pub verbatim: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            form: PromptForm::User,
            system: None,
            max_tokens: 256,
            temperature: 0.0,
            top_p: 1.0,
            stop: Vec::new(),
            seed: String::new(),
            top_k: 0,
            think: false,
            stream: false,
            prefix: None,
            verbatim: false,
        }
    }
}

/// What an item is to a language model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PromptForm {
    /// A user's message for the chat template. Without a template, the model continues it.
    User,
    /// A JSON list of [`Message`]s. If the last one is the assistant's, the model continues it.
    Messages,
    /// A text to continue.
    Raw,
    /// A text whose perplexity is wanted.
    Perplexity,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub role: String,
    pub content: String,
}

/// `truncated` says that the text had more tokens than the model reads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Answer {
    Text {
        text: String,
        #[serde(default, skip_serializing_if = "is_default")]
        reasoning: String,
        #[serde(default, skip_serializing_if = "is_default")]
        reasoning_truncated: bool,
        finish: Finish,
        prompt_tokens: u32,
        tokens: u32,
    },
    Perplexity {
        perplexity: f64,
        tokens: u32,
    },
    Embedding {
        embedding: Vec<f32>,
        tokens: u32,
        truncated: bool,
    },
    /// The most likely label comes first.
    Labels {
        labels: Vec<Label>,
        truncated: bool,
    },
    /// The names of the model's outputs. Each is the file `/out/NAME.OUTPUT.npy`.
    Tensors {
        tensors: Vec<String>,
    },
    Failed {
        error: String,
    },
}

/// The next part of an [`Answer::Text`]. The parts of each kind add up to the field of that name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Delta {
    Text(String),
    Reasoning(String),
}

/// Why a text ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Finish {
    Stop,
    Length,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Label {
    pub label: String,
    pub score: f32,
}
