//! Names the path that a command did not find.

use super::{
    advice::{Advice, Advisor, CODE_EXTENSIONS, MAX_SCRIPT_BYTES, has_extension},
    join, names_in, split,
};
use crate::{spelling, text, whole_file};
use std::{cmp::Reverse, path::Path};

/// The same text for all names that macOS takes for one file.
pub(super) fn folded(name: &str) -> String {
    spelling::composed(name).to_lowercase()
}

impl Advisor<'_> {
    /// A path that the command sought, and the one file whose name differs only as macOS and Windows
    /// allow: by the case of its letters, or the encoding of its accents.
    pub(super) fn other_spelling(&self) -> Option<(String, String)> {
        self.trace.missing.iter().find_map(|missing| match self.near_matches(missing)? {
            (path, similar) if similar.len() == 1 => Some((path, similar.into_iter().next()?)),
            _ => None,
        })
    }

    /// The first absent part of a path, and the files that are spelled nearly like it.
    pub(super) fn near_matches(&self, missing: &str) -> Option<(String, Vec<String>)> {
        let ancestors = Path::new(missing).ancestors();
        let absent = ancestors.take_while(|path| !self.project.root.join(path).exists());
        let absent = absent.last()?.to_str()?;
        let (dir, name) = split(absent);
        let mut similar = names_in(&self.project.root.join(dir)).ok()?;
        similar.retain(|other| folded(other) == folded(name));
        let mut similar: Vec<_> = similar.iter().map(|other| join(dir, other)).collect();
        similar.sort();
        // Tools try several spellings, as make does for its Makefile.
        let is_found = similar.iter().any(|path| self.trace.read.contains_key(path));
        (!similar.is_empty() && !is_found && !self.run.succeeded())
            .then(|| (absent.into(), similar))
    }

    /// Programs probe many paths. This takes the one that the error names last, or else one that a
    /// script spells out.
    pub(super) fn missing_path(&self, printed: &str) -> Option<Advice> {
        let mut sought = Vec::from_iter(&self.trace.missing);
        sought.retain(|path| {
            let is_made = |made: &String| super::is_within(made, path);
            !self.run.files.keys().any(is_made) && !split(path).1.starts_with('.')
        });
        let named = sought.iter().filter_map(|path| Some((self.mention_of(path, printed)?, *path)));
        let is_unexplained = printed.contains("cannot open the connection");
        let spelled = || {
            let mut sought = sought.iter().copied().filter(|_| is_unexplained);
            sought.find(|path| self.line_with(&format!("{}\"", split(path).1)).is_some())
        };
        // A program may have tried one name in several directories.
        let (is_dir, path) = match named.max_by_key(|(at, path)| (*at, Reverse(path.len()))) {
            Some(((_, is_dir), path)) => (is_dir, path),
            None => (false, spelled()?),
        };
        let place = self.line_with(split(path).1).unwrap_or("The command".into());
        let (shown, typed) = (text::escape(path), self.project.shell_path(path));
        Some(Advice::plain(match is_dir {
            _ if path.contains('\\') => format!(
                "{place} uses {shown}, a path for Windows. Put the file into the project, and write \
                 its path with forward slashes."
            ),
            false
                if let Some(step) = self.steps.find(self.spec).filter(|step| step.uses(path))
                    && has_extension(path, CODE_EXTENSIONS) =>
            {
                format!(
                    "{shown} is gone. If you have renamed it, record the new command. To drop this step:\n  \
                 polity record --forget {}",
                    text::shell_quote(&step.name)
                )
            }
            true => format!(
                "{place} writes into {shown}, but the project has no such directory. Create it \
                 with:\n  mkdir -p {typed}"
            ),
            false => format!(
                "{place} looked for {shown}, which the project lacks. Put that file there, or first \
                 record the command that makes it."
            ),
        }))
    }

    /// Where an error about a file last names the path, and whether it names it as a directory.
    fn mention_of(&self, path: &str, printed: &str) -> Option<(usize, bool)> {
        let name = split(path).1;
        let is_part = |c: char| c.is_alphanumeric() || "._-".contains(c);
        let is_about_files = |line: &str| {
            let line = line.to_lowercase();
            [
                "no such file",
                "not open",
                "not exist",
                "not find",
                "not found",
                "unable to",
                "non-existent",
            ]
            .iter()
            .any(|words| line.contains(words))
        };
        let lines = printed.lines().enumerate().filter(|(_, line)| is_about_files(line));
        let mentions = lines.flat_map(|(number, line)| {
            line.match_indices(name).filter_map(move |(at, _)| {
                let rest = line[at + name.len()..].trim_end_matches('.');
                let is_whole = !line[..at].ends_with(is_part) && !rest.starts_with(is_part);
                // Python and the shell also say "not found" of modules and commands.
                let is_file = name.contains('.');
                let is_dir = rest.starts_with('/') || (!is_file && line.contains("directory"));
                (is_whole && (is_file || is_dir)).then_some((number, !is_file))
            })
        });
        mentions.last()
    }

    /// Python's `glob` finds nothing for a pattern with backslashes, and says nothing.
    pub(super) fn windows_pattern(&self) -> Option<Advice> {
        let mut scripts = self.trace.read.iter().filter(|(path, _)| has_extension(path, "py"));
        scripts.find_map(|(path, file)| {
            let code = whole_file::read_bounded(&file.source, MAX_SCRIPT_BYTES).ok()?;
            let is_pattern = |line: &str| {
                !line.trim_start().starts_with('#')
                    && line.split_once("glob(").is_some_and(|(_, rest)| rest.contains("\\*"))
            };
            let line = String::from_utf8_lossy(&code).lines().position(is_pattern)? + 1;
            Some(Advice::plain(format!(
                "Warning: {}:{line} has a pattern with backslashes, which matches no file on Linux. \
                 Write it with forward slashes, and record again.",
                text::escape(path)
            )))
        })
    }
}
