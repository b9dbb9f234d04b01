//! Works out where a script's working directory lists its inputs: under the paths that the user
//! gave. The names of the inputs stay as they are, because the seeds depend on them.

use super::inputs::Inputs;
use crate::{job::manifest, text};
use protocol::InputPlace;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path, PathBuf},
};

/// The directories of a task that cannot take inputs.
pub(super) const READ_ONLY: [&str; 3] = ["in", "dev", "usr"];

impl Inputs {
    /// Records the paths of the files of `--input`. `given` maps the files and directories that
    /// were read to the paths that the user wrote for them.
    pub fn record_paths(&mut self, given: &BTreeMap<&Path, &Path>) {
        let own = self.tasks.iter().filter(|_| !self.each).flat_map(|task| &task.inputs);
        for (name, at) in own.chain(&self.common) {
            let Some(file) = self.contents[*at].path() else { continue };
            let written = file
                .ancestors()
                .find_map(|above| Some(given.get(above)?.join(file.strip_prefix(above).ok()?)));
            let Some(path) = written.and_then(plain) else { continue };
            if (InputPlace { name: name.clone(), path: Some(path.clone()) }).check().is_ok() {
                self.paths.insert(name.clone(), Some(path));
            }
        }
    }

    /// Warns of the first input that a script cannot find under the path that the user gave.
    pub fn path_warning(&self) -> Option<String> {
        self.paths.iter().find_map(|(name, path)| {
            let path = path.as_deref()?;
            let first = first_name(path);
            let is_other = |own: &Option<String>| own.as_deref() != Some(path);
            let reason = if path.strip_prefix("in/") == Some(name.as_str()) {
                return None;
            } else if READ_ONLY.contains(&first) {
                format!("{first}/ belongs to the system in a task")
            } else if self.paths.get(path).is_some_and(is_other) {
                "another input has that name in a task".into()
            } else {
                return None;
            };
            let path = text::escape(path);
            let name = text::escape(name);
            Some(format!(
                "The script finds {path} as /in/{name}, because {reason}. To use the same path \
                 in both places, rename {}",
                text::escape(first)
            ))
        })
    }

    /// Warns if inputs from one directory, or results of one step, arrive at different places. A
    /// script that searches one of these places would silently miss the others.
    pub fn split_warning(&self) -> Option<String> {
        let own = self.tasks.iter().take(1).filter(|_| !self.each).flat_map(|task| &task.inputs);
        let mut seen = BTreeSet::new();
        let mut first_of_source = BTreeMap::new();
        own.chain(&self.common).find_map(|(name, at)| {
            // The file or directory that the user named, here and in the task.
            let depth = name.matches('/').count();
            let given = self.contents[*at].path()?.ancestors().nth(depth)?;
            let place = Path::new(self.path_of(name)?).ancestors().nth(depth)?;
            if !seen.insert(given) {
                return None;
            }
            let parent = disk::parent_dir(given).canonicalize().ok()?;
            let real = parent.join(given.file_name()?);
            let step = real.ancestors().find(|dir| manifest::path(dir).is_file());
            let source = step.unwrap_or(&parent);
            let below = real.strip_prefix(source).ok()?;
            let prefix =
                place.ancestors().nth(below.iter().count()).filter(|_| place.ends_with(below));
            let (first_prefix, first_place) =
                *first_of_source.entry(source.to_path_buf()).or_insert((prefix, place));
            (prefix != first_prefix).then(|| {
                format!(
                    "Warning: inputs from {} arrive at different places, such as {} and {}, so a \
                     script that searches one place misses some. Give them all by relative paths \
                     without '..', or name their directory.",
                    text::path(source),
                    text::path(first_place),
                    text::path(place)
                )
            })
        })
    }

    /// The places for the task table. A directory has one place for all its files, unless they come
    /// from different directories.
    pub(in crate::job) fn places(&self) -> Vec<InputPlace> {
        if self.paths.iter().all(|(name, path)| path.as_ref() == Some(name)) {
            return Vec::new();
        }
        let own = self.tasks.iter().flat_map(|task| &task.inputs);
        let paths: BTreeMap<_, _> =
            own.chain(&self.common).map(|(name, _)| (name.as_str(), self.path_of(name))).collect();
        // The path of each directory; `None` if its files do not agree on one.
        let mut directories: BTreeMap<&str, Option<&str>> = BTreeMap::new();
        for (name, path) in &paths {
            for (end, _) in name.match_indices('/') {
                let above = path.and_then(|path| path.strip_suffix(&name[end..]));
                let agreed = directories.entry(&name[..end]).or_insert(above);
                *agreed = agreed.filter(|_| *agreed == above);
            }
        }
        let mut places = BTreeMap::new();
        for (name, path) in paths {
            let mut above = name.match_indices('/').map(|(end, _)| &name[..end]);
            let shared = above.find_map(|above| Some((above, Some(directories[above]?))));
            places.extend([shared.unwrap_or((name, path))]);
        }
        let moved = places.into_iter().filter(|(name, path)| *path != Some(*name));
        moved
            .map(|(name, path)| InputPlace { name: name.into(), path: path.map(Into::into) })
            .collect()
    }

