//! The environment variables that the hub's own clients read.

use crate::Error;
use reqwest::{Url, header::HeaderValue};
use std::{
    ffi::OsString,
    fs::File,
    io::{ErrorKind, Read},
    path::{Path, PathBuf},
    time::Duration,
};

const DEFAULT_ENDPOINT: &str = "https://huggingface.co";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT_SECONDS: f64 = 86_400.0;
const MAX_TOKEN_BYTES: u64 = 8 << 10;

#[derive(Debug)]
pub struct Settings {
    pub(crate) endpoint: Url,
    /// Marked as sensitive, so `Debug` hides it.
    pub(crate) authorization: Option<HeaderValue>,
    pub(crate) cache: PathBuf,
    pub(crate) is_offline: bool,
    /// The longest silence while the hub lists files, and while it sends one.
    pub(crate) listing_timeout: Duration,
    pub(crate) download_timeout: Duration,
}

impl Settings {
    /// # Errors
    /// The variable that is invalid, or the token file that cannot be read.
    pub fn from_variables(variable: &dyn Fn(&str) -> Option<OsString>) -> Result<Self, Error> {
        let raw = |name: &str| variable(name).filter(|value| !value.is_empty());
        let text = |name| raw(name).map(|value| value.to_string_lossy().trim().to_string());
        let path = |name| {
            let path = PathBuf::from(raw(name)?);
            match (path.strip_prefix("~"), raw("HOME")) {
                (Ok(below), Some(home)) => Some(Path::new(&home).join(below)),
                _ => Some(path),
            }
        };
        let is_on = |name| {
            text(name).is_some_and(|it| ["1", "on", "yes", "true"].contains(&&*it.to_lowercase()))
        };
        let timeout = |name| match text(name).map(|it| it.parse::<f64>()) {
            None => Ok(DEFAULT_TIMEOUT),
            Some(Ok(seconds)) if seconds > 0.0 => {
                Ok(Duration::from_secs_f64(seconds.min(MAX_TIMEOUT_SECONDS)))
            }
            Some(_) => Err(invalid(name, "must be a positive number of seconds")),
        };
        let caches = path("XDG_CACHE_HOME").or_else(|| Some(path("HOME")?.join(".cache")));
        let home = path("HF_HOME").or_else(|| Some(caches?.join("huggingface")));
        let in_home = |name| home.as_ref().map(|home| home.join(name));
        let token = text("HF_TOKEN").or_else(|| text("HUGGING_FACE_HUB_TOKEN"));
        let token = match (token, path("HF_TOKEN_PATH").or(in_home("token"))) {
            _ if is_on("HF_HUB_DISABLE_IMPLICIT_TOKEN") => String::new(),
            (None, Some(file)) => read_token(&file)?,
            (token, _) => token.unwrap_or_default(),
        };
        let endpoint = Url::parse(text("HF_ENDPOINT").as_deref().unwrap_or(DEFAULT_ENDPOINT)).ok();
        let cache = path("HF_HUB_CACHE").or(path("HUGGINGFACE_HUB_CACHE")).or(in_home("hub"));
        Ok(Self {
            endpoint: endpoint
                .filter(|url| ["http", "https"].contains(&url.scheme()))
                .ok_or(invalid("HF_ENDPOINT", "must be a URL such as https://huggingface.co"))?,
            authorization: authorization(&token)?,
            cache: cache
                .ok_or(invalid("HF_HOME", "or HOME must name a directory for downloads"))?,
            is_offline: is_on("HF_HUB_OFFLINE") || is_on("TRANSFORMERS_OFFLINE"),
            listing_timeout: timeout("HF_HUB_ETAG_TIMEOUT")?,
            download_timeout: timeout("HF_HUB_DOWNLOAD_TIMEOUT")?,
        })
    }
}

fn invalid(variable: &'static str, problem: &'static str) -> Error {
    Error::Variable { variable, problem }
}

/// Empty if the user has not logged in.
fn read_token(path: &Path) -> Result<String, Error> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_TOKEN_BYTES).read_to_end(&mut bytes)) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(Error::io(path)(error)),
        _ => {}
    }
    // A token is ASCII, so this drops a byte order mark and decodes UTF-16.
    bytes.retain(|byte| (1..0x80).contains(byte));
    Ok(String::from_utf8_lossy(&bytes).trim().into())
}

fn authorization(token: &str) -> Result<Option<HeaderValue>, Error> {
    if token.is_empty() {
        return Ok(None);
    }
    let value = HeaderValue::from_str(&format!("Bearer {token}")).ok();
    let mut value = value
        .filter(|_| token.bytes().all(|byte| byte.is_ascii_graphic()))
        .ok_or(invalid("HF_TOKEN", "or the token file must hold only the token; copy it again"))?;
    value.set_sensitive(true);
    Ok(Some(value))
}
