//! Numbers: exact integers of up to 38 digits, and floating point for all others.

use crate::state::{Decoder, Encoder};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Number {
    Integer(i128),
    Float(f64),
}

impl Number {
    /// Accepts what tables have beyond JSON too, such as `+5`, `007` and `.5`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        // WebAssembly multiplies 64 bits much faster than 128.
        if let Ok(integer) = text.parse::<i64>() {
            return Some(Self::Integer(integer.into()));
        }
        let float = || text.parse().ok().filter(|float: &f64| float.is_finite()).map(Self::Float);
        text.parse().ok().map(Self::Integer).or_else(float)
    }

    pub(crate) fn float(self) -> f64 {
        match self {
            Self::Integer(integer) => match i64::try_from(integer) {
                Ok(small) => small as f64,
                Err(_) => integer as f64,
            },
            Self::Float(float) => float,
        }
    }

    /// Uses `exact` for two integers, unless it has no result.
    pub(crate) fn combine(
        self,
        other: Self,
        exact: impl FnOnce(i128, i128) -> Option<i128>,
        float: impl FnOnce(f64, f64) -> f64,
    ) -> Self {
        if let (Self::Integer(left), Self::Integer(right)) = (self, other)
            && let Some(result) = exact(left, right)
        {
            return Self::Integer(result);
        }
        Self::Float(float(self.float(), other.float()))
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        self.combine(other, i128::checked_add, |left, right| left + right)
    }

    pub(crate) fn compare(self, other: Self) -> Ordering {
        match (self, other) {
            (Self::Integer(left), Self::Integer(right)) => left.cmp(&right),
            _ => self.float().partial_cmp(&other.float()).unwrap_or(Ordering::Equal),
        }
    }

    /// JSON has no infinity, so a sum that overflowed is `null`.
    pub(crate) fn write(self, out: &mut String) {
        match self {
            Self::Integer(integer) => match i64::try_from(integer) {
                Ok(small) => out.push_str(itoa::Buffer::new().format(small)),
                Err(_) => out.push_str(itoa::Buffer::new().format(integer)),
            },
            Self::Float(float) if float.is_finite() => {
                out.push_str(ryu::Buffer::new().format_finite(float));
            }
            Self::Float(_) => out.push_str("null"),
        }
    }

    pub(crate) fn save(self, state: &mut Encoder) {
        match self {
            Self::Integer(integer) => match i64::try_from(integer) {
                Ok(small) => {
                    state.unsigned(0);
                    state.signed(small);
                }
                Err(_) => {
                    state.unsigned(1);
                    state.bytes(&integer.to_le_bytes());
                }
            },
            Self::Float(float) => {
                state.unsigned(2);
                state.unsigned(float.to_bits());
            }
        }
    }

    pub(crate) fn load(state: &mut Decoder) -> Option<Self> {
        match state.unsigned()? {
            0 => Some(Self::Integer(state.signed()?.into())),
            1 => Some(Self::Integer(i128::from_le_bytes(state.bytes()?.try_into().ok()?))),
            2 => Some(Self::Float(f64::from_bits(state.unsigned()?))),
            _ => None,
        }
    }
}
