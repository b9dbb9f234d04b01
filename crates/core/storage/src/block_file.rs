//! Blobs in one append-only file, so that deleting the file removes all of them.
//!
//! A record is the size of a blob (4 bytes, big endian), the size of its CID (1 byte), the CID and the
//! blob. The first use reads the whole file to build the index. An unused file needs no thread and no
//! descriptor, so a node can have thousands.

use crate::Config;
use bytes::Bytes;
use concurrency::{blocking, lock};
use disk::{Disk, RealDisk};
use objects::Cid;
use protocol::{
    limits::BLOB_BYTES,
    port::{Answer, BlobError, Blobs},
};
use std::{
    collections::HashMap,
    fs::File,
    io::{self, BufReader, Read},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

const HEAD_BYTES: usize = 5;

/// Cheap to clone. Only one value and its clones may use a file. Writing fails once the file is deleted.
#[derive(Clone)]
pub struct BlockFile(Arc<Inner>);

struct Inner {
    path: PathBuf,
    reserve_bytes: u64,
    quota_bytes: u64,
    /// The size of all files that share the quota, and this file's part of it.
    used_bytes: Arc<AtomicU64>,
    own_bytes: AtomicU64,
    /// Where the next record goes. Locked while the index is built, and while records are appended.
    end: Mutex<u64>,
    index: OnceLock<Index>,
}

/// The offset and size of each durable blob.
type Index = Mutex<HashMap<Cid, (u64, usize)>>;

impl BlockFile {
    /// Creates an empty file that only this user can read, unless there is one. The caller syncs its
    /// directory.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn create(path: &Path) -> io::Result<()> {
        File::options().append(true).create(true).mode(0o600).open(path).map(drop)
    }

    /// Uses an existing file, within the reserve and the quota of `config`. Files with the same `used_bytes`
    /// share the quota.
    pub fn at(path: PathBuf, config: &Config, used_bytes: Arc<AtomicU64>) -> Self {
        // The first use reports a file that cannot be read.
        let size_bytes = path.metadata().map_or(0, |about| about.len());
        used_bytes.fetch_add(size_bytes, Relaxed);
        let Config { reserve_bytes, quota_bytes, .. } = *config;
        Self(Arc::new(Inner {
            path,
            reserve_bytes,
            quota_bytes,
            used_bytes,
            own_bytes: size_bytes.into(),
            end: Mutex::new(0),
            index: OnceLock::new(),
        }))
    }

    /// The CIDs of all blobs.
    pub fn cids(&self) -> Answer<'static, Result<Vec<Cid>, BlobError>> {
        self.run(|_, index| Ok(lock(index).keys().copied().collect()))
    }

    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner, &Index) -> Result<T, BlobError> + Send + 'static,
    ) -> Answer<'static, Result<T, BlobError>> {
        let inner = self.0.clone();
        let done = blocking(move || work(&inner, inner.index().map_err(failed)?));
        Box::pin(async move { done.await.map_err(failed)? })
    }
}

impl Blobs for BlockFile {
    fn put(&self, blobs: Vec<(Cid, Bytes)>) -> Answer<'static, Result<(), BlobError>> {
        self.run(|inner, index| inner.append(index, blobs))
    }

    fn get(&self, cid: Cid) -> Answer<'static, Result<Option<Bytes>, BlobError>> {
        self.run(move |inner, index| {
            Ok(inner.read(index, &[cid], 0).map_err(failed)?.pop().flatten())
        })
    }

    fn get_some(
        &self,
        cids: Vec<Cid>,
        limit_bytes: usize,
    ) -> Answer<'static, Result<Vec<Option<Bytes>>, BlobError>> {
        self.run(move |inner, index| inner.read(index, &cids, limit_bytes).map_err(failed))
    }

    fn check_room(&self, new_bytes: u64) -> Answer<'static, Result<(), BlobError>> {
        self.run(move |inner, _| inner.check_room(new_bytes))
    }

    fn sizes(&self, cids: Vec<Cid>) -> Answer<'static, Result<Vec<Option<u64>>, BlobError>> {
        self.run(move |_, index| {
            let index = lock(index);
            Ok(cids.iter().map(|cid| index.get(cid).map(|(_, size)| *size as u64)).collect())
        })
    }

    fn has(&self, cids: Vec<Cid>) -> Answer<'static, Result<Vec<bool>, BlobError>> {
        let look_up = move |index: &Index| {
            let index = lock(index);
            Ok(cids.iter().map(|cid| index.contains_key(cid)).collect())
        };
        match self.0.index.get() {
            Some(index) => Box::pin(std::future::ready(look_up(index))),
            None => self.run(move |_, index| look_up(index)),
        }
    }
}

