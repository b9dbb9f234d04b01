//! Why a model cannot be imported.

use std::{
    io,
    path::{Path, PathBuf},
};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot use {}: {cause}", path.display())]
    Io { path: PathBuf, cause: io::Error },
    #[error("{} is damaged: {cause}; download or export it again", path.display())]
    Damaged { path: PathBuf, cause: String },
    /// A whole sentence, with the next step.
    #[error("{0}")]
    Unsupported(String),
    #[error(
        "{} is a pickle file, which can run any code when it is loaded; use safetensors or GGUF \
         for a language model, and ONNX for other models",
        .0.display()
    )]
    Pickle(PathBuf),
    #[error("{} is only a Git LFS pointer; run `git lfs pull` in its folder", .0.display())]
    LfsPointer(PathBuf),
    #[error(
        "{what} would take {} MiB, and the limit is {} MiB; {advice}",
        size_bytes.div_ceil(1 << 20),
        max_bytes >> 20
    )]
    TooLarge { what: String, size_bytes: u64, max_bytes: u64, advice: &'static str },
}

impl Error {
    /// For `map_err`.
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |cause| match cause.kind() {
            io::ErrorKind::UnexpectedEof => Self::damaged(path, "it ends too early"),
            _ => Self::Io { path: path.into(), cause },
        }
    }

    pub(crate) fn check_size(
        what: String,
        size_bytes: u64,
        max_bytes: u64,
        advice: &'static str,
    ) -> Result<(), Self> {
        if size_bytes > max_bytes {
            return Err(Self::TooLarge { what, size_bytes, max_bytes, advice });
        }
        Ok(())
    }

    pub(crate) fn damaged(path: &Path, cause: impl ToString) -> Self {
        Self::Damaged { path: path.into(), cause: cause.to_string() }
    }
}
