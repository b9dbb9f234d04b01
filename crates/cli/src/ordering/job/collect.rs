//! Joins the outputs of all tasks into one file (`--collect`).

use super::replaced_files::CollectedFiles;
use crate::options::local_path;
use client::{
    failure::Failure,
    job::{
        content::Content,
        joined::{CollectRecord, Joiner, expand_placeholders},
        layout,
        results::{ResultsDir, TaskResult},
        segments,
    },
    text,
};
use objects::{Cid, Codec};
use protocol::{TaskSpec, TaskTable};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

const STEP_BYTES: usize = 256 << 10;
/// The maximum number of symbolic links that are followed in a row, as on Linux.
const LINKS: usize = 40;
/// Names that systems give to stdout. Stdout may be a file that already has content, which must not
/// be replaced.
const STDOUT: [&str; 4] = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];
/// Directories and files that stand for open file descriptors.
const OPEN: [&str; 3] = ["/dev/fd", "/proc/self/fd", "/dev/stderr"];

/// The value of `--collect FILE[=PATH]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Collect {
    /// The file to write. `None` is stdout.
    file: Option<PathBuf>,
    /// The output of each task, below `/out`. `None` is what the task printed on stdout.
    output: Option<String>,
}

/// The result of joining.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct CollectSummary {
    /// The number of tasks whose output is in the file.
    pub(crate) joined: usize,
    /// Successful tasks that did not write this output.
    pub(crate) without: Vec<String>,
    /// Tasks whose first line differs from the common header. Their first line was kept.
    pub(crate) other_header: Vec<String>,
    /// The number of outputs that consist of the header alone.
    pub(crate) bare_headers: usize,
    /// Where the file's earlier content is now, if that was the user's.
    pub(crate) previous: Option<PathBuf>,
}

