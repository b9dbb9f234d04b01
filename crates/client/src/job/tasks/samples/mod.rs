//! Reads a sample sheet: each row is a task, which gets the files that the row names. What a task
//! sees depends on no other row, so a new sample leaves the results of the others valid.

mod fastq;
mod table;

use super::{
    earlier_results::{EarlierResults, Selection},
    files,
    inputs::{self, Inputs, TaskDraft},
    path_list::ambiguous_path,
    places::{READ_ONLY, first_name, plain},
};
use crate::{
    failure::Failure,
    job::{content::Content, layout, parameters::param_file::ParamTable},
    text,
};
use std::{
    collections::{BTreeMap, HashMap},
    path::{Path, PathBuf},
};

const PATHS_ADVICE: &str =
    "give local paths: absolute, or relative to the sheet or the working directory";

struct Sheet<'a> {
    /// Where relative paths may start.
    bases: [&'a Path; 2],
    columns: &'a [String],
    /// For each column, whether it names files.
    has_files: Vec<bool>,
    inputs: Inputs,
    /// Indexes into the contents of `inputs`. Many rows may name the same large file.
    indexes: HashMap<PathBuf, usize>,
    rows_by_sample: HashMap<String, usize>,
}

/// Creates one task for each row. `dir` is the working directory.
///
/// # Errors
/// What is wrong with the sheet or missing on the disk, with its line.
pub fn read(path: &Path, dir: &Path, earlier: &mut EarlierResults) -> Result<Inputs, Failure> {
    let shown = text::path(path);
    let bases = [path.parent().unwrap_or(dir), dir];
    let mut notes = Vec::new();
    let ParamTable { names, rows } = table::read(path, bases, &mut notes)?;
    let mut sheet = Sheet {
        bases,
        columns: &names,
        has_files: Vec::new(),
        inputs: Inputs { each: true, notes, ..Inputs::default() },
        indexes: HashMap::new(),
        rows_by_sample: HashMap::new(),
    };
    for (column, name) in names.iter().enumerate() {
        let mut values = rows.iter().map(|(_, row)| &row[column]);
        let has_files = values.clone().any(|value| sheet.names_file(value));
        let is_path = |value: &str| looks_like_file(value) || looks_like_directory(value);
        if let Some(value) = values.find(|value| !has_files && is_path(value)) {
            let value = text::escape(value);
            sheet.inputs.notes.push(format!(
                "{shown}: there is no file {value}, so tasks get the column {name} only as text"
            ));
        }
        sheet.has_files.push(has_files);
    }
    let with_files = names.iter().zip(&sheet.has_files).filter(|(_, has_files)| **has_files);
    let with_files: Vec<_> = with_files.map(|(name, _)| name.as_str()).collect();
    if with_files.is_empty() {
        let is_directory = |value: &&String| {
            Path::new(value).file_name().is_some() && bases.iter().any(|it| it.join(value).is_dir())
        };
        if let Some(value) = rows.iter().flat_map(|(_, row)| row).find(is_directory) {
            let value = text::escape(value);
            return Err(Failure::usage(format!("{shown}: no column names a file"))
                .next(format!("write directories with a slash, such as {value}/")));
        }
        return Err(Failure::usage(format!("{shown}: no column names a file that exists"))
            .next(format!("{PATHS_ADVICE}; for a table without files, use --param-file")));
    }
    sheet.inputs.notes.push(format!("Each task gets its files from: {}", with_files.join(", ")));
    let name_column = layout::sample_column(names.iter().map(String::as_str)).unwrap_or(0);
    for (line, row) in &rows {
        sheet.add_task(row, name_column, earlier).map_err(|failure| Failure {
            message: format!("{shown}: line {line}: {}", failure.message),
            ..failure
        })?;
    }
    Ok(sheet.inputs)
}

