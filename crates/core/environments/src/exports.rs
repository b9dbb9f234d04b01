//! Relaxes the versions of an export from another system, which the channels cannot always match.

use crate::{
    Error,
    need::{Certainty, Need},
    sources::conda::{Index, Record},
    version::Version,
};
use protocol::linux::PackageFormat;
use std::collections::{BTreeMap, BTreeSet};

/// Conda adds these to every environment, and results do not depend on them.
const PACKAGING_TOOLS: [&str; 3] = ["pip", "wheel", "certifi"];

/// The bounds that replace stated ones, by the package's name and its stated bounds.
pub(crate) type Relaxed = BTreeMap<(String, String), String>;

/// A system library that other listed packages depend on may have any version. Another package may
/// change within its series, but only if no channel has its version.
pub(crate) fn relax(index: &Index, needs: &[Need]) -> Result<Relaxed, Error> {
    let mut pinned = Vec::new();
    let mut dependencies = BTreeSet::new();
    for need in needs.iter().filter(|need| need.format == PackageFormat::Conda) {
        let records = index.records(&need.name)?;
        dependencies.extend(records.iter().flat_map(Record::dependencies).map(String::from));
        if need.certainty == Certainty::Exported && need.bounds.starts_with('=') {
            pinned.push((need, records));
        }
    }
    let mut relaxed = Relaxed::new();
    for (Need { name, bounds, .. }, records) in pinned {
        // A few builds of system libraries include bindings for Python.
        let library_builds = records.iter().filter(|record| record.is_library()).count();
        let is_system_library = dependencies.contains(name)
            && !matches!(name.as_str(), "python" | "r-base")
            && 2 * library_builds < records.len();
        let replacement = if is_system_library || PACKAGING_TOOLS.contains(&name.as_str()) {
            String::new()
        } else if name == "setuptools" {
            // Newer versions lack `pkg_resources`, which old packages import.
            format!("<={}", bounds.trim_start_matches('='))
        } else if records.iter().any(|record| Version::of(&record.version).is_within(bounds)) {
            continue;
        } else {
            format!("={}", Version::of(bounds.trim_start_matches('=')).series())
        };
        relaxed.insert((name.clone(), bounds.clone()), replacement);
    }
    Ok(relaxed)
}

/// A sentence for each version that differs from the export.
pub(crate) fn changes(relaxed: &Relaxed, chosen: &[Record]) -> Vec<String> {
    let changes = relaxed.keys().filter_map(|(name, bounds)| {
        let version = &chosen.iter().find(|record| record.name == *name)?.version;
        let stated = bounds.trim_start_matches('=');
        (version != stated).then(|| format!("Using {name} {version} instead of {stated}."))
    });
    changes.collect()
}
