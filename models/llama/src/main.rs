//! Runs Llama-like language models. The weights stay in their files, where the kernels read them.

mod attention;
mod decoder;
mod reply;
mod sampler;
mod template;
mod tokenizer;
mod weights;

use decoder::Decoder;
use model_format::{Answer, Architecture, Delta, Finish, Llama, Message, Options, PromptForm};
use model_task::{Item, Result};
use reply::{Phase, Reply, THINK_START};
use sampler::Sampler;
use std::{fmt::Display, process::ExitCode};
use tokenizer::Tokenizer;
use weights::{Shards, Weights};

/// Reasoning models are trained to answer after this text.
const END_OF_REASONING: &str = "\n</think>\n\n";

fn main() -> ExitCode {
    model_task::run(|task| {
        let Architecture::Llama(model) = &task.manifest.architecture else {
            return Err("the model is not a language model; run it with `polity model run`".into());
        };
        sampler::check(&task.options)?;
        model.check().map_err(damaged)?;
        let shards = Shards::open(model)?;
        let weights = Weights::find(model, &shards).map_err(damaged)?;
        let tokenizer = Tokenizer::load(model.vocabulary)?;
        let program = Program { model, weights, tokenizer, options: &task.options };
        task.answer_each(|item| program.answer(item))
    })
}

fn damaged(cause: impl Display) -> String {
    format!("the model is damaged: {cause}; add it again")
}

struct Program<'a> {
    model: &'a Llama,
    weights: Weights<'a>,
    tokenizer: Tokenizer,
    options: &'a Options,
}

/// What the model's tokens add to the prompt.
#[derive(Clone, Copy, PartialEq)]
enum Turn {
    RawText,
    NewMessage,
    RestOfMessage,
}

