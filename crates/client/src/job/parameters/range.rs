//! Parses ranges of numbers: `1..10`, `0..100:5`, `0.1..0.5:0.1`. Decimals are exact: a task gets
//! the written value, not the nearest binary fraction.

use protocol::Range;

/// The maximum number of digits of a number, before and after its point together.
const DIGITS: usize = 18;

const HOW: &str = "write a range as 1..10 (from 1 to 10), 0..100:5 (in steps of 5) or 0.1..0.5:0.1";

/// The number `units` × 10^-`scale`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Decimal {
    units: i128,
    scale: u32,
}

impl Decimal {
    fn parse(text: &str) -> Option<Self> {
        let (minus, digits) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };
        let (whole, part) = digits.split_once('.').unwrap_or((digits, ""));
        let plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let lacks_digits = whole.is_empty() || digits.ends_with('.');
        if lacks_digits || !plain(whole) || !plain(part) {
            return None;
        }
        if whole.len() + part.len() > DIGITS {
            return None;
        }
        let units: i128 = format!("{whole}{part}").parse().ok()?;
        let scale = u32::try_from(part.len()).ok()?;
        Some(Self { units: if minus { -units } else { units }, scale })
    }

    /// The number in units of 10^-`scale`. `scale` must not be less than the number's own.
    fn in_scale(self, scale: u32) -> i128 {
        self.units * 10_i128.pow(scale - self.scale)
    }
}

/// Parses a range. The last value is included if the steps meet it. `None` if the text is a plain
/// value.
///
/// # Errors
/// A text that looks like a range and is invalid.
pub(super) fn parse(text: &str) -> Option<Result<Range, String>> {
    let (first, rest) = text.split_once("..")?;
    let (last, step) = match rest.split_once(':') {
        Some((last, step)) => (last, Some(step)),
        None => (rest, None),
    };
    let first = first.trim();
    let last = last.trim();
    if !is_like_number(first) && !is_like_number(last) {
        return None;
    }
    Some(build(first, last, step.map(str::trim)).ok_or_else(|| {
        format!("'{text}' is not a range; {HOW}; other texts can be in a file for --param-file")
    }))
}

/// Whether a text begins like a number. Other texts may have two dots between them, too, such as
/// two commits: those are long, have letters, and only hexadecimal digits.
fn is_like_number(text: &str) -> bool {
    let is_commit = text.len() >= 6
        && text.chars().all(|c| c.is_ascii_hexdigit())
        && text.contains(|c: char| c.is_ascii_alphabetic());
    !is_commit && text.trim_start_matches(['-', '+', '.']).starts_with(|c: char| c.is_ascii_digit())
}

/// The correct spelling of a text that other programs read as a range: `1-9`, `1:9`, `0:5:100`.
/// `None` for other texts, also for months such as `2026-01`.
pub(super) fn from_other_notation(text: &str) -> Option<String> {
    let parts: Vec<_> = text.split(['-', '\u{2013}', ':']).map(str::trim).collect();
    let values: Vec<_> =
        parts.iter().map(|part| Decimal::parse(part)).collect::<Option<Vec<_>>>()?;
    let scale = values.iter().map(|value| value.scale).max()?;
    let values: Vec<_> = values.into_iter().map(|value| value.in_scale(scale)).collect();
    let colons = text.matches(':').count();
    match (values.as_slice(), parts.as_slice()) {
        ([first, last], [from, to]) if first < last => Some(format!("{from}..{to}")),
        // The step comes second in some languages, and last in others.
        ([first, step, last], [from, by, to]) if colons == 2 && first < last && step < last => {
            Some(format!("{from}..{to}:{by}"))
        }
        ([first, last, _], [from, to, by]) if colons == 2 && first < last => {
            Some(format!("{from}..{to}:{by}"))
        }
        _ => None,
    }
}

