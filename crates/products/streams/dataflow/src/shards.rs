//! Divides the lines of a step among the shards of a stage, by their keys.

use crate::DeadLine;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt};

/// The number of lines in a text whose lines all end with a newline.
pub fn count_lines(text: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', text).count() as u64
}

/// The input of each shard in one step.
pub struct Shards {
    pub inputs: Vec<Vec<u8>>,
    /// The lines without a key.
    pub dead: Vec<DeadLine>,
}

impl Shards {
    pub fn new(count: u16) -> Self {
        Self { inputs: vec![Vec::new(); usize::from(count.max(1))], dead: Vec::new() }
    }

    /// Adds the lines of one stream, each after `prefix`. Without a key all go to the first shard.
    pub fn add(&mut self, text: &[u8], key: Option<&str>, prefix: &str) {
        if key.is_none() && prefix.is_empty() {
            return self.inputs[0].extend_from_slice(text);
        }
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', text) {
            let line = &text[start..=end];
            start = end + 1;
            let shard = match key.map(|key| key_of(line, key)) {
                None => 0,
                // The states of running flows depend on this function.
                Some(Ok(value)) => crc32fast::hash(value.as_bytes()) as usize % self.inputs.len(),
                Some(Err(reason)) => {
                    self.dead.push(DeadLine::new(line, reason));
                    continue;
                }
            };
            self.inputs[shard].extend_from_slice(prefix.as_bytes());
            self.inputs[shard].extend_from_slice(line);
        }
    }
}

/// The value of a line's key as text, so that `7` and `"7"` meet in one shard.
fn key_of<'a>(line: &'a [u8], key: &str) -> Result<Cow<'a, str>, String> {
    let line = std::str::from_utf8(line).map_err(|_| "the line is not UTF-8")?;
    let line = line.trim_end_matches('\n');
    if let Ok(number) = key.parse::<usize>() {
        // The column comes first even in an object, because the states of running flows depend on
        // that.
        if let Some(cell) = column(line, number) {
            return Ok(cell);
        }
        if !matches!(field(line, key), Ok(Some(_))) {
            return Err(format!("the line has no column {number}"));
        }
    }
    let no_object = |_| format!("the line is no JSON object, so it has no field {key}");
    let mut value = field(line, key).map_err(no_object)?;
    if value.is_none() && key.contains('.') {
        value = key.split('.').try_fold(line, |object, name| field(object, name).ok().flatten());
    }
    match value {
        None | Some("null") => Err(format!("the line has no field {key}")),
        Some(text) if text.starts_with('"') && text.contains('\\') => {
            let text = serde_json::from_str(text);
            text.map(Cow::Owned).map_err(|_| format!("the field {key} is no valid text"))
        }
        Some(text) => Ok(text.trim_matches('"').into()),
    }
}

/// A column between commas, counted from 1. Commas between quotation marks do not count.
fn column(line: &str, number: usize) -> Option<Cow<'_, str>> {
    let mut is_quoted = false;
    let is_separator = |character| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    };
    let cell = line.split(is_separator).nth(number.checked_sub(1)?)?;
    Some(match cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\"").into(),
        None => cell.into(),
    })
}

/// The JSON text of a field of an object. If a name occurs twice, the last field wins, as in
/// Python.
fn field<'a>(object: &'a str, name: &str) -> serde_json::Result<Option<&'a str>> {
    let mut reader = serde_json::Deserializer::from_str(object);
    let found = reader.deserialize_map(FindField(name))?;
    reader.end().map(|()| found)
}

struct FindField<'n>(&'n str);

impl<'de> Visitor<'de> for FindField<'_> {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(is_wanted) = fields.next_key_seed(IsName(self.0))? {
            if is_wanted {
                found = Some(fields.next_value::<&RawValue>()?.get());
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

/// Compares the name of a field without copying it.
struct IsName<'n>(&'n str);

impl<'de> DeserializeSeed<'de> for IsName<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<bool, D::Error> {
        reader.deserialize_str(self)
    }
}

impl Visitor<'_> for IsName<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<bool, E> {
        Ok(name == self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_one_value_however_it_is_written() {
        for (line, key) in [
            (r#"{"a":"7"}"#, "a"),
            (r#" { "b": {"a": 1}, "a" : 7 } "#, "a"),
            (r#"{"\u0061":"\u0037"}"#, "a"),
            (r#"{"a":1,"a":7}"#, "a"),
            (r#"{"a":{"b":7}}"#, "a.b"),
            (r#"{"a.b":7}"#, "a.b"),
            (r#"{"id":1,"2023":7}"#, "2023"),
            (r#""x,y","7",z"#, "2"),
        ] {
            assert_eq!(key_of(line.as_bytes(), key).as_deref(), Ok("7"), "{line}");
        }
    }

    #[test]
    fn a_number_names_a_column_before_a_member() {
        assert_eq!(key_of(br#"{"id":9,"1":7}"#, "1").as_deref(), Ok(r#"{"id":9"#));
    }

    #[test]
    fn lines_keep_their_shards_and_their_order_and_those_without_a_key_are_dead() {
        let mut shards = Shards::new(4);
        shards.add(b"a,1\nb,2\na,3\n", Some("1"), "x\t");
        shards.add(b"{\"k\":\"b\"}\n{\"k\":null}\n{\"k\":\"a\"\n", Some("k"), "y\t");
        let inputs: Vec<_> =
            shards.inputs.iter().map(|text| String::from_utf8_lossy(text)).collect();
        assert_eq!(inputs, ["", "x\tb,2\ny\t{\"k\":\"b\"}\n", "", "x\ta,1\nx\ta,3\n"]);
        let reasons: Vec<_> = shards.dead.iter().map(|dead| dead.reason.as_str()).collect();
        assert_eq!(
            reasons,
            ["the line has no field k", "the line is no JSON object, so it has no field k"]
        );
    }
}
