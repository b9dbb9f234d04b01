//! JSON schemas of requests and answers, from which the gateway describes the API.

use super::{Attached, DagCbor, Json, Raw, Text};
use schemars::{JsonSchema, Schema, SchemaGenerator};

/// The schemas of one request of the list.
#[derive(Clone, Debug)]
pub struct RequestSchemas {
    pub request: Schema,
    /// None if the answer is not JSON.
    pub answer: Option<Schema>,
}

/// The schema of answers of type `T` in some format.
pub trait AnswerSchema<T> {
    fn schema(generator: &mut SchemaGenerator) -> Option<Schema>;
}

impl<T: JsonSchema> AnswerSchema<T> for Json {
    fn schema(generator: &mut SchemaGenerator) -> Option<Schema> {
        Some(generator.subschema_for::<T>())
    }
}

macro_rules! not_json {
    ($($format:ident)+) => {
        $( impl<T> AnswerSchema<T> for $format {
            fn schema(_: &mut SchemaGenerator) -> Option<Schema> {
                None
            }
        } )+
    };
}

not_json! { Attached DagCbor Raw Text }
