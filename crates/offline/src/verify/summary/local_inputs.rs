//! Compares the scripts, data and prompts on this disk with the signed ones.

use super::{
    computation::{Computation, SignedInput},
    roles::Role,
};
use crate::{
    layout::OWN_DIR,
    notebook,
    read::{plain, read_bounded},
};
use objects::Cid;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

/// The maximum number of directory entries that are searched, results and inputs aside.
const MAX_ENTRIES: usize = 200_000;
/// The maximum total size of the prompts, options and descriptions that a report quotes from.
const MAX_TEXT_BYTES: u64 = 8 << 20;
pub(in crate::verify) const PACKAGE_DIRS: [&str; 4] =
    ["venv", "lib64", "site-packages", "node_modules"];
const LINK: &str = "a symbolic link, which is followed only if you list it too";

#[derive(Debug, Default)]
pub(super) struct LocalInputs {
    /// A file with each signed content, under its signed name if possible.
    pub(super) found: BTreeMap<Cid, PathBuf>,
    /// All files with a signed content.
    pub(super) matching: BTreeSet<PathBuf>,
    /// Those among them that nobody would take for results: code, and inputs that Polity saved.
    pub(super) companions: BTreeSet<PathBuf>,
    /// What is wrong with files that lie exactly where the directory of results keeps an input.
    pub(super) changed: BTreeMap<PathBuf, String>,
    /// Other files with a signed name and other bytes, each with the content signed for that name.
    pub(super) differing: BTreeMap<PathBuf, Cid>,
    /// The inputs whose names only such files have.
    pub(super) edited: BTreeSet<SignedInput>,
    pub(super) likely_cause: Option<&'static str>,
    pub(super) has_given_paths: bool,
    /// A study reports absent inputs itself.
    pub(super) is_of_study: bool,
    /// Names that fit several signed contents, one of which could be a decoy.
    pub(super) ambiguous: BTreeSet<PathBuf>,
    /// Links to directories, and whatever was unreadable or beyond the limit, each with the reason.
    pub(super) unsearched: BTreeSet<(PathBuf, String)>,
    /// The content of a model's description, its options and its prompts, by signed name.
    pub(super) texts: BTreeMap<String, String>,
}

struct InputSearch<'a> {
    by_name: &'a BTreeMap<&'a Path, BTreeSet<Cid>>,
    code_names: BTreeSet<&'a Path>,
    sizes: BTreeSet<Option<u64>>,
    cids: BTreeSet<Cid>,
    results: &'a BTreeSet<PathBuf>,
    /// With whether the directory was hidden: the reviewer may also name it directly.
    visited: BTreeSet<(PathBuf, bool)>,
    entries: usize,
    local: LocalInputs,
}

impl LocalInputs {
    /// Searches `dir`, which has the `results`, and the `others`.
    pub(super) fn compare(
        computation: &Computation,
        dir: Option<&Path>,
        results: &BTreeSet<PathBuf>,
        others: &[PathBuf],
    ) -> Self {
        let inputs = &computation.inputs;
        let mut by_name: BTreeMap<&Path, BTreeSet<Cid>> = BTreeMap::new();
        for input in inputs.iter().filter(|input| input.size_bytes.is_some()) {
            for name in [Path::new(&input.name), local_name(input)] {
                by_name.entry(name).or_default().insert(input.cid);
            }
        }
        let code = inputs.iter().filter(|input| input.role.is_code());
        let mut search = InputSearch {
            by_name: &by_name,
            code_names: code.map(local_name).collect(),
            sizes: inputs.iter().map(|input| input.size_bytes).collect(),
            cids: inputs.iter().map(|input| input.cid).chain(computation.program).collect(),
            results,
            visited: BTreeSet::new(),
            entries: 0,
            local: Self::default(),
        };
        if let Some(dir) = dir {
            search.check_place(&dir.join(OWN_DIR).join("inputs"), by_name.keys().copied());
            // Joined outputs, and results of an earlier attempt, can have the names of other inputs.
            search.check_place(dir, computation.with_role(Role::Script).map(local_name));
        }
        for root in dir.into_iter().chain(others.iter().map(PathBuf::as_path)) {
            search.walk(root);
        }
        let mut local = search.local;
        let here = Path::new(".");
        let listed: BTreeSet<_> = others.iter().map(|path| here.join(path)).collect();
        local.unsearched.retain(|(path, why)| why != LINK || !listed.contains(&here.join(path)));
        let differing = local.differing.iter().map(|(path, cid)| (path.file_name(), *cid));
        let differing: BTreeSet<_> = differing.collect();
        let edited = inputs.iter().filter(|input| {
            let name = local_name(input);
            let is_intact = local.found.get(&input.cid).is_some_and(|path| path.ends_with(name));
            !is_intact && differing.contains(&(name.file_name(), input.cid))
        });
        local.edited = edited.cloned().collect();
        for (name, cids) in &by_name {
            let mut shorter = splits(name).filter_map(|(_, suffix)| by_name.get(suffix));
            if cids.len() > 1 || shorter.any(|others| others != cids) {
                local.ambiguous.insert(name.to_path_buf());
            }
        }
        if computation.has(Role::Model) {
            local.read_texts(inputs);
        }
        local
    }

