//! The stage `select`: filters lines, and picks, renames and computes fields.

use crate::{
    Reason, Stage, Step,
    expression::{Expression, Scope},
    inputs::{Inputs, Line},
    json,
    options::Options,
    output::Output,
    state::{Decoder, Encoder},
};

pub(crate) const OPTIONS: &[&str] = &["fields", "drop"];

struct Select {
    /// Empty if lines pass unchanged.
    parts: Vec<Part>,
    /// The members that `*` leaves out: those that are dropped, and those that other parts write.
    excluded: Vec<String>,
}

enum Part {
    OtherMembers,
    Member { label: String, value: Expression },
}

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    _: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let (mut entries, dropped) = (options.all("fields"), options.all("drop"));
    if !dropped.is_empty() && entries.is_empty() {
        entries.push("*");
    }
    if !dropped.is_empty() && !entries.contains(&"*") {
        return Err("the option drop needs \"*\" in the option fields, or no such option".into());
    }
    let (mut parts, mut names) = (Vec::new(), Vec::new());
    for entry in entries {
        let (name, part) = parse_part(entry, inputs)
            .map_err(|reason| format!("the option fields has {entry:?}: {reason}"))?;
        if names.contains(&name) {
            return Err(format!("the option fields has {name:?} twice; rename or remove one"));
        }
        names.push(name);
        parts.push(part);
    }
    names.retain(|name| name != "*");
    names.extend(dropped.into_iter().map(String::from));
    Ok(Box::new(Select { parts, excluded: names }))
}

fn parse_part(entry: &str, inputs: &mut Inputs) -> Result<(String, Part), Reason> {
    let (name, value) = match entry.split_once('=') {
        None if entry == "*" => {
            inputs.fields.require_object();
            return Ok((entry.into(), Part::OtherMembers));
        }
        None if entry.contains(['(', '*', '+'])
            || entry.contains(" - ")
            || entry.contains(" / ") =>
        {
            return Err("an expression needs a name; write NAME = EXPRESSION".into());
        }
        None => {
            let field = inputs.fields.add(entry.trim())?;
            (inputs.fields.output_name(field), Expression::Field(field))
        }
        Some((name, _)) if name.trim().is_empty() => return Err("write a name before =".into()),
        Some((name, text)) => (name.trim().into(), Expression::parse(text, &mut inputs.fields)?),
    };
    let label = json::label(&name);
    Ok((name, Part::Member { label, value }))
}

impl Select {
    fn write_members(&self, line: &Line, out: &mut String) -> Result<(), Reason> {
        for part in &self.parts {
            match part {
                Part::Member { label, value } => {
                    out.push_str(label);
                    value.evaluate(&Scope::of(line))?.write(out);
                    out.push(',');
                }
                Part::OtherMembers => {
                    let text = line.record.text;
                    let copied = json::members(text, |decoded, name, value| {
                        if !self.excluded.iter().any(|it| Some(it.as_bytes()) == decoded) {
                            out.extend([&text[name], ":", &text[value], ","]);
                        }
                    });
                    copied.expect("the line was read as an object");
                }
            }
        }
        Ok(())
    }
}

impl Stage for Select {
    fn handle(&mut self, _: &Inputs, line: &Line, out: &mut Output) -> Result<(), Reason> {
        if self.parts.is_empty() {
            out.pass(line.record.text);
            return Ok(());
        }
        let start = out.lines.len();
        out.lines.push('{');
        self.write_members(line, &mut out.lines).inspect_err(|_| out.lines.truncate(start))?;
        out.end_object();
        Ok(())
    }

    fn load(&mut self, _: &mut Decoder) -> Option<()> {
        Some(())
    }

    fn save(&self, _: &mut Encoder) {}
}
