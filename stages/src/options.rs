//! The options of a stage, each written as `--name=value`.

use crate::{Reason, time};
use std::fmt::Display;

pub(crate) struct Options<'a> {
    stage: &'a str,
    given: Vec<(&'a str, &'a str)>,
    /// The stage and the values on which its state depends, one on each line.
    settings: String,
}

impl<'a> Options<'a> {
    pub(crate) fn parse(
        stage: &'a str,
        arguments: &'a [String],
        known: &[&str],
    ) -> Result<Self, Reason> {
        let mut given = Vec::new();
        for argument in arguments {
            let option = argument.strip_prefix("--").and_then(|rest| rest.split_once('='));
            let (name, value) =
                option.ok_or_else(|| format!("{argument:?} is no option; write --name=value"))?;
            if !known.contains(&name) {
                let known = known.join(", ");
                return Err(format!("{stage} has no option {name:?}; it has: {known}"));
            }
            if value.trim().is_empty() {
                return Err(format!("the option {name} is empty; give it a value or leave it out"));
            }
            given.push((name, value));
        }
        Ok(Self { stage, given, settings: format!("the stage {stage}") })
    }

    pub(crate) fn all(&self, name: &str) -> Vec<&'a str> {
        self.given.iter().filter(|(other, _)| *other == name).map(|(_, value)| *value).collect()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        !self.all(name).is_empty()
    }

    /// The value of an option that may be given once. `expected` describes what `parse` accepts.
    pub(crate) fn one<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<Option<T>, Reason> {
        match self.all(name)[..] {
            [] => Ok(None),
            [text] => match parse(text) {
                None => Err(format!("the option {name} is {text:?}, but must be {expected}")),
                value => Ok(value),
            },
            _ => Err(format!("the option {name} takes one value, not a list")),
        }
    }

    pub(crate) fn duration_ms(&self, name: &str) -> Result<Option<i64>, Reason> {
        self.one(name, time::DURATION, time::parse_duration_ms)
    }

    pub(crate) fn positive_duration_ms(&self, name: &str) -> Result<Option<i64>, Reason> {
        match self.duration_ms(name)? {
            Some(0) => Err(format!("the option {name} must be longer than 0")),
            duration => Ok(duration),
        }
    }

    pub(crate) fn count(&self, name: &str, most: u32) -> Result<Option<u32>, Reason> {
        let parse = |text: &str| text.parse().ok().filter(|count| (1..=most).contains(count));
        self.one(name, &format!("a number from 1 to {most}"), parse)
    }

    pub(crate) fn flag(&self, name: &str) -> Result<bool, Reason> {
        Ok(self.one(name, "true or false", |text| text.parse().ok())?.unwrap_or(false))
    }

    pub(crate) fn missing(&self, name: &str, purpose: &str) -> Reason {
        format!("{} needs the option {name}: {purpose}", self.stage)
    }

    /// Refuses options that have no meaning beside `other`.
    pub(crate) fn refuse_beside(&self, other: &str, names: &[&str]) -> Result<(), Reason> {
        match names.iter().find(|name| self.has(name)) {
            Some(name) => Err(format!("the options {other} and {name} do not go together")),
            None => Ok(()),
        }
    }

    /// Records that a state is valid only with this value of an option.
    pub(crate) fn pin(&mut self, name: &str, value: impl Display) {
        self.settings += &format!("\n{name} = {}", value.to_string().escape_debug());
    }

    pub(crate) fn pin_duration(&mut self, name: &str, ms: i64) {
        self.pin(name, time::duration_text(ms));
    }

    pub(crate) fn settings(&self) -> &str {
        &self.settings
    }
}
