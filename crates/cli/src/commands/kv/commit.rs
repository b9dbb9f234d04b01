//! `polity kv commit`: changes the keys of a JSON file, all or none.

use super::{keys::read_input, report, write_failure};
use crate::{context::Context, local_node::connect};
use api::{
    kv::{Base64, KeyWrite},
    request::{call, list::CommitKeys},
};
use client::{exit::Exit, failure::Failure, text, text_file};
use protocol::kv::MAX_OPERATION_BYTES;
use serde::{Deserialize, Deserializer, de::Error};
use serde_json::value::RawValue;
use std::path::PathBuf;

/// Leaves room for escapes and UTF-16.
const FILE_BYTES: u64 = 16 * MAX_OPERATION_BYTES as u64;
const FORMAT: &str = r#"write a list such as [{"key": "run/limit", "value": 0.7}]"#;
const HELP: &str = r#"The file has a list of changes:
  [{"key": "run/limit", "value": 0.7, "if_version": 4},
   {"key": "run/count", "add": 1},
   {"key": "run/draft", "remove": true}]
A change has one of value, base64, add and remove, and may have the conditions
if_version and fence. With conditions alone it only checks its key."#;

#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// A JSON file with the changes; - is stdin
    file: PathBuf,
}

/// The body of the API's request, which a file may have instead of the bare list.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CommitFile {
    changes: Vec<CommitFileEntry>,
}

/// A [`KeyWrite`] whose value may be any JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a change with a \"key\"")]
struct CommitFileEntry {
    key: String,
    #[serde(default, deserialize_with = "value_text")]
    value: Option<String>,
    base64: Option<Base64>,
    add: Option<i64>,
    #[serde(default)]
    remove: bool,
    #[serde(default, deserialize_with = "condition")]
    if_version: Option<u64>,
    #[serde(default, deserialize_with = "condition")]
    fence: Option<u64>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let changes = parse(read_input(&args.file, FILE_BYTES)?).map_err(|failure| {
        let is_stdin = args.file.as_os_str() == "-";
        let name = if is_stdin { "stdin".into() } else { text::path(&args.file) };
        Failure { message: format!("{name}: {}", failure.message), ..failure }
    })?;
    let node = connect::node(&context.data()?)?;
    let commit = call(&node, CommitKeys { changes }).await.map_err(write_failure)?;
    context.out.data(&commit, || {
        let mut lines: Vec<_> = commit.keys.iter().map(report::summary).collect();
        let block = commit.height.map(|height| format!(" in block {height}")).unwrap_or_default();
        lines.push(format!("committed{block}, {}", commit.guarantee.as_str()));
        if commit.pending {
            lines.push("The cluster applies its part by itself; reads wait for that.".into());
        }
        lines.join("\n")
    })?;
    for info in &commit.keys {
        report::warn(context.out, info);
    }
    Ok(Exit::Success)
}

fn parse(bytes: Vec<u8>) -> Result<Vec<KeyWrite>, Failure> {
    let json =
        text_file::decode(bytes).map_err(|it| Failure::usage(it).next(text_file::SAVE_AS))?;
    let json = json.replace("\r\n", "\n");
    let parsed = match json.trim_start().chars().next() {
        None => Ok(Vec::new()),
        Some('{') => serde_json::from_str::<CommitFile>(&json).map(|body| body.changes),
        Some(_) => serde_json::from_str::<Vec<CommitFileEntry>>(&json),
    };
    let changes = parsed.map_err(|error| invalid_json(&json, &error))?;
    if changes.is_empty() {
        return Err(Failure::usage("there are no changes").next(FORMAT));
    }
    changes.into_iter().zip(1..).map(|(change, number)| checked(change, number)).collect()
}

fn invalid_json(json: &str, error: &serde_json::Error) -> Failure {
    let line = json.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    let rest = line.get(error.column().saturating_sub(1)..).unwrap_or_default();
    let cause = if !error.is_syntax() {
        None
    } else if rest.starts_with(['/', '#']) {
        Some("JSON has no comments; remove this one".into())
    } else if rest.starts_with('\'') {
        Some("JSON needs double quotes; write \" instead of '".into())
    } else {
        text_file::hidden_cause(line)
    };
    let message = error
        .to_string()
        .replace("expected i64", "expected a whole number")
        .replace("expected u64", "expected a whole number from 0");
    let message = text::truncate_middle(&message, 300);
    Failure::usage(message).next(cause.unwrap_or_else(|| FORMAT.to_string()))
}

fn checked(change: CommitFileEntry, number: usize) -> Result<KeyWrite, Failure> {
    let CommitFileEntry { key, value, base64, add, remove, if_version, fence } = change;
    let actions = [value.is_some(), base64.is_some(), add.is_some(), remove];
    let problem = match actions.into_iter().filter(|is_given| *is_given).count() {
        0 if if_version.or(fence).is_none() => "does nothing",
        0 | 1 => return Ok(KeyWrite { key, value, base64, add, remove, if_version, fence }),
        _ => "has several actions",
    };
    Err(Failure::usage(format!("change {number} ({}) {problem}", text::truncate(&key, 80)))
        .next("give it one of value, base64, add and remove"))
}

/// The content of a string, or the text of other JSON as it is written: `0.70` keeps its zero.
fn value_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let raw = Box::<RawValue>::deserialize(deserializer)?;
    match raw.get() {
        "null" => Err(D::Error::custom("null is not a value (to remove a key, use \"remove\")")),
        json if json.starts_with('"') => serde_json::from_str::<String>(json)
            .map(Some)
            .map_err(|_| D::Error::custom("the value has half of a surrogate pair")),
        json => Ok(Some(json.into())),
    }
}

/// Refuses `null`, with which a script's failed lookup would make a write unconditional.
fn condition<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    u64::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_text_however_the_file_is_saved() {
        let list = r#"[{"key": "a/a", "value": 0.70}, {"key": "a/b", "value": "é\n"},
            {"key": "a/c", "value": 123456789012345678901234567890}]"#;
        let clean = parse(list.into()).unwrap();
        let values: Vec<_> = clean.iter().map(|it| it.value.as_deref().unwrap()).collect();
        assert_eq!(values, ["0.70", "é\n", "123456789012345678901234567890"]);
        let windows = format!("\u{feff}{}", list.replace('\n', "\r\n"));
        let utf_16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let body = format!("{{\"changes\": {list}}}");
        for bytes in [windows.into_bytes(), utf_16, body.into_bytes()] {
            assert_eq!(parse(bytes).unwrap(), clean);
        }
    }

    #[test]
    fn errors_name_the_place_and_the_cause() {
        for (json, expected) in [
            ("", "no changes"),
            ("[{\"key\": \"a/a\", \"add\": 1},\n]", "trailing comma at line 2"),
            ("[\n// note\n]", "no comments"),
            ("[{'key': 1}]", "double quotes"),
            ("[{“key”: 1}]", "not a plain quote"),
            (r#"[{"key": "a/a", "ifversion": 1}]"#, "unknown field `ifversion`"),
            (r#"[{"key": "a/a", "value": null}]"#, "null is not a value"),
            (r#"[{"key": "a/a", "add": 1, "if_version": null}]"#, "line 1"),
            (r#"[{"key": "a/a", "add": 0.5}]"#, "expected a whole number"),
            (r#"[{"key": "a/a"}]"#, "change 1 (a/a) does nothing"),
            (r#"[{"key": "a/a", "add": 1, "remove": true}]"#, "several actions"),
        ] {
            let failure = format!("{:?}", parse(json.into()).unwrap_err());
            assert!(failure.contains(expected), "{json}: {failure}");
        }
    }
}
