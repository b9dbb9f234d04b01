//! The option `compute`: functions over the lines of a group, and their intermediate results.

use crate::{
    Reason,
    fields::Field,
    inputs::{Inputs, Line},
    json,
    number::Number,
    options::Options,
    spread::Spread,
    state::{Decoder, Encoder},
    value::Value,
};

#[derive(Clone, Copy, PartialEq)]
enum Function {
    Count,
    Sum,
    Mean,
    Std,
    Min,
    Max,
    MinLine,
    MaxLine,
    First,
    Last,
}

const FUNCTIONS: [(&str, Function); 10] = [
    ("count", Function::Count),
    ("sum", Function::Sum),
    ("mean", Function::Mean),
    ("std", Function::Std),
    ("min", Function::Min),
    ("max", Function::Max),
    ("min_line", Function::MinLine),
    ("max_line", Function::MaxLine),
    ("first", Function::First),
    ("last", Function::Last),
];

struct Computation {
    name: String,
    label: String,
    function: Function,
    field: Option<Field>,
    /// Whether any computation needs the field as a number, so that `NA` in it is missing.
    is_numeric: bool,
}

pub(crate) struct Computations {
    list: Vec<Computation>,
    /// What the latest line adds to each computation. Functions that need no number have 0.
    operands: Vec<Option<Number>>,
}

/// The intermediate results for some lines of one key.
#[derive(Clone)]
pub(crate) struct Group {
    /// [`crate::key::Key::quoted`] of its first line.
    pub(crate) quoted: u64,
    partials: Box<[Partial]>,
}

#[derive(Clone)]
enum Partial {
    Empty,
    Total { count: u64, sum: Number },
    Chosen(Box<Choice>),
    Spread(Spread),
}

#[derive(Clone)]
struct Choice {
    number: Number,
    time: i64,
    json: String,
}

impl Computation {
    /// Reads `function`, `function(field)` or `name = function(field)`. Also returns a form that is the
    /// same for all ways to write it.
    fn parse(text: &str, inputs: &mut Inputs) -> Result<(Self, String), Reason> {
        let named = text.split_once('=').filter(|(name, _)| !name.contains('('));
        let call = named.map_or(text, |(_, call)| call).trim();
        let (word, argument) = match call.strip_suffix(')').and_then(|call| call.split_once('(')) {
            Some((word, argument)) => (word.trim(), argument.trim()),
            None => (call, ""),
        };
        let Some(&(_, function)) = FUNCTIONS.iter().find(|(name, _)| *name == word) else {
            let names = FUNCTIONS.map(|(name, _)| name).join(", ");
            return Err(format!("write FUNCTION(FIELD) with one of {names}"));
        };
        let field = match argument {
            "" | "*" if function == Function::Count => None,
            "" => return Err(format!("name a field, as in {word}(price)")),
            name => Some(inputs.fields.add(name)?),
        };
        let name = match (named, field) {
            (Some((name, _)), _) => name.trim().into(),
            (None, None) => word.into(),
            (None, Some(_)) => format!("{word}_{}", argument.replace('.', "_")),
        };
        let form = if field.is_some() { format!("{word}({argument})") } else { word.into() };
        let is_numeric = !matches!(function, Function::Count | Function::First | Function::Last);
        Ok((Self { label: json::label(&name), name, function, field, is_numeric }, form))
    }

    /// Whether a later arrival replaces the chosen value. Among equal numbers the earliest stays.
    fn prefers(&self, number: Number, time: i64, chosen: &Choice) -> bool {
        let by_time = time.cmp(&chosen.time);
        match self.function {
            Function::Last => by_time.is_ge(),
            Function::Max | Function::MaxLine => {
                chosen.number.compare(number).then(by_time).is_lt()
            }
            _ => number.compare(chosen.number).then(by_time).is_lt(),
        }
    }

    fn chosen_json(&self, line: &Line, number: Number) -> String {
        let value = self.field.map_or(&Value::Null, |field| line.record.get(field));
        match self.function {
            Function::MinLine | Function::MaxLine => line.record.whole().json(),
            Function::Min | Function::Max => match value.borrowed().text() {
                Ok(Some(text)) if json::is_number(&text) => text.into(),
                _ => Value::Number(number).json(),
            },
            _ => value.json(),
        }
    }
}

