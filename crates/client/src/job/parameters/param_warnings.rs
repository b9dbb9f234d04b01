//! Warnings about values of parameters that are valid, but probably do not mean what the program
//! will read.

use super::{
    grid::{self, EACH, INDEX},
    param_file, range,
};
use crate::{spelling, text, text_file};
use protocol::{Step, TaskTable};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of warnings about one table.
const WARNINGS: usize = 5;
/// The maximum number of characters of a value that a warning shows.
const SHOWN_CHARS: usize = 40;
/// The maximum number of tasks that are compared for equal seeds.
const COMPARED_TASKS: usize = 4_096;

/// Warnings about values of `--param`: ranges in the notation of other programs, and a comma at the
/// end.
pub fn of_options(params: &[String]) -> Vec<String> {
    let parts = params.iter().flat_map(|text| grid::split_params(text));
    parts.flat_map(|part| of_option(&part)).collect()
}

fn of_option(part: &str) -> Vec<String> {
    let Some((name, values)) = part.split_once('=') else { return Vec::new() };
    let name = name.trim();
    let values: Vec<_> = values.split(',').map(str::trim).collect();
    let ranges = values.iter().filter_map(|value| {
        let range = range::from_other_notation(value)?;
        Some(format!(
            "--param {name}={value} is a single value, the text {value}. If you mean a range, write \
             {name}={range}"
        ))
    });
    let mut warnings: Vec<_> = ranges.collect();
    if let [_, .., ""] = values.as_slice() {
        let part = text::truncate_middle(part, SHOWN_CHARS);
        warnings.push(format!(
            "--param {part} ends with a comma, so the last value of {name} is empty. If you do not \
             mean that, remove the comma"
        ));
    }
    warnings
}

/// Warnings about the values in a parameter table.
pub fn of_table(table: &TaskTable) -> Vec<String> {
    let columns = distinct_values(table);
    let warnings = columns.iter().filter_map(|(name, values)| {
        decimal_comma(name, values)
            .or_else(|| only_text(name, values))
            .or_else(|| invisible_character(name, values))
            .or_else(|| look_alikes(name, values))
    });
    warnings.take(WARNINGS).collect()
}

/// The warning about Linux tasks that differ only in their files, which do not count for the seed.
pub fn of_equal_seeds(table: &TaskTable) -> Option<String> {
    let mut seen = BTreeMap::new();
    let mut tasks = (0..table.len().min(COMPARED_TASKS)).filter_map(|at| table.row_of(at));
    let (first, second) = tasks.find_map(|task| {
        let first = seen.insert((table.args_of(&task), task.params.clone()), task.name.clone())?;
        Some((first, task.name.clone()))
    })?;
    Some(format!(
        "Tasks such as {} and {} have the same arguments, so they draw the same random numbers. To \
         give each its own, add: --arg '{{}}'",
        text::escape(&first),
        text::escape(&second)
    ))
}

/// The warning about parameters that reached no task of a Python script.
pub fn of_unread(table: &TaskTable, is_unread: impl Fn(&str) -> bool) -> Option<String> {
    let first = table.task(0)?;
    let unread = first.params.iter().map(|(name, _)| name.as_str()).filter(|name| is_unread(name));
    let args: Vec<_> = table.args.iter().map(String::as_str).collect();
    let names = not_in_arguments(unread, &args);
    let is_notebook = args.first().is_some_and(|script| script.ends_with(".ipynb"));
    unread_text(&names, |name| match is_notebook {
        true => format!("a variable {name} that a cell with the tag 'parameters' assigns"),
        false => format!("os.environ[\"{name}\"]"),
    })
}

/// Those of the user's parameters that no argument contains. `--array` and `--each` add their own,
/// which a program need not read.
pub(in crate::job) fn not_in_arguments<'a>(
    names: impl Iterator<Item = &'a str>,
    args: &[&str],
) -> Vec<&'a str> {
    // `{}` is the name of the task, which contains all parameters.
    let is_passed = |name: &str| {
        args.iter().any(|arg| arg.contains("{}") || arg.contains(&format!("{{{name}}}")))
    };
    names.filter(|name| ![EACH, INDEX].contains(name) && !is_passed(name)).collect()
}

/// Names unread parameters. `reading` says how a script reads one.
pub(in crate::job) fn unread_text(
    names: &[&str],
    reading: impl Fn(&str) -> String,
) -> Option<String> {
    let first = names.first()?;
    let (noun, they) = if names.len() == 1 { ("parameter", "it") } else { ("parameters", "they") };
    Some(format!(
        "No task reads the {noun} {}, so {they} can change only the random numbers. Use {}, or \
         pass an argument: --arg=--{first}={{{first}}}",
        names.join(", "),
        reading(first)
    ))
}

/// The values of each parameter, without ranges.
fn distinct_values(table: &TaskTable) -> BTreeMap<&str, BTreeSet<&str>> {
    let in_rows = table.rows().iter().flat_map(|task| &task.params);
    let in_rows = in_rows.map(|(name, value)| (name.as_str(), value.as_str()));
    let in_axes = table.axes().iter().flat_map(|axis| {
        let rows = axis.steps.iter().filter_map(|step| match step {
            Step::Row(values) => Some(values),
            Step::Range(_) => None,
        });
        rows.flat_map(|values| {
            axis.names.iter().map(String::as_str).zip(values.iter().map(String::as_str))
        })
    });
    let mut columns: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (name, value) in in_rows.chain(in_axes).filter(|(name, _)| *name != EACH) {
        columns.entry(name).or_default().insert(value);
    }
    columns
}

