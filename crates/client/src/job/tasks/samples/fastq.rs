//! Finds the reads of the samples in an Illumina sheet, which names no files. Illumina's converters
//! call them `SAMPLE_S1_L001_R1_001.fastq.gz`, without the lane if they merge lanes.

use crate::{
    failure::Failure,
    job::{layout, parameters::param_file::ParamTable},
    text,
};
use std::{
    collections::{BTreeMap, HashMap},
    fs, io,
    path::{Path, PathBuf},
};

/// The reads, and the columns that get their files. Every sheet gets the first two.
const READS: [(&str, &str); 5] = [
    ("R1", "fastq_1"),
    ("R2", "fastq_2"),
    ("R3", "fastq_3"),
    ("I1", "fastq_i1"),
    ("I2", "fastq_i2"),
];
const MAX_DEPTH: usize = 8;
const MAX_ENTRIES: usize = 1_000_000;
const ADVICE: &str =
    "put the sheet into the directory with its FASTQ files, or add columns with their paths";

struct FastqFile {
    path: PathBuf,
    lane: Option<u32>,
    /// An index into [`READS`].
    read: usize,
}

type FilesBySample = HashMap<String, Vec<FastqFile>>;
/// The paths of one sample in one lane, in the order of [`READS`].
type LaneFiles = [String; READS.len()];

/// Adds columns with the files below the first of `bases` that has any, and a row for each lane.
pub(super) fn with_reads(table: ParamTable, bases: [&Path; 2]) -> Result<ParamTable, Failure> {
    let ParamTable { mut names, rows } = table;
    if READS.iter().any(|(_, column)| names.iter().any(|name| name == column)) {
        return Ok(ParamTable { names, rows });
    }
    let mut files = find(bases[0])?;
    if files.is_empty() && bases[0] != bases[1] {
        files = find(bases[1])?;
    }
    let id_column = layout::sample_column(names.iter().map(String::as_str)).ok_or_else(|| {
        Failure::usage("there is no column Sample_ID")
            .next("give that name to the column with the samples")
    })?;
    let mut owners = HashMap::new();
    let mut found = Vec::new();
    for (line, row) in &rows {
        let wrong = |reason: String| {
            Failure::usage(format!("line {line}: {}", text::escape(&reason))).next(ADVICE)
        };
        let id = &row[id_column];
        let cell = |column: &str| {
            let at =
                names.iter().position(|name| name.replace('_', "").eq_ignore_ascii_case(column));
            at.map_or("", |at| row[at].as_str())
        };
        let sample = Sample {
            id,
            name: cell("SampleName"),
            project: cell("SampleProject"),
            lane: cell("Lane").parse().ok(),
        };
        for paths in sample.lanes(&files).map_err(wrong)? {
            match owners.insert(paths.clone(), id) {
                None => found.push((*line, row, paths)),
                // The converter has merged the lanes or indexes of these rows.
                Some(owner) if owner == id => {}
                Some(owner) => return Err(wrong(format!("{owner} and {id} match the same files"))),
            }
        }
    }
    let is_paired = found.iter().any(|(.., paths)| !paths[1].is_empty());
    for (line, _, paths) in &found {
        check_mates(paths, is_paired).map_err(|reason| {
            Failure::usage(format!("line {line}: {}", text::escape(&reason)))
                .next("copy the missing file there, or add columns with the paths of all files")
        })?;
    }
    let is_used =
        |read: &usize| *read < 2 || found.iter().any(|(.., paths)| !paths[*read].is_empty());
    let used: Vec<_> = (0..READS.len()).filter(is_used).collect();
    names.extend(used.iter().map(|read| READS[*read].1.to_string()));
    let rows = found.iter().map(|(line, row, paths)| {
        (*line, row.iter().chain(used.iter().map(|read| &paths[*read])).cloned().collect())
    });
    Ok(ParamTable { names, rows: rows.collect() })
}

/// An incomplete copy of a paired run must not pass for single reads.
fn check_mates(paths: &LaneFiles, is_paired: bool) -> Result<(), String> {
    let missing = paths[..=usize::from(is_paired)].iter().position(String::is_empty);
    match missing.zip(paths.iter().find(|path| !path.is_empty())) {
        Some((read, present)) => Err(format!("there is no {} file for {present}", READS[read].0)),
        None => Ok(()),
    }
}

struct Sample<'a> {
    id: &'a str,
    name: &'a str,
    project: &'a str,
    lane: Option<u32>,
}

