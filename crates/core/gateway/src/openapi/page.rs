//! Renders the OpenAPI document as one page of HTML without scripts or anything from elsewhere.

use serde_json::Value;
use std::fmt::Write;

const STYLE: &str = "body{font:16px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;\
    padding:0 1rem;color:#222;background:#fff}code,pre{font:14px/1.4 ui-monospace,monospace}\
    h2{margin-top:2.5rem;border-bottom:1px solid #ccc}h3{margin:2rem 0 0}\
    table{border-collapse:collapse;margin:.5rem 0}td,th{border:1px solid #ddd;padding:.2rem .6rem;\
    text-align:left;vertical-align:top}nav a{margin-right:1rem}\
    @media(prefers-color-scheme:dark){body{color:#ddd;background:#181818}a{color:#8bf}\
    td,th,h2{border-color:#444}}";

pub(super) fn render(document: &Value) -> String {
    let mut page = String::new();
    let info = &document["info"];
    let (title, version) = (text(&info["title"]), text(&info["version"]));
    let about = prose(&info["description"]);
    let mut tags: Vec<&str> =
        operations(document).map(|(_, _, operation)| tag(operation)).collect();
    tags.sort_unstable();
    tags.dedup();
    let links: String = tags.iter().map(|tag| format!("<a href=\"#{tag}\">{tag}</a>")).collect();
    write(
        &mut page,
        format_args!(
            "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\"><title>{title} API</title>\
             <style nonce=\"page\">{STYLE}</style><h1>{title} API, version {version}</h1>{about}\
             <p>Programs read the same description as <a href=\"openapi.json\">OpenAPI</a>.</p>\
             <nav>{links}<a href=\"#types\">types</a></nav>"
        ),
    );
    for tag_name in tags {
        write(&mut page, format_args!("<h2 id=\"{tag_name}\">{tag_name}</h2>"));
        let of_tag = operations(document).filter(|(_, _, operation)| tag(operation) == tag_name);
        for (path, method, operation) in of_tag {
            render_operation(&mut page, path, method, operation);
        }
    }
    page.push_str("<h2 id=\"types\">Types</h2>");
    for (name, schema) in fields(&document["components"]["schemas"]) {
        write(&mut page, format_args!("<h3 id=\"{name}\">{name}</h3>"));
        render_schema(&mut page, schema);
    }
    page
}

fn render_operation(page: &mut String, path: &str, method: &str, operation: &Value) {
    let method = method.to_uppercase();
    let path = escape(path);
    write(page, format_args!("<h3><code>{method} {path}</code></h3>"));
    page.push_str(&prose(&operation["description"]));
    page.push_str("<table>");
    for parameter in list(&operation["parameters"]) {
        let place = text(&parameter["in"]);
        let (name, kind) = (text(&parameter["name"]), kind(&parameter["schema"]));
        let about = inline(&parameter["description"]);
        row(page, &format!("{place}: <code>{name}</code>"), &format!("{kind} {about}"));
    }
    for (media, content) in fields(&operation["requestBody"]["content"]) {
        row(page, "body", &format!("<code>{media}</code> {}", content_kind(content)));
    }
    for (media, content) in fields(&operation["responses"]["200"]["content"]) {
        row(page, "answer", &format!("<code>{media}</code> {}", content_kind(content)));
    }
    page.push_str("</table>");
}

fn content_kind(content: &Value) -> String {
    match content.get("x-line-schema") {
        Some(line) => format!("in each line {}", kind(line)),
        None => content.get("schema").map(kind).unwrap_or_default(),
    }
}

/// The description of a type, and a table of its fields or forms.
fn render_schema(page: &mut String, schema: &Value) {
    page.push_str(&prose(&schema["description"]));
    let forms = list(&schema["oneOf"]).iter().chain(list(&schema["anyOf"]));
    if fields(&schema["properties"]).next().is_none() && forms.clone().next().is_none() {
        write(page, format_args!("<p>{}</p>", kind(schema)));
        return;
    }
    page.push_str("<table>");
    render_fields(page, schema);
    for form in forms {
        row(page, &kind(form), &inline(&form["description"]));
    }
    page.push_str("</table>");
}

fn render_fields(page: &mut String, schema: &Value) {
    let required = list(&schema["required"]);
    for (name, field) in fields(&schema["properties"]) {
        let optional = if required.iter().any(|other| other == name) { "" } else { ", optional" };
        let kind = format!("{}{optional}", kind(field));
        let about = inline(&field["description"]);
        let about = if about.is_empty() { about } else { format!(". {about}") };
        row(page, &format!("<code>{}</code>", escape(name)), &(kind + &about));
    }
}

/// A short text for the type of a value.
fn kind(schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        return format!("<a href=\"#{name}\">{name}</a>");
    }
    if let Some(value) = schema.get("const") {
        return format!("<code>{}</code>", escape(&value.to_string()));
    }
    let values = list(&schema["enum"]);
    if !values.is_empty() {
        let values =
            values.iter().map(|value| format!("<code>{}</code>", escape(&value.to_string())));
        return values.collect::<Vec<_>>().join(" ");
    }
    let forms = list(&schema["anyOf"]).iter().chain(list(&schema["oneOf"]));
    let forms: Vec<_> = forms.map(kind).collect();
    if !forms.is_empty() {
        return forms.join(" or ");
    }
    if let Some(items) = schema.get("items").filter(|items| items.is_object()) {
        return format!("list of {}", kind(items));
    }
    let field = |(name, field)| format!("<code>{}</code>: {}", escape(name), kind(field));
    let fields: Vec<_> = fields(&schema["properties"]).map(field).collect();
    if !fields.is_empty() {
        return format!("{{ {} }}", fields.join(", "));
    }
    if let Some(values) = schema.get("additionalProperties").filter(|values| values.is_object()) {
        return format!("object with a name for each {}", kind(values));
    }
    match &schema["type"] {
        Value::Array(names) => names.iter().map(text).collect::<Vec<_>>().join(" or "),
        name => text(name),
    }
}

/// Path, method and description of every operation.
fn operations(document: &Value) -> impl Iterator<Item = (&str, &str, &Value)> + Clone {
    fields(&document["paths"]).flat_map(|(path, methods)| {
        fields(methods).map(move |(method, operation)| (path, method, operation))
    })
}

fn tag(operation: &Value) -> &str {
    operation["tags"][0].as_str().unwrap_or_default()
}

/// The fields of an object; none of any other value.
fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> + Clone {
    let fields = value.as_object().into_iter().flatten();
    fields.map(|(name, field)| (name.as_str(), field))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> String {
    escape(value.as_str().unwrap_or_default())
}

/// A text with a paragraph for each of its own.
fn prose(value: &Value) -> String {
    let text = inline(value);
    let paragraphs = text.split("\n\n").filter(|paragraph| !paragraph.is_empty());
    paragraphs.map(|paragraph| format!("<p>{paragraph}</p>")).collect()
}

/// A text in which words between backticks are code.
fn inline(value: &Value) -> String {
    let text = text(value);
    let mut parts = text.split('`');
    let first = parts.next().unwrap_or_default().to_string();
    parts
        .zip([true, false].into_iter().cycle())
        .fold(first, |all, (part, opens)| all + if opens { "<code>" } else { "</code>" } + part)
}

fn row(page: &mut String, name: &str, value: &str) {
    write(page, format_args!("<tr><td>{name}<td>{value}"));
}

fn write(page: &mut String, part: std::fmt::Arguments<'_>) {
    page.write_fmt(part).expect("a string takes everything");
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
