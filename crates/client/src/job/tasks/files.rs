//! Finds the files for `--each` (paths, patterns and lists of paths), and gives every one a unique
//! name.

use super::{
    earlier_results::{EarlierResults, Selection},
    path_list::{self, ListBase},
    pattern,
};
use crate::{failure::Failure, job::layout, spelling, text, whole_file};
use protocol::limits;
use std::{
    collections::{HashMap, HashSet},
    ffi::OsStr,
    io::Read,
    os::unix::fs::FileTypeExt,
    path::{Component, Path, PathBuf},
};

/// The largest list of paths.
const LIST_BYTES: u64 = 64 << 20;

/// How patterns and lists are interpreted.
#[derive(Clone, Debug, Default)]
pub struct PatternOptions<'a> {
    /// The directory of relative patterns, if not the working directory.
    pub dir: Option<&'a Path>,
    /// Whether paths in lists end with a zero byte instead of a line feed.
    pub null: bool,
    /// The directory of relative paths in lists.
    pub lists: ListBase,
}

/// Finds the files in the given order; the matches of one pattern are sorted by name. A pattern may
/// be a plain path, so it does not matter if the shell has expanded patterns already. `-` reads a
/// list of paths from stdin, `@FILE` reads one from a file.
pub fn all(patterns: &[String], from: &PatternOptions<'_>) -> Result<Vec<PathBuf>, Failure> {
    all_checked(patterns, from, &mut EarlierResults::default())
}

/// As [`all`], with checks of the files that are results.
pub fn all_checked(
    patterns: &[String],
    from: &PatternOptions<'_>,
    earlier: &mut EarlierResults,
) -> Result<Vec<PathBuf>, Failure> {
    let paths = all_with_notes(patterns, from, earlier, &mut Vec::new())?;
    let Some(directory) = paths.iter().find(|path| path.is_dir()) else { return Ok(paths) };
    let all = text::path(&directory.join("*"));
    Err(Failure::usage(format!("{} is a directory", text::path(directory)))
        .next(format!("for each file in it, use: --each '{all}'")))
}

/// As [`all`], with directories. Adds a note for each pattern that may mean something else.
pub(super) fn all_with_notes(
    patterns: &[String],
    from: &PatternOptions<'_>,
    earlier: &mut EarlierResults,
    notes: &mut Vec<String>,
) -> Result<Vec<PathBuf>, Failure> {
    let mut files: Vec<PathBuf> = Vec::new();
    let mut matched = HashSet::new();
    let mut read = false;
    for pattern in patterns {
        match pattern.strip_prefix('@') {
            _ if pattern == "-" => {
                // Stdin can be read only once.
                if !std::mem::replace(&mut read, true) {
                    // The user who types `-` also writes the list, so its paths start in the
                    // working directory.
                    files.extend(path_list::paths("stdin", stdin()?, from.null, &ListBase::Here)?);
                }
            }
            Some(path) => {
                let path = from.dir.map_or_else(|| path.into(), |dir| dir.join(path));
                let bytes = whole_file::read_bounded(&path, LIST_BYTES)
                    .map_err(|error| Failure::file(&path, &error))?;
                let name = text::path(&path);
                files.extend(path_list::paths(&name, bytes, from.null, &from.lists)?);
            }
            None => {
                let literal = from.dir.map_or_else(|| pattern.into(), |dir| dir.join(pattern));
                if literal.is_file() || literal.is_dir() {
                    files.push(literal);
                    continue;
                }
                let found = matches(pattern, from.dir, earlier, notes)?;
                matched.extend(found.iter().cloned());
                files.extend(found);
            }
        }
    }
    let named = files.iter().filter(|path| !matched.contains(*path)).cloned().collect();
    let named: HashSet<_> = earlier.select(&Selection::Named, named)?.into_iter().collect();
    files.retain(|path| matched.contains(path) || named.contains(path));
    Ok(files)
}

fn stdin() -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().lock().take(LIST_BYTES + 1).read_to_end(&mut bytes);
    read.map_err(|error| Failure::file(Path::new("stdin"), &error))?;
    if bytes.len() as u64 > LIST_BYTES {
        return Err(Failure::usage("the list on stdin is longer than 64 MiB"));
    }
    Ok(bytes)
}