impl Sheet<'_> {
    /// A directory counts only with a slash, because samples often have the names of directories.
    fn names_file(&self, value: &str) -> bool {
        let written = with_slashes(value);
        let may_be_directory = written.contains('/') && Path::new(&written).file_name().is_some();
        let mut paths = self.bases.iter().map(|base| base.join(&written));
        paths.any(|path| path.is_file() || (may_be_directory && path.is_dir()))
    }

    fn add_task(
        &mut self,
        row: &[String],
        name_column: usize,
        earlier: &mut EarlierResults,
    ) -> Result<(), Failure> {
        // Both are sorted, so that the order of the columns changes no result.
        let mut params = BTreeMap::new();
        let mut own = BTreeMap::new();
        for ((column, value), has_files) in self.columns.iter().zip(row).zip(&self.has_files) {
            if !has_files || value.is_empty() {
                params.insert(column.clone(), value.clone());
                continue;
            }
            let written = PathBuf::from(with_slashes(value));
            let name = name_in_task(column, &written)?;
            let path = self.locate(&written)?;
            let found = match path.is_dir() {
                true => inputs::files_below(&name, &path, earlier)?,
                false => {
                    if !self.indexes.contains_key(&path) {
                        earlier.select(&Selection::Named, vec![path.clone()])?;
                    }
                    vec![(name.clone(), path)]
                }
            };
            for (name, path) in found {
                if own.insert(name.clone(), path.clone()).is_some_and(|other| other != path) {
                    return Err(Failure::usage(format!("two files would be {name} in the task"))
                        .next("rename one of them"));
                }
            }
            params.insert(column.clone(), name);
        }
        if own.is_empty() {
            return Err(Failure::usage("this row names no file").next("fill it in, or remove it"));
        }
        let name = self.task_name(row, name_column)?;
        let inputs = own.into_iter().map(|(name, path)| (name, self.index_of(path))).collect();
        self.inputs.tasks.push(TaskDraft {
            name,
            inputs,
            stdin: None,
            params: params.into_iter().collect(),
        });
        Ok(())
    }

    fn locate(&self, written: &Path) -> Result<PathBuf, Failure> {
        let [beside, here] = self.bases.map(|base| base.join(written));
        match (beside.canonicalize(), here.canonicalize()) {
            (Ok(one), Ok(other)) if one != other => Err(ambiguous_path(&one, &other)
                .next("run the command in the sheet's directory, or give absolute paths")),
            (Ok(_), _) => Ok(beside),
            (_, Ok(_)) => Ok(here),
            (Err(error), _) => {
                let mut failure = Failure::file(&beside, &error);
                failure
                    .next
                    .get_or_insert_with(|| format!("{PATHS_ADVICE}; or leave the cell empty"));
                Err(failure)
            }
        }
    }

    /// A sample with several rows, such as one for each lane, becomes `S1`, `S1~2` and so on.
    fn task_name(&mut self, row: &[String], column: usize) -> Result<String, Failure> {
        let value = with_slashes(&row[column]);
        let file_name = Path::new(&value).file_name().filter(|_| self.has_files[column]);
        let sample = file_name.and_then(|name| name.to_str()).unwrap_or(&value).replace('/', "_");
        if sample.is_empty() {
            return Err(Failure::usage(format!("{} is empty", self.columns[column]))
                .next("fill it in: this column names the results"));
        }
        if sample.chars().any(char::is_control) {
            return Err(Failure::usage(format!("the name {sample:?} has a control character"))
                .next("remove tabs and line breaks from this cell"));
        }
        files::check_name(&sample, Path::new(&sample))?;
        let rows = self.rows_by_sample.entry(sample.clone()).or_default();
        *rows += 1;
        Ok(if *rows == 1 { sample } else { format!("{sample}~{rows}") })
    }

    fn index_of(&mut self, path: PathBuf) -> usize {
        let contents = &mut self.inputs.contents;
        *self.indexes.entry(path).or_insert_with_key(|path| {
            contents.push(Content::File(path.clone()));
            contents.len() - 1
        })
    }
}

/// Sheets from Windows have backslashes.
fn with_slashes(value: &str) -> String {
    value.replace('\\', "/")
}

/// The path as it is written, or `COLUMN/NAME` if a task cannot have that path.
fn name_in_task(column: &str, written: &Path) -> Result<String, Failure> {
    let Some(name) = written.file_name().and_then(|name| name.to_str()) else {
        return Err(Failure::usage(format!("{column}: {} names no file", text::path(written)))
            .next("leave the cell empty if the sample has none"));
    };
    let kept = plain(written.into()).filter(|path| !READ_ONLY.contains(&first_name(path)));
    let prefix = if READ_ONLY.contains(&column) { "_" } else { "" };
    Ok(kept.unwrap_or_else(|| format!("{prefix}{column}/{name}")))
}

fn looks_like_file(value: &str) -> bool {
    value.rsplit_once('.').is_some_and(|(_, ending)| {
        (2..=7).contains(&ending.len()) && ending.starts_with(|c: char| c.is_ascii_lowercase())
    })
}

