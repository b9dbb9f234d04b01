//! Reads the text of a query.

use crate::{
    CheckedRecord, Refusal,
    term::{Field, Term, Value, fixed_point},
};
use identity::PublicKey;
use protocol::{
    catalog::{EntryType, VersionChoice},
    printable,
};
use std::{
    ops::{Bound, RangeBounds},
    str::FromStr,
};

const MAX_CONDITIONS: usize = 32;
/// The longer ones come first.
const OPERATORS: [&str; 6] = ["!=", "<=", ">=", "=", "<", ">"];

/// Conditions that all hold, such as `type=dataset size>1G tag=raw prefix=weather/ version=^1.2`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The value of `owner=`, which only the ledger can turn into a key.
    pub owner_text: Option<String>,
    pub owner: Option<PublicKey>,
    pub(crate) prefix: String,
    names: Vec<String>,
    pub(crate) versions: Vec<VersionChoice>,
    pub(crate) conditions: Vec<Condition>,
}

pub(crate) type TermRange = (Bound<Term>, Bound<Term>);

/// Holds if an entry has a term in one of the ranges, or with `negated` in none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) ranges: Vec<TermRange>,
    pub(crate) negated: bool,
}

impl Query {
    pub(crate) fn matches(&self, record: &CheckedRecord) -> bool {
        let key = &record.key;
        let has_version =
            |choice: &VersionChoice| key.version.as_ref().is_some_and(|it| choice.matches(it));
        let holds = |condition: &Condition| {
            let has = |range: &TermRange| record.terms.iter().any(|term| range.contains(&**term));
            condition.ranges.iter().any(has) != condition.negated
        };
        !record.is_deletion()
            && self.conditions.iter().all(holds)
            && self.owner.is_none_or(|owner| owner == key.owner)
            && key.name.as_str().starts_with(&self.prefix)
            && (!key.name.is_reserved() || self.prefix.starts_with('.'))
            && self.names.iter().all(|name| name == key.name.as_str())
            && self.versions.iter().all(has_version)
    }

    /// Adds the condition that names begin with a text.
    ///
    /// # Errors
    /// If no name can meet both this and the earlier conditions.
    pub fn narrow_prefix(&mut self, prefix: &str) -> Result<(), String> {
        if prefix.starts_with(&self.prefix) {
            self.prefix = prefix.into();
        }
        let contradiction = || "no name begins with two different texts".into();
        self.prefix.starts_with(prefix).then_some(()).ok_or_else(contradiction)
    }

    fn add(&mut self, word: &str) -> Result<(), String> {
        let at = word
            .find(['=', '<', '>', '!'])
            .ok_or("it is not a condition; put prefix= or tag= before it")?;
        let (field, rest) = word.split_at(at);
        let operator = OPERATORS.into_iter().find(|it| rest.starts_with(it) && !field.is_empty());
        let operator = operator.ok_or("write a field, one of = != < <= > >=, and a value")?;
        let text = &rest[operator.len()..];
        let reason = |error: protocol::Error| error.to_string();
        match (field, operator) {
            ("owner", "=") => self.owner_text = Some(text.into()),
            ("prefix", "=") => self.narrow_prefix(text)?,
            ("name", "=") => {
                self.narrow_prefix(text)?;
                self.names.push(text.into());
            }
            ("version", "=" | "<" | "<=" | ">" | ">=") => {
                let hint =
                    |reason| format!("{reason}; a field of the metadata is metadata.version");
                match rest.trim_start_matches('=').parse().map_err(reason).map_err(hint)? {
                    VersionChoice::BeforeLatest(_) => {
                        return Err("a query takes a version or a range".into());
                    }
                    choice => self.versions.push(choice),
                }
            }
            ("type", "=" | "!=") => {
                let known: EntryType = text.parse().map_err(reason)?;
                self.conditions.push(Condition::new(Field::Type, operator, known.as_str()));
            }
            ("tag", "=" | "!=") => self.conditions.push(Condition::new(Field::Tag, operator, text)),
            ("owner" | "prefix" | "name" | "version" | "type" | "tag", _) => {
                return Err(format!("{field} cannot be compared with {operator}"));
            }
            _ => {
                let path = field.strip_prefix("metadata.").unwrap_or(field);
                let condition = Condition::new(Field::Metadata(path.into()), operator, text);
                if !self.conditions.iter_mut().any(|earlier| earlier.narrow(&condition)) {
                    self.conditions.push(condition);
                }
            }
        }
        Ok(())
    }
}

