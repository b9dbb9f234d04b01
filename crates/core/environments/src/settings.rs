//! The user's channels, mirrors and proxies, from the settings of conda, pip and R.

use crate::{Error, pattern, project::read_optional};
use regex::Captures;
use reqwest::Url;
use serde_norway::Value;
use std::{collections::BTreeMap, path::PathBuf};

pub(crate) const CONDA_FORGE: &str = "conda-forge";

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Has no `Debug`, because its URLs may contain tokens.
#[derive(Clone)]
pub struct Settings {
    /// Names or URLs, the preferred one first.
    channels: Vec<String>,
    channel_alias: String,
    mirrors: BTreeMap<String, String>,
    python_indexes: Vec<String>,
    cran: String,
    pub(crate) network: NetworkSettings,
}

#[derive(Clone, Default)]
pub(crate) struct NetworkSettings {
    /// By scheme. Without any, the usual variables apply.
    pub(crate) proxies: BTreeMap<&'static str, String>,
    pub(crate) certificates: Vec<PathBuf>,
}

pub(crate) struct Channel {
    pub(crate) name: String,
    pub(crate) url: Url,
}

impl Settings {
    /// # Errors
    /// If a file of settings is unreadable or malformed.
    pub fn read(variables: Variables<'_>) -> Result<Self, Error> {
        let variables = &|name: &str| variables(name).filter(|value| !value.is_empty());
        let mut settings = Self {
            channels: Vec::new(),
            channel_alias: "https://conda.anaconda.org".into(),
            mirrors: BTreeMap::new(),
            python_indexes: Vec::new(),
            cran: "https://cloud.r-project.org".into(),
            network: NetworkSettings::default(),
        };
        settings.read_pip(variables)?;
        settings.read_conda(variables)?;
        for (_, text) in files("$HOME/.Rprofile $R_PROFILE_USER", variables)? {
            let mirror =
                pattern!(r#"(?m)^[^#\n]*(?:CRAN["'\]]*|repos) *(?:=|<-) *["']([a-z]+://[^"']+)"#);
            if let Some(found) = mirror.captures(&text) {
                settings.cran = found[1].into();
            }
        }
        settings.cran = variables("RENV_CONFIG_REPOS_OVERRIDE").unwrap_or(settings.cran);
        Ok(settings)
    }

    fn read_conda(&mut self, variables: Variables<'_>) -> Result<(), Error> {
        let places = "/etc/conda/.condarc /etc/conda/condarc $CONDA_ROOT/.condarc \
            $MAMBA_ROOT_PREFIX/.condarc $HOME/.config/conda/.condarc $XDG_CONFIG_HOME/conda/.condarc \
            $HOME/.conda/.condarc $HOME/.condarc $HOME/.mambarc $CONDA_PREFIX/.condarc $CONDARC $MAMBARC";
        let string = |value: &Value| value.as_str().map(|text| expand(text, variables));
        for (path, text) in files(places, variables)? {
            let file: Value =
                serde_norway::from_str(&text).map_err(|error| Error::invalid(path, error))?;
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
                    if let Some(url) = below.or_else(|| string(&value[0])) {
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
            $HOME/.config/pip/pip.conf $XDG_CONFIG_HOME/pip/pip.conf $PIP_CONFIG_FILE";
        let mut options = BTreeMap::new();
        for (_, text) in files(places, variables)? {
            for option in
                pattern!(r"(?m)^([a-z_-]+) *[=:](.*(?:\n[ \t]+[a-z]+://.*)*)").captures_iter(&text)
            {
                options.insert(
                    option[1].replace('-', "_").to_uppercase(),
                    option[2].trim().to_string(),
                );
            }
        }
        let option = |name: &str| variables(&format!("PIP_{name}")).or(options.get(name).cloned());
        self.python_indexes.push(option("INDEX_URL").unwrap_or("https://pypi.org/simple".into()));
        let others = option("EXTRA_INDEX_URL").unwrap_or_default();
        self.python_indexes.extend(others.split_whitespace().map(String::from));
        if let Some(proxy) = option("PROXY").filter(|proxy| !proxy.is_empty()) {
            self.network.proxies.extend([("http", proxy.clone()), ("https", proxy)]);
        }
        self.trust(option("CERT"));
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
    pub(crate) fn channels(&self, of_project: &[String]) -> Result<Vec<Channel>, Error> {
        let mut channels: Vec<Channel> = Vec::new();
        for entry in
            of_project.iter().chain(&self.channels).map(String::as_str).chain([CONDA_FORGE])
        {
            let name = channel_name(entry);
            if is_of_anaconda(entry) || channels.iter().any(|channel| channel.name == name) {
                continue;
            }
            let mut listed = self.channels.iter().chain(of_project);
            let listed = listed.find(|other| is_address(other) && channel_name(other) == name);
            let usual = format!("{}/{name}", self.channel_alias.trim_end_matches('/'));
            let url = self.mirrors.get(&name).or(listed).unwrap_or(&usual);
            channels.push(Channel { url: address(url, &format!("the channel {name}"))?, name });
        }
        Ok(channels)
    }

    pub(crate) fn python_indexes(&self) -> Result<Vec<Url>, Error> {
        self.python_indexes.iter().map(|url| address(url, "pip's index-url")).collect()
    }

    pub(crate) fn cran(&self) -> Result<Url, Error> {
        address(&self.cran, "the mirror of CRAN")
    }
}

/// Anaconda's own packages do not mix with those of conda-forge.
pub(crate) fn is_of_anaconda(channel: &str) -> bool {
    matches!(channel, "defaults" | "nodefaults" | "anaconda" | "main" | "r")
        || ["pkgs/main", "pkgs/r", "pkgs/free"]
            .iter()
            .any(|end| channel.trim_end_matches('/').ends_with(end))
}

fn is_address(channel: &str) -> bool {
    channel.contains("://") || channel.starts_with('/')
}

/// Of a URL, only the end of the path is a name: all other parts may be secret.
fn channel_name(channel: &str) -> String {
    if !is_address(channel) {
        return channel.trim_end_matches('/').into();
    }
    let path = Url::parse(channel).map_or(channel.into(), |url| url.path().to_string());
    match path.split('/').filter(|part| !part.is_empty()).collect::<Vec<_>>()[..] {
        [.., name, "label", label] => format!("{name}/label/{label}"),
        [] | [.., "t", _] => "unnamed".into(),
        [.., name] if name.contains(['@', '?']) => "unnamed".into(),
        [.., name] => name.into(),
    }
}

fn address(text: &str, setting: &str) -> Result<Url, Error> {
    let url = Url::from_file_path(text).ok().or_else(|| Url::parse(text).ok());
    url.filter(|url| matches!(url.scheme(), "https" | "http" | "file")).ok_or_else(|| {
        Error::invalid(setting, "its address must begin with https://, http:// or file://")
    })
}

fn expand(text: &str, variables: Variables<'_>) -> String {
    let value = |found: &Captures<'_>| variables(&found[1]).unwrap_or(found[0].into());
    pattern!(r"\$\{?([[:word:]]+)\}?").replace_all(text, value).into()
}

/// The paths and texts of those files that exist.
fn files(places: &str, variables: Variables<'_>) -> Result<Vec<(String, String)>, Error> {
    let paths = places.split_whitespace().map(|place| expand(place, variables));
    let mut found = Vec::new();
    for path in paths.filter(|path| !path.starts_with('$')) {
        if let Some(text) = read_optional(path.as_ref())? {
            found.push((path, text));
        }
    }
    Ok(found)
}
