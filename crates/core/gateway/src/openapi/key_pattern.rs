//! The pattern that matches exactly the texts of public keys.
//!
//! Such a text is one number in base 58, so not every text of the right length is a key: only those
//! from the lowest key to the highest.

use identity::PublicKey;

const DIGITS: &str = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
const ANY_DIGIT: &str = "[1-9A-HJ-NP-Za-km-z]";

pub(super) fn exact() -> String {
    let [lowest, highest] = [0, u8::MAX].map(|byte| PublicKey([byte; 32]).to_string());
    format!("^{}$", between(&lowest, &highest))
}

/// The pattern for the numbers from `low` to `high`, which have the same length. An empty bound
/// leaves its side open.
fn between(low: &str, high: &str) -> String {
    let Some(further_digits) = low.len().max(high.len()).checked_sub(1) else {
        return String::new();
    };
    let (least, most) = (low.chars().next(), high.chars().next());
    if let Some(common) = least.filter(|_| least == most) {
        return format!("{common}{}", between(&low[1..], &high[1..]));
    }
    let is_inside = |digit: &char| {
        least.is_none_or(|least| least < *digit) && most.is_none_or(|most| *digit < most)
    };
    let inside: String = DIGITS.chars().filter(is_inside).collect();
    let cases = [
        (!inside.is_empty()).then(|| format!("[{inside}]{ANY_DIGIT}{{{further_digits}}}")),
        least.map(|digit| format!("{digit}{}", between(&low[1..], ""))),
        most.map(|digit| format!("{digit}{}", between("", &high[1..]))),
    ];
    format!("({})", cases.into_iter().flatten().collect::<Vec<_>>().join("|"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_a_case_for_its_inside_and_for_each_bound() {
        let pattern = between("k2y", "k52").replace(ANY_DIGIT, ".");
        assert_eq!(pattern, "k([34].{1}|2([z].{0}|y)|5([1].{0}|2))");
    }
}
