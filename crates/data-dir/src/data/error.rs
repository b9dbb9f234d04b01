//! Errors of the data directory.

use crate::{exit::Exit, failure::Failure, whole_file::plain};
use identity::{NetworkId, PublicKey};
use std::{io, path::PathBuf};

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("'{0}' cannot be the name of a network; use up to 64 letters, digits, '-' and '_'")]
    NetworkName(String),
    #[error("you have added no network '{0}'; see the names with: polity network list")]
    NoNetwork(String),
    /// The user named no directory, and the environment has no home directory.
    #[error("no data directory: neither --data, POLITY_DATA, XDG_DATA_HOME nor HOME is set")]
    NoHome,
    /// The file system refused.
    #[error("{path}: {}", plain(error), path = crate::text::path(path))]
    Io { path: PathBuf, error: io::Error },
    /// A file has unexpected content.
    #[error("{path} cannot be read: {reason}", path = crate::text::path(path))]
    Malformed { path: PathBuf, reason: String },
    /// Other users can read a secret.
    #[error("{path} holds a secret, and other users can read it (mode {mode:03o})",
        path = crate::text::path(path))]
    Exposed { path: PathBuf, mode: u32 },
    #[error("{path} belongs to network {kept}, not to {given}", path = crate::text::path(path))]
    OtherNetwork { path: PathBuf, kept: NetworkId, given: NetworkId },
    #[error("{path} is the key of owner …{kept}, not of …{given}", path = path.display(),
        kept = kept.short(), given = given.short())]
    OtherOwner { path: PathBuf, kept: PublicKey, given: PublicKey },
    #[error(transparent)]
    SecretName(protocol::flow::FlowError),
}

impl Error {
    pub fn io(path: impl Into<PathBuf>, error: io::Error) -> Self {
        Self::Io { path: path.into(), error }
    }

    /// What the user can do about it, if that is known.
    pub fn advice(&self) -> Option<String> {
        match self {
            Self::NoHome => {
                Some("set HOME, or name the directory of an existing node with --data DIR".into())
            }
            Self::Exposed { path, .. } => Some(format!(
                "if nobody else has read it, protect it with: chmod 600 {}",
                crate::text::path(path)
            )),
            Self::OtherNetwork { .. } => {
                Some("use another directory for this network: --data DIR".into())
            }
            Self::OtherOwner { .. } => {
                Some("use another directory for this owner: --data DIR".into())
            }
            Self::Malformed { .. } => {
                Some("restore the file from a copy, or use another directory: --data DIR".into())
            }
            Self::Io { error, .. } if error.kind() == io::ErrorKind::PermissionDenied => {
                Some("if it belongs to another user, use another directory: --data DIR".into())
            }
            Self::Io { error, .. } if error.kind() == io::ErrorKind::NotADirectory => {
                Some("this is a file; name a directory with --data DIR".into())
            }
            Self::Io { .. } | Self::SecretName(_) | Self::NetworkName(_) | Self::NoNetwork(_) => {
                None
            }
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { next: error.advice(), ..Self::new(Exit::Usage, error.to_string()) }
    }
}
