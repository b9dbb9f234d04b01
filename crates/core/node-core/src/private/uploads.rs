//! Files that arrive before the private order that names them. They do not survive a restart.

use super::{PrivateStores, UNORDERED_LIFETIME};
use concurrency::lock;
use disk::if_present;
use identity::Digest;
use protocol::port::BlobError;
use std::{fs, io, path::PathBuf, sync::Arc, time::Instant};
use storage::BlockFile;

pub(super) struct Upload {
    blocks: Arc<BlockFile>,
    secret: Digest,
    last_use: Instant,
}

impl PrivateStores {
    /// The blocks of an upload, which begins if there is none with this name. Also returns a random
    /// secret that is lost with the upload.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn upload(&self, name: &str) -> Result<(Arc<BlockFile>, Digest), BlobError> {
        let path = self.upload_path(name);
        self.change(move |shared| {
            shared.parts.make_dir()?;
            BlockFile::create(&path)?;
            let mut uploads = lock(&shared.uploads);
            let (parts, last_use) = (&shared.parts, Instant::now());
            let mut secret = Digest::default();
            getrandom::fill(&mut secret.0).map_err(|error| io::Error::other(error.to_string()))?;
            let upload = uploads.entry(path.clone()).or_insert_with(|| {
                let blocks =
                    Arc::new(BlockFile::at(path, &parts.storage, parts.used_bytes.clone()));
                Upload { blocks, secret, last_use }
            });
            upload.last_use = last_use;
            Ok((upload.blocks.clone(), upload.secret))
        })
        .await
    }

    /// Deletes the upload `done`, and those that have waited too long, unless a request uses them.
    pub async fn delete_uploads(&self, done: Option<&str>) {
        if lock(&self.0.uploads).is_empty() {
            return;
        }
        let done = done.map(|name| self.upload_path(name));
        let deleted = self.change(move |shared| {
            let mut due = Vec::new();
            for (path, upload) in lock(&shared.uploads).iter_mut() {
                if Arc::strong_count(&upload.blocks) > 1 {
                    upload.last_use = Instant::now();
                } else if done.as_ref() == Some(path)
                    || upload.last_use.elapsed() > UNORDERED_LIFETIME
                {
                    due.push(path.clone());
                }
            }
            for path in due {
                if_present(fs::remove_file(&path))?;
                lock(&shared.uploads).remove(&path);
            }
            Ok(())
        });
        if let Err(error) = deleted.await {
            tracing::warn!(%error, "cannot delete the upload of a private job; trying again later");
        }
    }

    fn upload_path(&self, name: &str) -> PathBuf {
        self.0.parts.dir.join(format!("upload-{}", Digest::plain(name.as_bytes())))
    }
}
