//! The fields that a stage uses, and their values in one line. Names and columns mean the same as in
//! `crates/dataflow/src/shards.rs`, which chooses the shard of a line.

use crate::{Reason, json, value::Value};
use std::cell::Cell;

const LENGTHS: usize = 32;

/// The index of a field in [`Fields`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Field(usize);

#[derive(Default)]
pub(crate) struct Fields {
    names: Vec<String>,
    /// Whether a line of this step has had each field, even as `null`.
    seen: Vec<Cell<bool>>,
    /// The fields of the key. For these a column comes before a member, as in the choice of a shard.
    pub(crate) keys: Vec<Field>,
    /// The fields that are members of an object, by the lengths of their names modulo [`LENGTHS`].
    members: [Vec<Field>; LENGTHS],
    /// Each field with dots in its name, and the outermost member of its path.
    paths: Vec<(Field, Field)>,
    /// The fields that are columns, with their indices from 0.
    columns: Vec<(Field, usize)>,
    needs_object: bool,
}

/// A line with the values of the fields.
pub(crate) struct Record<'a> {
    pub(crate) text: &'a str,
    /// Whether the line was read as a JSON object.
    pub(crate) is_object: bool,
    values: Vec<Value<'a>>,
}

impl Fields {
    /// A name that is a number means a column, counted from 1, unless the line has such a member.
    pub(crate) fn add(&mut self, name: &str) -> Result<Field, Reason> {
        if let Some(index) = self.names.iter().position(|other| other == name) {
            return Ok(Field(index));
        }
        let field = self.push(name);
        match name.parse::<usize>() {
            Ok(0) => return Err("there is no column 0; the first column is 1".into()),
            Ok(number) => self.columns.push((field, number - 1)),
            Err(_) => {
                self.members[name.len() % LENGTHS].push(field);
                if let Some((outermost, _)) = name.split_once('.') {
                    let member = self.add_member(outermost);
                    self.paths.push((field, member));
                }
            }
        }
        Ok(field)
    }

    fn add_member(&mut self, name: &str) -> Field {
        let alike = &self.members[name.len() % LENGTHS];
        let known = alike.iter().find(|field| self.name(**field) == name).copied();
        known.unwrap_or_else(|| {
            let field = self.push(name);
            self.members[name.len() % LENGTHS].push(field);
            field
        })
    }

    fn push(&mut self, name: &str) -> Field {
        self.names.push(name.into());
        self.seen.push(Cell::new(false));
        Field(self.names.len() - 1)
    }

    /// The fields that no line has had. A path stands for its outermost member, too.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &str> {
        let is_outermost = |index| self.paths.iter().any(|(_, member)| member.0 == index);
        let unseen =
            (0..self.names.len()).filter(move |at| !self.seen[*at].get() && !is_outermost(*at));
        unseen.map(|index| self.names[index].as_str())
    }

    fn found<'a>(&self, field: Field, value: Option<Value<'a>>) -> Value<'a> {
        value.inspect(|_| self.seen[field.0].set(true)).unwrap_or(Value::Null)
    }

    /// From now on a line that is no JSON object is dead.
    pub(crate) fn require_object(&mut self) {
        self.needs_object = true;
    }

    pub(crate) fn name(&self, field: Field) -> &str {
        &self.names[field.0]
    }

    /// The name of a field in results. A number would mean a column to the next stage.
    pub(crate) fn output_name(&self, field: Field) -> String {
        let name = self.name(field);
        if name.parse::<usize>().is_ok() { format!("column{name}") } else { name.into() }
    }

    pub(crate) fn read<'a>(&self, text: &'a str) -> Result<Record<'a>, Reason> {
        let mut values: Vec<_> = self.names.iter().map(|_| Value::Null).collect();
        // A stage can have one input with columns and another one with objects.
        let may_be_object = self.columns.is_empty() || text.trim_ascii_start().starts_with('{');
        let has_members = self.names.len() > self.columns.len();
        let mut is_object = self.needs_object || (has_members && may_be_object);
        if is_object {
            let scanned = json::members(
                text,
                #[inline(always)]
                |name, _, value| {
                    let Some(name) = name else { return };
                    let is_named =
                        |field: &&Field| json::is_same(self.name(**field).as_bytes(), name);
                    if let Some(field) = self.members[name.len() % LENGTHS].iter().find(is_named) {
                        values[field.0] = Value::of_json(&text[value]);
                        self.seen[field.0].set(true);
                    }
                },
            );
            scanned.ok_or("the line is no JSON object")?;
            for (field, outermost) in &self.paths {
                if let (Value::Null, Value::Json(object)) = (&values[field.0], &values[outermost.0])
                {
                    let found =
                        self.name(*field).split('.').skip(1).try_fold(*object, json::member);
                    values[field.0] = self.found(*field, found.map(Value::of_json));
                }
            }
        }
        for (field, index) in &self.columns {
            let member = if may_be_object { json::member(text, self.name(*field)) } else { None };
            let member =
                member.filter(|_| !self.keys.contains(field) || column(text, *index).is_none());
            is_object |= member.is_some();
            let value = member.map(Value::of_json).or_else(|| column(text, *index));
            values[field.0] = self.found(*field, value);
        }
        Ok(Record { text, is_object, values })
    }
}

impl<'a> Record<'a> {
    pub(crate) fn get(&self, field: Field) -> &Value<'a> {
        &self.values[field.0]
    }

    /// The whole line as a value inside a result.
    pub(crate) fn whole(&self) -> Value<'a> {
        match self.is_object {
            true => Value::Json(self.text.trim_ascii()),
            false => Value::Text(self.text.into()),
        }
    }
}

/// Commas between quotation marks do not count.
fn column(line: &str, index: usize) -> Option<Value<'_>> {
    let mut is_quoted = false;
    let is_separator = |character| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    };
    let cell = line.split(is_separator).nth(index)?;
    Some(match cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')) {
        Some(quoted) => Value::Text(quoted.replace("\"\"", "\"").into()),
        None => Value::Text(cell.into()),
    })
}
