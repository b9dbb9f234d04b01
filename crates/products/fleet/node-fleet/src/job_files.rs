//! A directory with one small file for each job.

use anyhow::Context;
use disk::{Disk, RealDisk};
use identity::canonical;
use protocol::JobId;
use std::{collections::BTreeMap, io, path::Path};

const FILE_BYTES: usize = 64 << 10;

/// Reads the files of a directory that are named after jobs. A damaged file counts as missing.
pub(crate) fn read_files<T: serde::Serialize + serde::de::DeserializeOwned>(
    dir: &Path,
) -> anyhow::Result<BTreeMap<JobId, T>> {
    let names = disk::if_present(RealDisk.names(dir)).with_context(|| dir.display().to_string())?;
    let mut all = BTreeMap::new();
    for name in names.unwrap_or_default() {
        let (Ok(job), path) = (name.parse(), dir.join(&name)) else { continue };
        let bytes = RealDisk.read(&path).with_context(|| path.display().to_string())?;
        match canonical::decode(&bytes, FILE_BYTES) {
            Ok(value) => drop(all.insert(job, value)),
            Err(error) => tracing::warn!(%error, path = %path.display(), "ignored a damaged file"),
        }
    }
    Ok(all)
}

/// Replaces the file of a job durably.
pub(crate) async fn write_file(dir: &Path, job: &JobId, content: Vec<u8>) -> io::Result<()> {
    let (dir, name) = (dir.to_path_buf(), job.to_string());
    let write = move || {
        if !RealDisk.is_dir(&dir) {
            RealDisk.make_dir(&dir)?;
        }
        RealDisk.replace(&dir, &name, &content)
    };
    tokio::task::spawn_blocking(write).await?
}

pub(crate) async fn remove_file(dir: &Path, job: &JobId) {
    match tokio::fs::remove_file(dir.join(job.to_string())).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, %job, "the file of an old command cannot be removed");
        }
        _ => {}
    }
}