fn build(first: &str, last: &str, step: Option<&str>) -> Option<Range> {
    let width = [first, last].into_iter().map(padded_width).max().unwrap_or(0);
    let first = Decimal::parse(first)?;
    let last = Decimal::parse(last)?;
    let step = match step {
        Some(step) => Decimal::parse(step).filter(|step| step.units > 0)?,
        None => Decimal { units: 1, scale: 0 },
    };
    let scale = first.scale.max(last.scale).max(step.scale);
    let first = first.in_scale(scale);
    let last = last.in_scale(scale);
    let step = step.in_scale(scale);
    let count = u64::try_from((last - first).abs() / step + 1).ok()?;
    let step = if last < first { -step } else { step };
    let width = if scale == 0 { u32::try_from(width).ok()? } else { 0 };
    let first = i64::try_from(first).ok()?;
    let step = i64::try_from(step).ok()?;
    Some(Range { first, step, count, scale, width })
}

/// The width of a whole number with leading zeros, otherwise 0.
fn padded_width(text: &str) -> usize {
    let digits = text.trim_start_matches(['-', '+']);
    if digits.len() > 1 && digits.starts_with('0') { text.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> Vec<String> {
        let range = parse(text).expect("a range").expect("a right one");
        (0..range.count).map(|at| range.value(at)).collect()
    }

    #[test]
    fn the_last_value_is_included_if_the_steps_meet_it() {
        assert_eq!(values("1..4"), ["1", "2", "3", "4"]);
        assert_eq!(values("-1..1"), ["-1", "0", "1"]);
        assert_eq!(values("0..10:4"), ["0", "4", "8"]);
        assert_eq!(values("7..7"), ["7"]);
        assert_eq!(values("1 .. 5 : 2"), ["1", "3", "5"]);
        assert_eq!(values("3..1"), ["3", "2", "1"]);
        assert_eq!(values("1..0:0.5"), ["1", "0.5", "0"]);
    }

    #[test]
    fn decimals_are_exact_without_trailing_zeros() {
        assert_eq!(values("0.1..0.5:0.1"), ["0.1", "0.2", "0.3", "0.4", "0.5"]);
        assert_eq!(values("0..1:0.25"), ["0", "0.25", "0.5", "0.75", "1"]);
        assert_eq!(values("0.50..1.50"), ["0.5", "1.5"]);
        assert_eq!(values("-0.1..0.1:0.1"), ["-0.1", "0", "0.1"]);
        assert_eq!(values("0..1:0.1").len(), 11, "no tenth is lost to rounding");
    }

    #[test]
    fn leading_zeros_are_kept() {
        assert_eq!(values("08..11"), ["08", "09", "10", "11"]);
        assert_eq!(values("1..010:9"), ["001", "010"]);
    }

    #[test]
    fn plain_values_are_not_ranges_and_invalid_ranges_are_refused() {
        for text in ["a", "1.5", "../data", "v1..v2", "a/../b", "1a2b3c..4d5e6f", ""] {
            assert_eq!(parse(text), None, "{text}");
        }
        let digits = "1234567890123456789..1234567890123456790";
        for text in [
            "1..",
            "1..=9",
            "1..x",
            "x..9",
            "1..9:0",
            "1..9:-1",
            "1..9:",
            "1e3..2e3",
            "10%..50%",
            "1k..5k",
            "2026-01-01..2026-01-31",
            digits,
        ] {
            let refused = parse(text).expect("it looks like one").unwrap_err();
            assert!(refused.contains("1..10"), "{refused}");
        }
    }

    #[test]
    fn ranges_in_other_notations_are_recognised() {
        for (text, expected) in [
            ("1-9", Some("1..9")),
            ("1 \u{2013} 9", Some("1..9")),
            ("1:9", Some("1..9")),
            ("0.1-0.5", Some("0.1..0.5")),
            ("0:5:100", Some("0..100:5")),
            ("0:100:5", Some("0..100:5")),
            ("2026-01", None),
            ("2026-01-02", None),
            ("a-b", None),
            ("-9", None),
            ("9", None),
            ("", None),
        ] {
            assert_eq!(from_other_notation(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn huge_ranges_are_counted_without_building_them() {
        let range = parse("0..999999999999999999").unwrap().unwrap();
        assert_eq!(range.count, 1_000_000_000_000_000_000);
        let fine = parse("0..99999999999999999:0.00000000000000001").unwrap();
        assert!(fine.is_err(), "more than can be counted");
    }
}
