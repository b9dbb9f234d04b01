//! The indexes of conda channels.

use crate::{
    Error, Event, Session,
    http::{MAX_INDEX_BYTES, below, describe},
    need::key,
    pattern,
    settings::Channel,
};
use protocol::linux::{Package, PackageFormat};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::{
    collections::{HashMap, HashSet},
    io::{self, Read},
};

/// Each name belongs to the first channel that has it. Records are parsed only on demand.
#[derive(Default)]
pub(crate) struct Index {
    names: HashMap<String, Builds>,
    keys: HashMap<String, Vec<String>>,
}

struct Builds {
    channel: String,
    /// The subdirectory, the file name and the record.
    files: Vec<(&'static str, String, Box<RawValue>)>,
}

#[derive(Deserialize)]
struct Repodata {
    #[serde(default)]
    packages: HashMap<String, Box<RawValue>>,
    #[serde(default, rename = "packages.conda")]
    newer_packages: HashMap<String, Box<RawValue>>,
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
    constrains: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) track_features: Option<String>,
    timestamp: u64,
    pub(crate) sha256: String,
    size: u64,
}

impl Index {
    pub(crate) const SUBDIRS: [&str; 2] = ["linux-64", "noarch"];

    pub(crate) fn download(session: &Session<'_>, channels: &[Channel]) -> Result<Self, Error> {
        (session.on_event)(Event::Step("reading the channels' lists of packages"));
        let mut index = Self::default();
        for channel in channels {
            let mut exists = false;
            for subdir in Self::SUBDIRS {
                let Some(repodata) = repodata(session, channel, subdir)? else { continue };
                exists = true;
                for (file_name, record) in
                    repodata.packages.into_iter().chain(repodata.newer_packages)
                {
                    let name = file_name.rsplitn(3, '-').last().unwrap_or_default();
                    let new = || Builds { channel: channel.name.clone(), files: Vec::new() };
                    let builds = index.names.entry(name.into()).or_insert_with(new);
                    if builds.channel == channel.name {
                        builds.files.push((subdir, file_name, record));
                    }
                }
            }
            if !exists {
                let host = channel.url.host_str().unwrap_or("this machine");
                return Err(Error::Unavailable {
                    reason: format!("{host} has no channel {}", channel.name),
                    next: "correct or remove that channel in environment.yml, .condarc or CONDA_CHANNELS".into(),
                });
            }
        }
        for name in index.names.keys() {
            let spellings = index.keys.entry(key(PackageFormat::Conda, name)).or_default();
            spellings.push(name.clone());
            spellings.sort();
        }
        Ok(index)
    }

    /// The spellings of a name that the channels have.
    pub(crate) fn names(&self, key: &str) -> &[String] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    /// The number of packages with builds for each series of an interpreter: `312` for the tag `py`
    /// counts builds such as `py312h1_0`.
    pub(crate) fn packages_by_series(&self, tag: &str) -> HashMap<&str, usize> {
        let mut counts = HashMap::new();
        for Builds { files, .. } in self.names.values() {
            let builds =
                files.iter().filter_map(|(_, name, _)| name.rsplit('-').next()?.strip_prefix(tag));
            let series =
                builds.filter_map(|build| build.split(|c: char| !c.is_ascii_digit()).next());
            for digits in series.filter(|digits| !digits.is_empty()).collect::<HashSet<_>>() {
                *counts.entry(digits).or_default() += 1;
            }
        }
        counts
    }

    /// Leaves out builds without a SHA-256, which no lock can name.
    pub(crate) fn records(&self, name: &str) -> Result<Vec<Record>, Error> {
        let Some(Builds { channel, files }) = self.names.get(name) else { return Ok(Vec::new()) };
        let mut records = Vec::new();
        for (subdir, file_name, text) in files {
            let record: Record = serde_json::from_str(text.get())
                .map_err(|error| Error::download(format!("the record of {file_name}"), error))?;
            if !record.sha256.is_empty() {
                records.push(Record {
                    channel: format!("{channel}/{subdir}"),
                    file_name: file_name.clone(),
                    ..record
                });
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

fn repodata(
    session: &Session<'_>,
    channel: &Channel,
    subdir: &str,
) -> Result<Option<Repodata>, Error> {
    let url = below(&channel.url, &format!("{subdir}/repodata.json"));
    let compressed = session.http.get(&below(&channel.url, &format!("{subdir}/repodata.json.zst")));
    // Mirrors refuse or truncate this optional file. Any other failure shows again with the plain one.
    let text = match compressed.ok().flatten().and_then(|bytes| decompress(&bytes).ok()) {
        Some(text) => Some(text),
        None => session.http.get(&url)?,
    };
    let parsed = text.map(|text| serde_json::from_slice(&text)).transpose();
    parsed.map_err(|error| Error::download(describe(&url), format!("it is not an index: {error}")))
}

fn decompress(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    zstd::Decoder::new(bytes)?.take(MAX_INDEX_BYTES).read_to_end(&mut text)?;
    Ok(text)
}
