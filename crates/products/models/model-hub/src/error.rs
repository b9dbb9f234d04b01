//! Why a model cannot be downloaded.

use std::{
    io,
    path::{Path, PathBuf},
};

/// Names of files and architectures come from the hub, so a message needs escaping.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{variable} {problem}")]
    Variable { variable: &'static str, problem: &'static str },
    #[error("cannot use {}: {cause}", path.display())]
    Io { path: PathBuf, cause: io::Error },
    #[error(
        "cannot download from {host}: {cause}; check the network, HTTPS_PROXY and SSL_CERT_FILE, \
         then run the command again to resume"
    )]
    Network { host: String, cause: String },
    #[error("the hub limits your requests; {advice}")]
    RateLimited { advice: &'static str },
    #[error("the hub answers {0}; run the command again later to resume")]
    Outage(reqwest::StatusCode),
    /// The importer's own sentence.
    #[error("{0}")]
    Unsuitable(String),
    #[error(
        "{repository} has the architecture {found}, with which Polity cannot generate text in any \
         format; choose one of {known}"
    )]
    Family { repository: String, found: String, known: String },
    #[error(
        "{0} has only the ONNX export of a language model, which cannot run; to generate text, \
         choose its repository with safetensors or GGUF files"
    )]
    OnlyOnnx(String),
    #[error("the hub {0}; check HF_ENDPOINT, or try again later")]
    Answer(String),
    #[error("{0} is gated; accept its terms on its page of the hub, and set HF_TOKEN")]
    Gated(String),
    #[error(
        "the hub has no model {0} that you may read; check the name, or set HF_TOKEN if it is private"
    )]
    NoRepository(String),
    #[error("{repository} has no {what}; see its files and versions on the hub")]
    Missing { repository: String, what: String },
    #[error("the cache has no complete copy of {0}; unset HF_HUB_OFFLINE to download it")]
    NotCached(String),
    #[error("{0} does not match the hub's digest; run the command again to download it anew")]
    Digest(String),
    #[error("another program is downloading {0}; run the command again when it is done")]
    Locked(String),
    #[error(
        "{0} has its weights only in pickle files, which can run any code when they are loaded; \
         choose safetensors or GGUF for a language model, and ONNX for other models"
    )]
    Pickle(String),
    #[error(
        "{repository} has the architecture {found}, and Polity runs {known} and ONNX models; export \
         it to ONNX, or choose a repository with an .onnx file"
    )]
    Architecture { repository: String, found: String, known: String },
    #[error("{repository} has several models ({}); name one as {repository}/FILE", files.join(", "))]
    Ambiguous { repository: String, files: Vec<String> },
    #[error("{0} is not a .gguf or .onnx file; name one of those, or only the repository")]
    FileType(String),
    #[error(
        "{repository} would take at least {} MiB, and the limit is {} MiB; {advice}",
        size_bytes.div_ceil(1 << 20),
        max_bytes >> 20
    )]
    TooLarge { repository: String, size_bytes: u64, max_bytes: u64, advice: &'static str },
}

impl Error {
    /// For `map_err`.
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |cause| Self::Io { path: path.into(), cause }
    }
}
