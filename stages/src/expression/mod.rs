//! The expressions of `where`, `select` and rules, and their values.

mod functions;
mod parser;
mod tokens;

pub(crate) use parser::Parser;
pub(crate) use tokens::{Token, tokenize};

use crate::{
    Reason,
    fields::{Field, Fields},
    inputs::Line,
    json,
    number::Number,
    value::Value,
};
use functions::Function;
use std::cmp::Ordering;

pub(crate) enum Expression {
    Constant(Value<'static>),
    Field(Field),
    Not(Box<Self>),
    Binary(Operator, Box<[Self; 2]>),
    In(Box<Self>, Vec<Self>),
    Call(Function, Vec<Self>),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

/// The lines that an expression sees.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) line: &'a Line<'a>,
    /// The first and the latest line of a partial match.
    pub(crate) matched: Option<&'a [Line<'a>; 2]>,
}

impl<'a> Scope<'a> {
    pub(crate) fn of(line: &'a Line<'a>) -> Self {
        Self { line, matched: None }
    }
}

impl Expression {
    /// Reads an expression outside of rules.
    pub(crate) fn parse(text: &str, fields: &mut Fields) -> Result<Self, Reason> {
        let tokens = tokenize(text)?;
        let mut parser = Parser::new(&tokens, fields);
        let expression = parser.expression()?;
        parser.expect_end("an operator")?;
        if parser.looks_back {
            return Err("only rules can use first and previous".into());
        }
        Ok(expression)
    }

    /// `null` counts as false.
    pub(crate) fn holds(&self, scope: &Scope) -> Result<bool, Reason> {
        // The most common condition, such as `type == 'bid'`, needs no values in between.
        if let Self::Binary(operator @ (Operator::Equal | Operator::NotEqual), operands) = self
            && let [Self::Field(field), Self::Constant(Value::Text(wanted))] = &**operands
            && let Value::Json(string) = scope.line.record.get(*field)
            && string.starts_with('"')
            && let Some(text) = json::unquote(string)
        {
            return Ok((text == *wanted) == (*operator == Operator::Equal));
        }
        match self.evaluate(scope)?.decoded()? {
            Value::Bool(value) => Ok(value),
            Value::Null => Ok(false),
            other => Err(format!("{} is neither true nor false", other.shown())),
        }
    }

    pub(crate) fn evaluate<'a>(&'a self, scope: &Scope<'a>) -> Result<Value<'a>, Reason> {
        match self {
            Self::Constant(value) => Ok(value.borrowed()),
            Self::Field(field) => Ok(scope.line.record.get(*field).borrowed()),
            Self::Not(inner) => Ok(Value::Bool(!inner.holds(scope)?)),
            Self::Binary(operator, operands) => {
                let [left, right] = &**operands;
                match operator {
                    Operator::Or => Ok(Value::Bool(left.holds(scope)? || right.holds(scope)?)),
                    Operator::And => Ok(Value::Bool(left.holds(scope)? && right.holds(scope)?)),
                    _ => operator.apply(left.evaluate(scope)?, right.evaluate(scope)?),
                }
            }
            Self::In(value, list) => {
                let value = value.evaluate(scope)?.decoded()?;
                for item in list {
                    if are_equal(&value, &item.evaluate(scope)?.decoded()?) {
                        return Ok(Value::Bool(true));
                    }
                }
                Ok(Value::Bool(false))
            }
            Self::Call(function, arguments) => function.call(arguments, scope),
        }
    }
}

impl Operator {
    fn apply(self, left: Value, right: Value) -> Result<Value<'static>, Reason> {
        let (left, right) = (left.decoded()?, right.decoded()?);
        let is =
            |test: fn(Ordering) -> bool| Ok(Value::Bool(order(&left, &right)?.is_some_and(test)));
        match self {
            Self::Equal => Ok(Value::Bool(are_equal(&left, &right))),
            Self::NotEqual => Ok(Value::Bool(!are_equal(&left, &right))),
            Self::Less => is(Ordering::is_lt),
            Self::AtMost => is(Ordering::is_le),
            Self::Greater => is(Ordering::is_gt),
            Self::AtLeast => is(Ordering::is_ge),
            _ => match (left.number()?, right.number()?) {
                (Some(left), Some(right)) => self.calculate(left, right).map(Value::Number),
                _ => Ok(Value::Null),
            },
        }
    }

    fn calculate(self, left: Number, right: Number) -> Result<Number, Reason> {
        let result = match self {
            Self::Add => left.plus(right),
            Self::Subtract => left.combine(right, i128::checked_sub, |a, b| a - b),
            Self::Multiply => left.combine(right, i128::checked_mul, |a, b| a * b),
            _ if right.float() == 0.0 => return Err("a division by zero".into()),
            Self::Remainder => left.combine(right, i128::checked_rem_euclid, f64::rem_euclid),
            _ => Number::Float(left.float() / right.float()),
        };
        match result {
            Number::Float(float) if !float.is_finite() => Err("a result is too large".into()),
            result => Ok(result),
        }
    }
}

/// Both values are decoded. A number equals text that is the same number.
fn are_equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Text(left), Value::Text(right)) => left == right,
        (Value::Null, Value::Null) => true,
        (Value::Bool(left), Value::Bool(right)) => left == right,
        (Value::Json(left), Value::Json(right)) => left == right,
        (Value::Number(number), other) | (other, Value::Number(number)) => {
            matches!(other.number(), Ok(Some(other)) if number.compare(other).is_eq())
        }
        _ => false,
    }
}

/// Both values are decoded. `None` if one of them is missing.
fn order(left: &Value, right: &Value) -> Result<Option<Ordering>, Reason> {
    match (left, right) {
        (Value::Null, _) | (_, Value::Null) => Ok(None),
        (Value::Text(left), Value::Text(right)) => {
            let numbers = Number::parse(left).zip(Number::parse(right));
            Ok(Some(numbers.map_or_else(|| left.cmp(right), |(left, right)| left.compare(right))))
        }
        _ => Ok(left.number()?.zip(right.number()?).map(|(left, right)| left.compare(right))),
    }
}