/// The files that match a pattern, or the directories if no file does.
fn matches(
    pattern: &str,
    dir: Option<&Path>,
    earlier: &mut EarlierResults,
    notes: &mut Vec<String>,
) -> Result<Vec<PathBuf>, Failure> {
    let literal = dir.map_or_else(|| pattern.into(), |dir| dir.join(pattern));
    let found = earlier.select(&Selection::Pattern, pattern::matches(pattern, dir)?)?;
    let (directories, mut files): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|path| path.is_dir());
    if files.is_empty() {
        files = directories;
    } else if !directories.is_empty() && !pattern.contains("**") {
        notes.push(format!(
            "'{pattern}' also matches directories, which are left out. For a task per directory, \
             use: --each '{pattern}/'"
        ));
    }
    if files.is_empty() {
        if let (Err(error), Some(_)) = (literal.metadata(), spelling::look_alike(&literal)) {
            return Err(Failure::file(&literal, &error));
        }
        return Err(Failure::usage(format!("no file matches '{pattern}'"))
            .next("check the pattern, and put it in quotes: --each 'data/*.csv'"));
    }
    Ok(files)
}

/// Names each file, and leaves out repeated ones. Different files with the same name get as much of
/// their paths as is necessary: `one/x.csv` and `two/x.csv` become `one_x.csv` and `two_x.csv`.
pub fn with_distinct_names(paths: Vec<PathBuf>) -> Result<Vec<(String, PathBuf)>, Failure> {
    name_tasks(paths, &HashMap::new(), &mut Vec::new())
}

/// Names the matches of patterns by their paths from the first wildcard on, so that a new match
/// renames no other.
pub(super) fn wildcard_names(
    patterns: &[String],
    dir: Option<&Path>,
) -> Result<HashMap<PathBuf, String>, Failure> {
    let mut names = HashMap::new();
    for pattern in patterns.iter().filter(|pattern| !pattern.starts_with('@')) {
        let Some(depth) = pattern::fixed_depth(pattern, dir) else { continue };
        for path in pattern::matches(pattern, dir)? {
            let parts: Vec<_> = path.iter().skip(depth).map(OsStr::to_string_lossy).collect();
            let name = parts.join("_");
            if !name.is_empty() {
                names.entry(path).or_insert(name);
            }
        }
    }
    Ok(names)
}

/// As [`with_distinct_names`], but starts from the `preferred` names, and notes if any collide.
pub(super) fn name_tasks(
    paths: Vec<PathBuf>,
    preferred: &HashMap<PathBuf, String>,
    notes: &mut Vec<String>,
) -> Result<Vec<(String, PathBuf)>, Failure> {
    let mut named = deduplicate(paths)?;
    for (name, path) in &mut named {
        if let Some(preferred) = preferred.get(path.as_path()) {
            check_name(preferred, path)?;
            name.clone_from(preferred);
        }
    }
    for group in groups_to_rename(&named, notes) {
        let whole: Vec<_> = group.iter().map(|at| named[*at].1.canonicalize()).collect();
        let mut paths = Vec::new();
        for (at, path) in group.iter().zip(whole) {
            paths.push(path.map_err(|error| Failure::file(&named[*at].1, &error))?);
        }
        for (at, name) in group.iter().zip(distinct_names(&paths)) {
            check_name(&name, &named[*at].1)?;
            named[*at].0 = name;
        }
    }
    refuse_same_names(named)
}

/// As [`with_distinct_names`], for distinct addresses of stored files.
pub(super) fn name_addresses(
    addresses: Vec<PathBuf>,
    notes: &mut Vec<String>,
) -> Result<Vec<(String, PathBuf)>, Failure> {
    let own =
        |path: PathBuf| (path.file_name().unwrap_or_default().to_string_lossy().into_owned(), path);
    let mut named: Vec<_> = addresses.into_iter().map(own).collect();
    for group in groups_to_rename(&named, notes) {
        let paths: Vec<_> = group.iter().map(|at| named[*at].1.clone()).collect();
        group.iter().zip(distinct_names(&paths)).for_each(|(at, name)| named[*at].0 = name);
    }
    named.iter().try_for_each(|(name, path)| check_name(name, path))?;
    refuse_same_names(named)
}

