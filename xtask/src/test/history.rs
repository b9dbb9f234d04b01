//! When each test last passed in a run with a deadline, and with which sources. Git cannot tell what
//! is untested: a new clone may have any number of new commits.

use super::suite::Suite;
use crate::{installation::digest, project::Project};
use anyhow::Context as _;
use std::{collections::BTreeMap, fs, path::PathBuf, time::SystemTime};

pub(super) struct History {
    file: PathBuf,
    /// Today's digest of each crate and suite, by the start of its tests' names.
    digests: Vec<(String, String)>,
    passed: BTreeMap<String, (String, SystemTime)>,
}

impl History {
    /// A missing or damaged file is an empty history.
    pub(super) fn load(project: &Project) -> anyhow::Result<Self> {
        let mut digests = Vec::new();
        for member in &project.members {
            let directory = member.manifest_path.with_file_name("");
            digests.push((format!("{}/", member.name), digest(&directory, &["."])?));
        }
        for suite in Suite::ALL {
            digests.push((suite.prefix().into(), digest(&project.root, &[suite.directory()])?));
        }
        let file = project.target.join("passed-tests.json");
        let passed = serde_json::from_slice(&fs::read(&file).unwrap_or_default());
        Ok(Self { file, digests, passed: passed.unwrap_or_default() })
    }

    pub(super) fn has_changed(&self, test: &str) -> bool {
        self.passed.get(test).is_none_or(|(digest, _)| digest != self.digest_of(test))
    }

    /// Sorts changed tests first, and then by their last success, so that short runs take turns.
    pub(super) fn rank(&self, test: &str) -> (bool, Option<SystemTime>) {
        (!self.has_changed(test), self.passed.get(test).map(|(_, time)| *time))
    }

    pub(super) fn save(mut self, passed: &[String], now: SystemTime) -> anyhow::Result<()> {
        for test in passed {
            self.passed.insert(test.clone(), (self.digest_of(test).into(), now));
        }
        fs::write(&self.file, serde_json::to_vec(&self.passed)?)
            .with_context(|| self.file.display().to_string())
    }

    fn digest_of(&self, test: &str) -> &str {
        let found = self.digests.iter().find(|(start, _)| test.starts_with(start));
        &found.expect("every test belongs to a crate or a suite").1
    }
}

#[cfg(test)]
mod tests {
    use super::{History, Project, SystemTime, fs};
    use serde_json::json;

    #[test]
    fn new_and_changed_tests_come_first_and_the_others_take_turns() -> anyhow::Result<()> {
        let target = tempfile::tempdir()?;
        let in_new_clone = |edited: &[&str]| {
            let clone = tempfile::tempdir()?;
            let root = clone.path();
            for directory in ["a", "python", "web", "examples/filecoin"] {
                fs::create_dir_all(root.join(directory))?;
                fs::write(root.join(directory).join("f"), edited.contains(&directory).to_string())?;
            }
            let member = json!({"name": "a", "manifest_path": root.join("a/f"), "targets": []});
            let members = vec![serde_json::from_value(member)?];
            History::load(&Project { root: root.into(), target: target.path().into(), members })
        };
        let mut tests = ["python/", "web/", "a/old", "filecoin/", "a/new"].map(String::from);
        in_new_clone(&[])?.save(&tests[..4], SystemTime::UNIX_EPOCH)?;
        in_new_clone(&[])?.save(&tests[..3], SystemTime::now())?;
        let history = in_new_clone(&["a", "web"])?;
        tests.sort_by_key(|test| history.rank(test));
        assert_eq!(tests, ["a/new", "web/", "a/old", "filecoin/", "python/"]);
        Ok(())
    }
}
