//! The indexes of conda channels.

use super::conda_subdir::Subdir;
use crate::{
    Error, Event, Session, http::below, need::key, pattern, settings::Channel, version::Version,
};
use protocol::linux::{Package, PackageFormat};
use serde::{Deserialize, Deserializer, Serialize};
use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

pub(crate) const SYSROOT: &str = "sysroot_linux-64";

/// Each name belongs to the first channel that has it. Records are parsed only on demand.
#[derive(Default)]
pub(crate) struct Index {
    /// With the name of the channel and of its subdirectory.
    parts: Vec<(String, &'static str, Subdir)>,
    keys: HashMap<String, Vec<String>>,
    /// The channels that are stated for single packages.
    stated: HashMap<String, String>,
}

#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Record {
    #[serde(skip)]
    channel: String,
    #[serde(skip)]
    pub(crate) file_name: String,
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) build: String,
    build_number: u64,
    pub(crate) depends: Vec<String>,
    pub(crate) constrains: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) track_features: Option<String>,
    #[serde(deserialize_with = "default_if_null")]
    timestamp: u64,
    #[serde(deserialize_with = "default_if_null")]
    pub(crate) sha256: String,
    size: u64,
}

fn default_if_null<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

impl Index {
    pub(crate) const SUBDIRS: [&str; 2] = ["linux-64", "noarch"];

    /// Takes the copies on this machine that are not older than `max_age`.
    pub(crate) fn open(
        session: &Session<'_>,
        channels: &[Channel],
        max_age: Duration,
    ) -> Result<Self, Error> {
        (session.on_event)(Event::Step("reading the channels' lists of packages"));
        let mut index = Self::default();
        for channel in channels {
            let before = index.parts.len();
            // bioconda's builds of packages that have moved to conda-forge are stale.
            let stated = channel.stated.iter().filter(|_| channel.name != "bioconda");
            index.stated.extend(stated.map(|name| (name.clone(), channel.name.clone())));
            for name in Self::SUBDIRS {
                let subdir = Subdir::open(session, &below(&channel.url, name), max_age)?;
                index.parts.extend(subdir.map(|subdir| (channel.name.clone(), name, subdir)));
            }
            if index.parts.len() == before {
                let host = channel.url.host_str().unwrap_or("this machine");
                return Err(Error::Unavailable {
                    reason: format!("{host} has no channel {}", channel.name),
                    next: "correct or remove that channel in environment.yml, .condarc or CONDA_CHANNELS".into(),
                });
            }
        }
        for name in index.parts.iter().flat_map(|(.., subdir)| subdir.summary.names.keys()) {
            let spellings = index.keys.entry(key(PackageFormat::Conda, name)).or_default();
            if let Err(position) = spellings.binary_search(name) {
                spellings.insert(position, name.clone());
            }
        }
        Ok(index)
    }

    /// Changes with every record.
    pub(crate) fn version(&self) -> String {
        self.parts.iter().map(|(.., subdir)| subdir.summary.sha256.as_str()).collect()
    }

    /// The spellings of a name that the channels have.
    pub(crate) fn names(&self, key: &str) -> &[String] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    /// The channels that have a name. Only the first one serves it.
    pub(crate) fn channels_of(&self, name: &str) -> Vec<&str> {
        let parts =
            self.parts.iter().filter(|(.., subdir)| subdir.summary.names.contains_key(name));
        let mut channels: Vec<_> = parts.map(|(channel, ..)| channel.as_str()).collect();
        channels.dedup();
        channels.retain(|channel| self.stated.get(name).is_none_or(|stated| stated == channel));
        channels
    }

    pub(crate) fn is_marked_broken(&self, file_name: &str) -> bool {
        self.parts.iter().any(|(.., subdir)| subdir.summary.removed.contains(file_name))
    }

    /// The number of packages with builds for each series of an interpreter: `312` for the tag `py`
    /// counts builds such as `py312h1_0`.
    pub(crate) fn packages_by_series(&self, tag: &str) -> HashMap<&str, usize> {
        let mut counts = HashMap::new();
        for (series, count) in self.parts.iter().flat_map(|(.., subdir)| &subdir.summary.series) {
            if let Some(digits) = series.strip_prefix(tag) {
                *counts.entry(digits).or_default() += count;
            }
        }
        counts
    }

