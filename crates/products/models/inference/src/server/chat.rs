//! `POST /v1/chat/completions`

use super::{
    Texts,
    delivery::{EventForm, Form},
    error::HttpError,
    question::Question,
    shared_job::Ordered,
};
use client::Failure;
use model_format::{Answer, Delta, Message, Options, PromptForm, Purpose};
use serde::Deserialize;
use serde_json::{Map, Value, json};

const DEFAULT_MAX_TOKENS: u32 = 4096;

#[derive(Deserialize)]
pub(super) struct ChatRequest {
    model: String,
    messages: Vec<ChatMessage>,
    /// Other servers take a negative number for "no limit", here and in `top_k`.
    max_completion_tokens: Option<i64>,
    max_tokens: Option<i64>,
    temperature: Option<f32>,
    top_p: Option<f32>,
    top_k: Option<i64>,
    stop: Option<Texts>,
    seed: Option<i64>,
    stream: Option<bool>,
    #[serde(default)]
    stream_options: Value,
    /// The switches for reasoning of OpenAI, vLLM and Ollama.
    reasoning_effort: Option<String>,
    chat_template_kwargs: Option<TemplateOptions>,
    think: Option<bool>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TemplateOptions {
    enable_thinking: Option<bool>,
}

#[derive(Deserialize)]
struct ChatMessage {
    role: String,
    content: Option<MessageContent>,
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
        if self.messages.is_empty() {
            return Err(HttpError::invalid("the list of messages is empty; add one"));
        }
        let count = |number: Option<i64>| u32::try_from(number?.min(u32::MAX.into())).ok();
        let mut stop = self.stop.as_ref().map(Texts::to_vec).unwrap_or_default();
        stop.retain(|text| !text.is_empty());
        let effort = self.reasoning_effort.as_ref().map(|effort| effort != "none");
        let switch = self.chat_template_kwargs.as_ref().and_then(|options| options.enable_thinking);
        let options = Options {
            form: PromptForm::Messages,
            max_tokens: count(self.max_completion_tokens.or(self.max_tokens))
                .unwrap_or(DEFAULT_MAX_TOKENS),
            temperature: self.temperature.unwrap_or(1.0),
            // OpenAI takes 0 for the most likely token alone.
            top_p: self.top_p.map_or(1.0, |top_p| if top_p == 0.0 { f32::EPSILON } else { top_p }),
            top_k: count(self.top_k).unwrap_or(0),
            stop,
            seed: self.seed.map(|seed| seed.to_string()).unwrap_or_default(),
            think: switch.or(self.think).or(effort).unwrap_or(false),
            stream: self.stream == Some(true),
            ..Options::default()
        };
        let messages =
            self.messages.iter().map(ChatMessage::plain).collect::<Result<Vec<_>, _>>()?;
        let texts = vec![serde_json::to_string(&messages).map_err(Failure::internal)?];
        Ok(Question { model: self.model.clone(), purpose: Purpose::TextGeneration, options, texts })
    }

    pub(super) fn form(&self) -> Form {
        let has_usage = self.stream_options["include_usage"] == true;
        match self.stream {
            Some(true) => Form::Events(Box::new(Chunks { has_usage })),
            _ => Form::Whole(Box::new(completion)),
        }
    }
}

impl ChatMessage {
    fn plain(&self) -> Result<Message, HttpError> {
        let role = match self.role.as_str() {
            "developer" => "system",
            // Llama's templates call a tool `ipython`.
            role @ ("system" | "user" | "assistant" | "tool" | "function" | "ipython") => role,
            role => {
                let known = "use system, user, assistant or tool";
                return Err(HttpError::invalid(format!("the role {role:?} is unknown; {known}")));
            }
        };
        let content = match &self.content {
            Some(MessageContent::Text(text)) => text.clone(),
            Some(MessageContent::Parts(parts)) => {
                parts.iter().map(|part| part.text.as_str()).collect::<Vec<_>>().join("\n")
            }
            None if role == "assistant" => String::new(),
            None => return Err(HttpError::invalid(format!("a {role} message needs content"))),
        };
        Ok(Message { role: role.into(), content })
    }
}

