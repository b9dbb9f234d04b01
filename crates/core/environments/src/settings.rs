//! The user's channels, mirrors and proxies, from the settings of conda, pip and R.

use crate::{Error, archives::entries, pattern, project::read_optional};
use protocol::linux::Package;
use regex::Captures;
use reqwest::Url;
use serde_norway::Value;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

pub(crate) const CONDA_FORGE: &str = "conda-forge";
pub(crate) const DEFAULT_ALIAS: &str = "https://conda.anaconda.org";
/// Debian moves a release to its archive some years after the next one.
const DEBIAN: [&str; 2] = ["https://deb.debian.org/debian", "https://archive.debian.org/debian"];
const SHELL_VARIABLES: [&str; 5] = ["HOME", "PATH", "R_LIBS", "R_LIBS_SITE", "R_LIBS_USER"];

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Has no `Debug`, because its URLs may contain tokens.
#[derive(Clone)]
pub struct Settings {
    /// Names or URLs, the preferred one first.
    channels: Vec<String>,
    channel_alias: String,
    mirrors: BTreeMap<String, String>,
    python_indexes: Vec<String>,
    /// pip's `find-links`.
    pub(crate) wheel_directories: Vec<PathBuf>,
    cran: String,
    bioconductor: String,
    debian: Vec<String>,
    /// The variables that lead to the user's own installations of Python and R.
    pub(crate) shell: BTreeMap<&'static str, String>,
    pub(crate) network: NetworkSettings,
}

#[derive(Clone, Default)]
pub(crate) struct NetworkSettings {
    /// By scheme. Without any, the usual variables apply.
    pub(crate) proxies: BTreeMap<&'static str, String>,
    pub(crate) certificates: Vec<PathBuf>,
}

#[derive(Clone)]
pub(crate) struct Channel {
    pub(crate) name: String,
    pub(crate) url: Url,
    /// The packages that must come from here, whatever earlier channels have.
    pub(crate) stated: Vec<String>,
}

