//! Finds the files that the script of a Linux task sources, imports or starts.

use super::{Modules, collect, modules_of, names, notebook::Notebook};
use crate::{failure::Failure, job::content::open_file, text_file};
use offline::{linux_command::ScriptKind, notebook::FILE_BYTES};
use std::{
    collections::BTreeSet,
    io::Read,
    path::{Path, PathBuf},
};

/// Code in other languages, and what documents name in their headers. Data needs `--input`.
const OTHER_ENDINGS: [&str; 11] =
    ["awk", "bib", "cpp", "csl", "css", "h", "hpp", "jl", "m", "pl", "stan"];

/// The calls of R and Python that list a directory.
const LISTINGS: [&str; 7] =
    ["list.files(", "list.dirs(", "dir_ls(", "glob(", "listdir(", "scandir(", "os.walk("];

/// The script and all code that it names directly or indirectly, by their paths in the task. The
/// user starts it in the directory `start`.
pub(super) fn of(script: &Path, name: &str, start: &Path) -> Result<Modules, Failure> {
    let mut found = Modules::default();
    let mut next = vec![(name.to_string(), script.to_path_buf())];
    // Python looks for modules beside the file that it started with, not beside other modules.
    let mut imported = BTreeSet::new();
    while let Some((name, file)) = next.pop() {
        if found.files.contains_key(&name) {
            continue;
        }
        found.files.insert(name.clone(), file.clone());
        let (code, modules) = match ScriptKind::of(&file) {
            None => (includes(&read(&file)?), Modules::default()),
            Some(ScriptKind::Notebook) => of_notebook(&file)?,
            Some(ScriptKind::Python) if !imported.contains(&name) => {
                let own = name.rsplit('/').next().unwrap_or_default();
                (read(&file)?, collect(&file, vec![(own.into(), file.clone())])?)
            }
            Some(_) => (read(&file)?, Modules::default()),
        };
        let directory = &name[..name.rfind('/').map_or(0, |slash| slash + 1)];
        let beside = |(name, file): (String, PathBuf)| (format!("{directory}{name}"), file);
        found.withheld.extend(modules.withheld.into_iter().map(beside));
        for (name, file) in modules.files.into_iter().map(beside) {
            imported.insert(name.clone());
            next.push((name, file));
        }
        for path in named_paths(&code) {
            let candidates = [
                (path.clone(), start.join(&path)),
                (path.clone(), script.with_file_name(&path)),
                beside((path.clone(), file.with_file_name(&path))),
            ];
            match candidates.into_iter().find(|(_, file)| file.is_file()) {
                Some((name, file)) if names::may_hold_secret(&name) => {
                    found.withheld.insert(name, file);
                }
                companion => next.extend(companion),
            }
        }
    }
    Ok(found)
}

/// The names in the `#include` lines of C++ or Stan, each on a line.
fn includes(code: &str) -> String {
    let named = code.lines().filter_map(|line| line.trim_start().strip_prefix("#include"));
    named.filter(|name| !name.contains('<')).flat_map(|name| [name, "\n"]).collect()
}

/// The top-level directories that the code lists. One that was not sent looks empty.
pub(super) fn listed_directories(code: &str) -> BTreeSet<&str> {
    let lines = code.lines().filter(|line| !line.trim_start().starts_with('#'));
    let calls = lines.flat_map(|line| LISTINGS.iter().flat_map(|call| line.split(call).skip(1)));
    let paths = calls.filter_map(|arguments| arguments.split(['"', '\'']).nth(1));
    let firsts = paths.filter_map(|path| path.trim_start_matches("./").split('/').next());
    firsts.filter(|name| !name.is_empty() && !name.starts_with('.')).collect()
}