impl Sample<'_> {
    fn lanes(&self, files: &FilesBySample) -> Result<Vec<LaneFiles>, String> {
        let Self { id, name, project, lane } = *self;
        // The MiSeq writes dashes for other signs.
        let named =
            |name: &str| files.get(name).or_else(|| files.get(&name.replace(['_', ' ', '.'], "-")));
        // Converters differ in the column that they use. If both match, the files conflict below.
        let mut own: Vec<_> = [id, name].into_iter().filter_map(named).flatten().collect();
        own.retain(|file| file.lane.zip(lane).is_none_or(|(own, wanted)| own == wanted));
        let is_ora = |file: &FastqFile| file.path.extension().is_some_and(|it| it == "ora");
        let is_unpacked = |ora: &FastqFile| {
            own.iter().any(|file| !is_ora(file) && (file.lane, file.read) == (ora.lane, ora.read))
        };
        if let Some(file) = own.iter().find(|file| is_ora(file) && !is_unpacked(file)) {
            let path = file.path.display();
            return Err(format!("{path} is in DRAGEN's ORA format; decompress it with orad"));
        }
        own.retain(|file| !is_ora(file));
        for directory in [project, id] {
            let is_inside = |file: &&FastqFile| file.path.iter().any(|part| part == directory);
            if own.iter().any(is_inside) {
                own.retain(is_inside);
            }
        }
        let mut lanes = BTreeMap::<_, LaneFiles>::new();
        for file in own {
            let path = file.path.to_string_lossy();
            let known = &mut lanes.entry(file.lane).or_default()[file.read];
            if !known.is_empty() && *known != path {
                return Err(format!("both {known} and {path} match {id}"));
            }
            *known = path.into();
        }
        if lanes.is_empty() {
            let lane = lane.unwrap_or(1);
            return Err(format!("there is no file like {id}_S1_L{lane:03}_R1_001.fastq.gz"));
        }
        if lanes.len() > 1 && lanes.contains_key(&None) {
            return Err(format!("{id} has both per-lane and merged files"));
        }
        Ok(lanes.into_values().collect())
    }
}

/// The FASTQ files below a directory, with their paths from there.
fn find(base: &Path) -> Result<FilesBySample, Failure> {
    let mut files = FilesBySample::new();
    let mut open = vec![PathBuf::new()];
    let mut count = 0;
    while let Some(below) = open.pop() {
        let dir = Path::new(".").join(base).join(&below);
        let failed = |error: io::Error| Failure::file(&dir, &error);
        let entries = match fs::read_dir(&dir) {
            // Such as `lost+found`. A sample without files is an error later.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => continue,
            entries => entries.map_err(failed)?,
        };
        for entry in entries {
            count += 1;
            if count > MAX_ENTRIES {
                return Err(Failure::usage("there are too many files to search").next(ADVICE));
            }
            let Ok(name) = entry.map_err(failed)?.file_name().into_string() else { continue };
            let path = below.join(&name);
            if let Some((sample, lane, read)) = parse_name(&name) {
                files.entry(sample.into()).or_default().push(FastqFile { path, lane, read });
            } else if path.iter().count() <= MAX_DEPTH && may_have_reads(&dir.join(&name), &name) {
                open.push(path);
            }
        }
    }
    Ok(files)
}

/// Results may have the names of their inputs. A run's images and cycles (`C1.1`) are many files.
fn may_have_reads(path: &Path, name: &str) -> bool {
    let cycle = name.strip_suffix(".1").and_then(|name| number_after('C', name));
    !name.starts_with('.')
        && name != "Thumbnail_Images"
        && cycle.is_none()
        && path.is_dir()
        && !path.join(layout::OWN_DIR).exists()
}

/// The sample, lane and read of a file.
fn parse_name(name: &str) -> Option<(&str, Option<u32>, usize)> {
    let plain = name.strip_suffix(".gz").or_else(|| name.strip_suffix(".ora"));
    let stem = plain.unwrap_or(name).strip_suffix("_001.fastq")?;
    let (rest, read) = stem.rsplit_once('_')?;
    let read = READS.iter().position(|(known, _)| *known == read)?;
    let (before_lane, last) = rest.rsplit_once('_')?;
    let lane = number_after('L', last);
    let (sample, number) = lane.map_or(rest, |_| before_lane).rsplit_once('_')?;
    number_after('S', number).map(|_| (sample, lane, read))
}

