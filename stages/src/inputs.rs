//! The input streams of a stage: which of them a line belongs to, its fields, and whether it is used.

use crate::{
    Reason,
    expression::{Expression, Scope},
    fields::{Field, Fields, Record},
    options::Options,
    output::Output,
    zone::Zone,
};
use std::{cell::OnceCell, rc::Rc};

/// The options of every stage.
pub(crate) const OPTIONS: &[&str] = &["where", "key", "in"];

pub(crate) struct Inputs {
    /// At least one. The only input of a stage needs no name.
    pub(crate) names: Vec<String>,
    pub(crate) fields: Fields,
    conditions: Vec<Expression>,
    pub(crate) zone: Option<Rc<Zone>>,
    /// The first warning about the lines of this step.
    pub(crate) warning: OnceCell<String>,
}

pub(crate) struct Line<'a> {
    /// The index of its stream.
    pub(crate) input: usize,
    pub(crate) stream: &'a str,
    pub(crate) record: Record<'a>,
}

impl Inputs {
    pub(crate) fn new(options: &Options, zone_rules: Option<&[u8]>) -> Result<Self, Reason> {
        let mut names: Vec<String> = Vec::new();
        for name in options.all("in") {
            if names.iter().any(|other| other == name) {
                return Err(format!("the option in has {name:?} twice; name each stream once"));
            }
            names.push(name.into());
        }
        if names.is_empty() {
            names.push(String::new());
        }
        let mut fields = Fields::default();
        let conditions = options.all("where").into_iter().map(|text| {
            Expression::parse(text, &mut fields)
                .map_err(|reason| format!("the option where is {text:?}: {reason}"))
        });
        let conditions = conditions.collect::<Result<_, _>>()?;
        let zone = options.has("zone").then(|| Zone::parse(zone_rules)).transpose()?.map(Rc::new);
        Ok(Self { names, fields, conditions, zone, warning: OnceCell::new() })
    }

    /// For each input the fields that an option names: as `FIELD` for all inputs, or `STREAM:FIELD`.
    pub(crate) fn fields_of(
        &mut self,
        options: &Options,
        option: &str,
    ) -> Result<Vec<Vec<Field>>, Reason> {
        let mut found = vec![Vec::new(); self.names.len()];
        for value in options.all(option) {
            let named = value.split_once(':').and_then(|(stream, name)| {
                Some((self.names.iter().position(|other| other == stream)?, name))
            });
            let field = self.fields.add(named.map_or(value, |(_, name)| name));
            let field = field.map_err(|reason| format!("the option {option}: {reason}"))?;
            match named {
                Some((input, _)) => found[input].push(field),
                None => found.iter_mut().for_each(|fields| fields.push(field)),
            }
        }
        match found.iter().position(|fields| fields.len() != found[0].len()) {
            None => Ok(found),
            Some(other) => Err(format!(
                "the option {option} names {} fields of {} and {} of {}; name as many of each",
                found[0].len(),
                self.names[0],
                found[other].len(),
                self.names[other]
            )),
        }
    }

    /// Gives a line of stdin to `handle` if it meets the conditions, and reports it if it is bad.
    pub(crate) fn read(
        &self,
        bytes: &[u8],
        out: &mut Output,
        handle: impl FnOnce(&Line, &mut Output) -> Result<(), Reason>,
    ) {
        let Ok(text) = simdutf8::basic::from_utf8(bytes) else {
            return out.dead(&String::from_utf8_lossy(bytes), "the line is not UTF-8");
        };
        let Some((input, text)) = self.split(text) else {
            return out.dead(text, "the line does not begin with the name of an input and a tab");
        };
        let handled = self.line(input, text).and_then(|line| {
            for condition in &self.conditions {
                if !condition.holds(&Scope::of(&line))? {
                    return Ok(());
                }
            }
            handle(&line, out)
        });
        if let Err(reason) = handled {
            out.dead(text, &reason);
        }
    }

    pub(crate) fn line<'a>(&'a self, input: usize, text: &'a str) -> Result<Line<'a>, Reason> {
        let stream = self.names.get(input).ok_or("the stage no longer has the line's input")?;
        Ok(Line { input, stream, record: self.fields.read(text)? })
    }

    fn split<'a>(&self, text: &'a str) -> Option<(usize, &'a str)> {
        if self.names.len() == 1 {
            return Some((0, text));
        }
        let (stream, text) = text.split_once('\t')?;
        Some((self.names.iter().position(|name| name == stream)?, text))
    }
}