    pub(crate) fn records(&self, name: &str) -> Result<Vec<Record>, Error> {
        self.channels_of(name)
            .first()
            .map_or(Ok(Vec::new()), |channel| self.records_in(channel, name))
    }

    /// Leaves out builds without a SHA-256, which no lock can name.
    pub(crate) fn records_in(&self, wanted: &str, name: &str) -> Result<Vec<Record>, Error> {
        let mut records = Vec::new();
        for (channel, dir, subdir) in self.parts.iter().filter(|(channel, ..)| channel == wanted) {
            let Some(text) = subdir.records(name)? else { continue };
            let files: BTreeMap<String, Record> = serde_json::from_slice(&text)
                .map_err(|error| Error::download(format!("the records of {name}"), error))?;
            for (file_name, record) in
                files.into_iter().filter(|(_, record)| !record.sha256.is_empty())
            {
                records.push(Record { channel: format!("{channel}/{dir}"), file_name, ..record });
            }
        }
        Ok(records)
    }
}

impl Record {
    pub(crate) fn dependencies(&self) -> impl Iterator<Item = &str> {
        self.depends.iter().map(|spec| name_in(spec))
    }

    /// Whether it is a package of that language. Some, such as seaborn, only wrap a `-base` package.
    pub(crate) fn is_library_of(&self, interpreter: &str) -> bool {
        self.dependencies()
            .any(|name| name == interpreter || name.strip_suffix("-base") == Some(&self.name))
    }

    pub(crate) fn is_library(&self) -> bool {
        self.is_library_of("python") || self.is_library_of("r-base")
    }

    /// Whether it runs with a series of R, such as `4.3`.
    pub(crate) fn is_for_r(&self, series: &str) -> bool {
        let mut bounds = self.depends.iter().filter_map(|spec| spec.strip_prefix("r-base "));
        bounds.all(|bounds| {
            bounds.starts_with(series)
                || Version::of(&format!("{series}.99")).is_within(bounds)
                || bounds.starts_with(&format!(">={series}."))
        })
    }

    /// bioconda's data packages have only a script that downloads them, which a box cannot do.
    pub(crate) fn only_downloads(&self) -> bool {
        let is_downloader = |name| matches!(name, "bioconductor-data-packages" | "curl" | "wget");
        let has_no_code = !self.is_library() || self.dependencies().any(is_downloader);
        self.name.starts_with("bioconductor-")
            && self.name != "bioconductor-data-packages"
            && self.size < 100_000
            && has_no_code
    }

    /// Every environment has one version of glibc, which also serves builds for older ones.
    pub(crate) fn accept_any_sysroot(&mut self) {
        self.constrains.retain(|spec| name_in(spec) != SYSROOT);
        for spec in self.depends.iter_mut().filter(|spec| name_in(spec) == SYSROOT) {
            *spec = SYSROOT.into();
        }
    }

    /// Old records count seconds.
    pub(crate) fn built_ms(&self) -> u64 {
        if self.timestamp < 100_000_000_000 { self.timestamp * 1_000 } else { self.timestamp }
    }

    pub(crate) fn package(&self) -> Result<Package, Error> {
        super::checked(
            PackageFormat::Conda,
            &self.channel,
            &self.file_name,
            &self.sha256,
            self.size,
        )
    }
}

/// Channels correct a forgotten lower bound with a new build of the version, and keep the old build.
pub(crate) fn inherit_bounds(records: &mut [Record]) {
    let mut stated = HashMap::<(String, String), Vec<(u64, String)>>::new();
    for Record { version, build_number, depends, .. } in &*records {
        for spec in depends.iter().filter(|spec| pattern!(r"^[^ ]+ >=[^,| ]+$").is_match(spec)) {
            let builds = stated.entry((version.clone(), name_in(spec).into())).or_default();
            builds.push((*build_number, spec.clone()));
        }
    }
    for Record { version, build_number, depends, .. } in records {
        // A rebuild raises these bounds only because the channel has dropped older interpreters.
        for spec in depends.iter_mut().filter(|spec| !["python", "r-base"].contains(&spec.as_str()))
        {
            let builds = stated.get(&(version.clone(), spec.clone())).into_iter().flatten();
            if let Some((_, bounded)) = builds.filter(|(number, _)| number > build_number).min() {
                spec.clone_from(bounded);
            }
        }
    }
}

pub(crate) fn name_in(spec: &str) -> &str {
    spec.split([' ', '<', '>', '=', '!', '~', '[']).next().unwrap_or_default()
}