/// A value that may be a number with a decimal comma. Quotes around it do not prove that the comma
/// is intended, because spreadsheets add them.
fn decimal_comma(name: &str, values: &BTreeSet<&str>) -> Option<String> {
    let is_odd =
        |value: &&&str| value.matches(',').count() == 1 && param_file::has_odd_comma(value);
    let value = values.iter().find(is_odd)?;
    let point = value.replace(',', ".");
    let whole = value.replace(',', "");
    Some(format!(
        "the program gets {value:?} for {name}, with the comma. If this is a number, write it as \
         {point} or {whole}"
    ))
}

/// The only value that is not a number, such as a unit below the name, a remark, or a minus sign
/// from a word processor.
fn only_text(name: &str, values: &BTreeSet<&str>) -> Option<String> {
    let (numbers, texts): (Vec<&str>, Vec<&str>) =
        values.iter().partition(|value| value.parse::<f64>().is_ok());
    match texts.as_slice() {
        [""] if numbers.len() > 1 => Some(format!(
            "one value of {name} is empty, and all others are numbers. The program gets the empty \
             text"
        )),
        [only] if numbers.len() > 1 => Some(format!(
            "the program gets {:?} for {name}. This is not a number, unlike its other values",
            text::truncate(only, SHOWN_CHARS)
        )),
        _ => None,
    }
}

fn invisible_character(name: &str, values: &BTreeSet<&str>) -> Option<String> {
    let mut odd = values
        .iter()
        .filter_map(|value| Some((value, u32::from(text_file::invisible_character(value)?))));
    let (value, code) = odd.next()?;
    Some(format!(
        "the value {:?} of {name} has a no-break space or an invisible character in it (U+{code:04X})",
        text::truncate(value, SHOWN_CHARS)
    ))
}

/// Two values that differ only in how their accents are encoded.
fn look_alikes(name: &str, values: &BTreeSet<&str>) -> Option<String> {
    let mut seen = BTreeSet::new();
    let accented = values.iter().filter(|value| !value.is_ascii());
    let value = accented.into_iter().find(|value| !seen.insert(spelling::composed(value)))?;
    Some(format!(
        "two values of {name} look like {:?}, but their accents are encoded differently (Unicode \
         NFC and NFD), so the program sees different texts",
        text::truncate(value, SHOWN_CHARS)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{Axis, TaskSpec};

    fn task(params: Vec<(String, String)>) -> TaskSpec {
        TaskSpec { name: "1".into(), inputs: vec![], stdin: None, params }
    }

    /// The warnings about a column x with these values.
    fn warnings(values: &[&str]) -> Vec<String> {
        let steps = values.iter().map(|value| Step::Row(vec![value.to_string()])).collect();
        let axis = Axis { names: vec!["x".into()], steps };
        of_table(&TaskTable::grid(Vec::new(), vec![task(vec![])], vec![axis]))
    }

    #[test]
    fn a_decimal_comma_is_reported_and_a_list_is_not() {
        assert!(warnings(&["1,5"])[0].contains("\"1,5\" for x,"));
        assert_eq!(warnings(&["1,234.50"]).len(), 1);
        let row = task(vec![("x".into(), "1,5".into())]);
        assert_eq!(of_table(&TaskTable::of(Vec::new(), vec![row])).len(), 1);
        for value in ["1,2,3", "a,b", "1.5"] {
            assert_eq!(warnings(&[value]), [""; 0], "{value}");
        }
    }

    #[test]
    fn a_single_text_among_numbers_is_reported() {
        for odd in ["m/s", "about 0.5", "\u{2212}5", "n/a", "\u{ff11}\u{ff12}"] {
            let all = warnings(&["0.5", odd, "1e3"]);
            assert!(all[0].contains(&format!("{odd:?} for x")), "{all:?}");
        }
        assert!(warnings(&["", "1", "2"])[0].contains("one value of x is empty"));
        for fine in [&["1", "a"][..], &["1", "2", "a", "b"], &["NaN", "-inf", "1"], &["a", "b"]] {
            assert_eq!(warnings(fine), [""; 0], "{fine:?}");
        }
    }

    #[test]
    fn invisible_characters_are_reported_with_their_code() {
        assert!(warnings(&["first\u{a0}run", "b"])[0].contains("U+00A0"));
        assert!(warnings(&["\u{1b}[31mred", "b"])[0].contains("U+001B"));
        assert!(warnings(&["caf\u{e9}", "cafe\u{301}"])[0].contains("encoded differently"));
        assert_eq!(warnings(&["\u{1f469}\u{200d}\u{1f3a8}", "b"]), [""; 0], "a joined emoji");
    }

    #[test]
    fn other_notations_of_ranges_and_a_last_comma_are_reported() {
        let warnings = |text: &str| of_options(&[text.into()]);
        let [range] = &warnings("y=a,x=1-9")[..] else { panic!("{:?}", warnings("y=a,x=1-9")) };
        assert!(range.contains("x=1-9 is a single value"), "{range}");
        assert!(range.ends_with("x=1..9"), "{range}");
        let [comma] = &warnings("x=1,2,")[..] else { panic!("{:?}", warnings("x=1,2,")) };
        assert!(comma.contains("the last value of x is empty"), "{comma}");
        assert_eq!(warnings("x=1:9,2:8,").len(), 3);
        for text in ["x=1..9,y=a,b", "x=", "x=,a", "x=a,,b", "day=2026-01-02", "x=-5,-4"] {
            assert_eq!(warnings(text), [""; 0], "{text}");
        }
    }
}
