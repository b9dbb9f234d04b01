//! The functions that expressions can call.

use super::{Expression, Scope};
use crate::{
    Reason,
    number::Number,
    time::{self, Unit},
    value::Value,
};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Function {
    If,
    Coalesce,
    Number,
    Abs,
    Floor,
    Round,
    Concat,
    Lower,
    Upper,
    Length,
    Contains,
    StartsWith,
    EndsWith,
    Seconds,
    Stream,
    First,
    Previous,
}

/// With the number of arguments; `None` for one or more.
const FUNCTIONS: [(&str, Option<usize>, Function); 17] = [
    ("if", Some(3), Function::If),
    ("coalesce", None, Function::Coalesce),
    ("number", Some(1), Function::Number),
    ("abs", Some(1), Function::Abs),
    ("floor", Some(1), Function::Floor),
    ("round", Some(1), Function::Round),
    ("concat", None, Function::Concat),
    ("lower", Some(1), Function::Lower),
    ("upper", Some(1), Function::Upper),
    ("length", Some(1), Function::Length),
    ("contains", Some(2), Function::Contains),
    ("starts_with", Some(2), Function::StartsWith),
    ("ends_with", Some(2), Function::EndsWith),
    ("seconds", Some(1), Function::Seconds),
    ("stream", Some(0), Function::Stream),
    ("first", Some(1), Function::First),
    ("previous", Some(1), Function::Previous),
];

impl Function {
    pub(super) fn find(name: &str, given: usize) -> Result<Self, Reason> {
        match FUNCTIONS.iter().find(|(other, ..)| *other == name) {
            None => {
                let names = FUNCTIONS.map(|(name, ..)| name).join(", ");
                Err(format!("there is no function {name}; there are: {names}"))
            }
            Some((_, None, _)) if given == 0 => Err(format!("{name} needs an argument")),
            Some((_, Some(count), _)) if given != *count => {
                Err(format!("the number of arguments of {name} is {count}, not {given}"))
            }
            Some((.., function)) => Ok(*function),
        }
    }

    pub(super) fn call<'a>(
        self,
        arguments: &'a [Expression],
        scope: &Scope<'a>,
    ) -> Result<Value<'a>, Reason> {
        let value = |index: usize| arguments[index].evaluate(scope);
        let of_number = |change: fn(Number) -> Number| {
            Ok(value(0)?.number()?.map_or(Value::Null, |number| Value::Number(change(number))))
        };
        let of_text = |change: fn(&str) -> Value<'static>| {
            Ok(value(0)?.text()?.map_or(Value::Null, |text| change(&text)))
        };
        let of_texts = |test: fn(&str, &str) -> bool| {
            let texts = value(0)?.text()?.zip(value(1)?.text()?);
            Ok(Value::Bool(texts.is_some_and(|(text, part)| test(&text, &part))))
        };
        match self {
            Self::If => value(if arguments[0].holds(scope)? { 1 } else { 2 }),
            Self::Coalesce => {
                let mut values = (0..arguments.len()).map(value);
                values
                    .find(|value| !value.as_ref().is_ok_and(Value::is_blank))
                    .unwrap_or(Ok(Value::Null))
            }
            Self::Number => of_number(|number| number),
            Self::Abs => of_number(|number| {
                number.combine(number, |integer, _| integer.checked_abs(), |float, _| float.abs())
            }),
            Self::Floor => of_number(|number| whole(number, f64::floor)),
            Self::Round => of_number(|number| whole(number, f64::round)),
            Self::Concat => {
                let texts =
                    (0..arguments.len()).map(|at| Ok(value(at)?.text()?.unwrap_or_default()));
                Ok(Value::Text(texts.collect::<Result<String, Reason>>()?.into()))
            }
            Self::Lower => of_text(|text| Value::Text(text.to_lowercase().into())),
            Self::Upper => of_text(|text| Value::Text(text.to_uppercase().into())),
            Self::Length => {
                of_text(|text| Value::Number(Number::Integer(text.chars().count() as i128)))
            }
            Self::Contains => of_texts(|text, part| text.contains(part)),
            Self::StartsWith => of_texts(|text, part| text.starts_with(part)),
            Self::EndsWith => of_texts(|text, part| text.ends_with(part)),
            Self::Seconds => match value(0)? {
                value if value.is_blank() => Ok(Value::Null),
                value => {
                    Ok(Value::Number(match time::of_value(&value, Unit::SECONDS, |utc| utc)? {
                        ms if ms % 1_000 == 0 => Number::Integer((ms / 1_000).into()),
                        ms => Number::Float(ms as f64 / 1e3),
                    }))
                }
            },
            Self::Stream => Ok(Value::Text(scope.line.stream.into())),
            Self::First | Self::Previous => scope.matched.map_or(Ok(Value::Null), |lines| {
                let line = &lines[usize::from(self == Self::Previous)];
                arguments[0].evaluate(&Scope { line, ..*scope })
            }),
        }
    }
}

fn whole(number: Number, round: fn(f64) -> f64) -> Number {
    match number {
        Number::Float(float) if float.abs() < 1e38 => Number::Integer(round(float) as i128),
        whole => whole,
    }
}
