//! Reads the values of a TOML table, with errors that name the file and the line. No error repeats
//! a line of the file, because somebody may have written a password there.

use crate::{failure::Failure, text, text_file};
use std::{fmt::Display, path::Path};
use toml::{
    Spanned,
    de::{DeString, DeTable, DeValue},
};

/// The text of a file, and its path for messages.
#[derive(Clone, Copy)]
pub(super) struct Document<'a> {
    pub(super) text: &'a str,
    pub(super) path: &'a Path,
}

/// A key with its value.
#[derive(Clone)]
pub(super) struct Field<'a> {
    document: Document<'a>,
    pub(super) key: String,
    /// Of the key, in bytes from the start of the file.
    offset: usize,
    value: DeValue<'a>,
}

/// A table whose fields are taken out one by one.
pub(super) struct Section<'a> {
    /// The table as a field of its parent.
    head: Field<'a>,
    fields: Vec<Field<'a>>,
}

impl<'a> Document<'a> {
    /// The table of the whole file, which may have only these keys.
    pub(super) fn root(self, keys: &[&str]) -> Result<Section<'a>, Failure> {
        let table = DeTable::parse(self.text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let next = text_file::hidden_cause_at(self.text, offset).unwrap_or_else(|| {
                "write one key = value on each line, and texts in quotes: run = \"a.py\"".into()
            });
            self.failure(offset, error.message()).next(next)
        })?;
        let value = DeValue::Table(table.into_inner());
        Field { document: self, key: String::new(), offset: 0, value }.section("a flow", keys)
    }

    fn failure(self, offset: usize, reason: impl Display) -> Failure {
        let line = self.text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
        Failure::usage(format!("{}: line {line}: {reason}", text::path(self.path)))
    }
}

impl<'a> Field<'a> {
    /// An error about this field.
    pub(super) fn failure(&self, reason: impl Display) -> Failure {
        self.document.failure(self.offset, format!("{}: {reason}", text::escape(&self.key)))
    }

    pub(super) fn is_table(&self) -> bool {
        self.value.is_table()
    }

    pub(super) fn text(&self) -> Result<String, Failure> {
        match &self.value {
            DeValue::String(text) if text.is_empty() => Err(self.failure("the text is empty")),
            DeValue::String(text) => Ok(text.to_string()),
            _ => Err(self.failure("its value must be a text in quotes")),
        }
    }

    /// A string, number, time or boolean, as text.
    pub(super) fn scalar(&self) -> Result<String, Failure> {
        Ok(match &self.value {
            DeValue::String(text) => text.to_string(),
            DeValue::Integer(number) => i128::from_str_radix(number.as_str(), number.radix())
                .map_err(|_| self.failure("the number is too large"))?
                .to_string(),
            DeValue::Float(number) => number.as_str().into(),
            DeValue::Boolean(truth) => truth.to_string(),
            DeValue::Datetime(time) => time.to_string(),
            DeValue::Array(_) | DeValue::Table(_) => {
                return Err(self.failure("its value must be one text or number"));
            }
        })
    }

    pub(super) fn flag(&self) -> Result<bool, Failure> {
        self.value.as_bool().ok_or_else(|| self.failure("write true or false, without quotes"))
    }

    /// The value as `parse` reads it.
    pub(super) fn parse<T, E: Display>(
        &self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, Failure> {
        parse(&self.scalar()?).map_err(|reason| self.failure(reason))
    }

    /// A duration, which may be `0s`.
    pub(super) fn duration_ms(&self) -> Result<u64, Failure> {
        let is_unit = |unit: &str| {
            unit.chars().all(char::is_alphabetic)
                && text::parse_duration(&format!("1{unit}")).is_ok()
        };
        self.parse(|typed| match typed.strip_prefix('0') {
            Some(unit) if unit.is_empty() || is_unit(unit) => Ok(0),
            _ => text::parse_duration(typed).map(text::as_ms),
        })
    }

    pub(super) fn is_list(&self) -> bool {
        self.value.is_array()
    }

    /// The values of a list, or the only value.
    pub(super) fn scalars(&self) -> Result<Vec<String>, Failure> {
        let Some(items) = self.value.as_array() else { return Ok(vec![self.scalar()?]) };
        let scalar = |item: &Spanned<DeValue<'a>>| {
            let (value, key) = (item.get_ref().clone(), self.key.clone());
            Field { document: self.document, key, offset: item.span().start, value }.scalar()
        };
        items.iter().map(scalar).collect()
    }

    /// The fields of a table, in the order of the file.
    pub(super) fn fields(&self) -> Result<Vec<Self>, Failure> {
        let table = self.value.as_table().ok_or_else(|| {
            self.failure("its value must be a table")
                .next("write { name = value }, or begin a part with single brackets: [stage.NAME]")
        })?;
        let field = |(key, value): (&Spanned<DeString<'a>>, &Spanned<DeValue<'a>>)| Field {
            document: self.document,
            key: key.get_ref().to_string(),
            offset: key.span().start,
            value: value.get_ref().clone(),
        };
        let mut fields: Vec<_> = table.iter().map(field).collect();
        fields.sort_by_key(|field| field.offset);
        Ok(fields)
    }

    /// The value as a table that describes `what`, and may have only these keys.
    pub(super) fn section(self, what: &str, keys: &[&str]) -> Result<Section<'a>, Failure> {
        let fields = self.fields()?;
        if let Some(unknown) = fields.iter().find(|field| !keys.contains(&field.key.as_str())) {
            let next = match text::closest(&unknown.key.to_lowercase(), keys.iter().copied()) {
                Some(meant) => format!("did you mean '{meant}'?"),
                None => format!("the keys are: {}", keys.join(", ")),
            };
            return Err(unknown.failure(format!("{what} has no such key")).next(next));
        }
        Ok(Section { head: self, fields })
    }
}

impl<'a> Section<'a> {
    pub(super) fn take(&mut self, key: &str) -> Option<Field<'a>> {
        let at = self.fields.iter().position(|field| field.key == key)?;
        Some(self.fields.remove(at))
    }

    /// Takes a field and reads its value, if the table has it.
    pub(super) fn get<T>(
        &mut self,
        key: &str,
        read: impl FnOnce(&Field<'a>) -> Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        self.take(key).as_ref().map(read).transpose()
    }

    /// Takes a field that the table must have. `example` is a value for the advice.
    pub(super) fn require(&mut self, key: &str, example: &str) -> Result<Field<'a>, Failure> {
        self.take(key).ok_or_else(|| {
            self.failure(format!("it lacks the key '{key}'"))
                .next(format!("add a line such as: {key} = \"{example}\""))
        })
    }

    /// An error about the whole table.
    pub(super) fn failure(&self, reason: impl Display) -> Failure {
        self.head.failure(reason)
    }

    /// Refuses the fields that nobody took, because they do not go with the others.
    pub(super) fn finish(self) -> Result<(), Failure> {
        let Some(unused) = self.fields.first() else { return Ok(()) };
        let part = text::escape(&self.head.key);
        Err(unused
            .failure(format!("this key has no meaning with the address of {part}"))
            .next("remove the line"))
    }
}