impl Inner {
    /// Leaves out damaged blobs. New records overwrite a torn end.
    fn index(&self) -> io::Result<&Index> {
        if let Some(index) = self.index.get() {
            return Ok(index);
        }
        let mut end = lock(&self.end);
        let mut places = HashMap::new();
        if self.index.get().is_none() {
            let file = File::open(&self.path)?;
            // A killed process may have left records that are not durable yet.
            if file.metadata()?.len() > 0 {
                file.sync_data()?;
            }
            let (mut file, mut offset) = (BufReader::new(file), 0);
            while let Some((cid, bytes)) = read_record(&mut file)? {
                let start = offset + (HEAD_BYTES + cid.to_bytes().len()) as u64;
                offset = start + bytes.len() as u64;
                if cid.check(&bytes).is_ok() {
                    places.insert(cid, (start, bytes.len()));
                    *end = offset;
                }
            }
        }
        Ok(self.index.get_or_init(|| Mutex::new(places)))
    }

    fn append(&self, index: &Index, blobs: Vec<(Cid, Bytes)>) -> Result<(), BlobError> {
        let (mut records, mut places) = (Vec::new(), HashMap::new());
        for (cid, bytes) in blobs {
            if bytes.len() > BLOB_BYTES {
                return Err(BlobError::TooLarge {
                    size_bytes: bytes.len(),
                    limit_bytes: BLOB_BYTES,
                });
            }
            cid.check(&bytes).map_err(|_| BlobError::Mismatch(cid))?;
            if places.contains_key(&cid) || lock(index).contains_key(&cid) {
                continue;
            }
            let name = cid.to_bytes();
            records.extend((bytes.len() as u32).to_be_bytes());
            records.push(name.len() as u8);
            records.extend(name);
            places.insert(cid, (records.len() as u64, bytes.len()));
            records.extend_from_slice(&bytes);
        }
        if records.is_empty() {
            return Ok(());
        }
        let file = File::options().write(true).open(&self.path).map_err(failed)?;
        let mut end = lock(&self.end);
        let start = *end;
        self.check_room(records.len() as u64)?;
        file.write_all_at(&records, start).map_err(failed)?;
        *end += records.len() as u64;
        for count in [&*self.used_bytes, &self.own_bytes] {
            count.fetch_add(records.len() as u64, Relaxed);
        }
        drop(end);
        file.sync_data().map_err(failed)?;
        lock(index).extend(places.into_iter().map(|(cid, (at, size))| (cid, (start + at, size))));
        Ok(())
    }

    fn check_room(&self, new_bytes: u64) -> Result<(), BlobError> {
        let Self { reserve_bytes, quota_bytes, .. } = *self;
        let used_bytes = self.used_bytes.load(Relaxed);
        if quota_bytes > 0 && used_bytes + new_bytes > quota_bytes {
            return Err(BlobError::Quota { used_bytes, new_bytes, quota_bytes });
        }
        let free_bytes = RealDisk.free_bytes(&self.path).map_err(failed)?;
        if free_bytes < reserve_bytes.saturating_add(new_bytes) {
            return Err(BlobError::Full { free_bytes, reserve_bytes });
        }
        Ok(())
    }

