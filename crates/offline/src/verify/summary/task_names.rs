//! Checks that the names and parameters of tasks tell how these tasks differ.

use crate::verify::description::{Batch, PlacedFile, TaskRow};
use objects::Cid;
use protocol::case_name;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// A parameter and its value, or the empty text and a part of the name of a task.
type Label = (String, String);

/// Counts the tasks that have each file. In one sweep a file goes to all tasks, or to all that name
/// it by the same label.
#[derive(Debug, Default)]
pub(super) struct FileCensus {
    tasks: usize,
    files: BTreeMap<(PlacedFile, Option<Label>), usize>,
    labels: BTreeMap<Label, usize>,
    stdins: BTreeSet<Stdin>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stdin {
    OwnFile,
    Other(Option<Cid>),
}

impl FileCensus {
    pub(super) fn add_batch(&mut self, batch: &Batch<'_>) {
        self.tasks += batch.task_count();
        for file in &batch.files {
            *self.files.entry((file.clone(), None)).or_default() += batch.task_count();
        }
    }

    pub(super) fn add_row(&mut self, row: &TaskRow) {
        let files: Vec<_> = row.files.iter().filter(|file| !file.is_state()).collect();
        let mut labels: BTreeSet<_> = row.parameters.iter().cloned().collect();
        for file in &files {
            let label = label_of(row, file);
            labels.extend(label.clone());
            *self.files.entry(((*file).clone(), label)).or_default() += 1;
        }
        for label in labels {
            *self.labels.entry(label).or_default() += 1;
        }
        self.stdins.insert(match files[..] {
            [file] if row.stdin == Some(file.cid) => Stdin::OwnFile,
            _ => Stdin::Other(row.stdin),
        });
    }

