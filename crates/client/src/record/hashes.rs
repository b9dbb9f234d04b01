//! Remembers the CIDs of large files, so that checking an unchanged step reads none of them.

use super::{Project, draft::LOCAL_DIR, failed_at};
use crate::{
    Failure,
    job::content::{Content, FileStamp},
    whole_file,
};
use objects::Cid;
use serde_json::{Value, json};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs::File,
    path::{Path, PathBuf},
    time::SystemTime,
};

const MIN_FILE_BYTES: u64 = 64 << 10;
const MAX_CACHE_BYTES: u64 = 64 << 20;

pub(super) struct Hashes {
    path: PathBuf,
    /// The stamp and the CID of each file.
    known: RefCell<BTreeMap<String, (Value, Cid)>>,
}

impl Hashes {
    /// An absent or damaged cache only costs time.
    pub(super) fn load(project: &Project) -> Self {
        let path = project.root.join(LOCAL_DIR).join("hashes.json");
        let bytes = whole_file::read_bounded(&path, MAX_CACHE_BYTES).unwrap_or_default();
        Self { path, known: serde_json::from_slice(&bytes).unwrap_or_default() }
    }

    /// `None` if there is no such file.
    pub(super) fn of(&self, path: &Path) -> Result<Option<Cid>, Failure> {
        let Some(found) = path.metadata().ok().filter(|found| found.is_file()) else {
            return Ok(None);
        };
        let stamp =
            File::open(path).and_then(|file| FileStamp::of(&file)).map_err(failed_at(path))?;
        let is_settled = stamp.is_some_and(|stamp| stamp.is_settled(SystemTime::now()));
        let stamp = json!(stamp);
        let key = path.to_string_lossy();
        if let Some((_, cid)) = self.known.borrow().get(&*key).filter(|(known, _)| *known == stamp)
        {
            return Ok(Some(*cid));
        }
        let cid = cid_of(path)?;
        if is_settled && found.len() >= MIN_FILE_BYTES {
            self.known.borrow_mut().insert(key.into(), (stamp, cid));
        }
        Ok(Some(cid))
    }

    pub(super) fn save(&self) -> Result<(), Failure> {
        let mut known = self.known.borrow_mut();
        known.retain(|path, _| Path::new(path).exists());
        if known.is_empty() {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&*known).map_err(Failure::internal)?;
        whole_file::write_over(&self.path, &bytes).map_err(failed_at(&self.path))
    }
}

pub(super) fn cid_of(path: &Path) -> Result<Cid, Failure> {
    Ok(Content::File(path.into()).compute_cids().map_err(failed_at(path))?.root.cid)
}