impl FromStr for Query {
    type Err = Refusal;

    fn from_str(text: &str) -> Result<Self, Refusal> {
        let words = words(text)?;
        if words.len() > MAX_CONDITIONS {
            return Err(Refusal::Query(format!("a query has at most {MAX_CONDITIONS} conditions")));
        }
        let mut query = Self::default();
        for word in words {
            let wrong = |reason| Refusal::Query(format!("'{}': {reason}", printable(&word, 80)));
            query.add(&word).map_err(wrong)?;
        }
        Ok(query)
    }
}

/// Splits a text at its spaces, except at those between double quotes.
fn words(text: &str) -> Result<Vec<String>, Refusal> {
    let mut words = vec![String::new()];
    let mut is_quoted = false;
    for character in text.chars() {
        match character {
            '"' => is_quoted = !is_quoted,
            _ if character.is_whitespace() && !is_quoted => words.push(String::new()),
            _ => words.last_mut().expect("there is a first word").push(character),
        }
    }
    if is_quoted {
        return Err(Refusal::Query("a quotation mark in the query is not closed".into()));
    }
    words.retain(|word| !word.is_empty());
    Ok(words)
}

impl Condition {
    fn new(field: Field, operator: &str, text: &str) -> Self {
        use Bound::{Excluded, Included};
        let term = |value| Term { field: field.clone(), value };
        let number = quantity(text).map(|number| term(Value::Number(number)));
        let words = Term::text(field.clone(), text);
        if matches!(operator, "=" | "!=") {
            let only = |term: Term| (Included(term.clone()), Included(term));
            let ranges = number.into_iter().chain([words]).map(only).collect();
            return Self { ranges, negated: operator == "!=" };
        }
        // A number is compared with numbers, and any other value with texts.
        let (lowest, value, highest) = match number {
            Some(number) => {
                (term(Value::Number(i128::MIN)), number, term(Value::Number(i128::MAX)))
            }
            None => {
                let last = format!("{text}{}", char::MAX).max(char::MAX.to_string());
                (Term::text(field.clone(), ""), words, Term::text(field.clone(), &last))
            }
        };
        let range = match operator {
            "<" => (Included(lowest), Excluded(value)),
            "<=" => (Included(lowest), Included(value)),
            ">" => (Excluded(value), Included(highest)),
            _ => (Included(value), Included(highest)),
        };
        Self { ranges: vec![range], negated: false }
    }

    /// Makes one range of two that overlap, as those of `size>1G size<2G` do, so that the index can
    /// answer it. Returns whether it did.
    fn narrow(&mut self, other: &Self) -> bool {
        let ([own], [new], false) =
            (&mut self.ranges[..], &other.ranges[..], self.negated || other.negated)
        else {
            return false;
        };
        let is_inside = |bound: &Bound<Term>, range: &TermRange| matches!(bound, Bound::Included(term) | Bound::Excluded(term) if range.contains(term));
        let narrowed = match (
            is_inside(&new.0, own) && is_inside(&own.1, new),
            is_inside(&own.0, new) && is_inside(&new.1, own),
        ) {
            (true, _) => (new.0.clone(), own.1.clone()),
            (_, true) => (own.0.clone(), new.1.clone()),
            _ => return false,
        };
        *own = narrowed;
        true
    }
}

/// Reads a number that may end in a unit of size. `K`, `KB` and `KiB` are 1,024, as in all options.
fn quantity(text: &str) -> Option<i128> {
    let text = text.to_ascii_lowercase();
    let Some(at) = text.find(['k', 'm', 'g', 't']) else { return fixed_point(&text) };
    let (number, unit) = text.split_at(at);
    let power = 1 + "kmgt".find(&unit[..1]).filter(|_| matches!(&unit[1..], "" | "b" | "ib"))?;
    Some(fixed_point(number)?.saturating_mul(1 << (10 * power)))
}