impl Computations {
    pub(crate) fn new(options: &mut Options, inputs: &mut Inputs) -> Result<Self, Reason> {
        let texts = if options.has("compute") { options.all("compute") } else { vec!["count"] };
        let parsed = texts.into_iter().map(|text| {
            Computation::parse(text, inputs)
                .map_err(|reason| format!("the option compute is {text:?}: {reason}"))
        });
        let (mut list, forms): (Vec<Computation>, Vec<_>) = parsed.collect::<Result<_, _>>()?;
        let numeric: Vec<_> = list.iter().filter(|it| it.is_numeric).map(|it| it.field).collect();
        list.iter_mut().for_each(|it| it.is_numeric = numeric.contains(&it.field));
        options.pin("compute", format_args!("[{}]", forms.join(", ")));
        Ok(Self { list, operands: Vec::new() })
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|computation| computation.name.as_str())
    }

    /// Reads the operands of a line for [`Computations::add`], so that a bad line changes no group.
    pub(crate) fn read(&mut self, inputs: &Inputs, line: &Line) -> Result<(), Reason> {
        const ZERO: Number = Number::Integer(0);
        self.operands.clear();
        for Computation { function, field, is_numeric, .. } in &self.list {
            self.operands.push(match (function, *field) {
                (_, None) => Some(ZERO),
                (Function::Count | Function::First | Function::Last, Some(field)) => {
                    let value = line.record.get(field);
                    let is_missing =
                        value.is_blank() || (*is_numeric && matches!(value.number(), Ok(None)));
                    (!is_missing).then_some(ZERO)
                }
                (_, Some(field)) => line.record.get(field).number().map_err(|reason| {
                    format!("the field {}: {reason}", inputs.fields.name(field))
                })?,
            });
        }
        Ok(())
    }

    pub(crate) fn empty_group(&self, quoted: u64) -> Group {
        Group { quoted, partials: self.list.iter().map(|_| Partial::Empty).collect() }
    }

    /// Adds the line that was read last.
    pub(crate) fn add(&self, group: &mut Group, line: &Line, time: i64) {
        let operands = self.list.iter().zip(&self.operands);
        for ((computation, operand), partial) in operands.zip(&mut group.partials) {
            let Some(number) = *operand else { continue };
            match (computation.function, &mut *partial) {
                (_, Partial::Total { count, sum }) => {
                    (*count, *sum) = (*count + 1, sum.plus(number))
                }
                (Function::Count | Function::Sum | Function::Mean, _) => {
                    *partial = Partial::Total { count: 1, sum: number };
                }
                (_, Partial::Spread(spread)) => spread.merge(Spread::of(number.float())),
                (Function::Std, _) => *partial = Partial::Spread(Spread::of(number.float())),
                (_, Partial::Chosen(chosen)) if !computation.prefers(number, time, chosen) => {}
                _ => {
                    let json = computation.chosen_json(line, number);
                    *partial = Partial::Chosen(Box::new(Choice { number, time, json }));
                }
            }
        }
    }

    pub(crate) fn merge(&self, group: &mut Group, later: &Group) {
        let others = self.list.iter().zip(&later.partials);
        for ((computation, other), partial) in others.zip(&mut group.partials) {
            match (&mut *partial, other) {
                (_, Partial::Empty) => {}
                (Partial::Total { count, sum }, Partial::Total { count: more, sum: added }) => {
                    (*count, *sum) = (*count + more, sum.plus(*added));
                }
                (Partial::Spread(spread), Partial::Spread(other)) => spread.merge(*other),
                (Partial::Chosen(chosen), Partial::Chosen(other))
                    if !computation.prefers(other.number, other.time, chosen) => {}
                _ => *partial = other.clone(),
            }
        }
    }

    /// Writes a member for each computation, with a comma after it.
    pub(crate) fn write(&self, out: &mut String, group: &Group) {
        for (computation, partial) in self.list.iter().zip(&group.partials) {
            out.push_str(&computation.label);
            match (computation.function, partial) {
                (Function::Count, Partial::Empty) => out.push('0'),
                (_, Partial::Empty) => out.push_str("null"),
                (Function::Count, Partial::Total { count, .. }) => {
                    Number::Integer((*count).into()).write(out);
                }
                (Function::Mean, Partial::Total { count, sum }) => {
                    Number::Float(sum.float() / *count as f64).write(out);
                }
                (_, Partial::Total { sum, .. }) => sum.write(out),
                (_, Partial::Spread(spread)) => match spread.deviation() {
                    Some(deviation) => Number::Float(deviation).write(out),
                    None => out.push_str("null"),
                },
                (_, Partial::Chosen(chosen)) => out.push_str(&chosen.json),
            }
            out.push(',');
        }
    }

    pub(crate) fn load_group(&self, state: &mut Decoder) -> Option<Group> {
        let mut group = self.empty_group(state.unsigned()?);
        for (computation, partial) in self.list.iter().zip(&mut group.partials) {
            *partial = match state.unsigned()? {
                0 => Partial::Empty,
                count if computation.function == Function::Std => {
                    Partial::Spread(Spread::load(count, state)?)
                }
                1 => Partial::Chosen(Box::new(Choice {
                    number: Number::load(state)?,
                    time: state.signed()?,
                    json: state.text()?.into(),
                })),
                count => Partial::Total { count: count - 1, sum: Number::load(state)? },
            };
        }
        Some(group)
    }
}

impl Group {
    pub(crate) fn save(&self, state: &mut Encoder) {
        state.unsigned(self.quoted);
        for partial in &self.partials {
            match partial {
                Partial::Empty => state.unsigned(0),
                Partial::Spread(spread) => spread.save(state),
                Partial::Chosen(chosen) => {
                    state.unsigned(1);
                    chosen.number.save(state);
                    state.signed(chosen.time);
                    state.text(&chosen.json);
                }
                Partial::Total { count, sum } => {
                    state.unsigned(count + 1);
                    sum.save(state);
                }
            }
        }
    }
}