    /// The names of the files that break the rule.
    pub(super) fn uneven(&self) -> BTreeSet<String> {
        let mut uneven = BTreeSet::new();
        let counts: Vec<_> = self.files.iter().collect();
        for of_file in counts.chunk_by(|((one, _), _), ((next, _), _)| one == next) {
            let is_shared = of_file.iter().map(|(_, count)| *count).sum::<usize>() == self.tasks;
            for ((file, label), count) in of_file {
                let is_named = label.as_ref().is_some_and(|label| self.labels[label] == **count);
                if !is_shared && !is_named {
                    uneven.insert(file.path.as_ref().unwrap_or(&file.name).clone());
                }
            }
        }
        if self.stdins.len() > 1 {
            uneven.insert("standard input".into());
        }
        uneven
    }
}

/// The label of a task that names one of its files, or else the nearest directory above it.
fn label_of(row: &TaskRow, file: &PlacedFile) -> Option<Label> {
    let parameters = row.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let parts = [row.name.as_str()].into_iter().chain(row.name.split(','));
    let fitting = parameters
        .chain(parts.map(|part| ("", part)))
        .filter(|(_, value)| file.paths().any(|path| path == *value || is_below(path, value)));
    let (name, value) = fitting.min_by_key(|(_, value)| Reverse(value.len()))?;
    Some((name.into(), value.into()))
}

/// The name of a task and the one that would fit, unless Polity itself names such a task so.
pub(super) fn misnamed(row: &TaskRow) -> Option<(String, String)> {
    let files = row.files.iter().filter(|file| !file.is_state());
    let files: Vec<_> = files.map(|file| file.name.as_str()).collect();
    if is_named_after_sample(row, &files) {
        return None;
    }
    let directory = files.first().and_then(|file| Some(file.split_once('/')?.0));
    let directory =
        directory.filter(|directory| files.iter().all(|file| is_below(file, directory)));
    let files = files.join(",");
    let mut case = row.parameters.clone();
    case.retain(|(name, value)| {
        name != "each" || (*value != files && Some(value.as_str()) != directory)
    });
    let fits = |file: Option<&str>| {
        // The Python package replaces fewer characters.
        let pairs = case.iter().map(|(name, value)| format!("{name}={value}"));
        let parts: Vec<_> = file.map(String::from).into_iter().chain(pairs).collect();
        row.name == parts.join(",").replace('/', "_") || row.name == case_name(file, &case)
    };
    let file = (!files.is_empty()).then_some(files.as_str());
    // The API numbers tasks that have nothing of their own, and models number their groups.
    let number = match files.starts_with("items/") {
        true => row.name.strip_prefix("group-"),
        false => files.is_empty().then_some(row.name.as_str()),
    };
    let is_numbered = case.is_empty() && number.is_some_and(|text| text.parse::<u32>().is_ok());
    (!is_numbered && ![file, directory, None].into_iter().any(fits))
        .then(|| (row.name.clone(), case_name(file, &case)))
}

/// Whether a task is a row of a sample sheet, and has the name of that row's sample.
fn is_named_after_sample(row: &TaskRow, files: &[&str]) -> bool {
    // Other parameters follow the columns, and extend the name.
    let (name, params) = match row.parameters.split_first() {
        Some(((first, name), rest)) if first == "each" => (name, rest),
        _ => (&row.name, row.parameters.as_slice()),
    };
    let is_listed =
        |file: &&str| params.iter().any(|(_, path)| path == file || is_below(file, path));
    if files.is_empty() || name.contains('=') || !files.iter().all(is_listed) {
        return false;
    }
    let numbered = name.rsplit_once('~').filter(|(_, number)| number.parse::<u32>().is_ok());
    let sample = numbered.map_or(name.as_str(), |(sample, _)| sample);
    let is_sample = |(_, value): &(String, String)| {
        value.replace('/', "_") == sample || value.rsplit('/').next() == Some(sample)
    };
    let column = crate::layout::sample_column(params.iter().map(|(column, _)| column.as_str()));
    let is_extended_at =
        |at: usize| row.name == case_name(Some(name.as_str()), &params[at..].to_vec());
    column.map_or_else(|| params.iter().any(is_sample), |at| is_sample(&params[at]))
        && (row.name == *name || (0..params.len()).any(is_extended_at))
}

fn is_below(file: &str, directory: &str) -> bool {
    file.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn row(name: &str, files: &[&str], parameters: &str) -> TaskRow {
        let cid = Cid::of(Codec::Raw, b"x");
        let file =
            |name: &&str| PlacedFile { name: name.to_string(), path: None, cid, size_bytes: 1 };
        let pairs = parameters.split(' ').filter_map(|pair| pair.split_once('='));
        TaskRow {
            index: protocol::TaskIndex(0),
            name: name.into(),
            arguments: None,
            parameters: pairs.map(|(name, value)| (name.into(), value.into())).collect(),
            files: files.iter().map(file).collect(),
            stdin: None,
        }
    }

    #[test]
    fn the_name_of_a_task_mislabels_no_result() {
        for (name, file, params, fits) in [
            ("a b.csv", "a b.csv", "", true),
            ("dose=0", "a.csv", "dose=0", true),
            ("a.csv,x=1_2", "a.csv", "each=a.csv x=1/2", true),
            ("group-0002", "items/prompt-9", "", true),
            ("dose=10", "a.csv", "dose=0", false),
            ("treated.csv", "control.csv", "", false),
            ("2024", "2023", "", false),
            ("a.csv,x=1", "a.csv", "each=b.csv x=1", false),
        ] {
            assert_eq!(misnamed(&row(name, &[file], params)).is_none(), fits, "{name}");
        }
    }

    #[test]
    fn a_task_may_be_named_after_its_directory_or_its_sample() {
        for (name, params, fits) in [
            ("a", "", true),
            ("b", "", false),
            ("a,k=1", "each=a k=1", true),
            ("S~2", "r1=a/1 r2=a/2 sample=S", true),
            ("T", "dir=a pair=T sample=S", false),
            ("S", "r1=a/1 sample=S", false),
            ("S,k=1", "each=S dir=a mouse=S k=1", true),
            ("S,k=2", "each=S dir=a mouse=S k=1", false),
        ] {
            assert_eq!(misnamed(&row(name, &["a/1", "a/2"], params)).is_none(), fits, "{name}");
        }
    }
}
