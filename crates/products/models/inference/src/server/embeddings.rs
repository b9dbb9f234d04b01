//! `POST /v1/embeddings`

use super::{
    Reply, Texts,
    error::HttpError,
    jobs::{Answered, Question},
    json_reply,
};
use data_encoding::BASE64;
use model_format::{Answer, Options, Purpose};
use serde::Deserialize;
use serde_json::json;

/// The limit of OpenAI's API.
const MAX_TEXTS: usize = 2048;

#[derive(Deserialize)]
pub(super) struct EmbeddingsRequest {
    model: String,
    input: Texts,
    encoding_format: Option<Encoding>,
    dimensions: Option<usize>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Float,
    Base64,
}

impl EmbeddingsRequest {
    pub(super) fn question(&self) -> Result<Question, HttpError> {
        let (model, texts) = (self.model.clone(), self.input.to_vec());
        if texts.len() > MAX_TEXTS {
            return Err(HttpError::invalid(format!(
                "a request can have at most {MAX_TEXTS} texts"
            )));
        }
        Ok(Question { model, purpose: Purpose::TextEmbedding, options: Options::default(), texts })
    }

    pub(super) fn reply(&self, answered: &Answered) -> Result<Reply, HttpError> {
        let (mut data, mut all_tokens) = (Vec::new(), 0);
        for (index, answer) in answered.answers.iter().enumerate() {
            let Answer::Embedding { embedding, tokens, truncated } = answer else {
                return Err(HttpError::wrong_answer());
            };
            let length = embedding.len();
            if self.dimensions.is_some_and(|wanted| wanted != length) {
                return Err(HttpError::invalid(format!(
                    "the model always gives {length} dimensions"
                )));
            }
            let embedding = match self.encoding_format {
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
        Ok(json_reply(&json!({
            "object": "list",
            "data": data,
            "model": answered.model,
            "usage": { "prompt_tokens": all_tokens, "total_tokens": all_tokens },
        })))
    }
}