impl Collect {
    /// Parses `FILE` or `FILE=PATH`. `==` stands for a `=` in FILE.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (file, output) = split(text);
        if file.is_empty() || output.is_some_and(str::is_empty) {
            return Err(
                "write FILE or FILE=PATH, where PATH is a file that tasks write below /out; write \
                 a = in FILE as =="
                    .into(),
            );
        }
        local_path::check(&file)?;
        let file = (!STDOUT.contains(&file.as_str())).then(|| file.into());
        let output = output.map(|path| {
            let below = path.trim_start_matches("/out/").trim_start_matches("./");
            if below.split('/').any(|name| objects::file_name(name.as_bytes()).is_err()) {
                return Err(format!(
                    "{path:?} is not the path of a file below /out: write FILE=result.csv or \
                     FILE=dir/result.csv, and a = in FILE as =="
                ));
            }
            Ok(below.to_string())
        });
        Ok(Self { file, output: output.transpose()? })
    }

    /// Formats the value so that [`Self::parse`] can read it.
    pub(crate) fn to_arg(&self) -> String {
        let file = self.file.as_ref().map_or("-".into(), |file| file.display().to_string());
        let file = file.replace('=', "==");
        match &self.output {
            Some(output) => format!("{file}={output}"),
            None => file,
        }
    }

    /// If the first `=` was meant as a part of the file name: that file, and the correct way to
    /// write it. With several `=`, the last one separates the path, unless a file has the whole
    /// text as its name.
    pub(crate) fn with_equals_sign(&self) -> Option<(PathBuf, String)> {
        let file = self.file.as_ref()?;
        let output = self.output.as_ref()?;
        let all = format!("{}={output}", file.display());
        let (file, path) = match all.rsplit_once('=') {
            Some((file, path)) if output.contains('=') && !Path::new(&all).is_file() => {
                (file, format!("={path}"))
            }
            _ => (all.as_str(), String::new()),
        };
        Some((file.into(), file.replace('=', "==") + &path))
    }

    /// A warning if the value looks like a file name with a `=` in it, because that file or its
    /// directory exists.
    pub(crate) fn ambiguity_warning(&self) -> Option<String> {
        let file = self.file.as_ref()?;
        let output = self.output.as_ref()?;
        let (whole, written) = self.with_equals_sign()?;
        let dir = whole.parent().filter(|dir| Some(*dir) != file.parent());
        if !whole.is_file() && !dir.is_some_and(Path::is_dir) {
            return None;
        }
        Some(format!(
            "--collect {}: joins the file {output} of every task in {}. If you mean the file {}, \
             write:\n  --collect {}",
            self.to_arg(),
            text::path(file),
            text::path(&whole),
            text::shell_quote(&written),
        ))
    }

    pub(crate) fn output(&self) -> Option<&str> {
        self.output.as_deref()
    }

    /// The file, unless the target is stdout.
    pub(crate) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Maps the file to another path. Stdout stays as it is.
    pub(crate) fn at(self, place: impl FnOnce(&Path) -> PathBuf) -> Self {
        Self { file: self.file.map(|file| place(&file)), ..self }
    }

    /// Checks that the file can be written, before anything runs. The directory for results may not
    /// exist yet.
    pub(crate) fn check(&self, results: Option<&Path>) -> Result<(), Failure> {
        let Some(file) = &self.file else { return Ok(()) };
        if results.is_some_and(|dir| file.strip_prefix(dir).is_ok_and(layout::has_reserved_name)) {
            return Err(would_replace_results(file));
        }
        if results.is_some_and(|dir| file.starts_with(dir)) && !file.exists() {
            return Ok(());
        }
        if file.is_dir() {
            return Err(Failure::usage(format!(
                "--collect {}: this is a directory, not a file",
                text::path(file)
            )));
        }
        if is_stream(file) { Ok(()) } else { temp_file(file).map(drop) }
    }

    /// Joins the outputs of the given tasks, in this order. The file is replaced as a whole, and
    /// content that only the user can have written is kept beside it. If there is nothing to join
    /// the file stays unchanged.
    pub(crate) fn join(
        &self,
        tasks: &[(&TaskSpec, Option<&TaskResult>)],
        results: &ResultsDir,
        header: bool,
        written: &CollectedFiles,
    ) -> Result<CollectSummary, Failure> {
        let Some(file) = &self.file else {
            let mut out = PipeWriter(io::stdout().lock());
            let collected = self.write(&mut out, tasks, results, header)?;
            out.flush().map_err(Failure::internal)?;
            return Ok(collected);
        };
        let failed = |error: io::Error| Failure::file(file, &error);
        if is_stream(file) {
            let mut out = PipeWriter(File::options().append(true).open(file).map_err(failed)?);
            return self.write(&mut out, tasks, results, header);
        }
        if let Some(dir) = file.parent().filter(|dir| dir.starts_with(results.dir())) {
            fs::create_dir_all(dir).map_err(|error| Failure::file(dir, &error))?;
        }
        let dir = results.dir().canonicalize().map_err(failed)?;
        let done = tasks.iter().filter_map(|(_, done)| *done);
        if resolve_links(file).strip_prefix(dir).is_ok_and(|below| results.has(below, done)) {
            return Err(would_replace_results(file));
        }
        let mut draft = temp_file(file)?;
        let mut out = io::BufWriter::with_capacity(STEP_BYTES, draft.as_file_mut());
        let mut collected = self.write(&mut out, tasks, results, header)?;
        out.flush().map_err(failed)?;
        drop(out);
        if collected.joined > 0 {
            draft.as_file().sync_all().map_err(failed)?;
            collected.previous = written.replace(&resolve_links(file), draft).map_err(failed)?;
        }
        Ok(collected)
    }

    /// Notes in the directory `results` how the outputs of these tasks were joined.
    pub(crate) fn record(
        &self,
        results: &Path,
        tasks: Vec<String>,
        header: bool,
    ) -> Result<(), Failure> {
        let dir = results.canonicalize().map_err(|error| Failure::file(results, &error))?;
        let file = self.file().filter(|file| !is_stream(file)).map(|file| {
            let file = resolve_links(file);
            let shared = dir.iter().zip(&file).take_while(|(one, other)| one == other).count();
            let mut path: PathBuf = dir.iter().skip(shared).map(|_| "..").collect();
            path.extend(file.iter().skip(shared));
            path.to_string_lossy().into_owned()
        });
        let hash = |file: &Path| {
            Content::File(file.into()).compute_cids().map_err(|error| Failure::file(file, &error))
        };
        let written = self.file().filter(|_| file.is_some()).map(hash).transpose()?;
        let content = written.map(|cids| cids.root.cid);
        CollectRecord { file, output: self.output.clone(), header, tasks, content }.save(results)
    }

    fn write(
        &self,
        out: &mut impl Write,
        tasks: &[(&TaskSpec, Option<&TaskResult>)],
        results: &ResultsDir,
        header: bool,
    ) -> Result<CollectSummary, Failure> {
        let mut collected = CollectSummary::default();
        let mut joined = Joiner::new(header);
        for (spec, done) in tasks {
            let Some(done) = done else { continue };
            let output = self.output.as_ref().map(|path| expand_placeholders(path, spec));
            let Some(path) = results.file(done, output.as_deref()) else {
                collected.without.push(spec.name.clone());
                continue;
            };
            collected.joined += 1;
            let mut paths = match output {
                Some(_) => Vec::new(),
                None => segments::printed_files(results.dir(), "stdout", &done.name)
                    .map_err(|error| Failure::file(results.dir(), &error))?,
            };
            // A task that printed nothing has no file.
            if !paths.contains(&path) && (output.is_some() || done.outcome.stdout != empty_cid()) {
                paths.push(path.clone());
            }
            let same = joined.add(paths, out);
            if !same.map_err(|error| Failure::file(&path, &error))? {
                collected.other_header.push(spec.name.clone());
            }
        }
        collected.bare_headers = joined.bare_headers;
        Ok(collected)
    }
}

