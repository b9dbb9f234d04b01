//! The stage `aggregate`: running values for each key.

use crate::{
    Reason, Stage, Step,
    compute::{Computations, Group},
    inputs::{Inputs, Line},
    key::{Key, KeyFields},
    options::Options,
    output::Output,
    state::{Decoder, Encoder},
};
use std::collections::BTreeMap;

pub(crate) const OPTIONS: &[&str] = &["compute", "final", "by"];

struct Aggregate {
    key_fields: KeyFields,
    key: Key,
    computations: Computations,
    /// Whether results wait for the end of the input.
    is_final: bool,
    groups: BTreeMap<Box<str>, Group>,
}

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    _: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let key_fields = KeyFields::new(options, inputs)?;
    let computations = Computations::new(options, inputs)?;
    key_fields.check_names(&computations.names().collect::<Vec<_>>())?;
    let (key, is_final, groups) = (Key::default(), options.flag("final")?, BTreeMap::new());
    Ok(Box::new(Aggregate { key_fields, key, computations, is_final, groups }))
}

fn write(
    fields: &KeyFields,
    computations: &Computations,
    key: &str,
    group: &Group,
    out: &mut Output,
) {
    out.lines.push('{');
    fields.write(&mut out.lines, key, group.quoted);
    computations.write(&mut out.lines, group);
    out.end_object();
}

impl Stage for Aggregate {
    fn handle(&mut self, inputs: &Inputs, line: &Line, out: &mut Output) -> Result<(), Reason> {
        self.key_fields.read(inputs, line, &mut self.key)?;
        self.computations.read(inputs, line)?;
        let key = self.key.text.as_str();
        let group = match self.groups.get_mut(key) {
            Some(group) => group,
            None => {
                let empty = self.computations.empty_group(self.key.quoted);
                self.groups.entry(key.into()).or_insert(empty)
            }
        };
        // With equal times, `first` and `last` go by the order of arrival.
        self.computations.add(group, line, 0);
        if !self.is_final {
            write(&self.key_fields, &self.computations, key, group, out);
        }
        Ok(())
    }

    fn finish(&mut self, _: &Inputs, out: &mut Output) {
        if self.is_final {
            for (key, group) in &self.groups {
                write(&self.key_fields, &self.computations, key, group, out);
            }
        }
    }

    fn load(&mut self, state: &mut Decoder) -> Option<()> {
        self.groups = state
            .list(|state| Some((state.text()?.into(), self.computations.load_group(state)?)))?;
        Some(())
    }

    fn save(&self, state: &mut Encoder) {
        state.list(&self.groups, |state, (key, group)| {
            state.text(key);
            group.save(state);
        });
    }
}
