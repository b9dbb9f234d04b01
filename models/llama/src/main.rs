//! Runs Llama-like language models. The weights stay in their files, where the kernels read them.

mod attention;
mod decoder;
mod sampler;
mod template;
mod tokenizer;
mod weights;

use decoder::Decoder;
use model_format::{Answer, Architecture, Finish, Llama, Message, Options, PromptForm};
use model_task::{Item, Result};
use sampler::Sampler;
use std::{fmt::Display, process::ExitCode};
use tokenizer::Tokenizer;
use weights::{Shards, Weights};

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

impl Program<'_> {
    fn answer(&self, item: &Item) -> Result<Answer> {
        let text = item.text()?;
        let messages: Vec<Message> = match self.options.form {
            PromptForm::Perplexity => return self.perplexity(&text),
            PromptForm::Raw => return self.generate(&text, true),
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
            (Some(template), _) => {
                let prompt = template::render(template, &self.model.special_tokens, &messages)?;
                self.generate(&prompt, false)
            }
            (None, [message]) => self.generate(&message.content, true),
            (None, _) => Err("the model has no chat template, so it only continues a text; send \
                              one prompt without a system message"
                .into()),
        }
    }

    /// A raw text gets the tokenizer's start token; a chat template writes its own.
    fn generate(&self, text: &str, is_raw: bool) -> Result<Answer> {
        let prompt = self.tokenizer.encode(text, is_raw)?;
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
        let before = if is_raw { &prompt[length - 1..] } else { &[] };
        let (mut answer, mut finish) = (Vec::new(), Finish::Length);
        while finish == Finish::Length && answer.len() < max_tokens {
            let unread = answer.last().map_or(&prompt[..], std::slice::from_ref);
            let token = decoder.predict(unread).and_then(|logits| sampler.choose(logits));
            answer.push(token.map_err(damaged)?);
            if self.has_end_token(&answer) || self.has_stop_text(before, &answer)? {
                finish = Finish::Stop;
            }
        }
        let tokens = answer.len() as u32;
        if self.has_end_token(&answer) {
            answer.pop();
        }
        let mut text = self.tokenizer.decode_after(before, &answer)?;
        if let Some(end) = self.find_stop_text(&text) {
            text.truncate(end);
            finish = Finish::Stop;
        }
        Ok(Answer::Text { text, finish, prompt_tokens: length as u32, tokens })
    }

    fn has_end_token(&self, answer: &[u32]) -> bool {
        answer.last().is_some_and(|token| self.model.end_tokens.contains(token))
    }

    /// Decodes the whole answer only if its last tokens seem to hold a stop text.
    fn has_stop_text(&self, before: &[u32], answer: &[u32]) -> Result<bool> {
        let Some(longest) = self.options.stop.iter().map(String::len).max() else {
            return Ok(false);
        };
        let holds_one = |tokens| -> Result<bool> {
            Ok(self.find_stop_text(&self.tokenizer.decode_after(before, tokens)?).is_some())
        };
        Ok(holds_one(&answer[answer.len().saturating_sub(longest + 1)..])? && holds_one(answer)?)
    }

    fn find_stop_text(&self, text: &str) -> Option<usize> {
        let stops = self.options.stop.iter().filter(|stop| !stop.is_empty());
        stops.filter_map(|stop| text.find(stop)).min()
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
