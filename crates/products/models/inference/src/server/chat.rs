//! `POST /v1/chat/completions`

use super::{
    Reply, Texts,
    error::HttpError,
    jobs::{Answered, Question},
    json_reply, reply,
};
use client::{Failure, machine};
use model_format::{Answer, Message, Options, PromptForm, Purpose};
use serde::Deserialize;
use serde_json::{Map, Value, json};

const DEFAULT_MAX_TOKENS: u32 = 1024;

#[derive(Deserialize)]
pub(super) struct ChatRequest {
    model: String,
    messages: Vec<ChatMessage>,
    max_completion_tokens: Option<u32>,
    max_tokens: Option<u32>,
    temperature: Option<f32>,
    top_p: Option<f32>,
    stop: Option<Texts>,
    seed: Option<i64>,
    stream: Option<bool>,
    #[serde(default)]
    stream_options: Value,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
struct ChatMessage {
    role: String,
    content: MessageContent,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "the content of a message must be text")]
enum MessageContent {
    Text(String),
    Parts(Vec<TextPart>),
}

#[derive(Deserialize)]
struct TextPart {
    text: String,
}

impl ChatRequest {
    pub(super) fn question(&self) -> Result<Question, HttpError> {
        if let Some((name, _)) = self.others.iter().find(|(name, value)| !is_neutral(name, value)) {
            return Err(HttpError::invalid(format!("{name} is not supported; leave it out")));
        }
        let temperature = self.temperature.unwrap_or(1.0);
        let options = Options {
            form: PromptForm::Messages,
            system: None,
            max_tokens: self
                .max_completion_tokens
                .or(self.max_tokens)
                .unwrap_or(DEFAULT_MAX_TOKENS),
            temperature,
            // OpenAI takes 0 for the most likely token alone.
            top_p: self.top_p.map_or(1.0, |top_p| if top_p == 0.0 { f32::EPSILON } else { top_p }),
            stop: self.stop.as_ref().map(Texts::to_vec).unwrap_or_default(),
            seed: match self.seed {
                Some(seed) => seed.to_string(),
                None if temperature == 0.0 => String::new(),
                None => machine::nonce()?.to_string(),
            },
            ..Options::default()
        };
        let messages: Vec<_> = self.messages.iter().map(ChatMessage::plain).collect();
        let texts = vec![serde_json::to_string(&messages).map_err(Failure::internal)?];
        Ok(Question { model: self.model.clone(), purpose: Purpose::TextGeneration, options, texts })
    }

    /// A stream has the whole text in its first event, because nodes agree only on whole answers.
    pub(super) fn reply(&self, answered: &Answered) -> Result<Reply, HttpError> {
        let [Answer::Text { text, finish, prompt_tokens, tokens, .. }] = &answered.answers[..]
        else {
            return Err(HttpError::wrong_answer());
        };
        let created = machine::now().0 / 1000;
        let object = |kind: &str, choices: Value, usage: Value| {
            json!({
                "id": format!("chatcmpl-{}", answered.job),
                "object": kind,
                "created": created,
                "model": answered.model,
                "choices": choices,
                "usage": usage,
            })
        };
        let message = json!({ "role": "assistant", "content": text });
        let usage = json!({
            "prompt_tokens": prompt_tokens,
            "completion_tokens": tokens,
            "total_tokens": prompt_tokens.saturating_add(*tokens),
        });
        if self.stream != Some(true) {
            let choices = json!([{ "index": 0, "message": message, "finish_reason": finish }]);
            return Ok(json_reply(&object("chat.completion", choices, usage)));
        }
        let event = |choices, usage| {
            format!("data: {}\n\n", object("chat.completion.chunk", choices, usage))
        };
        let mut events =
            event(json!([{ "index": 0, "delta": message, "finish_reason": null }]), Value::Null);
        events +=
            &event(json!([{ "index": 0, "delta": {}, "finish_reason": finish }]), Value::Null);
        if self.stream_options["include_usage"] == true {
            events += &event(json!([]), usage);
        }
        Ok(reply("text/event-stream", events + "data: [DONE]\n\n"))
    }
}

impl ChatMessage {
    fn plain(&self) -> Message {
        let role = if self.role == "developer" { "system" } else { &self.role };
        let content = match &self.content {
            MessageContent::Text(text) => text.clone(),
            MessageContent::Parts(parts) => {
                parts.iter().map(|part| part.text.as_str()).collect::<Vec<_>>().join("\n")
            }
        };
        Message { role: role.into(), content }
    }
}

/// Whether a parameter that the programs lack would leave the answer as it is.
fn is_neutral(name: &str, value: &Value) -> bool {
    match name {
        _ if value.is_null() => true,
        "user"
        | "metadata"
        | "store"
        | "service_tier"
        | "safety_identifier"
        | "prompt_cache_key"
        | "parallel_tool_calls" => true,
        "n" => value == 1,
        "frequency_penalty" | "presence_penalty" | "top_logprobs" => value.as_f64() == Some(0.0),
        "logprobs" => value == false,
        "logit_bias" => *value == json!({}),
        "tools" => *value == json!([]),
        "tool_choice" => value == "none" || value == "auto",
        "response_format" => value["type"] == "text",
        _ => false,
    }
}
