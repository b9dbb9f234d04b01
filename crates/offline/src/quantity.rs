//! Reads sizes, durations and counts as people type them: `64 MiB`, `1.5G`, `1h30m`, `90 min`.

use protocol::DAY_MS;
use std::time::Duration;

/// The maximum number of digits after the decimal point.
const SCALE: usize = 9;

/// The number `digits` / 10^`scale`.
#[derive(Clone, Copy)]
struct Number {
    digits: u64,
    scale: u32,
}

impl Number {
    /// Splits a text into the number at its start and the rest, without the spaces between them.
    fn split(text: &str) -> Option<(Self, &str)> {
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
        let (number, rest) = text.split_at(end);
        let (whole, part) = number.split_once('.').unwrap_or((number, ""));
        let digits = format!("{whole}{part}").parse().ok().filter(|_| part.len() <= SCALE)?;
        let scale = u32::try_from(part.len()).ok()?;
        Some((Self { digits, scale }, rest.trim_start()))
    }

    /// The product, rounded down. `None` for a part of the smallest unit: in some countries 5.000
    /// is five thousand.
    fn times(self, unit: u64) -> Option<u64> {
        if unit == 1 && self.scale > 0 {
            return None;
        }
        let product = u128::from(self.digits) * u128::from(unit) / 10_u128.pow(self.scale);
        u64::try_from(product).ok()
    }
}

/// Reads a duration: `90s`, `10m`, `1h30m`, `1.5 hours`, `500ms`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let ms = duration_ms(text.trim()).filter(|ms| *ms > 0).ok_or_else(|| {
        let lacks_unit = text.trim_end().ends_with(|c: char| c.is_ascii_digit());
        let why = if lacks_unit { ", because a unit is missing" } else { cause(text) };
        format!("'{text}' is not a duration{why}; write it as 500ms, 90s, 10m, 1h30m or 7d")
    })?;
    Ok(Duration::from_millis(ms))
}

fn duration_ms(mut rest: &str) -> Option<u64> {
    let mut all_ms: u64 = 0;
    loop {
        let (number, behind) = Number::split(rest)?;
        let end = behind.find(|c: char| !c.is_alphabetic()).unwrap_or(behind.len());
        let (unit, more) = behind.split_at(end);
        all_ms = all_ms.checked_add(number.times(unit_ms(unit)?)?)?;
        rest = more.trim_start();
        if rest.is_empty() {
            return Some(all_ms);
        }
    }
}

fn unit_ms(unit: &str) -> Option<u64> {
    // M alone could also stand for months.
    if unit == "M" {
        return None;
    }
    Some(match unit.to_ascii_lowercase().as_str() {
        "ms" | "millisecond" | "milliseconds" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => DAY_MS,
        "w" | "week" | "weeks" => 604_800_000,
        _ => return None,
    })
}

/// Reads a number of milliseconds: `20`, `20 ms` or `0.5s`.
pub fn parse_ms(text: &str) -> Result<u32, String> {
    let plain = text.trim();
    let number = plain.strip_suffix("ms").unwrap_or(plain).trim_end();
    let in_units = || u32::try_from(duration_ms(plain)?).ok();
    number
        .parse()
        .ok()
        .or_else(in_units)
        .ok_or_else(|| format!("'{text}' is not a number of milliseconds; write it as 20"))
}

/// Reads a size in steps of 1024: `1048576`, `64K`, `512 MiB`, `1.5G`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let bytes = || {
        let (number, unit) = Number::split(text.trim())?;
        number.times(unit_bytes(unit)?).filter(|bytes| *bytes > 0)
    };
    bytes().ok_or_else(|| {
        let why = cause(text);
        format!("'{text}' is not a size{why}; write it as 1048576, 64K, 512M or 1.5GiB")
    })
}

fn unit_bytes(unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_lowercase();
    if ["", "b", "byte", "bytes"].contains(&unit.as_str()) {
        return Some(1);
    }
    let prefix = unit.strip_suffix("ib").or(unit.strip_suffix('b')).unwrap_or(&unit);
    let steps = ["k", "m", "g", "t"].iter().position(|known| *known == prefix)?;
    Some(1024 << (10 * steps))
}

/// Reads a count in steps of 1000: `5000`, `5_000`, `200k`, `50M`, `1.5G`, `1T`, `2e9`.
pub fn parse_count(text: &str) -> Result<u64, String> {
    let plain = text.trim().replace('_', "");
    let count = || {
        let (number, unit) = Number::split(&plain)?;
        number.times(factor(unit)?).filter(|count| *count > 0)
    };
    count().ok_or_else(|| {
        let why = cause(text);
        format!("'{text}' is not a number{why}; write it as 5000, 200k, 50M or 1.5G")
    })
}

