//! Reads the lists in `_names.py`: the interpreter's modules, and the usual names of secret files.

const LISTS: &str = include_str!("../../../python/polity/_names.py");

pub fn list(name: &str) -> std::str::SplitWhitespace<'static> {
    let start = format!("\n{name} = \"\"\"");
    let found = LISTS.split_once(start.as_str()).and_then(|(_, rest)| rest.split_once('"'));
    found.expect("the tests read every list").0.split_whitespace()
}