    /// Leaves out images, and files that are not here.
    fn read_texts(&mut self, inputs: &BTreeSet<SignedInput>) {
        let mut left_bytes = MAX_TEXT_BYTES;
        for prefix in ["model/model.json", "options.json", "items/"] {
            for input in inputs.iter().filter(|input| input.name.starts_with(prefix)) {
                let Some(path) = self.found.get(&input.cid) else { continue };
                let Ok(bytes) = read_bounded(path, left_bytes) else { break };
                left_bytes -= bytes.len() as u64;
                self.texts.extend(String::from_utf8(bytes).map(|text| (input.name.clone(), text)));
            }
        }
    }
}

impl<'a> InputSearch<'a> {
    /// Looks up each name directly, so that neither links nor a flood of files can hide a change.
    fn check_place(&mut self, place: &Path, names: impl Iterator<Item = &'a Path>) {
        let by_name = self.by_name;
        for name in names {
            let path = place.join(name);
            if self.results.contains(&path) || !path.is_file() {
                continue;
            }
            let fault = match self.record_match(&path, by_name.get(name)) {
                Ok(true) => None,
                Ok(false) => Some("differs from the input that was signed".to_string()),
                Err(error) => Some(format!("cannot be read: {error}")),
            };
            self.local.changed.extend(fault.map(|fault| (path.clone(), fault)));
            self.local.companions.insert(path);
        }
    }

    fn walk(&mut self, root: &Path) {
        let mut next = vec![root.to_path_buf()];
        while let Some(path) = next.pop() {
            let searched = match path.as_os_str().is_empty() || path.is_dir() {
                true if path != root && path.is_symlink() => Err(io::Error::other(LINK)),
                true => self.list(&path, root, &mut next),
                false => self.check_file(&path, root),
            };
            let error =
                searched.err().filter(|_| !is_hidden(&path, root) || self.entries > MAX_ENTRIES);
            self.local.unsearched.extend(error.map(|error| (path, plain(&error))));
        }
    }

    fn list(&mut self, dir: &Path, root: &Path, next: &mut Vec<PathBuf>) -> io::Result<()> {
        let readable = Path::new(".").join(dir);
        // A browser has no links, and no call that resolves them.
        #[cfg(unix)]
        let readable = readable.canonicalize()?;
        if !self.visited.insert((readable.clone(), is_hidden(dir, root))) {
            return Ok(());
        }
        for entry in fs::read_dir(readable)? {
            let name = entry?.file_name();
            let path = dir.join(&name);
            // Results often have the names of their data. One with the script's name is a decoy.
            if self.results.contains(&path) && !self.code_names.contains(Path::new(&name)) {
                continue;
            }
            let first_below = self.results.range(path.clone()..).next();
            self.entries += usize::from(
                !first_below.is_some_and(|result| result.starts_with(&path))
                    && !self.by_name.contains_key(Path::new(&name)),
            );
            if self.entries > MAX_ENTRIES {
                return Err(io::Error::other("too many files"));
            }
            next.push(path);
        }
        Ok(())
    }

    fn check_file(&mut self, path: &Path, root: &Path) -> io::Result<()> {
        let by_name = self.by_name;
        let named = splits(path).filter_map(|(above, name)| Some((above, by_name.get(name)?)));
        let (above, signed) = named.last().unzip();
        let metadata = path.metadata()?;
        let is_code = path.extension().is_some_and(|ending| ending == "wasm")
            || splits(path).any(|(_, name)| self.code_names.contains(name));
        let may_match = is_code
            || signed.is_some()
            || self.sizes.contains(&Some(metadata.len()))
            || self.sizes.contains(&None);
        if !metadata.is_file() || !may_match || is_hidden(above.unwrap_or(path), root) {
            return Ok(());
        }
        if self.record_match(path, signed)? {
            self.local.companions.extend(is_code.then(|| path.to_path_buf()));
        } else if let Some(cid) = signed.and_then(BTreeSet::first) {
            self.local.differing.insert(path.into(), *cid);
        }
        Ok(())
    }

