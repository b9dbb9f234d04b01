//! `POST /v1/responses`, for text: a chat in another shape.

use super::{
    chat::ChatRequest,
    delivery::{EventForm, Form},
    error::HttpError,
    question::Question,
    shared_job::Ordered,
};
use model_format::{Answer, Delta, Finish};
use serde_json::{Map, Value, json};

pub(super) fn read(mut request: Map<String, Value>) -> Result<(Question, Form), HttpError> {
    let mut take = |name: &str| request.remove(name).unwrap_or_default();
    let mut messages = match take("input") {
        Value::Array(messages) => messages,
        text @ Value::String(_) => vec![json!({ "role": "user", "content": text })],
        _ => return Err(HttpError::invalid("the input must be a text or a list of messages")),
    };
    if let Some(instructions) = Some(take("instructions")).filter(|text| !text.is_null()) {
        messages.insert(0, json!({ "role": "system", "content": instructions }));
    }
    if !take("previous_response_id").is_null() {
        return Err(HttpError::invalid("this server keeps no conversations; send all messages"));
    }
    // It names optional parts of an answer, none of which exist here.
    take("include");
    let renamed = [
        ("messages", Value::Array(messages)),
        ("max_completion_tokens", take("max_output_tokens")),
        ("reasoning_effort", take("reasoning")["effort"].clone()),
        ("response_format", take("text")["format"].clone()),
    ];
    request.extend(renamed.map(|(name, value)| (name.to_string(), value)));
    let chat: ChatRequest = serde_json::from_value(Value::Object(request))?;
    let question = chat.question()?;
    let form = match question.options.stream {
        true => Form::Events(Box::new(ResponseEvents { sent: 0 })),
        false => Form::Whole(Box::new(finished)),
    };
    Ok((question, form))
}

fn response(ordered: &Ordered, status: &str, output: &[Value]) -> Value {
    json!({
        "id": format!("resp_{}", ordered.job),
        "object": "response",
        "created_at": ordered.created,
        "model": ordered.model,
        "status": status,
        "output": output,
        "parallel_tool_calls": false,
        "tool_choice": "none",
        "tools": [],
    })
}

fn message_id(ordered: &Ordered) -> String {
    format!("msg_{}", ordered.job)
}

fn message(ordered: &Ordered, status: &str, content: &[Value]) -> Value {
    let id = message_id(ordered);
    json!({ "id": id, "type": "message", "role": "assistant", "status": status, "content": content })
}

fn part(text: &str) -> Value {
    json!({ "type": "output_text", "text": text, "annotations": [] })
}

fn finished(ordered: &Ordered, answers: &[Answer]) -> Result<Value, HttpError> {
    let [Answer::Text { text, finish, prompt_tokens, tokens, .. }] = answers else {
        return Err(HttpError::wrong_answer());
    };
    let (status, details) = match finish {
        Finish::Stop => ("completed", Value::Null),
        Finish::Length => ("incomplete", json!({ "reason": "max_output_tokens" })),
    };
    let mut response = response(ordered, status, &[message(ordered, status, &[part(text)])]);
    response["incomplete_details"] = details;
    response["usage"] = json!({
        "input_tokens": prompt_tokens,
        "input_tokens_details": { "cached_tokens": 0 },
        "output_tokens": tokens,
        // Clients require this field, but the program does not count reasoning separately.
        "output_tokens_details": { "reasoning_tokens": 0 },
        "total_tokens": prompt_tokens.saturating_add(*tokens),
    });
    Ok(response)
}

struct ResponseEvents {
    sent: u64,
}

impl ResponseEvents {
    fn event(&mut self, kind: &str, mut fields: Value) -> String {
        fields["type"] = json!(format!("response.{kind}"));
        fields["sequence_number"] = json!(self.sent);
        self.sent += 1;
        format!("event: response.{kind}\ndata: {fields}\n\n")
    }

    fn part_event(&mut self, ordered: &Ordered, kind: &str, mut fields: Value) -> String {
        fields["item_id"] = json!(message_id(ordered));
        fields["output_index"] = json!(0);
        fields["content_index"] = json!(0);
        self.event(kind, fields)
    }
}

impl EventForm for ResponseEvents {
    fn start(&mut self, ordered: &Ordered) -> String {
        let item = message(ordered, "in_progress", &[]);
        [
            self.event("created", json!({ "response": response(ordered, "in_progress", &[]) })),
            self.event("output_item.added", json!({ "output_index": 0, "item": item })),
            self.part_event(ordered, "content_part.added", json!({ "part": part("") })),
        ]
        .concat()
    }

    fn delta(&mut self, ordered: &Ordered, delta: &Delta) -> String {
        let Delta::Text(text) = delta else { return ": reasoning\n\n".into() };
        self.part_event(ordered, "output_text.delta", json!({ "delta": text, "logprobs": [] }))
    }

    fn end(&mut self, ordered: &Ordered, answers: &[Answer]) -> Result<String, HttpError> {
        let response = finished(ordered, answers)?;
        let item = &response["output"][0];
        let part = &item["content"][0];
        let text = json!({ "text": part["text"], "logprobs": [] });
        let status = response["status"].as_str().unwrap_or_default();
        let events = [
            self.part_event(ordered, "output_text.done", text),
            self.part_event(ordered, "content_part.done", json!({ "part": part })),
            self.event("output_item.done", json!({ "output_index": 0, "item": item })),
            self.event(status, json!({ "response": response })),
        ];
        Ok(events.concat())
    }
}
