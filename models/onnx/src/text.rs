//! Turns a text into the inputs of a graph.

use crate::invalid_model;
use model_format::{MAX_TEXT_BYTES_PER_TOKEN, Options, Port, TextInput};
use model_task::{
    Item, Result, Tokenizer,
    tokenizers::{PostProcessor as _, TruncationDirection},
};
use rten::Value;

pub(crate) struct Encoder<'a> {
    tokenizer: &'a Tokenizer,
    settings: &'a TextInput,
    ports: &'a [Port],
    /// The maximum without the special tokens.
    max_text_tokens: usize,
}

pub(crate) struct Encoded {
    pub(crate) inputs: Vec<Value>,
    /// Without padding.
    pub(crate) tokens: usize,
    pub(crate) truncated: bool,
}

impl<'a> Encoder<'a> {
    pub(crate) fn new(
        tokenizer: &'a Tokenizer,
        settings: &'a TextInput,
        ports: &'a [Port],
    ) -> Result<Self> {
        let special = tokenizer.get_post_processor().map_or(0, |step| step.added_tokens(false));
        match (settings.max_tokens as usize).saturating_sub(special) {
            0 => Err(invalid_model("its maximum length leaves no room for a text")),
            max_text_tokens => Ok(Self { tokenizer, settings, ports, max_text_tokens }),
        }
    }

    pub(crate) fn encode(&self, item: &Item, options: &Options) -> Result<Encoded> {
        let failed = |error| format!("the tokenizer fails on this text ({error}); leave it out");
        let text = item.text(options)?;
        // A file's last line feed must not change its answer.
        let text = if options.verbatim { &text } else { text.trim() };
        let text = [options.prefix.as_ref().unwrap_or(&self.settings.prefix), text].concat();
        let max_bytes = self.max_text_tokens.saturating_mul(MAX_TEXT_BYTES_PER_TOKEN as usize);
        let start = &text[..text.floor_char_boundary(max_bytes)];
        let cased = if self.settings.lowercase { start.to_lowercase() } else { start.into() };
        let mut encoding = self.tokenizer.encode_fast(cased, false).map_err(failed)?;
        let truncated = start.len() < text.len() || encoding.len() > self.max_text_tokens;
        encoding.truncate(self.max_text_tokens, 0, TruncationDirection::Right);
        encoding.take_overflowing();
        let encoding = self.tokenizer.post_process(encoding, None, true).map_err(failed)?;
        let tokens = encoding.len();
        if tokens == 0 {
            return Err("the text has no tokens; leave it out".into());
        }
        let input = |port: &Port| {
            let (mut values, padding) = match port.name.as_str() {
                "input_ids" => (encoding.get_ids().to_vec(), self.settings.padding_id),
                "token_type_ids" => (encoding.get_type_ids().to_vec(), 0),
                "attention_mask" => (vec![1; tokens], 0),
                "position_ids" => ((0..tokens as u32).collect(), 0),
                name => return Err(invalid_model(format!("a text cannot fill its input {name}"))),
            };
            if let [_, Some(length)] = port.shape[..] {
                values.resize(length as usize, padding);
            }
            crate::npy::convert(&[1, values.len()], values.into_iter().map(f64::from), port.element)
        };
        let inputs = self.ports.iter().map(input).collect::<Result<_>>()?;
        Ok(Encoded { inputs, tokens, truncated })
    }
}
