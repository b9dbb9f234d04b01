//! The licences of the libraries in the program, which most of them demand in every binary copy.

use crate::{
    included::{entries, read},
    project::Project,
    steps::Steps,
};
use anyhow::Context as _;
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

const FILE_PREFIXES: [&str; 5] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE"];
/// Polity's own licence for the image, which has no other files, and that of included data.
const OTHER_TEXTS: [(&str, &str); 2] = [
    ("Polity", "LICENSE-MIT"),
    ("the vocabulary cl100k_base", "crates/products/models/inference/cl100k/LICENSE"),
];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Library>,
}

#[derive(Deserialize)]
struct Library {
    name: String,
    version: String,
    /// `None` for Polity's own crates.
    source: Option<String>,
    license: Option<String>,
    repository: Option<String>,
    manifest_path: PathBuf,
}

/// Each text of a licence, with the names of those who use it.
#[derive(Default)]
struct Notices(BTreeMap<String, Vec<String>>);

pub(crate) fn write(project: &Project, steps: &mut Steps, to: &Path) -> anyhow::Result<()> {
    let mut tree = steps.cargo("tree --locked --package polity --edges normal --prefix none");
    let tree = steps.output("the program's libraries", &mut tree)?;
    let linked: BTreeSet<_> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    let mut metadata = steps.cargo("metadata --locked --format-version 1");
    let metadata: Metadata = serde_json::from_str(&steps.output("their licences", &mut metadata)?)?;
    let mut notices = Notices::default();
    for library in metadata.packages.iter().filter(|library| library.source.is_some()) {
        if linked.contains(&*format!("{} v{}", library.name, library.version)) {
            notices.add_library(library)?;
        }
    }
    for (name, path) in OTHER_TEXTS {
        notices.add(name, &read(&project.root.join(path))?);
    }
    fs::write(to, notices.text()).with_context(|| to.display().to_string())
}

impl Notices {
    fn add(&mut self, name: &str, text: &[u8]) {
        self.0.entry(String::from_utf8_lossy(text).trim().into()).or_default().push(name.into());
    }

    fn add_library(&mut self, library: &Library) -> anyhow::Result<()> {
        let name = format!("{} {}", library.name, library.version);
        let mut files = entries(&library.manifest_path.with_file_name(""))?;
        files.retain(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
            path.is_file() && FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        });
        if files.is_empty() {
            let licence =
                library.license.as_ref().with_context(|| format!("{name}: no licence"))?;
            let source = library.repository.as_deref().unwrap_or("crates.io");
            self.add(&name, format!("{licence}; see {source}").as_bytes());
        }
        for path in files {
            self.add(&name, &read(&path)?);
        }
        Ok(())
    }

    fn text(&self) -> String {
        let section =
            |(text, names): (_, &Vec<_>)| format!("==== {}\n\n{text}\n", names.join(", "));
        self.0.iter().map(section).collect::<Vec<_>>().join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_licences_stand_once_and_a_library_without_a_file_is_named() -> anyhow::Result<()> {
        let (dir, mut notices) = (tempfile::tempdir()?, Notices::default());
        for (name, file) in [("a", "LICENSE-MIT"), ("b", "license.txt"), ("c", "README")] {
            let manifest_path = dir.path().join(name).join("Cargo.toml");
            fs::create_dir(dir.path().join(name))?;
            fs::write(manifest_path.with_file_name(file), "Keep this notice.\n")?;
            notices.add_library(&Library {
                name: name.into(),
                version: "1".into(),
                source: None,
                license: Some("MIT".into()),
                repository: None,
                manifest_path,
            })?;
        }
        let expected = "==== a 1, b 1\n\nKeep this notice.\n\n==== c 1\n\nMIT; see crates.io\n";
        assert_eq!(notices.text(), expected);
        Ok(())
    }
}
