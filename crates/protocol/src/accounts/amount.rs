//! Money: integers that count millionths of the unit that two owners agree on.
//!
//! Both types are decimal text in JSON and on the wire, so no reader rounds them.

use crate::{Error, encoding::as_text, printable};
use serde::{Deserialize, Serialize};
use std::{fmt, ops, str::FromStr};

const DECIMALS: usize = 6;
const UNIT: u64 = 1_000_000;
/// The fuel that a price is quoted for.
const PRICED_FUEL: u64 = 1_000_000_000;

/// A price, a limit or a payment, such as "20" or "0.05".
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(try_from = "String", into = "String")]
pub struct Amount(u64);

/// A total or a balance in millionths. It takes 10²⁰ of the largest amounts to overflow it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Sum(pub i128);

impl Amount {
    pub const ZERO: Self = Self(0);
    /// Just under 10¹² units. All arithmetic on amounts stops here; add them up in a [`Sum`].
    pub const MAX: Self = Self(999_999_999_999_999_999);

    pub fn from_millionths(millionths: u64) -> Self {
        Self(millionths).min(Self::MAX)
    }

    pub fn from_units(units: u64) -> Self {
        Self::from_millionths(units.saturating_mul(UNIT))
    }

    pub fn millionths(self) -> u64 {
        self.0
    }

    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }

    /// The cost of one replica, if this is the price of a billion units of fuel.
    pub fn for_fuel(self, fuel: u64) -> Self {
        self.times(fuel, PRICED_FUEL)
    }

    /// The cost of `count` things, if this is the price of `per` of them. Rounds up.
    ///
    /// # Panics
    /// If `per` is zero.
    pub fn times(self, count: u64, per: u64) -> Self {
        let cost = (u128::from(self.0) * u128::from(count)).div_ceil(u128::from(per));
        Self::from_millionths(u64::try_from(cost).unwrap_or(u64::MAX))
    }

    pub fn saturating_add(self, other: Self) -> Self {
        Self::from_millionths(self.0 + other.0)
    }

    pub fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }
}

impl Sum {
    pub const ZERO: Self = Self(0);
}

/// The millionths in a decimal number with at most `max_digits` digits before the point.
fn parse(text: &str, max_digits: usize) -> Result<i128, Error> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let flaw = if text.starts_with('-') {
        "is negative".into()
    } else if !is_digits(whole) || !is_digits(fraction) {
        "is not a plain number; write it like 1200 or 0.05, without commas or a currency".into()
    } else if fraction.len() > DECIMALS {
        format!("has more than {DECIMALS} decimal places; round it")
    } else if whole.len() > max_digits {
        format!("has more than {max_digits} digits before the point; use a larger unit")
    } else {
        let digits = format!("{whole}{fraction:0<DECIMALS$}");
        return Ok(digits.bytes().fold(0, |number, digit| number * 10 + i128::from(digit - b'0')));
    };
    Err(Error::invalid("amount", format!("'{}' {flaw}", printable(text, 40))))
}

impl FromStr for Amount {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        Ok(Self(u64::try_from(parse(text, 12)?).expect("18 digits fit")))
    }
}

impl FromStr for Sum {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
        Ok(Self(sign * parse(digits, 30)?))
    }
}

impl fmt::Display for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (size, unit) = (self.0.unsigned_abs(), u128::from(UNIT));
        let sign = if self.0 < 0 { "-" } else { "" };
        let text = format!("{sign}{}.{:0DECIMALS$}", size / unit, size % unit);
        f.pad(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Sum::from(*self).fmt(f)
    }
}

impl From<Amount> for Sum {
    fn from(amount: Amount) -> Self {
        Self(amount.0.into())
    }
}

impl<T: Into<Self>> ops::Add<T> for Sum {
    type Output = Self;
    fn add(self, other: T) -> Self {
        Self(self.0 + other.into().0)
    }
}

impl<T: Into<Self>> ops::Sub<T> for Sum {
    type Output = Self;
    fn sub(self, other: T) -> Self {
        Self(self.0 - other.into().0)
    }
}

impl<T: Into<Self>> ops::AddAssign<T> for Sum {
    fn add_assign(&mut self, other: T) {
        *self = *self + other;
    }
}

impl ops::Neg for Sum {
    type Output = Self;
    fn neg(self) -> Self {
        Self(-self.0)
    }
}

impl<T: Into<Self>> std::iter::Sum<T> for Sum {
    fn sum<I: Iterator<Item = T>>(items: I) -> Self {
        items.fold(Self::ZERO, |sum, item| sum + item)
    }
}

macro_rules! decimal_text {
    ($name:ident, $pattern:literal) => {
        as_text!($name);

        #[cfg(feature = "schema")]
        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "pattern": $pattern })
            }
        }
    };
}

decimal_text!(Amount, r"^[0-9]{1,12}(\.[0-9]{1,6})?$");
decimal_text!(Sum, r"^-?[0-9]{1,30}(\.[0-9]{1,6})?$");