/// Names each file, and leaves out repeated ones. Different files with the same name are refused.
pub fn with_own_names(paths: Vec<PathBuf>) -> Result<Vec<(String, PathBuf)>, Failure> {
    refuse_same_names(deduplicate(paths)?)
}

fn refuse_same_names(named: Vec<(String, PathBuf)>) -> Result<Vec<(String, PathBuf)>, Failure> {
    let Some(group) = groups_with_same_name(&named).into_iter().next() else { return Ok(named) };
    let name = &named[group[0]].0;
    let one = text::path(&named[group[0]].1);
    let two = text::path(&named[group[1]].1);
    Err(Failure::usage(format!("two input files have the name {name}: {one} and {two}"))
        .next("a task also finds each file by its name alone; rename one of them, or give their directories"))
}

/// Names each file by its own name, and leaves out files that occur again, for example because two
/// patterns match them.
fn deduplicate(paths: Vec<PathBuf>) -> Result<Vec<(String, PathBuf)>, Failure> {
    let mut named = Vec::with_capacity(paths.len());
    for path in paths {
        refuse_pipe(&path)?;
        // `.` and `..` have no names of their own.
        let path =
            if path.file_name().is_none() { path.canonicalize().unwrap_or(path) } else { path };
        let name = path.file_name().and_then(OsStr::to_str).ok_or_else(|| invalid_name(&path))?;
        check_name(name, &path)?;
        named.push((name.to_string(), path));
    }
    let mut again = HashSet::new();
    for group in groups_with_same_name(&named) {
        let mut seen = HashSet::new();
        for at in group {
            // A path that cannot be resolved cannot be read either, and reading it reports that.
            let path = &named[at].1;
            if !seen.insert(path.canonicalize().unwrap_or_else(|_| path.clone())) {
                again.insert(at);
            }
        }
    }
    let mut at = 0;
    named.retain(|_| {
        at += 1;
        !again.contains(&(at - 1))
    });
    Ok(named)
}

/// Refuses pipes and sockets: they can be read only once, or never end.
fn refuse_pipe(path: &Path) -> Result<(), Failure> {
    let kind = path.metadata().map(|found| found.file_type());
    match kind.is_ok_and(|kind| kind.is_fifo() || kind.is_socket()) {
        false => Ok(()),
        true => Err(Failure::usage(format!(
            "{}: this is a pipe or a socket, not a file",
            text::path(path)
        ))
        .next(
            "write its content to a file first; or let the program read it from stdin, with \
             --input - and a pipe to this command",
        )),
    }
}

pub(super) fn invalid_name(path: &Path) -> Failure {
    Failure::usage(format!(
        "{}: the name of an input file must be UTF-8 without control characters; rename it",
        text::path(path)
    ))
}

pub(super) fn check_name(name: &str, path: &Path) -> Result<(), Failure> {
    if name.chars().any(char::is_control) {
        return Err(invalid_name(path));
    }
    if name.len() > limits::NAME_BYTES {
        let shown = text::path(path);
        let most = limits::NAME_BYTES;
        return Err(Failure::usage(format!("{shown}: a name can have at most {most} bytes")));
    }
    if layout::is_reserved(name) {
        return Err(Failure::usage(format!(
            "{}: Polity uses this name itself; rename the file",
            text::path(path)
        )));
    }
    Ok(())
}

/// As [`groups_with_same_name`], with a note that the new names depend on each other.
fn groups_to_rename(named: &[(String, PathBuf)], notes: &mut Vec<String>) -> Vec<Vec<usize>> {
    let groups = groups_with_same_name(named);
    if let Some(group) = groups.first() {
        notes.push(format!(
            "Several inputs are called {}, so their tasks are named by their paths. Adding or \
             removing one can rename the others, which then run again. --samples keeps names fixed.",
            text::path(Path::new(&named[group[0]].0))
        ));
    }
    groups
}