/// Dates, `N/A` and units such as `mg/dl` do not count.
fn looks_like_directory(value: &str) -> bool {
    let written = with_slashes(value);
    let letters = written.chars().filter(|c| c.is_alphabetic()).count();
    written.ends_with('/') || (written.contains('/') && letters > 4)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::files::tests::dir_with;

    /// The sheet lies in `run`, below the working directory.
    fn read_sheet(text: &str) -> Result<Inputs, Failure> {
        let dir = dir_with(&["run/fq/a1", "run/fq/a2", "run/A/x", "ref.fa", "both", "run/both"]);
        let path = dir.path().join("run/sheet.csv");
        std::fs::write(&path, text).unwrap();
        read(&path, dir.path(), &mut EarlierResults::default())
    }

    fn tasks(text: &str) -> Vec<String> {
        let line = |task: &TaskDraft| {
            let files: Vec<_> = task.inputs.iter().map(|(name, _)| name.as_str()).collect();
            let values: Vec<_> = task.params.iter().map(|(_, value)| value.as_str()).collect();
            format!("{}: {} | {}", task.name, files.join(" "), values.join(","))
        };
        read_sheet(text).unwrap().tasks.iter().map(line).collect()
    }

    #[test]
    fn each_row_gets_only_its_own_files() {
        for text in [
            "sample,r1,r2\nA,fq/a1,fq/a2\nA,ref.fa,\n",
            "\u{feff}r2;r1;sample\r\nfq\\a2; ./fq/a1 ;A\r\n;ref.fa;A\r\n;;\r\n",
        ] {
            assert_eq!(tasks(text), ["A: fq/a1 fq/a2 | fq/a1,fq/a2,A", "A~2: ref.fa | ref.fa,,A"]);
        }
        assert_eq!(tasks("dir,ref\nA/,fq/../../ref.fa\n"), ["A: A/x ref/ref.fa | A,ref/ref.fa"]);
    }

    #[test]
    fn titles_are_skipped_and_headers_become_names_of_parameters() {
        for above in
            ["", "Run 7\n\n", "# by A; B, C\nRun 7,,\n", "sep=,\r[Header]\ra,\"\r[Data],,\r"]
        {
            let inputs =
                read_sheet(&format!("{above}1st read,Sample ID,Dose (mg/l)\nfq/a1,A,2\n")).unwrap();
            let names: Vec<_> = inputs.parameters().collect();
            assert_eq!(names, ["Dose_mg_l", "Sample_ID", "_1st_read"], "{above}");
            assert_eq!(inputs.tasks[0].name, "A");
        }
    }

    #[test]
    fn mistakes_are_named_with_their_line() {
        for (text, expected) in [
            ("id,r1\nA,fq/a1\n\nB,fq/b1\n", "line 4: "),
            ("id,r1\nA,fq/a1\nB,\n", "line 3: this row names no file"),
            ("id,r1\nA,fq/a1\nB,.\n", "line 3: r1: . names no file"),
            ("id,r1\n,fq/a1\n", "line 2: id is empty"),
            ("id,r1\nA,both\n", "line 2: the path can mean two different files"),
            ("A,fq/a1\nB,fq/a2\n", "line 1 names the file fq/a1"),
            ("id,r 1,r_1\nA,fq/a1,\n", "two columns in line 1 have the name r_1"),
            ("[Header]\nDate,1\n", "no section [Data] or [BCLConvert_Data]"),
            ("[Header]\n[Data]\nSample_ID\nA\n", "line 4: there is no file like A_S1_"),
            ("[Data]\nLane,Probe\n1,A\n", "no column Sample_ID"),
            ("id,r1\nA,gone\n", "no column names a file"),
        ] {
            let failure = read_sheet(text).unwrap_err();
            assert!(failure.message.contains(expected) && failure.next.is_some(), "{failure}");
        }
        let advice = read_sheet("id,folder\n1,A\n").unwrap_err().next.unwrap();
        assert!(advice.ends_with("such as A/"), "{advice}");
        let notes = read_sheet("id,r1,r2\nA,fq/a1,gone.fq\n").unwrap().notes;
        assert!(notes[0].contains("no file gone.fq"), "{notes:?}");
        for (value, is_path) in [("B/", true), ("raeds/A", true), ("N/A", false), ("1/2/26", false)]
        {
            let notes = read_sheet(&format!("id,r1,more\nA,fq/a1,{value}\n")).unwrap().notes;
            assert_eq!(notes[0].contains("only as text"), is_path, "{notes:?}");
        }
    }
}