impl Program<'_> {
    fn answer(&self, item: &Item) -> Result<Answer> {
        let text = item.text(self.options)?;
        let messages: Vec<Message> = match self.options.form {
            PromptForm::Perplexity => return self.perplexity(&text),
            PromptForm::Raw => return self.generate(&text, Turn::RawText),
            PromptForm::Messages => serde_json::from_str(&text).map_err(|error| {
                let (line, column) = (error.line(), error.column());
                format!(
                    "the messages are invalid at line {line}, column {column}; write a JSON list \
                     of objects with the texts `role` and `content`"
                )
            })?,
            PromptForm::User => [("system", self.options.system.clone()), ("user", Some(text))]
                .into_iter()
                .filter_map(|(role, text)| Some(Message { role: role.into(), content: text? }))
                .collect(),
        };
        match (&self.model.chat_template, &messages[..]) {
            (_, []) => Err("the list of messages is empty; add one".into()),
            (Some(template), [earlier @ .., last])
                if last.role == "assistant" && !earlier.is_empty() =>
            {
                self.chat(template, earlier, &last.content)
            }
            (Some(template), _) => self.chat(template, &messages, ""),
            (None, [message]) => self.generate(&message.content, Turn::RawText),
            (None, _) => Err("the model has no chat template, so it only continues a text; send \
                              one prompt without a system message"
                .into()),
        }
    }

    /// `start` is the part of the assistant's message that the user has supplied.
    fn chat(&self, template: &str, messages: &[Message], start: &str) -> Result<Answer> {
        let think = self.options.think && start.is_empty();
        let mut prompt = template::render(template, &self.model.special_tokens, messages, think)?;
        // Some templates have no switch, and always begin the reasoning.
        if !think && self.begins_reasoning(&prompt) {
            prompt += END_OF_REASONING;
        }
        let turn = if start.is_empty() { Turn::NewMessage } else { Turn::RestOfMessage };
        self.generate(&(prompt + start), turn)
    }

    fn begins_reasoning(&self, prompt: &str) -> bool {
        self.model.can_reason() && prompt.trim_end().ends_with(THINK_START)
    }

    fn generate(&self, text: &str, turn: Turn) -> Result<Answer> {
        // A chat template writes its own start token.
        let prompt = self.tokenizer.encode(text, turn == Turn::RawText)?;
        let (length, context) = (prompt.len(), self.context_tokens());
        if length >= context {
            return Err(format!(
                "the prompt has {length} tokens, but the model's context holds only {context} \
                 together with the answer; shorten the prompt"
            ));
        }
        let max_tokens = (context - length).min(self.options.max_tokens as usize);
        let mut decoder = Decoder::new(self.model, &self.weights, length + max_tokens);
        let mut sampler = Sampler::new(self.options, text);
        let before = if turn == Turn::NewMessage { &[] } else { &prompt[length - 1..] };
        let mut stream = self.tokenizer.stream(before);
        let phase = match turn {
            Turn::NewMessage if self.begins_reasoning(text) => Phase::Reasoning,
            Turn::NewMessage if self.model.can_reason() => Phase::Undecided,
            _ => Phase::Answering,
        };
        let mut reply = Reply::new(phase, &self.options.stop);
        let max_reasoning_tokens = if self.options.think { max_tokens * 3 / 4 } else { 0 };
        let mut reasoning_truncated = false;
        let mut has_ended = false;
        let mut unread = prompt;
        let mut tokens = 0;
        while !has_ended && reply.phase != Phase::Stopped && tokens < max_tokens {
            let next = if reply.phase == Phase::Reasoning && tokens >= max_reasoning_tokens {
                reasoning_truncated = self.options.think;
                let mut end = self.tokenizer.encode(END_OF_REASONING, false)?;
                end.truncate(max_tokens - tokens);
                end
            } else {
                let token = decoder.predict(&unread).and_then(|logits| sampler.choose(logits));
                let token = token.map_err(damaged)?;
                has_ended = self.model.end_tokens.contains(&token);
                unread.clear();
                vec![token]
            };
            tokens += next.len();
            if !has_ended {
                self.extend(&mut reply, &stream.push(&next)?, false)?;
            }
            unread.extend(next);
        }
        self.extend(&mut reply, &stream.rest()?, true)?;
        let Reply { text, reasoning, phase, .. } = reply;
        Ok(Answer::Text {
            text,
            reasoning,
            reasoning_truncated,
            finish: if has_ended || phase == Phase::Stopped {
                Finish::Stop
            } else {
                Finish::Length
            },
            prompt_tokens: length as u32,
            tokens: tokens as u32,
        })
    }

    /// Adds text to the reply, and streams the part that is now certain.
    fn extend(&self, reply: &mut Reply, piece: &str, is_last: bool) -> Result<()> {
        let reasoning_bytes = reply.reasoning.len();
        let text_bytes = reply.text.len();
        reply.push(piece);
        if is_last {
            reply.finish();
        }
        self.stream(Delta::Reasoning, &reply.reasoning[reasoning_bytes..])?;
        self.stream(Delta::Text, &reply.text[text_bytes..])
    }

    fn stream(&self, kind: fn(String) -> Delta, text: &str) -> Result<()> {
        if self.options.stream && !text.is_empty() {
            let json = serde_json::to_string(&kind(text.into()));
            println!("{}", json.map_err(|error| error.to_string())?);
        }
        Ok(())
    }

    /// Scores every token of a window except its first, which is the start token if there is one.
    fn perplexity(&self, text: &str) -> Result<Answer> {
        let start = self.tokenizer.start_token()?;
        let step = Llama::WINDOW_TOKENS.min(self.context_tokens()).max(2) - start.iter().len();
        let (mut loss, mut tokens) = (0.0, 0);
        for window in self.tokenizer.encode(text, false)?.chunks(step) {
            let window = [start.as_slice(), window].concat();
            let mut decoder = Decoder::new(self.model, &self.weights, window.len());
            loss += decoder.loss(&window).map_err(damaged)?;
            tokens += window.len() as u32 - 1;
        }
        if tokens == 0 {
            return Err("a single token has no perplexity; use a longer text".into());
        }
        let perplexity = (loss / f64::from(tokens)).exp().min(f64::MAX);
        Ok(Answer::Perplexity { perplexity, tokens })
    }

    fn context_tokens(&self) -> usize {
        self.model.usable_context_tokens() as usize
    }
}