    /// A damaged blob counts as missing from now on, so that it can be stored again.
    fn read(
        &self,
        index: &Index,
        cids: &[Cid],
        limit_bytes: usize,
    ) -> io::Result<Vec<Option<Bytes>>> {
        let file = File::open(&self.path)?;
        let (mut found, mut total_bytes) = (Vec::new(), 0);
        for cid in cids {
            let Some((offset, size_bytes)) = lock(index).get(cid).copied() else {
                found.push(None);
                continue;
            };
            total_bytes += size_bytes;
            if total_bytes > limit_bytes && !found.is_empty() {
                break;
            }
            let mut bytes = vec![0; size_bytes];
            file.read_exact_at(&mut bytes, offset)?;
            let is_intact = cid.check(&bytes).is_ok();
            if !is_intact {
                lock(index).remove(cid);
            }
            found.push(is_intact.then(|| bytes.into()));
        }
        Ok(found)
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.used_bytes.fetch_sub(*self.own_bytes.get_mut(), Relaxed);
    }
}

/// `None` at the end of the file, and at bytes that are not a whole record.
fn read_record(file: &mut impl Read) -> io::Result<Option<(Cid, Vec<u8>)>> {
    let mut take = |count: usize| {
        let mut bytes = Vec::new();
        file.by_ref().take(count.min(BLOB_BYTES) as u64).read_to_end(&mut bytes).map(|_| bytes)
    };
    let Ok([size @ .., cid_bytes]) = <[u8; HEAD_BYTES]>::try_from(take(HEAD_BYTES)?) else {
        return Ok(None);
    };
    let Ok((cid, _)) = Cid::read_foreign(&take(cid_bytes.into())?) else { return Ok(None) };
    let size_bytes = u32::from_be_bytes(size) as usize;
    let bytes = take(size_bytes)?;
    Ok((bytes.len() == size_bytes).then_some((cid, bytes)))
}

fn failed(error: impl ToString) -> BlobError {
    BlobError::Io(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use std::fs;

    fn blob(text: &'static str) -> (Cid, Bytes) {
        (Cid::of(Codec::Raw, text.as_bytes()), text.into())
    }

    #[tokio::test]
    async fn a_torn_or_damaged_record_loses_no_other_blob() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blocks");
        let open = || BlockFile::at(path.clone(), &Config::default(), Arc::default());
        let blobs = vec![blob("one"), blob(""), blob("three")];
        let (cids, all): (Vec<_>, Vec<_>) =
            blobs.iter().map(|(cid, bytes)| (*cid, Some(bytes.clone()))).unzip();
        BlockFile::create(&path).unwrap();
        open().put(blobs.clone()).await.unwrap();
        let mut bytes = fs::read(&path).unwrap();
        assert_eq!(bytes[..44], [&[0, 0, 0, 3, 36][..], &cids[0].to_bytes(), b"one"].concat());
        bytes[43] ^= 1;
        for cut in [1, 5, 20, 43] {
            fs::write(&path, &bytes[..bytes.len() - cut]).unwrap();
            assert_eq!(open().has(cids.clone()).await.unwrap(), [false, true, false]);
            open().put(blobs.clone()).await.unwrap();
            assert_eq!(open().get_some(cids.clone(), 100).await.unwrap(), all);
        }
    }

    #[tokio::test]
    async fn a_put_respects_cids_the_quota_and_a_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blocks");
        BlockFile::create(&path).unwrap();
        let (config, used_bytes) =
            (Config { quota_bytes: 50, ..Config::default() }, Arc::<AtomicU64>::default());
        let file = BlockFile::at(path.clone(), &config, used_bytes.clone());
        fs::write(dir.path().join("other"), [0; 20]).unwrap();
        let other = BlockFile::at(dir.path().join("other"), &config, used_bytes);
        let cid = blob("a").0;
        assert_eq!(file.put(vec![(cid, "b".into())]).await, Err(BlobError::Mismatch(cid)));
        assert!(matches!(file.put(vec![blob("b")]).await, Err(BlobError::Quota { .. })));
        drop(other);
        file.put(vec![blob("b")]).await.unwrap();
        fs::remove_file(&path).unwrap();
        assert!(file.put(vec![blob("a")]).await.is_err() && !path.exists());
    }
}
