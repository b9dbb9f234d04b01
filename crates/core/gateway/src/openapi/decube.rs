//! The operations of the DeCube API, from the table of their routes.

use super::{
    Operations, parameter,
    streams::{binary, in_path, operation},
};
use crate::decube::{self, Content, Route};
use api::path;
use serde_json::{Value, json};

pub(super) fn describe(operations: &mut Operations) {
    for Route { method, path, id, about, request, answer, .. } in decube::routes() {
        let path = path.replace('*', "");
        let generator = &mut operations.generator;
        let content = match answer {
            Content::Json(schema) => json!({ path::JSON: { "schema": schema(generator) } }),
            Content::Bytes => json!({ path::BYTES: {} }),
            Content::Nothing | Content::Query(_) => json!({}),
        };
        let mut described = operation(id, about, content);
        let names = path.split('{').skip(1).filter_map(|part| part.split_once('}'));
        let mut parameters: Vec<_> =
            names.map(|(name, _)| in_path(name, schema_of(name))).collect();
        match request {
            Content::Json(schema) => {
                let content = json!({ path::JSON: { "schema": schema(generator) } });
                described["requestBody"] = json!({ "required": true, "content": content });
            }
            Content::Bytes => {
                let content = json!({ path::BYTES: binary() });
                described["requestBody"] = json!({ "required": false, "content": content });
            }
            Content::Query(schema) => {
                let query = schema(generator).to_value();
                let fields = query["properties"].as_object().into_iter().flat_map(|all| all.keys());
                parameters.extend(fields.map(|field| parameter(&path, field, &query)));
            }
            Content::Nothing => {}
        }
        described["parameters"] = parameters.into();
        operations.add(method.as_str(), &path, described);
    }
}

fn schema_of(parameter: &str) -> Value {
    match parameter {
        "height" => json!({ "type": "integer", "format": "uint64", "minimum": 0 }),
        "chunk_index" => json!({ "type": "integer", "format": "uint32", "minimum": 0 }),
        _ => json!({ "type": "string", "minLength": 1 }),
    }
}