/// Refuses two values with the same file, because the second would replace the first.
pub(crate) fn check_distinct_files(all: &[Collect]) -> Result<(), Failure> {
    let mut files = BTreeSet::new();
    match all.iter().filter_map(Collect::file).find(|file| !files.insert(resolve_links(file))) {
        None => Ok(()),
        Some(file) => {
            Err(Failure::usage(format!("two --collect options write to {}", text::path(file)))
                .next("give each of them its own file"))
        }
    }
}

/// Refuses a target that the job also reads as an input, because the joined outputs would replace
/// it.
pub(crate) fn check_inputs_are_kept<'a>(
    all: &[Collect],
    read: impl IntoIterator<Item = &'a Path>,
) -> Result<(), Failure> {
    let identity = |path: &Path| {
        let found = path.metadata().ok().filter(fs::Metadata::is_file)?;
        Some((found.dev(), found.ino()))
    };
    let files = all.iter().filter_map(Collect::file);
    let written: BTreeMap<_, _> = files.filter_map(|file| Some((identity(file)?, file))).collect();
    if written.is_empty() {
        return Ok(());
    }
    match read.into_iter().find_map(|path| written.get(&identity(path)?)) {
        None => Ok(()),
        Some(file) => Err(Failure::usage(format!(
            "--collect {}: the job reads this file, so it must not be replaced",
            text::path(file)
        ))
        .next(
            "name another file; if an earlier run wrote this one, move it out of the pattern of \
             --each",
        )),
    }
}

/// Refuses a target in the directory `results` that has the name of a task: the file or directory
/// of that task will be there. The paths of a single task are not known before it runs.
pub(crate) fn check_task_names(
    all: &[Collect],
    results: &Path,
    table: &TaskTable,
) -> Result<(), Failure> {
    if table.len() == 1 {
        return Ok(());
    }
    let dir = results.canonicalize().or_else(|_| std::path::absolute(results));
    let dir = dir.map_err(|error| Failure::file(results, &error))?;
    let is_task = |file: &&Path| {
        let whole = resolve_links(file);
        let below = whole.strip_prefix(&dir).ok().and_then(Path::to_str);
        below.is_some_and(|below| {
            (0..table.len()).any(|at| table.name(at).is_some_and(|name| name == below))
        })
    };
    match all.iter().filter_map(Collect::file).find(is_task) {
        Some(file) => Err(would_replace_results(file)),
        None => Ok(()),
    }
}

fn would_replace_results(file: &Path) -> Failure {
    let file = text::path(file);
    Failure::usage(format!("--collect {file}: this run writes a result with that name"))
        .next("name another file")
}

