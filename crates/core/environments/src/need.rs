//! A package that something asks for, in the notations of conda, pip and R.

use crate::{Error, markers, pattern, sources::pypi};
use protocol::linux::{Lock, Package, PackageFormat, Requirement};

/// Packages whose names differ between PyPI and conda-forge.
const CONDA_NAMES: &str = "torch=pytorch tables=pytables graphviz=python-graphviz \
    matplotlib=matplotlib-base opencv-python=py-opencv opencv-python-headless=py-opencv \
    msgpack=msgpack-python tzdata=python-tzdata igraph=python-igraph duckdb=python-duckdb \
    psycopg2-binary=psycopg2 xxhash=python-xxhash blosc=python-blosc kaleido=python-kaleido \
    fastjsonschema=python-fastjsonschema pyqt5=pyqt brotli=brotli-python lmdb=python-lmdb \
    wget=python-wget eccodes=python-eccodes cdo=python-cdo pdal=python-pdal gmsh=python-gmsh \
    flatbuffers=python-flatbuffers symengine=python-symengine kubernetes=python-kubernetes";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Need {
    /// The kind of registry that uses this name. Channels also serve packages of PyPI and CRAN.
    pub(crate) format: PackageFormat,
    pub(crate) name: String,
    pub(crate) bounds: String,
    pub(crate) extras: Vec<String>,
    pub(crate) marker: String,
    pub(crate) certainty: Certainty,
    /// The file, option or package that asks.
    pub(crate) origin: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Certainty {
    /// A script may work without it. It is locked along with others, if a channel has it.
    Optional,
    /// The name comes from a Python import.
    Guessed,
    /// A tool wrote down the version of another machine, which the channels may lack.
    Exported,
    Stated,
    /// It must come in its own format, even if a channel has it.
    Direct,
}

impl Need {
    pub(crate) fn new(format: PackageFormat, name: &str, origin: &str) -> Self {
        Self {
            format,
            name: name.into(),
            bounds: String::new(),
            extras: Vec::new(),
            marker: String::new(),
            certainty: Certainty::Stated,
            origin: origin.into(),
        }
    }

    pub(crate) fn conda(name: &str, origin: &str) -> Self {
        Self::new(PackageFormat::Conda, name, origin)
    }

    /// Reads `numpy=1.26`, `dask[array] >=2 ; os_name == "posix"` or `lme4 (>= 1.1-26)`.
    pub(crate) fn parse(format: PackageFormat, text: &str, origin: &str) -> Result<Self, Error> {
        let shape = pattern!(
            r"^([[:word:]][[:word:].-]*) *(?:\[([[:word:], .-]*)\])? *\(? *([<>=!~*0-9][[:word:]<>=!~*.,|+ -]*)?\)? *(?:;(.*))?$"
        );
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let malformed = || match text.contains('/') {
            true if format == PackageFormat::Wheel => {
                // Other parts of a URL may be secret.
                let name = pattern!(
                    r"^([[:word:].-]+)(?:\[.*\])? *@ *[a-z+]+:/|[#&]egg=([[:word:].-]+)|/([[:word:].-]+)\.git\b"
                );
                let name =
                    name.captures(&text).map_or("a package", |found| found.extract::<1>().1[0]);
                pypi::unreleased(origin, name)
            }
            true => {
                Error::invalid(origin, "a URL or a path cannot be locked; name a released package")
            }
            false => Error::invalid(origin, format!("'{text}' is not a package with a version")),
        };
        let parts = shape.captures(&text).ok_or_else(malformed)?;
        let part = |index| parts.get(index).map_or("", |part| part.as_str().trim());
        let bounds = pattern!(" *([<>=!~,|]) *").replace_all(part(3), "$1");
        let has_version = bounds.ends_with(|c: char| c.is_alphanumeric() || c == '*');
        if markers::holds(part(4), "3", "").is_none() || !(bounds.is_empty() || has_version) {
            return Err(malformed());
        }
        let extras = part(2).split([',', ' ']).filter(|extra| !extra.is_empty());
        Ok(Self {
            bounds: bounds.into(),
            extras: extras.map(String::from).collect(),
            marker: part(4).into(),
            ..Self::new(format, part(1), origin)
        })
    }

    /// Reads a value of `--add`.
    pub(crate) fn added(text: &str) -> Result<Self, Error> {
        let (format, text, certainty) = match (text.split_once(':'), text.strip_prefix("r-")) {
            (Some(("pypi", rest)), _) => (PackageFormat::Wheel, rest, Certainty::Direct),
            (Some(("cran", rest)), _) => (PackageFormat::RSource, rest, Certainty::Direct),
            (_, Some(rest)) => (PackageFormat::RSource, rest, Certainty::Stated),
            _ => (PackageFormat::Conda, text, Certainty::Stated),
        };
        let need = Self { certainty, ..Self::parse(format, text, "your command")? };
        Ok(match need.key().as_str() {
            "r-base" => Self { format: PackageFormat::Conda, name: need.key(), ..need },
            _ => need,
        })
    }

    pub(crate) fn recorded(requirement: &Requirement) -> Result<Self, Error> {
        let need = Self::parse(requirement.format, &requirement.spec, Lock::FILE_NAME)?;
        Ok(Self { certainty: Certainty::Direct, ..need })
    }

    pub(crate) fn requirement(&self) -> Requirement {
        let extras = match self.extras.is_empty() {
            true => String::new(),
            false => format!("[{}]", self.extras.join(",")),
        };
        let spec = format!("{}{extras} {}", self.name, self.bounds);
        Requirement { format: self.format, spec: spec.trim().into() }
    }

    pub(crate) fn key(&self) -> String {
        key(self.format, &self.name)
    }

    pub(crate) fn applies(&self, python: &str, extra: &str) -> bool {
        markers::holds(&self.marker, python, extra) == Some(true)
    }

    /// The start of a message, such as `fit.R needs lme4`.
    pub(crate) fn demand(&self) -> String {
        format!("{} needs {}", self.origin, self.requirement().spec)
    }
}

/// The same text for one package in all formats.
pub(crate) fn key(format: PackageFormat, name: &str) -> String {
    let name = normalized(name);
    match format {
        PackageFormat::Conda => name.replace("bioconductor-", "r-"),
        PackageFormat::Wheel => translate(CONDA_NAMES, &name).unwrap_or(&name).into(),
        PackageFormat::RSource => format!("r-{name}"),
    }
}

pub(crate) fn key_of(package: &Package) -> String {
    key(package.format, package.name_and_version().0)
}

pub(crate) fn normalized(name: &str) -> String {
    name.to_lowercase().replace(['_', '.'], "-")
}

pub(crate) fn version_in<'a>(packages: &'a [Package], name: &str) -> Option<&'a str> {
    let mut all = packages.iter().map(Package::name_and_version);
    all.find(|(other, _)| *other == name).map(|(_, version)| version)
}

/// Looks a word up in a table of `word=value` and `word`, which stands for itself.
pub(crate) fn translate(table: &'static str, word: &str) -> Option<&'static str> {
    let mut rows =
        table.split_ascii_whitespace().map(|row| row.split_once('=').unwrap_or((row, row)));
    rows.find(|(other, _)| *other == word).map(|(_, value)| value)
}