/// The indexes of entries that share their names, in groups.
fn groups_with_same_name(named: &[(String, PathBuf)]) -> Vec<Vec<usize>> {
    let mut groups = HashMap::<&str, Vec<usize>>::with_capacity(named.len());
    for (at, (name, _)) in named.iter().enumerate() {
        groups.entry(name).or_default().push(at);
    }
    let mut groups: Vec<_> = groups.into_values().filter(|group| group.len() > 1).collect();
    groups.sort();
    groups
}

/// Distinct names for distinct absolute paths: everything after the directories that all of them
/// share.
fn distinct_names(paths: &[PathBuf]) -> Vec<String> {
    let parts = |path: &PathBuf| -> Vec<String> {
        let normal = path.components().filter_map(|part| match part {
            Component::Normal(part) => Some(part.to_string_lossy().into_owned()),
            _ => None,
        });
        normal.collect()
    };
    let all: Vec<_> = paths.iter().map(parts).collect();
    let mut shared = 0;
    // The last part is the file's own name.
    while all.iter().all(|parts| parts.len() > shared + 1 && parts[shared] == all[0][shared]) {
        shared += 1;
    }
    all.iter().map(|parts| parts[shared..].join("_")).collect()
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::exit::Exit;
    use std::fs;

    /// A directory with files of these names. Each file contains its name.
    pub fn dir_with(names: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in names {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, name).unwrap();
        }
        dir
    }

    fn found(dir: &tempfile::TempDir, rest: &[&str]) -> Result<Vec<String>, Failure> {
        let patterns: Vec<_> = rest.iter().map(|rest| (*rest).to_string()).collect();
        let from = PatternOptions { dir: Some(dir.path()), ..PatternOptions::default() };
        let paths =
            all_with_notes(&patterns, &from, &mut EarlierResults::default(), &mut Vec::new())?;
        let named = with_distinct_names(paths)?;
        Ok(named.into_iter().map(|(name, _)| name).collect())
    }

    #[test]
    fn files_keep_their_order_and_occur_once() {
        let dir = dir_with(&["b.csv", "a.csv", "c.txt", ".hidden.csv", "sub.csv/x"]);
        assert_eq!(found(&dir, &["*.csv", "a.csv"]).unwrap(), ["a.csv", "b.csv"]);
        assert_eq!(found(&dir, &["c.txt", "*.csv"]).unwrap(), ["c.txt", "a.csv", "b.csv"]);
    }

    #[test]
    fn an_existing_file_wins_over_a_pattern() {
        let dir = dir_with(&["a[1].csv", "d[2]/x.csv"]);
        assert_eq!(found(&dir, &["a[1].csv"]).unwrap(), ["a[1].csv"]);
        let sub = dir.path().join("d[2]");
        let below = PatternOptions { dir: Some(&sub), ..PatternOptions::default() };
        assert_eq!(all(&["*.csv".into()], &below).unwrap().len(), 1, "the directory is literal");
    }

    #[test]
    fn files_with_the_same_name_are_named_by_their_directories() {
        let dir = dir_with(&["runs/1/out/x.csv", "runs/2/out/x.csv", "runs/2/y.csv"]);
        let names = found(&dir, &["runs/*/out/x.csv", "runs/2/y.csv"]).unwrap();
        assert_eq!(names, ["1_out_x.csv", "2_out_x.csv", "y.csv"]);
    }

    #[test]
    fn names_that_still_collide_are_refused_with_both_paths() {
        let dir = dir_with(&["a/b_x", "a_b/x", "c/x", "a/x"]);
        let failure = found(&dir, &["a/b_x", "a/x", "c/x", "a_x"]).unwrap_err();
        assert!(failure.message.contains("no file matches"), "{failure}");
        let dir = dir_with(&["a/x", "c/x", "d/a_x"]);
        let failure = found(&dir, &["a/x", "c/x", "d/a_x"]).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert!(failure.message.contains("a/x") && failure.message.contains("d/a_x"), "{failure}");
        let paths = vec![dir.path().join("a/x"), dir.path().join("c/x")];
        assert!(
            with_own_names(paths).unwrap_err().message.contains("two input files have the name x")
        );
    }

    #[test]
    fn a_pattern_gives_directories_if_it_ends_with_a_slash_or_matches_no_file() {
        let dir = dir_with(&["sub/a/x", "sub/b/x", "README"]);
        assert_eq!(found(&dir, &["sub/*"]).unwrap(), ["a", "b"]);
        assert_eq!(found(&dir, &["sub/b/", "sub/a"]).unwrap(), ["b", "a"]);
        assert_eq!(found(&dir, &["*"]).unwrap(), ["README"]);
        assert_eq!(found(&dir, &["*/"]).unwrap(), ["sub"]);
        assert!(found(&dir, &["*.csv"]).unwrap_err().message.contains("no file matches"));
    }

    #[test]
    fn lists_have_paths_in_lines_or_before_zero_bytes() {
        let dir = dir_with(&["a.csv", "b c.csv"]);
        let path = |name: &str| dir.path().join(name).to_str().unwrap().to_string();
        let a = path("a.csv");
        let b = path("b c.csv");
        let write = |text: String| fs::write(dir.path().join("list.txt"), text).unwrap();
        write(format!("{b}\r\n\n{a}\n"));
        assert_eq!(found(&dir, &["@list.txt"]).unwrap(), ["b c.csv", "a.csv"]);
        write(format!("{b}\0{a}\0"));
        let from =
            PatternOptions { dir: Some(dir.path()), null: true, ..PatternOptions::default() };
        assert_eq!(all(&["@list.txt".into()], &from).unwrap().len(), 2);
        let failure = found(&dir, &["@list.txt"]).unwrap_err();
        assert!(failure.next.unwrap().contains("--null"));
        write(format!("{a}\n{}\n", path("gone")));
        assert!(found(&dir, &["@list.txt"]).unwrap_err().message.contains("list.txt:2: "));
        write(format!("{}\n", path("")));
        assert_eq!(found(&dir, &["@list.txt"]).unwrap().len(), 1, "a directory");
        write("\n".into());
        assert!(found(&dir, &["@list.txt"]).unwrap_err().message.contains("lists no file"));
    }

    #[test]
    fn pipes_and_sockets_are_refused_without_waiting() {
        let dir = dir_with(&["a.csv"]);
        let _socket = std::os::unix::net::UnixListener::bind(dir.path().join("b.csv")).unwrap();
        let failure = found(&dir, &["*.csv"]).unwrap_err();
        assert!(failure.message.ends_with("b.csv: this is a pipe or a socket, not a file"));
        let (reader, _writer) = std::io::pipe().unwrap();
        let path = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&reader));
        assert!(with_own_names(vec![path.into()]).unwrap_err().message.contains("a pipe"));
        assert_eq!(with_own_names(vec!["/dev/null".into()]).unwrap().len(), 1);
    }

    #[test]
    fn names_reserved_for_results_are_refused() {
        let dir = dir_with(&["receipt.polity"]);
        assert!(
            found(&dir, &["receipt.polity"]).unwrap_err().message.contains("Polity uses this name")
        );
    }

    #[test]
    fn a_new_directory_renames_no_other_and_unstable_names_get_a_note() {
        let sweep = |files: &[&str], pattern: &str| {
            let dir = dir_with(files);
            let from = PatternOptions { dir: Some(dir.path()), ..PatternOptions::default() };
            let inputs = crate::job::inputs::sweep(&[pattern.into()], &from).unwrap();
            let has_note = inputs.notes.iter().any(|note| note.contains("can rename"));
            (inputs.tasks[0].name.clone(), has_note)
        };
        let files = ["runs/1/S1/fq/x", "runs/1/S2/fq/x", "runs/2/S3/fq/x"];
        for count in 1..=3 {
            assert_eq!(sweep(&files[..count], "runs/*/*/fq/"), ("1_S1_fq".into(), false));
        }
        assert_eq!(sweep(&files[..2], "runs/*/*/fq/x"), ("S1_fq_x".into(), true));
    }
}
