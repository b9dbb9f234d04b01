//! Builds the parameter combinations of a sweep from `--param`, `--param-file` and `--array`.

use super::{param_file, range};
use crate::{failure::Failure, text};
use protocol::{Axis, Case, Step, case_at, combinations, is_param_name, limits};
use std::{collections::BTreeSet, path::Path};

/// The name of the parameter that `--array` sets.
pub const INDEX: &str = "index";
/// The name of the parameter with the file name, if `--each` is combined with parameters.
pub const EACH: &str = "each";

/// The product of the given axes. The last axis changes fastest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grid(Vec<Axis>);

impl Grid {
    /// Builds the grid from the values of `--param`, `--param-file` and `--array`.
    ///
    /// # Errors
    /// The invalid value, and how to write it.
    pub fn of(
        params: &[String],
        file: Option<&Path>,
        array: Option<&str>,
    ) -> Result<Self, Failure> {
        let mut axes = Vec::new();
        for text in params {
            axes.extend(parse_params(text).map_err(|reason| wrong("--param", text, &reason))?);
        }
        if let Some(path) = file {
            axes.push(param_file::read(path)?);
        }
        if let Some(text) = array {
            axes.push(parse_array(text).map_err(|reason| wrong("--array", text, &reason))?);
        }
        let mut names = BTreeSet::new();
        if let Some(name) =
            axes.iter().flat_map(|axis| &axis.names).find(|name| !names.insert(name.as_str()))
        {
            return Err(Failure::usage(format!("parameter {name} is given twice"))
                .next("give all its values in one place: --param x=1,2,10..20"));
        }
        Ok(Self(axes))
    }

    /// Whether there are no parameters. The grid then has a single case without values.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there is a parameter with this name.
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|axis| axis.names.iter().any(|known| known == name))
    }

    /// Checks that `times` × all combinations are not more tasks than one job may have.
    ///
    /// # Errors
    /// All factors, and the limit.
    pub fn check(&self, times: usize) -> Result<(), Failure> {
        let counts = || self.0.iter().map(Axis::count);
        let all = counts().fold(times as u64, u64::saturating_mul);
        if all <= u64::from(limits::TASKS) {
            return Ok(());
        }
        let factors = self.0.iter().zip(counts());
        let mut factors: Vec<_> = factors
            .map(|(axis, count)| {
                format!("{} of {}", text::format_number(count), axis.names.join("+"))
            })
            .collect();
        if times > 1 {
            factors.insert(0, text::format_number(times as u64));
        }
        let all = text::format_number(all);
        let most = text::format_number(limits::TASKS.into());
        let factors = factors.join(" × ");
        Err(Failure::usage(format!("{factors} = {all} tasks; one job can have at most {most}"))
            .next("split the sweep into several jobs"))
    }

    /// The number of combinations.
    pub fn count(&self) -> u64 {
        combinations(&self.0)
    }

    pub fn axes(&self) -> &[Axis] {
        &self.0
    }

    /// All combinations. Call [`Self::check`] first, which limits their number.
    pub fn cases(&self) -> Vec<Case> {
        (0..self.count()).map(|at| case_at(&self.0, at)).collect()
    }
}

fn wrong(option: &str, text: &str, reason: &str) -> Failure {
    Failure::usage(format!("{option} {text}: {reason}"))
}

/// Splits `x=1..10,y=a,b` into one text for each parameter. A part without a name is one more value
/// of the previous parameter.
pub fn split_params(text: &str) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    for part in text.split(',') {
        let named = part.split_once('=').is_some_and(|(name, _)| is_param_name(name.trim()));
        match parts.last_mut() {
            Some(last) if !named => *last = format!("{last},{part}"),
            _ => parts.push(part.into()),
        }
    }
    parts
}

/// Parses `x=1..10,y=a,b`.
fn parse_params(text: &str) -> Result<Vec<Axis>, String> {
    split_params(text).iter().map(|part| parse_axis(part)).collect()
}

fn parse_axis(part: &str) -> Result<Axis, String> {
    let Some((name, values)) = part.split_once('=') else {
        return Err("write NAME=VALUES, such as x=1..10 or y=a,b".into());
    };
    let name = name.trim();
    if !is_param_name(name) {
        return Err(format!(
            "{name:?} is not a name for a parameter: use letters, digits and _, and no digit first"
        ));
    }
    let step = |value: &str| {
        // Spaces around a value are removed, unless the value consists of spaces.
        let value = Some(value.trim()).filter(|trimmed| !trimmed.is_empty()).unwrap_or(value);
        match range::parse(value).transpose()? {
            Some(range) => Ok(Step::Range(range)),
            None => Ok(Step::Row(vec![value.into()])),
        }
    };
    let steps = values.split(',').map(step).collect::<Result<_, String>>()?;
    Ok(Axis { names: vec![name.into()], steps })
}