    fn path_of<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        match self.paths.get(name) {
            Some(None) => None,
            Some(Some(path)) if !READ_ONLY.contains(&first_name(path)) => Some(path),
            _ => Some(name),
        }
    }
}

pub(super) fn first_name(path: &str) -> &str {
    path.split_once('/').map_or(path, |(first, _)| first)
}

/// A relative path without `.`; `None` if it is absolute or contains `..`.
pub(super) fn plain(path: PathBuf) -> Option<String> {
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let names = parts.map(|part| match part {
        Component::Normal(name) => name.to_str(),
        _ => None,
    });
    Some(names.collect::<Option<Vec<_>>>()?.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{files::tests::dir_with, inputs::single, script::Script};

    /// The inputs of a user who is in a directory with `files`, and names the paths `written`.
    fn inputs(files: &[&str], written: &[&str]) -> Inputs {
        let dir = dir_with(files);
        let read: Vec<_> = written.iter().map(|path| dir.path().join(path)).collect();
        let mut inputs = single(&read).unwrap();
        let given = read.iter().map(PathBuf::as_path).zip(written.iter().map(Path::new));
        inputs.record_paths(&given.collect());
        inputs
    }

    fn places(inputs: &Inputs) -> Vec<String> {
        let text = |place: InputPlace| format!("{} {}", place.name, place.path.unwrap_or_default());
        inputs.places().into_iter().map(text).collect()
    }

    #[test]
    fn files_and_directories_are_placed_as_they_were_given() {
        let files = ["data/a.csv", "results/step1/x/b", "results/step1/c", "top/d", "e"];
        let given = inputs(&files, &["./data/a.csv", "results/step1/", "top", "e"]);
        assert_eq!(places(&given), ["a.csv data/a.csv", "step1 results/step1"]);
        assert_eq!(given.path_warning(), None);
        assert_eq!(places(&inputs(&files, &["top", "e", "top/../data/a.csv"])), [""; 0]);
    }

    #[test]
    fn directories_of_one_name_keep_their_files_apart() {
        let given = inputs(&["a/data/x", "b/data/sub/y", "data/z"], &["a/data", "b/data", "data"]);
        assert_eq!(places(&given), ["data/sub b/data/sub", "data/x a/data/x"]);
    }

    #[test]
    fn inputs_of_one_directory_or_step_at_different_places_cause_a_warning() {
        let dir =
            dir_with(&["raw/a", "raw/b", "fits/.polity/run", "fits/1/x", "fits/2/y", "c", "d"]);
        // A slash marks the paths that the user wrote in full.
        let warning = |written: [&str; 2]| {
            let read = written.map(|path| dir.path().join(path.trim_start_matches('/')));
            let mut inputs = single(&read).unwrap();
            let given = read.iter().map(PathBuf::as_path).zip(written.map(Path::new));
            inputs.record_paths(&given.collect());
            inputs.split_warning()
        };
        assert!(warning(["raw/a", "/raw/b"]).unwrap().contains("such as raw/a and b, so"));
        for split in [["fits/1/x", "/fits/2/y"], ["fits/1", "/fits/2"], ["raw/a", "raw/../raw/b"]] {
            assert!(warning(split).is_some(), "{split:?}");
        }
        for alike in [
            ["raw/a", "raw/b"],
            ["/raw/a", "/raw/b"],
            ["fits/1", "fits/2/y"],
            ["c", "/d"],
            ["raw/a", "/c"],
        ] {
            assert_eq!(warning(alike), None, "{alike:?}");
        }
    }

    #[test]
    fn wheels_are_not_listed_but_the_users_packages_are() {
        let mut given = inputs(&["packages/mine.txt"], &["packages"]);
        Script::add_packages(&mut given, vec![("a.whl".into(), "a".into())]);
        assert_eq!(places(&given), ["packages/a.whl "]);
    }

    #[test]
    fn the_user_learns_of_paths_that_a_task_cannot_have() {
        let given = inputs(&["in/a.csv"], &["in/a.csv"]);
        assert_eq!((places(&given).len(), given.path_warning()), (0, None));
        let warning = inputs(&["in/a.csv"], &["in"]).path_warning().unwrap();
        assert!(warning.contains("finds in/a.csv as /in/in/a.csv"), "{warning}");
        let clash = inputs(&["raw/data/a", "data/a"], &["raw/data", "data/a"]);
        assert!(clash.path_warning().unwrap().contains("finds data/a as /in/a, because another"));
    }
}