    /// Whether a file has a content that is `signed` for its name, or any if its name is unknown.
    fn record_match(&mut self, path: &Path, signed: Option<&BTreeSet<Cid>>) -> io::Result<bool> {
        let mut cids = notebook::cids_of(path)?.into_iter();
        let Some(cid) = cids.find(|cid| signed.unwrap_or(&self.cids).contains(cid)) else {
            let explain = || crate::verify::files::line_ends(path, signed?.first()?);
            self.local.likely_cause = self.local.likely_cause.or_else(explain);
            return Ok(false);
        };
        if signed.is_some() || !self.local.found.contains_key(&cid) {
            self.local.found.insert(cid, path.into());
        }
        self.local.matching.insert(path.into());
        Ok(true)
    }
}

/// Each directory above a path with the rest of that path, the shortest rest first.
fn splits(path: &Path) -> impl Iterator<Item = (&Path, &Path)> {
    path.ancestors().filter_map(move |above| Some((above, path.strip_prefix(above).ok()?)))
}

/// Nobody reads backups and installed packages, so they neither confirm nor contradict an input.
fn is_hidden(path: &Path, root: &Path) -> bool {
    let below = path.strip_prefix(root).unwrap_or(Path::new("")).to_string_lossy();
    below.split('/').any(|name| name.starts_with('.') || PACKAGE_DIRS.contains(&name))
}

/// The name without the directory that Polity adds for a task, or in which a script could hide.
pub(super) fn local_name(input: &SignedInput) -> &Path {
    Path::new(match input.name.rsplit_once('/') {
        Some(("items" | "model" | "packages", name)) => name,
        Some((_, name)) if input.role == Role::Script => name,
        _ => input.name.as_str(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    /// Both lists have names with contents. The first signed file is the script.
    fn search(signed: &[(&str, &str)], on_disk: &[(&str, &str)]) -> LocalInputs {
        let mut computation = Computation::default();
        for (at, (name, content)) in signed.iter().enumerate() {
            computation.inputs.insert(SignedInput {
                role: if at == 0 { Role::Script } else { Role::Data },
                name: name.to_string(),
                cid: Cid::of(Codec::Raw, content.as_bytes()),
                size_bytes: Some(content.len() as u64),
            });
        }
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in on_disk {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        LocalInputs::compare(&computation, Some(dir.path()), &BTreeSet::new(), &[])
    }

    #[test]
    fn only_the_directories_above_a_signed_name_hide_a_file() {
        let signed = [("fit.py", "1"), (".config", "2"), ("a/.b/c", "3")];
        let changed = search(&signed, &[(".config", "x"), ("data/a/.b/c", "x")]);
        assert_eq!((changed.differing.len(), changed.changed.len()), (2, 0));
        let hidden = search(&signed, &[(".old/fit.py", "1"), ("site-packages/fit.py", "x")]);
        assert!(hidden.found.is_empty() && hidden.differing.is_empty(), "{hidden:?}");
    }

    #[test]
    fn swapped_inputs_and_those_with_a_backup_are_edited() {
        let signed = [("fit.py", "1\n"), ("a", "2"), ("b", "3")];
        let local =
            search(&signed, &[("x/fit.py", "4"), ("fit.bak", "1\n"), ("a", "3"), ("b", "2")]);
        assert_eq!((local.edited.len(), local.likely_cause), (3, None));
        assert!(search(&signed, &[("a", "2"), ("old/a", "1")]).edited.is_empty());
        assert!(search(&signed, &[("fit.py", "1\r\n")]).likely_cause.is_some());
    }

    #[test]
    fn a_link_is_unsearched_unless_it_is_listed() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("data");
        std::os::unix::fs::symlink(".", &link).unwrap();
        let unsearched = |others: &[PathBuf]| {
            LocalInputs::compare(
                &Computation::default(),
                Some(dir.path()),
                &BTreeSet::new(),
                others,
            )
            .unsearched
        };
        assert_eq!(unsearched(&[]), BTreeSet::from([(link.clone(), LINK.to_string())]));
        assert!(unsearched(&[link]).is_empty());
    }

    #[test]
    fn a_decoy_with_the_name_of_another_input_is_reported() {
        for (decoy, is_reported) in
            [("a", true), ("items/a", true), ("paper/a", true), ("b", false)]
        {
            let found = search(&[("fit.py", ""), ("a", "false"), (decoy, "real")], &[]);
            assert_eq!(!found.ambiguous.is_empty(), is_reported, "{decoy}");
        }
    }
}
