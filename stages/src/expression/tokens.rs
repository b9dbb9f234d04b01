//! Splits an expression or a rule into tokens.

use crate::Reason;
use std::fmt;

/// The longer ones first.
const SYMBOLS: [&str; 20] = [
    "==", "!=", "<=", ">=", "<", ">", "+", "-", "*", "/", "%", "(", ")", "[", "]", "{", "}", ",",
    ":", "=",
];

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    /// A keyword, or the name of a field or a function.
    Word(String),
    /// A name between backticks, or the number of a column after `$`.
    Field(String),
    Text(String),
    /// Begins with a digit: a number or a duration.
    Quantity(String),
    Symbol(&'static str),
}

impl Token {
    pub(crate) fn is(&self, expected: &str) -> bool {
        match self {
            Self::Word(word) => word == expected,
            Self::Symbol(symbol) => *symbol == expected,
            _ => false,
        }
    }
}

/// States identify a rule by this form of its tokens.
impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(text) | Self::Quantity(text) => f.write_str(text),
            Self::Field(name) => write!(f, "`{name}`"),
            Self::Text(text) => f.write_str(&crate::value::Value::Text(text.into()).json()),
            Self::Symbol(symbol) => f.write_str(symbol),
        }
    }
}

/// `#` begins a comment.
pub(crate) fn tokenize(text: &str) -> Result<Vec<Token>, Reason> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next().filter(|first| *first != '#') {
        let (token, length) = match first {
            '"' | '\'' => quoted(rest, first).map(|(text, length)| (Token::Text(text), length))?,
            '`' => quoted(rest, first).map(|(name, length)| (Token::Field(name), length))?,
            '$' => match rest[1..].bytes().take_while(u8::is_ascii_digit).count() {
                0 => return Err("the number of a column must follow $".into()),
                digits => (Token::Field(rest[1..=digits].into()), digits + 1),
            },
            '0'..='9' => {
                let mut length = word_length(rest);
                if rest[..length].ends_with(['e', 'E']) && rest[length..].starts_with(['+', '-']) {
                    length += 1 + word_length(&rest[length + 1..]);
                }
                (Token::Quantity(rest[..length].into()), length)
            }
            _ if first.is_alphabetic() || first == '_' => {
                let length = word_length(rest);
                (Token::Word(rest[..length].into()), length)
            }
            '&' | '|' => return Err("write and, or in place of &&, ||".into()),
            _ => {
                let symbol = SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol));
                let symbol = symbol.ok_or_else(|| format!("{first:?} has no meaning here"))?;
                (Token::Symbol(symbol), symbol.len())
            }
        };
        tokens.push(token);
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

fn word_length(text: &str) -> usize {
    text.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '.').unwrap_or(text.len())
}

/// The text between two quotation marks, and its length with them.
fn quoted(text: &str, quote: char) -> Result<(String, usize), Reason> {
    let mut inner = String::new();
    let mut characters = text.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        inner.push(match character {
            _ if character == quote => return Ok((inner, at + 1)),
            '\\' => match characters.next() {
                Some((_, 'n')) => '\n',
                Some((_, 't')) => '\t',
                Some((_, escaped @ ('\\' | '"' | '\'' | '`'))) => escaped,
                _ => return Err("write \\\\ for a backslash".into()),
            },
            _ => character,
        });
    }
    Err(format!("the closing {quote} is missing"))
}