fn completion(ordered: &Ordered, answers: &[Answer]) -> Result<Value, HttpError> {
    let [Answer::Text { text, reasoning, finish, prompt_tokens, tokens, .. }] = answers else {
        return Err(HttpError::wrong_answer());
    };
    let mut message = json!({ "role": "assistant", "content": text, "refusal": null });
    if !reasoning.is_empty() {
        message["reasoning_content"] = json!(reasoning);
    }
    let choice =
        json!({ "index": 0, "message": message, "logprobs": null, "finish_reason": finish });
    let usage = json!({
        "prompt_tokens": prompt_tokens,
        "completion_tokens": tokens,
        "total_tokens": prompt_tokens.saturating_add(*tokens),
    });
    Ok(object(ordered, "chat.completion", &[choice], &usage))
}

fn object(ordered: &Ordered, kind: &str, choices: &[Value], usage: &Value) -> Value {
    json!({
        "id": format!("chatcmpl-{}", ordered.job),
        "object": kind,
        "created": ordered.created,
        "model": ordered.model,
        "choices": choices,
        "usage": usage,
    })
}

struct Chunks {
    has_usage: bool,
}

impl EventForm for Chunks {
    fn start(&mut self, ordered: &Ordered) -> String {
        choice_chunk(ordered, json!({ "role": "assistant", "content": "" }), &Value::Null)
    }

    fn delta(&mut self, ordered: &Ordered, delta: &Delta) -> String {
        let delta = match delta {
            Delta::Text(text) => json!({ "content": text }),
            Delta::Reasoning(text) => json!({ "reasoning_content": text }),
        };
        choice_chunk(ordered, delta, &Value::Null)
    }

    fn end(&mut self, ordered: &Ordered, answers: &[Answer]) -> Result<String, HttpError> {
        let whole = completion(ordered, answers)?;
        let mut events = choice_chunk(ordered, json!({}), &whole["choices"][0]["finish_reason"]);
        if self.has_usage {
            events += &chunk(ordered, &[], &whole["usage"]);
        }
        Ok(events + "data: [DONE]\n\n")
    }
}

fn choice_chunk(ordered: &Ordered, delta: Value, finish: &Value) -> String {
    chunk(ordered, &[json!({ "index": 0, "delta": delta, "finish_reason": finish })], &Value::Null)
}

fn chunk(ordered: &Ordered, choices: &[Value], usage: &Value) -> String {
    format!("data: {}\n\n", object(ordered, "chat.completion.chunk", choices, usage))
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
        | "prompt_cache_retention"
        | "parallel_tool_calls" => true,
        "n" => value == 1,
        "frequency_penalty" | "presence_penalty" | "top_logprobs" | "min_p" => {
            value.as_f64() == Some(0.0)
        }
        "logprobs" | "background" => value == false,
        "truncation" => value == "disabled",
        "modalities" => *value == json!(["text"]),
        "logit_bias" => *value == json!({}),
        // A model may always answer without a tool, unless the request forces one.
        "tools" | "functions" => true,
        "repetition_penalty" | "repeat_penalty" => value.as_f64() == Some(1.0),
        "tool_choice" | "function_call" => value == "none" || value == "auto",
        "response_format" => value["type"] == "text",
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(name: &str, value: Value) -> Result<Question, String> {
        let mut request =
            json!({ "model": "m", "messages": [{ "role": "user", "content": "Hi" }] });
        request[name] = value;
        let request: ChatRequest = serde_json::from_value(request).unwrap();
        request.question().map_err(|error| error.message)
    }

    #[test]
    fn the_defaults_of_common_clients_are_accepted() {
        assert!(ask("tools", json!([{ "type": "function", "function": { "name": "f" } }])).is_ok());
        assert!(ask("messages", json!([{ "role": "assistant", "content": null }])).is_ok());
        assert_eq!(ask("max_tokens", json!(-1)).unwrap().options.max_tokens, DEFAULT_MAX_TOKENS);
        assert_eq!(
            [40, -1].map(|top_k| ask("top_k", json!(top_k)).unwrap().options.top_k),
            [40, 0]
        );
        assert!(ask("background", json!(false)).is_ok());
        assert!(ask("truncation", json!("disabled")).is_ok());
        assert!(ask("modalities", json!(["text"])).is_ok());
        assert!(ask("reasoning_effort", json!("low")).unwrap().options.think);
        assert!(!ask("reasoning_effort", json!("none")).unwrap().options.think);
    }

    #[test]
    fn a_forced_tool_and_an_unknown_role_are_refused() {
        assert!(ask("tool_choice", json!("required")).err().unwrap().contains("tool_choice"));
        let misspelt = json!([{ "role": "usr", "content": "Hi" }]);
        assert!(ask("messages", misspelt).err().unwrap().contains("usr"));
    }
}