/// Splits `FILE=PATH` at the first single `=`.
fn split(text: &str) -> (String, Option<&str>) {
    let mut file = String::new();
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once('=') {
        file.push_str(before);
        match behind.strip_prefix('=') {
            Some(behind) => rest = behind,
            None => return (file, Some(behind)),
        }
        file.push('=');
    }
    (file + rest, None)
}

/// Whether the target is a pipe, a device, or an already open file descriptor. Output is appended
/// to those instead of replacing them.
fn is_stream(file: &Path) -> bool {
    let is_open = OPEN.iter().any(|open| file.starts_with(open));
    file.metadata().is_ok_and(|found| !found.is_dir() && (is_open || !found.is_file()))
}

/// The path of a file after symbolic links, so that a link's target changes, not the link.
fn resolve_links(file: &Path) -> PathBuf {
    let mut file = file.to_path_buf();
    for _ in 0..LINKS {
        let Ok(to) = file.read_link() else { break };
        file = file.parent().unwrap_or(Path::new("")).join(to);
    }
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    match (dir.canonicalize(), file.file_name()) {
        (Ok(dir), Some(name)) => dir.join(name),
        // The directory does not exist yet.
        _ => std::path::absolute(&file).unwrap_or(file),
    }
}

fn empty_cid() -> Cid {
    Cid::of(Codec::Raw, b"")
}

/// A temporary file beside the target, with the permissions of an existing target. It is deleted
/// unless it is persisted.
fn temp_file(file: &Path) -> Result<tempfile::NamedTempFile, Failure> {
    let whole = resolve_links(file);
    let dir = whole.parent().unwrap_or(Path::new("/"));
    let made = tempfile::Builder::new()
        .prefix(".polity-collect-")
        .permissions(fs::Permissions::from_mode(0o644))
        .tempfile_in(dir);
    let made = made.and_then(|draft| match whole.metadata() {
        Ok(metadata) => draft.as_file().set_permissions(metadata.permissions()).map(|()| draft),
        Err(_) => Ok(draft),
    });
    made.map_err(|error| {
        let failure = Failure::file(dir, &error);
        Failure::usage(format!("--collect {}: {}", text::path(file), failure.message))
    })
}

/// Writes to stdout or a named pipe. A reader that closed the pipe is not a failure.
struct PipeWriter<W>(W);

