//! Turns the token ids of OpenAI's embedding models back into text. LangChain sends such ids
//! whatever the model is.

use super::{MAX_BODY_BYTES, error::HttpError};
use client::Failure;
use flate2::read::GzDecoder;
use std::io::Read;

/// tiktoken's `cl100k_base`: one byte with the length of each token, then the bytes of all tokens.
const VOCABULARY: &[u8] = include_bytes!("../../cl100k/tokens.gz");
const TOKENS: usize = 100_256;

pub(super) fn decode(lists: &[Vec<u32>]) -> Result<Vec<String>, HttpError> {
    let mut vocabulary = Vec::new();
    GzDecoder::new(VOCABULARY).read_to_end(&mut vocabulary).map_err(Failure::internal)?;
    let (lengths, mut rest) = vocabulary.split_at(TOKENS);
    let tokens: Vec<&[u8]> =
        lengths.iter().map_while(|length| rest.split_off(..usize::from(*length))).collect();
    let mut texts = Vec::new();
    let mut size_bytes = 0;
    for ids in lists {
        let mut text = Vec::new();
        for id in ids {
            let token = tokens.get(*id as usize).ok_or_else(|| {
                HttpError::invalid(format!(
                    "{id} is not a token of cl100k_base; send texts (in LangChain, set \
                     check_embedding_ctx_length=False)"
                ))
            })?;
            size_bytes += token.len();
            if size_bytes > MAX_BODY_BYTES {
                return Err(HttpError::invalid("the texts are too large; send fewer at a time"));
            }
            text.extend_from_slice(token);
        }
        // A client that splits a long text may cut a character in two.
        texts.push(String::from_utf8_lossy(&text).into_owned());
    }
    Ok(texts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_become_the_text_that_tiktoken_encoded() {
        assert_eq!(
            decode(&[vec![15339, 1917], vec![100_255]]).unwrap(),
            ["hello world", " Conveyor"]
        );
        assert!(decode(&[vec![100_256]]).unwrap_err().message.contains("send texts"));
    }
}
