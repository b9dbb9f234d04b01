//! Builds expressions from tokens, by the precedence of their operators.

use super::{Expression, Operator, functions::Function, tokens::Token};
use crate::{Reason, fields::Fields, number::Number, value::Value};

/// These two bound the depth of the stack while an expression is read and evaluated.
const NESTING: u32 = 50;
const OPERATORS: u32 = 500;

const KEYWORDS: [&str; 6] = ["and", "or", "not", "in", "then", "within"];
const COMPARISON: u8 = 3;
const SIGN: u8 = 6;
/// A higher level binds more tightly.
const BINARY: [(&str, u8, Operator); 13] = [
    ("or", 1, Operator::Or),
    ("and", 2, Operator::And),
    ("==", COMPARISON, Operator::Equal),
    ("!=", COMPARISON, Operator::NotEqual),
    ("<", COMPARISON, Operator::Less),
    ("<=", COMPARISON, Operator::AtMost),
    (">", COMPARISON, Operator::Greater),
    (">=", COMPARISON, Operator::AtLeast),
    ("+", 4, Operator::Add),
    ("-", 4, Operator::Subtract),
    ("*", 5, Operator::Multiply),
    ("/", 5, Operator::Divide),
    ("%", 5, Operator::Remainder),
];

pub(crate) struct Parser<'a> {
    rest: &'a [Token],
    fields: &'a mut Fields,
    nesting: u32,
    operators: u32,
    /// Whether an expression has used `first` or `previous` since this was last cleared.
    pub(crate) looks_back: bool,
}

impl<'a> Parser<'a> {
    pub(crate) fn new(tokens: &'a [Token], fields: &'a mut Fields) -> Self {
        Self { rest: tokens, fields, nesting: 0, operators: 0, looks_back: false }
    }

    /// Skips a keyword or a symbol if it comes next.
    pub(crate) fn accept(&mut self, expected: &str) -> bool {
        let is_next = self.rest.first().is_some_and(|token| token.is(expected));
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }

    pub(crate) fn expect(&mut self, expected: &str) -> Result<(), Reason> {
        if self.accept(expected) { Ok(()) } else { Err(self.unexpected(expected)) }
    }

    pub(crate) fn expect_end(&self, expected: &str) -> Result<(), Reason> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.unexpected(expected)) }
    }

    /// Reads a number or a duration with `parse`.
    pub(crate) fn quantity<T>(
        &mut self,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, Reason> {
        if let [Token::Quantity(text), rest @ ..] = self.rest
            && let Some(value) = parse(text)
        {
            self.rest = rest;
            return Ok(value);
        }
        Err(self.unexpected(expected))
    }

    fn unexpected(&self, expected: &str) -> Reason {
        match self.rest.first() {
            None => format!("expected {expected} at the end"),
            Some(Token::Symbol("=")) => "write == to compare".into(),
            Some(token) => format!("expected {expected}, not {token}"),
        }
    }

    pub(crate) fn expression(&mut self) -> Result<Expression, Reason> {
        self.at_level(0)
    }

    /// Reads an expression whose operators have at least this level.
    fn at_level(&mut self, least: u8) -> Result<Expression, Reason> {
        self.nesting += 1;
        if self.nesting > NESTING {
            return Err(format!("the expression is nested more than {NESTING} times"));
        }
        let mut left = self.operand()?;
        while let Some(token) = self.rest.first().filter(|_| !self.is_at_repetition()) {
            let is_list = token.is("in") && least <= COMPARISON;
            let found = BINARY.iter().find(|(name, level, _)| token.is(name) && *level >= least);
            if !is_list && found.is_none() {
                break;
            }
            self.rest = &self.rest[1..];
            self.operators += 1;
            if self.operators > OPERATORS {
                return Err(format!("there are more than {OPERATORS} operators; use in [A, B]"));
            }
            left = match found {
                Some((_, level, operator)) => {
                    Expression::Binary(*operator, Box::new([left, self.at_level(level + 1)?]))
                }
                None => {
                    self.expect("[")?;
                    Expression::In(Box::new(left), self.list("]")?)
                }
            };
        }
        self.nesting -= 1;
        Ok(left)
    }

    /// Whether the next token is the `+` after a condition of a rule.
    fn is_at_repetition(&self) -> bool {
        matches!(self.rest, [plus, next, ..] if plus.is("+") && (next.is("then") || next.is("within")))
    }

    fn operand(&mut self) -> Result<Expression, Reason> {
        if self.accept("not") {
            return Ok(Expression::Not(Box::new(self.at_level(COMPARISON)?)));
        }
        if self.accept("-") {
            let zero = Expression::Constant(Value::Number(Number::Integer(0)));
            let operands = Box::new([zero, self.at_level(SIGN)?]);
            return Ok(Expression::Binary(Operator::Subtract, operands));
        }
        if self.accept("(") {
            let inner = self.expression()?;
            return self.expect(")").map(|()| inner);
        }
        let (expression, rest) = match self.rest {
            [Token::Quantity(_), ..] => {
                let number = self.quantity("a number", Number::parse)?;
                return Ok(Expression::Constant(Value::Number(number)));
            }
            [Token::Word(word), ..] if KEYWORDS.contains(&word.as_str()) => {
                return Err(self.unexpected("a value"));
            }
            [Token::Word(name), Token::Symbol("("), rest @ ..] => {
                self.rest = rest;
                return self.call(name);
            }
            [Token::Word(word), rest @ ..] => match word.as_str() {
                "null" => (Expression::Constant(Value::Null), rest),
                "true" | "false" => (Expression::Constant(Value::Bool(word == "true")), rest),
                name => (Expression::Field(self.fields.add(name)?), rest),
            },
            [Token::Field(name), rest @ ..] => (Expression::Field(self.fields.add(name)?), rest),
            [Token::Text(text), rest @ ..] => {
                (Expression::Constant(Value::Text(text.clone().into())), rest)
            }
            _ => return Err(self.unexpected("a value")),
        };
        self.rest = rest;
        Ok(expression)
    }

    fn call(&mut self, name: &str) -> Result<Expression, Reason> {
        let arguments = self.list(")")?;
        let function = Function::find(name, arguments.len())?;
        self.looks_back |= matches!(function, Function::First | Function::Previous);
        Ok(Expression::Call(function, arguments))
    }

    fn list(&mut self, closing: &str) -> Result<Vec<Expression>, Reason> {
        let mut items = Vec::new();
        while !self.accept(closing) {
            if !items.is_empty() && !self.accept(",") {
                return Err(self.unexpected(&format!("a comma or {closing}")));
            }
            items.push(self.expression()?);
        }
        Ok(items)
    }
}