impl<W: Write> Write for PipeWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.write(bytes) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(bytes.len()),
            written => written,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.0.flush() {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            flushed => flushed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::tests::values::outcome;
    use client::{data::DataDir, job::manifest::Manifest};
    use identity::Digest;
    use protocol::{End, Output};
    use std::os::fd::AsRawFd;

    fn spec(name: &str) -> TaskSpec {
        let params = vec![("x".to_string(), format!("{name}!"))];
        TaskSpec { name: name.into(), inputs: Vec::new(), stdin: None, params }
    }

    /// Joins outputs of tasks with the given names. Each content that is not empty was both printed
    /// and written to `out.csv`.
    fn join(text: &str, outputs: &[(&str, &str)], header: bool) -> (String, CollectSummary) {
        join_over(None, text, outputs, header)
    }

    /// Like [`join`], with an existing file.
    fn join_over(
        before: Option<&str>,
        text: &str,
        outputs: &[(&str, &str)],
        header: bool,
    ) -> (String, CollectSummary) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("all");
        before.into_iter().for_each(|before| fs::write(&file, before).unwrap());
        let collect = Collect::parse(text).unwrap().at(|_| file.clone());
        collect.check(None).unwrap();
        let collected = join_into(&collect, dir.path().join("out"), outputs, header);
        let names = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name());
        let drafts = names.filter(|name| name.to_string_lossy().starts_with('.'));
        assert_eq!(drafts.count(), 0, "no draft is left");
        (fs::read_to_string(file).unwrap(), collected)
    }

    /// Like [`join`], into any target, with results in a new directory.
    fn join_into(
        collect: &Collect,
        out: PathBuf,
        outputs: &[(&str, &str)],
        header: bool,
    ) -> CollectSummary {
        let manifest = Manifest { run: Digest([1; 32]), tasks: 9, known: Vec::new() };
        let results = ResultsDir::open(out.clone(), manifest, 1 << 20).unwrap();
        let mut tasks = Vec::new();
        for (name, content) in outputs {
            let mut outcome = outcome(0, End::Exit(0));
            if !content.is_empty() {
                let cid = Cid::of(Codec::Raw, content.as_bytes());
                outcome.stdout = cid;
                outcome.outputs = vec![Output { path: "out.csv".into(), cid, size_bytes: 1 }];
                for path in [format!("{name}/out.csv"), format!(".polity/stdout/{name}")] {
                    let path = out.join(path);
                    fs::create_dir_all(path.parent().unwrap()).unwrap();
                    fs::write(path, content).unwrap();
                }
            }
            tasks.push((spec(name), TaskResult { name: (*name).into(), outcome }));
        }
        let tasks: Vec<_> = tasks.iter().map(|(spec, done)| (spec, Some(done))).collect();
        let written = CollectedFiles::of(&DataDir::at(results.dir().with_extension("data")));
        collect.join(&tasks, &results, header, &written).unwrap()
    }

    #[test]
    fn printed_output_is_joined_in_task_order() {
        let (text, collected) = join("all", &[("b", "1"), ("a", "2\n"), ("c", "")], false);
        assert_eq!(text, "1\n2\n");
        assert_eq!(collected, CollectSummary { joined: 3, ..CollectSummary::default() });
    }

    #[test]
    fn rows_stay_separate_and_tasks_without_the_output_are_listed() {
        let (text, collected) = join("all=out.csv", &[("a", "1"), ("b", "2"), ("c", "")], false);
        assert_eq!((text.as_str(), collected.joined), ("1\n2\n", 2));
        assert_eq!(collected.without, ["c"]);
        let (text, _) = join("all=/out/{}.csv", &[("out", "1"), ("b", "2")], false);
        assert_eq!(text, "1\n", "only one task wrote a file named as itself");
    }

    #[test]
    fn binary_outputs_are_joined_unchanged() {
        for of in ["all", "all=out.csv"] {
            let (text, _) = join(of, &[("a", "\0\u{1}"), ("b", "é"), ("c", "\u{2}")], false);
            assert_eq!(text, "\0\u{1}é\n\u{2}");
        }
    }

    #[test]
    fn without_any_output_the_file_stays_unchanged() {
        let outputs = [("a", "1"), ("b", "2")];
        let (text, collected) = join_over(Some("good"), "all=rwo.csv", &outputs, false);
        assert_eq!((text.as_str(), collected.joined), ("good", 0));
        assert_eq!(join_over(Some("good"), "all=out.csv", &outputs, false).0, "1\n2\n");
    }

    #[test]
    fn permissions_and_symbolic_links_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("large/all"), dir.path().join("all"));
        fs::create_dir(dir.path().join("large")).unwrap();
        fs::write(&file, "before").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        std::os::unix::fs::symlink("large/all", &link).unwrap();
        let manifest = Manifest { run: Digest([1; 32]), tasks: 1, known: Vec::new() };
        let results = ResultsDir::open(dir.path().join("out"), manifest, 1 << 20).unwrap();
        let done = TaskResult { name: "a".into(), outcome: outcome(0, End::Exit(0)) };
        let collect = Collect { file: Some(link.clone()), output: None };
        let written = CollectedFiles::of(&DataDir::at(dir.path().join("data")));
        collect.join(&[(&spec("a"), Some(&done))], &results, false, &written).unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read(&file).unwrap(), b"", "it printed nothing");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn the_missing_target_of_a_link_is_created() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("large")).unwrap();
        let link = dir.path().join("all");
        std::os::unix::fs::symlink("large/all", &link).unwrap();
        let collect = Collect { file: Some(link.clone()), output: None };
        join_into(&collect, dir.path().join("out"), &[("a", "1")], false);
        assert!(link.is_symlink());
        assert_eq!(fs::read(dir.path().join("large/all")).unwrap(), b"1\n");
    }

    #[test]
    fn an_open_file_descriptor_is_appended_to() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("all");
        fs::write(&path, "before\n").unwrap();
        let open = File::options().append(true).open(&path).unwrap();
        let collect = Collect::parse(&format!("/dev/fd/{}", open.as_raw_fd())).unwrap();
        collect.check(None).unwrap();
        join_into(&collect, dir.path().join("out"), &[("a", "1")], false);
        assert_eq!(fs::read_to_string(&path).unwrap(), "before\n1\n");
        for stdout in STDOUT {
            assert_eq!(Collect::parse(stdout).unwrap().to_arg(), "-");
        }
    }

    #[test]
    fn two_equals_signs_stand_for_one_in_the_file_name() {
        for (text, file, output) in [
            ("res/lr==0.1/all.csv", "res/lr=0.1/all.csv", None),
            ("lr==0.1/all.csv=row.csv", "lr=0.1/all.csv", Some("row.csv")),
            ("a===b", "a=", Some("b")),
            ("a=b=c", "a", Some("b=c")),
            ("a=b==c", "a", Some("b==c")),
        ] {
            let collect = Collect::parse(text).unwrap();
            assert_eq!((collect.file(), collect.output()), (Some(Path::new(file)), output));
            assert_eq!(collect.to_arg(), text);
        }
        let written = |text| Collect::parse(text).unwrap().with_equals_sign().unwrap().1;
        assert_eq!(written("res/lr=0.1/all.csv"), "res/lr==0.1/all.csv");
        assert_eq!(written("res/lr=0.1/all.csv=row.csv"), "res/lr==0.1/all.csv=row.csv");
    }

    #[test]
    fn an_equals_sign_in_an_existing_directory_causes_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("lr=0.1")).unwrap();
        let collect = |name: &str| {
            Collect::parse(dir.path().join(name).to_str().unwrap()).unwrap().ambiguity_warning()
        };
        assert!(collect("lr=0.1/all.csv").unwrap().ends_with("/lr==0.1/all.csv'"));
        assert_eq!(collect("all.csv=row.csv"), None);
        assert_eq!(collect("all.csv=sub/row.csv"), None);
    }

    #[test]
    fn two_values_with_the_same_file_are_refused() {
        let all = |texts: [&str; 2]| texts.map(|text| Collect::parse(text).unwrap());
        assert!(check_distinct_files(&all(["a=x", "a=y"])).is_err());
        assert!(check_distinct_files(&all(["a=x", "./a=y"])).is_err());
        assert_eq!(check_distinct_files(&all(["a=x", "b=x"])), Ok(()));
        assert_eq!(check_distinct_files(&all(["-=x", "-=y"])), Ok(()));
    }

    #[test]
    fn the_header_is_written_once_and_other_headers_are_reported() {
        let outputs = [("a", "x,y\n1,2"), ("b", "x,y\r\n3,4\n"), ("c", "z\n5\n"), ("d", "x,y")];
        let (text, collected) = join("all=out.csv", &outputs, true);
        assert_eq!(text, "x,y\n1,2\n3,4\nz\n5\n");
        assert_eq!((collected.joined, collected.other_header), (4, vec!["c".to_string()]));
    }

    #[test]
    fn targets_that_cannot_be_written_are_refused_early() {
        let dir = tempfile::tempdir().unwrap();
        let check = |path: &Path| Collect::parse(path.to_str().unwrap()).unwrap().check(None);
        assert!(check(dir.path()).unwrap_err().message.contains("a directory"));
        assert!(check(&dir.path().join("none/all")).unwrap_err().message.contains("--collect"));
        assert_eq!(Collect::parse("-").unwrap().check(None), Ok(()));
        let inside = Collect::parse(dir.path().join("new/all").to_str().unwrap()).unwrap();
        assert_eq!(inside.check(Some(&dir.path().join("new"))), Ok(()), "it is made with it");
        let receipt =
            Collect::parse(dir.path().join("new/receipt.polity").to_str().unwrap()).unwrap();
        let refused = receipt.check(Some(&dir.path().join("new"))).unwrap_err();
        assert!(
            refused.message.contains("this run writes a result with that name"),
            "{}",
            refused.message
        );
        for text in ["", "=x", "x=", "x=../y", "x=y/../../z", "x=/etc/passwd", "x=dir/"] {
            assert!(Collect::parse(text).is_err(), "{text}");
        }
        assert_eq!(Collect::parse("x=./y").unwrap().output(), Some("y"));
        for text in ["-", "a", "a=b", "-=b"] {
            assert_eq!(Collect::parse(text).unwrap().to_arg(), text);
        }
    }
}
