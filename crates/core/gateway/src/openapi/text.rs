//! Turns comments in the code into descriptions for people who use the API.

use api::path;
use serde_json::Value;

/// Limits and names that comments refer to.
const CONSTANTS: [(&str, &dyn Fn() -> String); 15] = [
    ("path::JOBS", &|| path::JOBS.to_string()),
    ("path::TASKS", &|| path::TASKS.to_string()),
    ("path::DISPUTES", &|| path::DISPUTES.to_string()),
    ("path::SANCTIONS", &|| path::SANCTIONS.to_string()),
    ("path::EVIDENCE", &|| path::EVIDENCE.to_string()),
    ("path::PINS", &|| path::PINS.to_string()),
    ("path::CIDS", &|| path::CIDS.to_string()),
    ("path::KEYS", &|| path::KEYS.to_string()),
    ("path::ENTRIES", &|| path::ENTRIES.to_string()),
    ("path::FLEET_ITEMS", &|| path::FLEET_ITEMS.to_string()),
    ("path::FROM", &|| path::FROM.to_string()),
    ("path::DAMAGED", &|| path::DAMAGED.to_string()),
    ("path::STREAM_WAIT_MS", &|| format!("{} ms", path::STREAM_WAIT_MS)),
    ("path::BLOBS_BYTES", &|| format!("{} bytes", path::BLOBS_BYTES)),
    ("path::FRAMES", &|| format!("`{}`", path::FRAMES)),
];

/// Rewrites every description below a value.
pub(super) fn make_plain(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(make_plain),
        Value::Object(fields) => {
            for (name, field) in fields {
                match field {
                    Value::String(text) if name == "description" || name == "summary" => {
                        *text = plain(text);
                    }
                    field => make_plain(field),
                }
            }
        }
        _ => {}
    }
}

/// The first sentence of a text, without its full stop.
pub(super) fn first_sentence(text: &str) -> String {
    let text = text.replace('\n', " ");
    let sentence = text.split(". ").next().unwrap_or_default();
    let sentence = sentence.split(": ").next().unwrap_or_default();
    sentence.trim_end_matches('.').to_string()
}

/// A text without line breaks inside of paragraphs, and without links into the code.
fn plain(text: &str) -> String {
    let paragraphs = text.split("\n\n").map(|paragraph| paragraph.replace('\n', " "));
    let text = paragraphs.collect::<Vec<_>>().join("\n\n");
    let mut result = String::with_capacity(text.len());
    let mut rest = text.as_str();
    while let Some((before, after)) = rest.split_once("[`") {
        result.push_str(before);
        let Some((name, after)) = after.split_once("`]") else {
            result.push_str("[`");
            rest = after;
            continue;
        };
        result.push_str(&named(name));
        rest = after;
    }
    result + rest
}

/// What a name in the code means to somebody who does not see the code.
fn named(name: &str) -> String {
    let name = name.trim_start_matches("crate::");
    if let Some((_, value)) = CONSTANTS.iter().find(|(constant, _)| *constant == name) {
        return value();
    }
    let last = name.rsplit("::").next().unwrap_or(name);
    match name.contains("Code::") {
        true => format!("`{}`", snake_case(last)),
        false => format!("`{last}`"),
    }
}

fn snake_case(name: &str) -> String {
    let letter = |(at, letter): (usize, char)| {
        let separator = if at > 0 && letter.is_uppercase() { "_" } else { "" };
        format!("{separator}{}", letter.to_lowercase())
    };
    name.char_indices().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_into_the_code_become_words_of_the_api() {
        for (comment, text) in [
            ("At most [`path::JOBS`]\njobs.", "At most 1000 jobs."),
            ("[`crate::path::FROM`], [`path::STREAM_WAIT_MS`]", "16, 20000 ms"),
            ("[`Code::NotFound`] if [`crate::JobDetail`]", "`not_found` if `JobDetail`"),
            ("one\n\ntwo [`open", "one\n\ntwo [`open"),
        ] {
            assert_eq!(plain(comment), text);
        }
        assert_eq!(first_sentence("Lists jobs, at\nmost 5. More."), "Lists jobs, at most 5");
    }
}
