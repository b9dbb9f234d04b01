//! What a node stores about licences: one small file for each value.

use crate::Services;
use api::ApiError;
use client::whole_file;
use concurrency::blocking;
use disk::{Disk, RealDisk};
use identity::{Digest, canonical};
use node_core::errors::internal;
use protocol::fleet::GrantChain;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fmt::Display,
    io,
    path::{Path, PathBuf},
};

const MAX_BYTES: usize = 64 << 10;

pub(super) struct ValueFile(PathBuf);

impl Services {
    pub(super) fn licence_file(&self, id: Digest, extension: &str) -> ValueFile {
        ValueFile(self.context.data.root().join(format!("licences/{id}.{extension}")))
    }

    /// Adds a licence to those of `polity grant list`.
    pub(super) async fn keep_grant(&self, chain: GrantChain) -> Result<(), ApiError> {
        let data = self.context.data.clone();
        blocking(move || data.keep_grant(&chain)).await.map_err(internal)?.map_err(internal)
    }
}

impl ValueFile {
    pub(super) async fn read<T: Serialize + DeserializeOwned>(
        &self,
    ) -> Result<Option<T>, ApiError> {
        let bytes = self.with_path(|path| disk::if_present(RealDisk.read(path))).await?;
        let value = bytes.map(|bytes| canonical::decode(&bytes, MAX_BYTES));
        value.transpose().map_err(|error| self.failed(&error))
    }

    pub(super) async fn write(&self, encoded: Vec<u8>) -> Result<(), ApiError> {
        self.with_path(move |path| {
            RealDisk.make_dir(disk::parent_dir(path))?;
            whole_file::replace(path, &encoded, 0o600)
        })
        .await
    }

    pub(super) async fn remove(&self) -> Result<(), ApiError> {
        self.with_path(|path| RealDisk.remove(path).and(RealDisk.sync_dir(disk::parent_dir(path))))
            .await
    }

    async fn with_path<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let path = self.0.clone();
        blocking(move || work(&path)).await.map_err(internal)?.map_err(|error| self.failed(&error))
    }

    /// Only the operator sees the path.
    fn failed(&self, error: &dyn Display) -> ApiError {
        tracing::warn!(path = %self.0.display(), %error, "a licence's file cannot be used");
        internal(format!("a licence's file cannot be used: {error}"))
    }
}