fn number_after(letter: char, text: &str) -> Option<u32> {
    text.strip_prefix(letter)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use crate::job::{files::tests::dir_with, inputs::TaskDraft, samples};

    /// Each task with its files, or the error.
    fn tasks(table: &str, stems: &[&str]) -> String {
        let names: Vec<_> = stems.iter().map(|stem| format!("{stem}_001.fastq.gz")).collect();
        let dir = dir_with(&names.iter().map(String::as_str).collect::<Vec<_>>());
        let path = dir.path().join("SampleSheet.csv");
        let sheet = format!(
            "[Header],\nRunName,7\n[BCLConvert_Data],\n{table}\n\"\",\n[Cloud_Data]\nx\n1\n"
        );
        std::fs::write(&path, sheet).unwrap();
        let line = |task: &TaskDraft| {
            let reads = task.params.iter().filter(|(name, _)| name.starts_with("fastq"));
            let reads: Vec<_> = reads.map(|(_, path)| path.replace("_001.fastq.gz", "")).collect();
            format!("{}: {}", task.name, reads.join(","))
        };
        match samples::read(&path, dir.path(), &mut Default::default()) {
            Ok(inputs) => inputs.tasks.iter().map(line).collect::<Vec<_>>().join("; "),
            Err(failure) => failure.message,
        }
    }

    #[test]
    fn each_sample_gets_its_reads_lane_by_lane() {
        let split =
            ["A_S1_L001_R1", "A_S1_L001_R2", "A_S1_L002_R1", "A_S1_L002_R2", "A_S1_S2_L001_R1"];
        assert_eq!(
            tasks("Sample_ID\nA", &split),
            "A: A_S1_L001_R1,A_S1_L001_R2; A~2: A_S1_L002_R1,A_S1_L002_R2"
        );
        assert_eq!(tasks("Lane,Sample_ID\n2,A", &split), "A: A_S1_L002_R1,A_S1_L002_R2");
        let merged = ["fq/A_S1_R1", "fq/A_S1_I1", "out/A_S1_R1", "out/.polity/x"];
        assert_eq!(tasks("Lane,Sample_ID\n1,A\n2,A", &merged), "A: fq/A_S1_R1,,fq/A_S1_I1");
        let by_name = ["1/a-b_S1_R1", "2/a-b_S2_R1"];
        assert_eq!(
            tasks("Sample_ID,Sample_Name\n1,a_b\n2,a_b", &by_name),
            "1: 1/a-b_S1_R1,; 2: 2/a-b_S2_R1,"
        );
    }

    #[test]
    fn ora_files_must_be_decompressed() {
        let dir = dir_with(&["A_S1_R1_001.fastq.ora"]);
        let path = dir.path().join("SampleSheet.csv");
        std::fs::write(&path, "[Header]\n[Data]\nSample_ID\nA\n").unwrap();
        let read = || samples::read(&path, dir.path(), &mut Default::default());
        assert!(read().unwrap_err().message.contains("decompress it with orad"));
        std::fs::write(dir.path().join("A_S1_R1_001.fastq.gz"), "reads").unwrap();
        assert_eq!(read().unwrap().tasks[0].inputs[0].0, "A_S1_R1_001.fastq.gz");
    }

    #[test]
    fn a_missing_mate_is_refused() {
        for (stem, missing) in [("B_S2_R1", "R2"), ("B_S2_R2", "R1"), ("B_S2_I1", "R1")] {
            let error = tasks("Sample_ID\nA\nB", &["A_S1_R1", "A_S1_R2", stem]);
            let expected = format!("line 6: there is no {missing} file for {stem}");
            assert!(error.contains(&expected), "{error}");
        }
    }

    #[test]
    fn doubtful_files_are_refused() {
        for (rows, stems, expected) in [
            ("A,", ["old/A_S1_R1", "new/A_S1_R1"], "line 5: both "),
            ("A,B", ["A_S1_R1", "B_S2_R1"], "line 5: both "),
            ("A,", ["A_S1_R1", "A_S1_L001_R1"], "both per-lane and merged files"),
            ("1,A\n2,A", ["A_S1_R1", "A_S1_R2"], "line 6: 1 and 2 match the same files"),
        ] {
            let error = tasks(&format!("Sample_ID,Sample_Name\n{rows}"), &stems);
            assert!(error.contains(expected), "{error}");
        }
    }
}
