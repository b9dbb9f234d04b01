//! Describes the API: as an OpenAPI document, and as a page for people.
//!
//! The document is generated from the list of requests and the types of their answers. Only the
//! routes with streams are described by hand, in [`streams`].

mod decube;
mod key_pattern;
mod page;
mod streams;
mod text;

use api::{
    ApiError, path,
    request::{Format, Request, RequestSchemas, RequestVisitor, visit_requests},
};
use axum::{
    http::header,
    response::{IntoResponse, Response},
};
use schemars::{JsonSchema, SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};

/// Where the document has the schemas of types.
const SCHEMAS: &str = "/components/schemas";

pub(crate) async fn json() -> Response {
    ([(header::CONTENT_TYPE, path::JSON)], document().to_string()).into_response()
}

pub(crate) async fn page() -> Response {
    let head = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'nonce-page'"),
    ];
    (head, page::render(&document())).into_response()
}

/// The OpenAPI document of this version. Building it takes milliseconds, and few clients ask, so
/// nothing keeps it.
pub(crate) fn document() -> Value {
    let settings =
        SchemaSettings::draft2020_12().with(|settings| settings.definitions_path = SCHEMAS.into());
    let mut operations = Operations { paths: Map::new(), generator: settings.into_generator() };
    let error = operations.schema::<ApiError>();
    visit_requests(&mut operations);
    streams::describe(&mut operations);
    decube::describe(&mut operations);
    let Operations { mut paths, mut generator } = operations;
    let described = paths.values_mut().filter_map(Value::as_object_mut);
    for operation in described.flat_map(|methods| methods.values_mut()) {
        let content = json!({ path::JSON: { "schema": error } });
        operation["responses"]["default"] =
            json!({ "description": "The request failed.", "content": content });
    }
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Polity",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The API of a node. Every request needs the token in the file \
                api.token of the node's data directory.",
            "license": { "name": "MIT OR Apache-2.0", "identifier": "MIT OR Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": generator.take_definitions(true),
        },
    });
    text::make_plain(&mut document);
    add_bounds(&mut document);
    document["components"]["schemas"]["PublicKey"]["pattern"] = key_pattern::exact().into();
    document
}

/// Adds the largest values of whole numbers. JSON Schema itself does not know the formats that name
/// them.
fn add_bounds(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(add_bounds),
        Value::Object(fields) => {
            fields.values_mut().for_each(add_bounds);
            let most: u64 = match fields.get("format").and_then(Value::as_str) {
                Some("uint8") => u8::MAX.into(),
                Some("uint16") => u16::MAX.into(),
                Some("uint32") => u32::MAX.into(),
                Some("uint64") => u64::MAX,
                _ => return,
            };
            fields.entry("maximum").or_insert(most.into());
        }
        _ => {}
    }
}

/// The operations of the document, by path and method.
struct Operations {
    paths: Map<String, Value>,
    generator: SchemaGenerator,
}

impl Operations {
    /// A reference to the schema of a type.
    fn schema<T: JsonSchema>(&mut self) -> Value {
        self.generator.subschema_for::<T>().to_value()
    }

    fn add(&mut self, method: &str, path: &str, mut operation: Value) {
        let mut parts = path.split('/').skip(1);
        let tag = match (parts.next(), parts.next()) {
            (Some("v1"), Some(part)) => part,
            (_, Some(_)) => "decube",
            (_, None) => "metrics",
        };
        operation["tags"] = json!([tag]);
        let operations = self.paths.entry(path).or_insert_with(|| json!({}));
        operations[method.to_lowercase()] = operation;
    }
}

impl RequestVisitor for Operations {
    fn visit<R: Request>(&mut self) {
        let schemas = R::schemas(&mut self.generator);
        let media = <R::Format as Format<R::Answer>>::MEDIA;
        self.add_request(R::NAME, (R::METHOD, R::PATH.concat()), R::FIELDS, media, schemas);
    }
}

impl Operations {
    fn add_request(
        &mut self,
        name: &str,
        (method, path): (&str, String),
        fields: &[&str],
        media: &str,
        RequestSchemas { request, answer }: RequestSchemas,
    ) {
        let request = request.to_value();
        let content = match answer {
            // Tools that generate clients stumble over a type whose only value is null.
            Some(schema) if schema.get("type").is_some_and(|name| name == "null") => json!({}),
            Some(schema) => json!({ media: { "schema": schema } }),
            None => json!({ media: {} }),
        };
        let about = request["description"].as_str().unwrap_or_default();
        let mut operation = streams::operation(name, about, content);
        if method == "POST" {
            let in_path = fields.iter().filter(|field| path.contains(&format!("{{{field}}}")));
            let in_path: Vec<_> = in_path.copied().collect();
            if !in_path.is_empty() {
                let parameters = in_path.iter().map(|field| parameter(&path, field, &request));
                operation["parameters"] = parameters.collect();
            }
            let mut schema = request;
            // The operation has the description.
            schema.as_object_mut().map(|schema| schema.remove("description"));
            if let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) {
                fields.retain(|name, _| !in_path.contains(&name.as_str()));
            }
            if let Some(names) = schema.get_mut("required").and_then(Value::as_array_mut) {
                names.retain(|name| !in_path.iter().any(|field| name == field));
            }
            let content = json!({ path::JSON: { "schema": schema } });
            operation["requestBody"] = json!({ "required": true, "content": content });
        } else {
            let parameters = fields.iter().map(|field| parameter(&path, field, &request));
            operation["parameters"] = parameters.collect();
        }
        self.add(method, &path, operation);
    }
}

/// A field of a request that is in its path or its query.
fn parameter(path: &str, field: &str, request: &Value) -> Value {
    let in_path = path.contains(&format!("{{{field}}}"));
    let mut schema = request["properties"][field].clone();
    let about = schema.as_object_mut().and_then(|schema| schema.remove("description"));
    let mut parameter = json!({
        "name": field,
        "in": if in_path { "path" } else { "query" },
        "required": in_path || required(request, field),
        "schema": without_null(schema),
    });
    if let Some(about) = about {
        parameter["description"] = about;
    }
    parameter
}

fn required(request: &Value, field: &str) -> bool {
    request["required"].as_array().is_some_and(|names| names.iter().any(|name| name == field))
}

/// The schema of a value that is left out instead of being null, because a query has no null.
fn without_null(mut schema: Value) -> Value {
    if let Some(types) = schema["type"].as_array_mut() {
        types.retain(|name| name != "null");
    }
    if let Some(forms) = schema["anyOf"].as_array_mut() {
        forms.retain(|form| form["type"] != "null");
        if let [only] = forms.as_slice() {
            return only.clone();
        }
    }
    if schema["default"].is_null() {
        schema.as_object_mut().map(|schema| schema.remove("default"));
    }
    // Indexing has added the names that the schema lacks.
    if let Some(schema) = schema.as_object_mut() {
        schema.retain(|_, value| !value.is_null());
    }
    schema
}
