//! JSON with long lists whose items are made while it is written. As a [`Value`], a list of
//! tasks takes several kilobytes for each.

use serde_json::Value;
use std::{
    collections::BTreeMap,
    io::{self, Write},
};

type Items<'a> = Box<dyn Iterator<Item = LazyJson<'a>> + 'a>;

pub struct LazyJson<'a> {
    /// Everything but the items of the lists.
    pub value: Value,
    lists: BTreeMap<&'static str, Items<'a>>,
}

impl From<Value> for LazyJson<'_> {
    fn from(value: Value) -> Self {
        Self { value, lists: BTreeMap::new() }
    }
}

impl<'a> LazyJson<'a> {
    /// Adds a field with a list to an object.
    pub fn with_list(
        value: Value,
        field: &'static str,
        items: impl Iterator<Item = Self> + 'a,
    ) -> Self {
        Self::from(value).and_list(field, items)
    }

    #[must_use]
    pub fn and_list(mut self, field: &'static str, items: impl Iterator<Item = Self> + 'a) -> Self {
        self.value[field] = Value::Null;
        self.lists.insert(field, Box::new(items));
        self
    }

    pub fn into_value(mut self) -> Value {
        for (field, items) in self.lists {
            self.value[field] = items.map(Self::into_value).collect();
        }
        self.value
    }

    /// Writes the text of [`Self::into_value`].
    pub fn write(mut self, out: &mut impl Write) -> io::Result<()> {
        let Some(fields) = self.value.as_object().filter(|_| !self.lists.is_empty()) else {
            return Ok(serde_json::to_writer(out, &self.value)?);
        };
        for (position, (name, value)) in fields.iter().enumerate() {
            out.write_all(if position == 0 { b"{" } else { b"," })?;
            write!(out, "{}:", Value::from(name.as_str()))?;
            let Some(items) = self.lists.remove(name.as_str()) else {
                write!(out, "{value}")?;
                continue;
            };
            out.write_all(b"[")?;
            for (position, item) in items.enumerate() {
                if position > 0 {
                    out.write_all(b",")?;
                }
                item.write(out)?;
            }
            out.write_all(b"]")?;
        }
        out.write_all(b"}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn nested_lists_are_written_like_their_value() {
        let lazy = || {
            let inner = |count: u32| {
                LazyJson::with_list(json!({}), "n", (0..count).map(|n| json!(n).into()))
            };
            LazyJson::with_list(
                json!({ "a\"": "\n", "z": null }),
                "list",
                [0, 2].into_iter().map(inner),
            )
        };
        let expected = json!({ "a\"": "\n", "z": null, "list": [{ "n": [] }, { "n": [0, 1] }] });
        assert_eq!(lazy().into_value(), expected);
        let mut bytes = Vec::new();
        lazy().write(&mut bytes).unwrap();
        assert_eq!(String::from_utf8(bytes).unwrap(), expected.to_string());
    }
}
