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
         choose a repository with safetensors, GGUF or ONNX files"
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
        "{repository} would take at least {} MiB, and the limit is {} MiB; choose a lower precision \
         with --quantize, or a smaller model",
        size_bytes.div_ceil(1 << 20),
        max_bytes >> 20
    )]
    TooLarge { repository: String, size_bytes: u64, max_bytes: u64 },
}

impl Error {
    /// For `map_err`.
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |cause| Self::Io { path: path.into(), cause }
    }
}
