//! Reads dates, and writes ranges of them. A date is a number of days, with 31 in every month.

const MONTH: u32 = 31;
const YEAR: u32 = 12 * MONTH;
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Reads `2024-01-31`, `31.01.2024`, `31 Jan 2024`, and `31/01/2024` or `1/31/2024` as
/// `month_first` says. It ignores a time after the date.
pub(crate) fn parse(text: &str, month_first: bool) -> Option<f64> {
    let date = match text.split_once(':') {
        Some((before, _)) => before.rsplit_once(['T', ' '])?.0,
        None => text,
    };
    let mut parts = date.splitn(3, ['-', '/', '.', ' ']);
    let (first, second, third) = (parts.next()?, parts.next()?, parts.next()?);
    let named = (1..).zip(MONTHS).find(|(_, name)| second.eq_ignore_ascii_case(name));
    let (year, month, day) = match (first.len(), third.len()) {
        (4, _) => (first, second, third),
        (_, 4) if month_first && named.is_none() && !date.contains('.') => (third, first, second),
        (_, 4) => (third, second, first),
        _ => return None,
    };
    let month = named.map(|(number, _)| number).or_else(|| month.parse::<u32>().ok())?;
    let (year, day) = (year.parse::<u32>().ok()?, day.parse::<u32>().ok()?);
    ((1..=12).contains(&month) && (1..=MONTH).contains(&day))
        .then(|| (year * YEAR + (month - 1) * MONTH + day - 1).into())
}

/// The range in whole years or months if it spans at least two, and its length.
pub(crate) fn range(low: f64, high: f64) -> (String, f64) {
    let (low, high) = (low as u32, high as u32);
    let unit = [YEAR, MONTH].into_iter().find(|unit| high - low >= 2 * unit).unwrap_or(1);
    let text = |date: u32| match (date / YEAR, date % YEAR / MONTH + 1, date % MONTH + 1) {
        (year, ..) if unit == YEAR => format!("{year:04}"),
        (year, month, _) if unit == MONTH => format!("{year:04}-{month:02}"),
        (year, month, day) => format!("{year:04}-{month:02}-{day:02}"),
    };
    let label = if low == high { text(low) } else { format!("[{}, {}]", text(low), text(high)) };
    (label, ((high / unit - low / unit + 1) * unit - 1).into())
}