fn factor(unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_lowercase();
    let power = match unit.as_str() {
        "" => 0,
        "k" => 3,
        "m" => 6,
        "g" => 9,
        "t" => 12,
        // The notation of floating-point numbers: 2e9.
        _ => unit.strip_prefix('e')?.parse().ok()?,
    };
    10_u64.checked_pow(power)
}

/// Formats a size so that [`parse_size`] can read it: `512M`.
pub fn size_arg(bytes: u64) -> String {
    with_unit(bytes, 1024, &["", "K", "M", "G", "T"])
}

/// Formats a count so that [`parse_count`] can read it: `500G`.
pub fn count_arg(count: u64) -> String {
    with_unit(count, 1000, &["", "k", "M", "G", "T"])
}

/// The number in the largest unit in which it has no fraction.
fn with_unit(mut number: u64, step: u64, units: &[&str]) -> String {
    let mut unit = 0;
    while number > 0 && number.is_multiple_of(step) && unit + 1 < units.len() {
        number /= step;
        unit += 1;
    }
    format!("{number}{}", units[unit])
}

/// The most common reason why a text is not a number. Commas are decimal points in some countries,
/// and separate thousands in others.
fn cause(text: &str) -> &'static str {
    if text.contains(',') { ", because it has a comma" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::duration_arg;

    #[test]
    fn durations_are_read_as_people_type_them() {
        for (text, ms) in [
            ("500ms", 500),
            ("90s", 90_000),
            ("90 sec", 90_000),
            ("10m", 600_000),
            ("90 min", 5_400_000),
            ("90 Minutes", 5_400_000),
            ("1h30m", 5_400_000),
            ("1 h 30 min", 5_400_000),
            ("1.5h", 5_400_000),
            (" 2 hours ", 7_200_000),
            ("2\u{a0}h", 7_200_000),
            ("1d 12h", 129_600_000),
            ("1w", 604_800_000),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["500ms", "90s", "10m", "2h", "7d"] {
            assert_eq!(parse_duration(text).map(duration_arg).as_deref(), Ok(text));
        }
        for (text, ms) in [("20", 20), ("20ms", 20), ("20 ms", 20), ("0", 0), ("0.5s", 500)] {
            assert_eq!(parse_ms(text), Ok(ms), "{text}");
        }
    }

    #[test]
    fn sizes_and_counts_are_read_as_people_type_them() {
        for (text, bytes) in [
            ("7", 7),
            ("512 bytes", 512),
            ("64K", 64 << 10),
            ("64kB", 64 << 10),
            ("64MB", 64 << 20),
            ("64 MiB", 64 << 20),
            ("64m", 64 << 20),
            ("1.5G", 3 << 29),
            ("0.5 GiB", 1 << 29),
            ("2GiB", 2 << 30),
            ("1T", 1 << 40),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for (text, count) in [
            ("5_000", 5_000),
            ("200k", 200_000),
            ("1.5G", 1_500_000_000),
            ("50 M", 50_000_000),
            ("2e9", 2_000_000_000),
            ("2.5E3", 2_500),
            ("1T", 1_000_000_000_000),
        ] {
            assert_eq!(parse_count(text), Ok(count), "{text}");
        }
    }

    #[test]
    fn formatted_values_can_be_read_again() {
        assert_eq!(count_arg(500_000_000_000), "500G");
        assert_eq!(size_arg(512 << 20), "512M");
        for number in [0, 1, 1_000, 1_024, 1_500_000, 3 << 29, u64::MAX] {
            assert_eq!(parse_count(&count_arg(number)).unwrap_or(0), number);
            assert_eq!(parse_size(&size_arg(number)).unwrap_or(0), number);
        }
    }

    #[test]
    fn invalid_values_are_refused_with_an_example() {
        for text in
            ["", "s", "-1s", "0s", "10M", "1:30", "h", "1x", "1..5h", "99999999999999999999d"]
        {
            assert!(parse_duration(text).unwrap_err().contains("90s"), "{text}");
        }
        for text in [
            "",
            "0",
            "-1",
            "1X",
            "5ib",
            "1.5",
            "5.000",
            "99999999999999999999",
            "18446744073709551615G",
        ] {
            assert!(parse_size(text).unwrap_err().contains("512M"), "{text}");
            assert!(parse_count(text).unwrap_err().contains("50M"), "{text}");
        }
        assert!(parse_count("1e99").is_err() && parse_count("1e").is_err());
        assert!(parse_ms("x").unwrap_err().contains("milliseconds"));
    }

    #[test]
    fn frequent_causes_are_named() {
        for text in ["5", "1h30"] {
            assert!(parse_duration(text).unwrap_err().contains("a unit is missing"), "{text}");
        }
        for refused in [
            parse_size("1,5G").unwrap_err(),
            parse_count("5,000").unwrap_err(),
            parse_duration("1,5h").unwrap_err(),
        ] {
            assert!(refused.contains("it has a comma"), "{refused}");
        }
    }
}
