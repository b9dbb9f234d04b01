//! The wire formats of answers.

use crate::{ApiError, error::malformed_answer, path};
use bytes::Bytes;
use identity::canonical;
use serde::{Serialize, de::DeserializeOwned};

/// Encodes and decodes answers of type `T`.
pub trait Format<T>: Send + Sync + 'static {
    const MEDIA: &'static str;

    fn encode(answer: &T) -> Result<Bytes, ApiError>;

    fn decode(bytes: Bytes) -> Result<T, ApiError>;
}

/// One JSON value.
#[derive(Clone, Copy, Debug)]
pub struct Json;

impl<T: Serialize + DeserializeOwned> Format<T> for Json {
    const MEDIA: &'static str = path::JSON;

    fn encode(answer: &T) -> Result<Bytes, ApiError> {
        let encoded = serde_json::to_vec(answer);
        encoded
            .map(Bytes::from)
            .map_err(|error| ApiError::new(crate::Code::Internal, error.to_string()))
    }

    fn decode(bytes: Bytes) -> Result<T, ApiError> {
        serde_json::from_slice(&bytes).map_err(malformed_answer)
    }
}

/// Canonical DAG-CBOR.
#[derive(Clone, Copy, Debug)]
pub struct DagCbor;

impl<T: Serialize + DeserializeOwned> Format<T> for DagCbor {
    const MEDIA: &'static str = path::DAG_CBOR;

    fn encode(answer: &T) -> Result<Bytes, ApiError> {
        Ok(canonical::encode(answer).into())
    }

    fn decode(bytes: Bytes) -> Result<T, ApiError> {
        canonical::decode(&bytes, path::ANSWER_BYTES).map_err(malformed_answer)
    }
}

/// The bytes as they are.
#[derive(Clone, Copy, Debug)]
pub struct Raw;

impl Format<Bytes> for Raw {
    const MEDIA: &'static str = path::BYTES;

    fn encode(answer: &Bytes) -> Result<Bytes, ApiError> {
        Ok(answer.clone())
    }

    fn decode(bytes: Bytes) -> Result<Bytes, ApiError> {
        Ok(bytes)
    }
}

/// The text format of Prometheus.
#[derive(Clone, Copy, Debug)]
pub struct Text;

impl Format<String> for Text {
    const MEDIA: &'static str = path::METRICS;

    fn encode(answer: &String) -> Result<Bytes, ApiError> {
        Ok(answer.clone().into())
    }

    fn decode(bytes: Bytes) -> Result<String, ApiError> {
        String::from_utf8(bytes.into()).map_err(malformed_answer)
    }
}
