//! What a task is asked, and what it answers for each item.

use serde::{Deserialize, Serialize};

/// Settings for all items of a task. Only language models have any.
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
        }
    }
}

/// What an item is to a language model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PromptForm {
    /// A user's message for the chat template. Without a template, the model continues it.
    User,
    /// A JSON list of [`Message`]s.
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