/// Parses `20`, which means `0..19`, or `A..B`.
fn parse_array(text: &str) -> Result<Axis, String> {
    let how =
        "write the number of tasks, such as 20, or the first and the last index, such as 1..20";
    let plain = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let range = match text.split_once("..") {
        Some((first, last)) if plain(first) && plain(last) => text.to_string(),
        None if plain(text) => match text.parse::<u64>() {
            Ok(count @ 1..) => format!("0..{}", count - 1),
            _ => return Err(how.into()),
        },
        _ => return Err(how.into()),
    };
    match range::parse(&range) {
        Some(Ok(range)) => Ok(Axis { names: vec![INDEX.into()], steps: vec![Step::Range(range)] }),
        _ => Err(how.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grid(params: &[&str]) -> Result<Grid, Failure> {
        let params: Vec<_> = params.iter().map(|text| text.to_string()).collect();
        Grid::of(&params, None, None)
    }

    fn shown(grid: &Grid) -> Vec<String> {
        let one = |case: Case| case.iter().map(|(name, value)| format!("{name}{value}")).collect();
        grid.cases().into_iter().map(one).collect()
    }

    #[test]
    fn the_last_parameter_changes_fastest() {
        let product = grid(&["x=1..3,y=a,b"]).unwrap();
        assert_eq!(shown(&product), ["x1ya", "x1yb", "x2ya", "x2yb", "x3ya", "x3yb"]);
        assert_eq!(product, grid(&["x=1..3", "y=a,b"]).unwrap());
        let values = grid(&["x=1,5..7,last,0..1:0.5"]).unwrap();
        assert_eq!(shown(&values), ["x1", "x5", "x6", "x7", "xlast", "x0", "x0.5", "x1"]);
        assert_eq!(shown(&grid(&["p=../a=b,,c"]).unwrap()), ["p../a=b", "p", "pc"]);
        assert!(Grid::default().is_empty() && Grid::default().cases() == [Case::new()]);
    }

    #[test]
    fn an_array_counts_from_zero_or_from_the_given_index() {
        let array = |text| Grid::of(&[], None, Some(text));
        assert_eq!(shown(&array("3").unwrap()), ["index0", "index1", "index2"]);
        assert_eq!(shown(&array("5..6").unwrap()), ["index5", "index6"]);
        for text in ["0", "", "x", "-1", "1..", "..2", "0.5..2", "1..9:2"] {
            assert!(array(text).unwrap_err().message.contains("the number of tasks"), "{text}");
        }
    }

    #[test]
    fn rows_of_a_file_are_combined_with_other_parameters() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("grid.csv");
        let read = |text: &str| {
            std::fs::write(&path, text).unwrap();
            Grid::of(&["z=1,2".into()], Some(&path), None)
        };
        let product = read("x, y\n1,a\n2,\"b,c\"\n").unwrap();
        assert_eq!(shown(&product), ["z1x1ya", "z1x2yb,c", "z2x1ya", "z2x2yb,c"]);
        for (text, expected) in [
            ("", "empty"),
            ("x,y\n", "no line with values"),
            ("x,y\n1\n", "line 2 has 1 value for 2 names"),
            ("x,2y\n1,2\n", "not a name"),
            ("x,z\n1,2\n", "given twice"),
            ("x\n\"1", "line 2"),
        ] {
            let failure = read(text).unwrap_err();
            assert!(failure.message.contains(expected), "{failure}");
        }
    }

    #[test]
    fn invalid_parameters_are_refused_with_advice() {
        for (text, expected) in [
            ("1..10", "NAME=VALUES"),
            ("2x=1", "not a name"),
            ("x=1..", "not a range"),
            ("x=1,x=2", "twice"),
        ] {
            let failure = grid(&[text]).unwrap_err();
            assert!(failure.message.contains(expected), "{failure}");
        }
    }

    #[test]
    fn too_many_combinations_are_refused_without_building_them() {
        let huge = grid(&["x=1..1000000000000,y=1..1000000000000"]).unwrap();
        assert!(huge.check(1).unwrap_err().message.contains("at most 1,000,000"));
        let failure = grid(&["x=1..1000,y=a,b"]).unwrap().check(501).unwrap_err();
        assert_eq!(
            failure.message,
            "501 × 1,000 of x × 2 of y = 1,002,000 tasks; one job can have at most 1,000,000"
        );
        assert_eq!(grid(&["x=1..1000,y=a,b"]).unwrap().check(500), Ok(()));
    }
}