impl Settings {
    /// # Errors
    /// If a file of settings is unreadable or malformed.
    pub fn read(variables: Variables<'_>) -> Result<Self, Error> {
        let variables = &|name: &str| variables(name).filter(|value| !value.is_empty());
        let mut settings = Self {
            channels: Vec::new(),
            channel_alias: DEFAULT_ALIAS.into(),
            mirrors: BTreeMap::new(),
            python_indexes: Vec::new(),
            wheel_directories: Vec::new(),
            cran: "https://cloud.r-project.org".into(),
            bioconductor: "https://bioconductor.org".into(),
            debian: variables("POLITY_DEBIAN_MIRROR")
                .map_or(DEBIAN.map(String::from).into(), |url| vec![url]),
            shell: SHELL_VARIABLES
                .into_iter()
                .filter_map(|name| Some((name, variables(name)?)))
                .collect(),
            network: NetworkSettings::default(),
        };
        settings.read_pip(variables)?;
        settings.read_conda(variables)?;
        for (_, text) in files("$HOME/.Rprofile $R_PROFILE_USER", variables)? {
            let named = pattern!(
                r#"(?m)^[^#\n]*(?:CRAN|RSPM|PPM|P3M)["'\]]* *(?:=|<-)\s*["']([a-z]+://[^"']+)"#
            );
            let only = pattern!(
                r#"(?m)^[^#\n]*repos *(?:=|<-)\s*(?:c\(\s*(?:[[:word:]]+ *= *)?["']([a-z]+://[^"']+)["']\s*\)|["']([a-z]+://[^"']+))"#
            );
            if let Some(found) = named.captures(&text).or_else(|| only.captures(&text)) {
                settings.cran = found.extract::<1>().1[0].into();
            }
            let mirror = pattern!(r#"(?m)^[^#\n]*BioC_mirror *=\s*["']([a-z]+://[^"']+)"#);
            if let Some(found) = mirror.captures(&text) {
                settings.bioconductor = found[1].into();
            }
        }
        if let Some(list) = variables("RENV_CONFIG_REPOS_OVERRIDE") {
            // renv also takes `CRAN=URL;OTHER=URL`.
            let entry =
                list.split(';').find(|entry| entry.starts_with("CRAN=")).or(list.split(';').next());
            settings.cran =
                pattern!("^[[:word:].]+=").replace(entry.unwrap_or_default(), "").into();
        }
        settings.bioconductor = variables("R_BIOC_MIRROR").unwrap_or(settings.bioconductor);
        Ok(settings)
    }

    fn read_conda(&mut self, variables: Variables<'_>) -> Result<(), Error> {
        // Conda sets CONDA_ROOT only for itself. A shell has CONDA_EXE, which is ROOT/bin/conda.
        let root = variables("CONDA_EXE").and_then(|program| {
            Some(Path::new(&program).parent()?.parent()?.to_str()?.to_string())
        });
        let variables =
            &|name: &str| variables(name).or_else(|| root.clone().filter(|_| name == "CONDA_ROOT"));
        let places = "/etc/conda/* /var/lib/conda/* $CONDA_ROOT/* $MAMBA_ROOT_PREFIX/* \
            $XDG_CONFIG_HOME/conda/* $HOME/.config/conda/* $HOME/.conda/* $HOME/.condarc \
            $HOME/.mambarc $CONDA_PREFIX/* $CONDARC $MAMBARC";
        let places = &pattern!(r"([^ ]+)/\*")
            .replace_all(places, "$1/.condarc $1/condarc $1/condarc.d $1/.mambarc");
        let string = |value: &Value| value.as_str().map(|text| expand(text, variables));
        for (path, text) in files(places, variables)? {
            let file: Value = serde_norway::from_str(&text)
                .map_err(|error| Error::invalid(path.display(), error))?;
            let channels = file["channels"].as_sequence().into_iter().flatten();
            self.channels.splice(..0, channels.filter_map(string));
            if let Some(alias) = string(&file["channel_alias"]) {
                self.channel_alias = alias;
            }
            for table in ["custom_channels", "mirrored_channels"] {
                for (name, value) in file[table].as_mapping().into_iter().flatten() {
                    let name = string(name).unwrap_or_default();
                    let below =
                        string(value).map(|url| format!("{}/{name}", url.trim_end_matches('/')));
                    // Miniforge lists the default place, which must not beat the user's own mirror.
                    let default = format!("{DEFAULT_ALIAS}/{name}");
                    let first =
                        string(&value[0]).filter(|url| url.trim_end_matches('/') != default);
                    if let Some(url) = below.or(first) {
                        self.mirrors.insert(name, url);
                    }
                }
            }
            for scheme in ["http", "https"] {
                if let Some(proxy) = string(&file["proxy_servers"][scheme]) {
                    self.network.proxies.insert(scheme, proxy);
                }
            }
            self.trust(string(&file["ssl_verify"]));
        }
        for tool in ["CONDA", "MAMBA"] {
            if let Some(list) = variables(&format!("{tool}_CHANNELS")) {
                self.channels.splice(..0, list.split(',').map(|name| name.trim().into()));
            }
            if let Some(alias) = variables(&format!("{tool}_CHANNEL_ALIAS")) {
                self.channel_alias = alias;
            }
            self.trust(variables(&format!("{tool}_SSL_VERIFY")));
        }
        Ok(())
    }

    fn read_pip(&mut self, variables: Variables<'_>) -> Result<(), Error> {
        let places = "/etc/xdg/pip/pip.conf /etc/pip.conf $HOME/.pip/pip.conf \
            $HOME/.config/pip/pip.conf $XDG_CONFIG_HOME/pip/pip.conf $CONDA_PREFIX/pip.conf \
            $VIRTUAL_ENV/pip.conf $PIP_CONFIG_FILE";
        let is_disabled = variables("PIP_CONFIG_FILE").is_some_and(|path| path == "/dev/null");
        let files = if is_disabled { Vec::new() } else { files(places, variables)? };
        let mut options = BTreeMap::new();
        for heading in ["global]", "install]"] {
            let sections =
                files.iter().flat_map(|(_, text)| pattern!(r"(?m)^[ \t]*\[").split(text));
            for section in sections.filter_map(|section| section.strip_prefix(heading)) {
                let option =
                    pattern!(r"(?m)^[ \t]*([[:alpha:]_-]+) *[=:](.*(?:\n[ \t]+(?:[a-z]+:/)?/.*)*)");
                for found in option.captures_iter(section) {
                    options.insert(
                        found[1].replace('-', "_").to_uppercase(),
                        found[2].trim().to_string(),
                    );
                }
            }
        }
        let option = |name: &str| variables(&format!("PIP_{name}")).or(options.get(name).cloned());
        self.python_indexes.push(option("INDEX_URL").unwrap_or("https://pypi.org/simple".into()));
        let others = option("EXTRA_INDEX_URL").unwrap_or_default();
        self.python_indexes.extend(others.split_whitespace().map(String::from));
        for link in option("FIND_LINKS").unwrap_or_default().split_whitespace() {
            self.wheel_directories.push(link.trim_start_matches("file://").into());
        }
        if let Some(proxy) = option("PROXY").filter(|proxy| !proxy.is_empty()) {
            self.network.proxies.extend([("http", proxy.clone()), ("https", proxy)]);
        }
        self.trust(option("CERT").map(|path| expand(&path, variables)));
        self.trust(variables("REQUESTS_CA_BUNDLE"));
        Ok(())
    }

    /// Takes a path of certificates. Values such as `false` do not turn the check off.
    fn trust(&mut self, setting: Option<String>) {
        let path = setting.map(PathBuf::from).filter(|path| path.is_absolute());
        if let Some(path) = path.filter(|path| !self.network.certificates.contains(path)) {
            self.network.certificates.push(path);
        }
    }

    /// The channels of the user's own project, then those of the settings, then conda-forge.
    pub(crate) fn channels(&self, project_channels: &[String]) -> Result<Vec<Channel>, Error> {
        self.channels_where(project_channels, |_| true)
    }

    /// The channels of the settings that these packages name, and conda-forge. The others may have
    /// addresses that Polity cannot use.
    pub(crate) fn channels_of(&self, packages: &[Package]) -> Result<Vec<Channel>, Error> {
        self.channels_where(&[], |name| {
            let is_from = |package: &Package| {
                package.channel.rsplit_once('/').is_some_and(|(channel, _)| channel == name)
            };
            name == CONDA_FORGE || packages.iter().any(is_from)
        })
    }

    fn channels_where(
        &self,
        project_channels: &[String],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<Channel>, Error> {
        let mut channels: Vec<Channel> = Vec::new();
        for entry in
            project_channels.iter().chain(&self.channels).map(String::as_str).chain([CONDA_FORGE])
        {
            let name = channel_name(entry);
            let is_known = channels.iter().any(|channel| channel.name == name);
            if is_anaconda_channel(entry) || is_known || !is_wanted(&name) {
                continue;
            }
            let mut listed = self.channels.iter().chain(project_channels);
            let listed = listed.find(|other| is_address(other) && channel_name(other) == name);
            let usual = format!("{}/{name}", self.channel_alias.trim_end_matches('/'));
            let url = self.mirrors.get(&name).or(listed).unwrap_or(&usual);
            channels.push(Channel {
                url: address(without_subdir(url), &format!("the channel {name}"))?,
                name,
                stated: Vec::new(),
            });
        }
        // bioconda keeps stale builds of many packages that have moved to conda-forge.
        let position = |name| channels.iter().position(|channel| channel.name == name);
        if let (Some(bioconda), Some(forge)) = (position("bioconda"), position(CONDA_FORGE))
            && bioconda < forge
        {
            channels[bioconda..=forge].rotate_right(1);
        }
        Ok(channels)
    }

    pub(crate) fn python_indexes(&self) -> Result<Vec<Url>, Error> {
        self.python_indexes.iter().map(|url| address(url, "pip's index-url")).collect()
    }

    /// A project must not learn the user's variables, so an address with one stands for the index in
    /// the user's settings that matches it.
    pub(crate) fn project_index(&self, url: &str) -> Result<Url, Error> {
        let parts = Vec::from_iter(pattern!(r"\$\{[[:word:]]+\}").split(url).map(regex::escape));
        if parts.len() == 1 {
            return address(url, "an index of the project");
        }
        let shape = regex::Regex::new(&format!("^{}/?$", parts.join(".*")));
        let own = shape.ok().and_then(|it| self.python_indexes.iter().find(|own| it.is_match(own)));
        let own = own.ok_or_else(|| Error::Unavailable {
            reason: "the address of an index of the project has a variable".into(),
            next: "set PIP_EXTRA_INDEX_URL to the whole address".into(),
        })?;
        address(own, "pip's index-url")
    }

    pub(crate) fn cran(&self) -> Result<Url, Error> {
        address(&self.cran, "the mirror of CRAN")
    }

    pub(crate) fn bioconductor(&self) -> Result<Url, Error> {
        address(&self.bioconductor, "the mirror of Bioconductor")
    }

    pub(crate) fn debian(&self) -> Result<Vec<Url>, Error> {
        self.debian.iter().map(|url| address(url, "POLITY_DEBIAN_MIRROR")).collect()
    }
}

/// Anaconda's own packages do not mix with those of conda-forge.
pub(crate) fn is_anaconda_channel(channel: &str) -> bool {
    pattern!(
        "^(defaults|nodefaults|anaconda|main|free|r|msys2)$|(^|/)pkgs/(main|r|free|pro|msys2)$"
    )
    .is_match(without_subdir(channel))
}

/// A channel may be given with a platform, as in `conda-forge/osx-64`.
fn without_subdir(channel: &str) -> &str {
    let end = pattern!("(/(noarch|(linux|osx|win)-(32|64|arm64|aarch64)))?/*$").find(channel);
    end.map_or(channel, |end| &channel[..end.start()])
}

fn is_address(channel: &str) -> bool {
    channel.contains("://") || channel.starts_with('/')
}

/// Of a URL, only the end of the path is a name: all other parts may be secret.
pub(crate) fn channel_name(channel: &str) -> String {
    let channel = without_subdir(channel);
    if !is_address(channel) {
        return channel.into();
    }
    let path = Url::parse(channel).map_or(channel.into(), |url| url.path().to_string());
    match path.split('/').filter(|part| !part.is_empty()).collect::<Vec<_>>()[..] {
        [.., name, "label", label] => format!("{name}/label/{label}"),
        [] | [.., "t", _] => "unnamed".into(),
        [.., name] if name.contains(['@', '?']) => "unnamed".into(),
        [.., name] => name.into(),
    }
}

pub(crate) fn address(text: &str, setting: &str) -> Result<Url, Error> {
    let url = Url::from_file_path(text).ok().or_else(|| Url::parse(text).ok());
    url.filter(|url| matches!(url.scheme(), "https" | "http" | "file")).ok_or_else(|| {
        Error::invalid(setting, "its address must begin with https://, http:// or file://")
    })
}

fn expand(text: &str, variables: Variables<'_>) -> String {
    let value = |found: &Captures<'_>| variables(&found[1]).unwrap_or(found[0].into());
    let text = text.strip_prefix("~/").map_or(text.into(), |rest| format!("$HOME/{rest}"));
    pattern!(r"\$\{?([[:word:]]+)\}?").replace_all(&text, value).into()
}

/// The paths and texts of the files that exist. A directory stands for its YAML files.
fn files(places: &str, variables: Variables<'_>) -> Result<Vec<(PathBuf, String)>, Error> {
    let paths = places.split_whitespace().map(|place| expand(place, variables));
    let mut found = Vec::new();
    for path in paths.filter(|path| !path.starts_with('$')).map(PathBuf::from) {
        let is_yaml =
            |path: &PathBuf| path.extension().is_some_and(|end| end == "yml" || end == "yaml");
        let paths = if path.is_dir() {
            entries(&path)?.into_iter().filter(is_yaml).collect()
        } else {
            vec![path]
        };
        for path in paths {
            if let Some(text) = read_optional(&path)? {
                found.push((path, text));
            }
        }
    }
    Ok(found)
}
