//! Turns texts into tokens and back.

use crate::{
    damaged,
    reply::{THINK_END, THINK_START},
};
use model_format::{Llama, TOKENIZER_FILE};
use model_task::{
    Result,
    tokenizers::{
        DecoderWrapper, NormalizerWrapper, PostProcessorWrapper, PreTokenizerWrapper,
        TokenizerImpl, models::bpe::BPE,
    },
};

/// Bounds the wait for the end of a character, which invalid UTF-8 never brings.
const MAX_PENDING_TOKENS: usize = 32;

/// The general tokenizer copies the vocabulary several times to find out that it is BPE.
type Pipeline = TokenizerImpl<
    BPE,
    NormalizerWrapper,
    PreTokenizerWrapper,
    PostProcessorWrapper,
    DecoderWrapper,
>;

pub(crate) struct Tokenizer {
    /// Never freed, because that would only use fuel.
    pipeline: &'static Pipeline,
    vocabulary: u32,
}

/// Turns tokens into whole characters while they are generated.
pub(crate) struct TextStream<'a> {
    tokenizer: &'a Tokenizer,
    before: Vec<u32>,
    pending: Vec<u32>,
}

impl Tokenizer {
    pub(crate) fn load(vocabulary: u32) -> Result<Self> {
        let bytes = model_task::read(&model_task::model_path(TOKENIZER_FILE)?)?;
        // Grows the memory once. The allocator would ask the node for each 64 KiB.
        drop(std::hint::black_box(Vec::<u8>::with_capacity(bytes.len().min(16 << 20) * 12)));
        let mut pipeline: Pipeline = serde_json::from_str(str::from_utf8(&bytes).map_err(damaged)?)
            .map_err(|error| damaged(format!("{TOKENIZER_FILE} is invalid ({error})")))?;
        pipeline.with_padding(None).with_truncation(None).map_err(damaged)?;
        Ok(Self { pipeline: Box::leak(Box::new(pipeline)), vocabulary })
    }

    /// At least one token, and only tokens that the model has an embedding for.
    pub(crate) fn encode(&self, text: &str, adds_start: bool) -> Result<Vec<u32>> {
        if text.len() > Llama::MAX_TEXT_BYTES {
            return Err("the text has more than 1 MiB; split it".into());
        }
        let tokens = Some(self.tokens(text, adds_start)?).filter(|tokens| !tokens.is_empty());
        tokens.ok_or("the text has no tokens; fill it in or leave it out".into())
    }

    pub(crate) fn start_token(&self) -> Result<Option<u32>> {
        Ok(self.tokens("", true)?.first().copied())
    }

    /// `before` is the end of the text that the stream continues.
    pub(crate) fn stream(&self, before: &[u32]) -> TextStream<'_> {
        TextStream { tokenizer: self, before: before.into(), pending: Vec::new() }
    }

    /// Special tokens have no text, except for the tags around reasoning.
    fn has_text(&self, token: u32) -> bool {
        let added = self.pipeline.get_added_vocabulary().get_added_tokens_decoder().get(&token);
        added.is_none_or(|added| {
            !added.special || [THINK_START, THINK_END].contains(&&*added.content)
        })
    }

    /// Some tokenizers drop the space at the start of a text, which a continuation must keep.
    fn decode_after(&self, before: &[u32], tokens: &[u32]) -> Result<String> {
        let decode = |tokens: &[u32]| {
            let tokens: Vec<_> = tokens.iter().copied().filter(|id| self.has_text(*id)).collect();
            self.pipeline.decode(&tokens, false).map_err(damaged)
        };
        let (start, whole) = (decode(before)?, decode(&[before, tokens].concat())?);
        // `before` may be a part of a character, and spoil the next one.
        match whole.strip_prefix(&start) {
            Some(rest) if !rest.starts_with(char::REPLACEMENT_CHARACTER) => Ok(rest.into()),
            _ => decode(tokens),
        }
    }

    fn tokens(&self, text: &str, adds_start: bool) -> Result<Vec<u32>> {
        let encoding = self.pipeline.encode_fast(text, adds_start);
        let encoding = encoding.map_err(|error| format!("cannot tokenize the text: {error}"))?;
        match encoding.get_ids().iter().find(|id| **id >= self.vocabulary) {
            Some(id) => Err(format!("the model has no weights for the token {id}; leave it out")),
            None => Ok(encoding.get_ids().into()),
        }
    }
}

impl TextStream<'_> {
    /// The text that these tokens complete.
    pub(crate) fn push(&mut self, tokens: &[u32]) -> Result<String> {
        self.pending.extend(tokens);
        let text = self.rest()?;
        let is_partial = text.is_empty() || text.ends_with(char::REPLACEMENT_CHARACTER);
        if is_partial && self.pending.len() < MAX_PENDING_TOKENS {
            return Ok(String::new());
        }
        self.before = std::mem::take(&mut self.pending);
        Ok(text)
    }

    pub(crate) fn rest(&self) -> Result<String> {
        self.tokenizer.decode_after(&self.before, &self.pending)
    }
}