/// Older scripts are often not in UTF-8.
pub(super) fn read(file: &Path) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    open_file(file)
        .and_then(|opened| opened.take(FILE_BYTES).read_to_end(&mut bytes))
        .map_err(|error| Failure::file(file, &error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn of_notebook(file: &Path) -> Result<(String, Modules), Failure> {
    let json = text_file::read(file, FILE_BYTES)?;
    if serde_json::from_str::<serde_json::Value>(&json)
        .is_ok_and(|document| document["metadata"]["kernelspec"]["language"] == "R")
    {
        return Ok((json, Modules::default()));
    }
    let notebook = Notebook::read(file)?;
    Ok((notebook.code(), modules_of(file, &notebook)?))
}

/// The words and quoted texts that look like relative paths of code.
fn named_paths(code: &str) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    for line in code.lines().filter(|line| !line.trim_start().starts_with('#')) {
        // file.path("R", "plots.R") and here("R", "plots.R")
        let joined = line.replace('\'', "\"").replace("\", \"", "/").replace("\",\"", "/");
        let words = line.split(|c: char| c.is_whitespace() || "\"'`\\(,;=<>|&[]".contains(c));
        for word in words.chain(line.split(['"', '\''])).chain(joined.split('"')) {
            // $HERE/lib.sh and $(dirname "$0")/lib.sh
            let word = match word.split_once('/') {
                Some((first, rest)) if first.contains(['$', ')']) => rest,
                _ => word,
            };
            let path = word.trim_start_matches("./").trim_end_matches(')');
            let is_code = ScriptKind::of(Path::new(path)).is_some()
                || path.rsplit_once('.').is_some_and(|(_, ending)| OTHER_ENDINGS.contains(&ending));
            if is_code && path.split('/').all(|part| !part.is_empty() && !part.starts_with('.')) {
                paths.insert(path.to_string());
            }
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::files::tests::dir_with;

    #[test]
    fn code_comes_along_through_every_language_but_data_and_secrets_stay() {
        let dir = dir_with(&[
            "lib.sh",
            "R/a b.R",
            "R/c.R",
            "py/helper.py",
            "old.R",
            "data.csv",
            "secrets.R",
        ]);
        for (name, code) in [
            ("all.sh", ". \"$(dirname \"$0\")/lib.sh\"\nRscript ./fit.R data.csv; python py/a.py"),
            ("fit.R", "source('R/a b.R'); source(here('R', 'c.R'))\n# old.R\nsource('secrets.R')"),
            ("py/a.py", "import helper\nopen('R/../old.R'); 'all.sh'"),
        ] {
            std::fs::write(dir.path().join(name), code).unwrap();
        }
        let found = of(&dir.path().join("all.sh"), "all.sh", Path::new("")).unwrap();
        let expected = ["R/a b.R", "R/c.R", "all.sh", "fit.R", "lib.sh", "py/a.py", "py/helper.py"];
        assert_eq!(Vec::from_iter(found.files.keys()), expected);
        assert_eq!(Vec::from_iter(found.withheld.keys()), ["secrets.R"]);
    }

    #[test]
    fn paths_begin_where_the_user_starts_and_headers_come_with_their_source() {
        let dir = dir_with(&["scripts/fit.R", "src/f.cpp", "src/k.h", "src/vector.h"]);
        let write = |name, code| std::fs::write(dir.path().join(name), code).unwrap();
        write("scripts/fit.R", "Rcpp::sourceCpp('src/f.cpp')");
        write("src/f.cpp", "#include <vector.h>\n#include \"k.h\"\n// scripts/fit.R");
        let found = of(&dir.path().join("scripts/fit.R"), "fit.R", dir.path()).unwrap();
        assert_eq!(Vec::from_iter(found.files.keys()), ["fit.R", "src/f.cpp", "src/k.h"]);
    }

    #[test]
    fn listed_directories_are_found() {
        let code = "list.files('data', 'csv$'); Sys.glob(\"./raw/*.csv\")\n# list.files('old')\n\
                    list.files(here('fits', 'a')); os.listdir('.'); list.files()";
        assert_eq!(Vec::from_iter(listed_directories(code)), ["data", "fits", "raw"]);
    }
}
