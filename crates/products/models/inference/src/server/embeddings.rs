//! `POST /v1/embeddings`

use super::{Texts, delivery::Form, error::HttpError, question::Question, token_ids};
use data_encoding::BASE64;
use model_format::{Answer, Options, Purpose};
use serde::Deserialize;
use serde_json::{Value, json};

/// The limit of OpenAI's API.
const MAX_TEXTS: usize = 2048;

#[derive(Deserialize)]
pub(super) struct EmbeddingsRequest {
    model: String,
    input: Input,
    encoding_format: Option<Encoding>,
    dimensions: Option<usize>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "the input must be a text, a list of texts, or token ids")]
enum Input {
    Texts(Texts),
    Ids(Vec<u32>),
    IdLists(Vec<Vec<u32>>),
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Float,
    Base64,
}

impl EmbeddingsRequest {
    pub(super) fn question(&self) -> Result<Question, HttpError> {
        let texts = match &self.input {
            Input::Texts(texts) => texts.to_vec(),
            Input::Ids(ids) => token_ids::decode(std::slice::from_ref(ids))?,
            Input::IdLists(lists) => token_ids::decode(lists)?,
        };
        if texts.len() > MAX_TEXTS {
            return Err(HttpError::invalid(format!(
                "a request can have at most {MAX_TEXTS} texts"
            )));
        }
        let options = Options { verbatim: true, ..Options::default() };
        Ok(Question { model: self.model.clone(), purpose: Purpose::TextEmbedding, options, texts })
    }

    pub(super) fn form(&self) -> Form {
        let Self { encoding_format, dimensions, .. } = *self;
        Form::Whole(Box::new(move |ordered, answers| {
            list(&ordered.model, answers, encoding_format, dimensions)
        }))
    }
}

fn list(
    model: &str,
    answers: &[Answer],
    encoding: Option<Encoding>,
    dimensions: Option<usize>,
) -> Result<Value, HttpError> {
    let (mut data, mut all_tokens) = (Vec::new(), 0);
    for (index, answer) in answers.iter().enumerate() {
        let Answer::Embedding { embedding, tokens, truncated } = answer else {
            return Err(HttpError::wrong_answer());
        };
        let length = embedding.len();
        if dimensions.is_some_and(|wanted| wanted != length) {
            return Err(HttpError::invalid(format!("the model always gives {length} dimensions")));
        }
        let embedding = match encoding {
            Some(Encoding::Base64) => {
                let bytes: Vec<_> = embedding.iter().flat_map(|it| it.to_le_bytes()).collect();
                json!(BASE64.encode(&bytes))
            }
            Some(Encoding::Float) | None => json!(embedding),
        };
        data.push(json!({
            "object": "embedding",
            "index": index,
            "embedding": embedding,
            "truncated": truncated,
        }));
        all_tokens += u64::from(*tokens);
    }
    Ok(json!({
        "object": "list",
        "data": data,
        "model": model,
        "usage": { "prompt_tokens": all_tokens, "total_tokens": all_tokens },
    }))
}
