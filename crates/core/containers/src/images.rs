//! Unpacks images into directories, and keeps those that were used last.

use crate::{
    IoContext,
    ids::Ids,
    linux::FILE_SECONDS,
    sandbox::DiskShare,
    state::{remove_tree, set_time},
};
use bytes::Bytes;
use concurrency::{blocking, lock};
use identity::canonical;
use objects::{Cid, FileWalker, NODE_BYTES};
use protocol::{
    port::Blobs,
    service::{IMAGE_ITEMS, Image, ImageItem, ItemContent, check_items},
};
use rustix::fs::Timespec;
use serde::de::DeserializeOwned;
use std::{
    collections::{BTreeMap, HashMap},
    fs::{self, DirBuilder, File, Permissions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, Weak},
    time::SystemTime,
};
use tokio::{runtime::Handle, sync::OnceCell};

/// What a file or a directory takes on a disk beyond its bytes, roughly.
const ITEM_BYTES: u64 = 4_096;
/// Smaller files stay apart, because `cp` refuses to copy a template over a link to it.
const SHARED_BYTES: u64 = 256 << 10;
/// In the directory of an image: the tree, and a file with its size that is written last and touched at
/// each use.
const TREE: &str = "tree";
const SIZE: &str = "size";

pub(crate) struct Images {
    dir: PathBuf,
    limit_bytes: u64,
    ids: Ids,
    /// An image task has one user, who owns all files. Their times are the same on every machine.
    is_for_tasks: bool,
    blobs: Arc<dyn Blobs>,
    in_use: Mutex<BTreeMap<Cid, Weak<OnceCell<()>>>>,
    /// One image is unpacked at a time.
    unpacking: Mutex<()>,
}

/// An image that stays on the disk while this exists. Cheap to clone.
#[derive(Clone, Debug)]
pub struct UnpackedImage {
    pub(crate) tree: PathBuf,
    _use: Arc<OnceCell<()>>,
}

impl Images {
    pub(crate) fn new(dir: PathBuf, limit_bytes: u64, ids: Ids, blobs: Arc<dyn Blobs>) -> Self {
        Self {
            dir,
            limit_bytes,
            ids,
            is_for_tasks: false,
            blobs,
            in_use: Mutex::default(),
            unpacking: Mutex::default(),
        }
    }

    /// `ids` are those of the node's other boxes.
    pub(crate) fn for_tasks(
        dir: PathBuf,
        limit_bytes: u64,
        ids: Ids,
        blobs: Arc<dyn Blobs>,
    ) -> Self {
        // As for Linux tasks, subordinate ids stay unused.
        let ids = if rustix::process::geteuid().is_root() { ids } else { Ids::Single };
        Self { is_for_tasks: true, ..Self::new(dir, limit_bytes, ids, blobs) }
    }

    /// `fetch` brings the image into the store, if it must be unpacked. A borrower's image must fit
    /// its `share`.
    pub(crate) async fn open(
        self: &Arc<Self>,
        image: Cid,
        fetch: impl Future<Output = io::Result<()>>,
        share: Option<Arc<DiskShare>>,
    ) -> io::Result<UnpackedImage> {
        let cell = {
            let mut in_use = lock(&self.in_use);
            in_use.retain(|_, cell| cell.strong_count() > 0);
            let cell = in_use.get(&image).and_then(Weak::upgrade).unwrap_or_default();
            in_use.insert(image, Arc::downgrade(&cell));
            cell
        };
        let dir = self.dir.join(image.to_string());
        let unpack = async {
            if let Some(size) = disk::if_present(File::open(dir.join(SIZE)))? {
                return size.set_modified(SystemTime::now());
            }
            fetch.await?;
            let images = self.clone();
            let dir = dir.clone();
            let runtime = Handle::current();
            blocking(move || images.unpack(image, &dir, share, &runtime)).await?
        };
        cell.get_or_try_init(|| unpack).await?;
        Ok(UnpackedImage { tree: dir.join(TREE), _use: cell })
    }

    fn unpack(
        &self,
        image: Cid,
        dir: &Path,
        share: Option<Arc<DiskShare>>,
        runtime: &Handle,
    ) -> io::Result<()> {
        let _writing = share.as_ref().map(|share| share.begin_writing());
        let _turn = lock(&self.unpacking);
        // A caller that has given up may have left this work running.
        if dir.join(SIZE).exists() {
            return Ok(());
        }
        let read = |cid| {
            let block = runtime.block_on(self.blobs.get(cid)).map_err(io::Error::other)?;
            block
                .ok_or_else(|| io::Error::other(format!("the block {cid} of its image is missing")))
        };
        let mut items = Vec::new();
        for page in decode::<Image>(&read(image)?)?.pages {
            items.extend(decode::<Vec<ImageItem>>(&read(page)?)?);
            if items.len() > IMAGE_ITEMS {
                break;
            }
        }
        check_items(&items).map_err(io::Error::other)?;
        let size_of = |item: &ImageItem| {
            if let ItemContent::File(_, bytes) = item.content { bytes } else { 0 }
        };
        let size_bytes =
            items.iter().map(size_of).fold(ITEM_BYTES * items.len() as u64, u64::saturating_add);
        self.make_room(size_bytes)?;
        let claim = share.as_ref().map(|share| share.claim(size_bytes));
        let claim = claim.transpose().map_err(io::Error::other)?;
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        if let Err(error) = self.write_tree(&dir.join(TREE), &items, &read) {
            return remove_tree(dir).and(Err(error));
        }
        rustix::fs::syncfs(File::open(dir)?)?;
        let publish = || fs::write(dir.join(SIZE), size_bytes.to_string());
        claim.map_or_else(publish, |claim| claim.store(publish))
    }

    /// The last use, the size and the directory of each whole image, the oldest first.
    pub(crate) fn whole(&self) -> io::Result<Vec<(SystemTime, u64, PathBuf)>> {
        let mut whole = Vec::new();
        for entry in disk::if_present(fs::read_dir(&self.dir))?.into_iter().flatten() {
            let dir = entry?.path();
            if let Some(size) = disk::if_present(File::open(dir.join(SIZE)))? {
                let used = size.metadata()?.modified()?;
                whole.push((used, io::read_to_string(size)?.parse().unwrap_or(0), dir));
            }
        }
        whole.sort();
        Ok(whole)
    }

    pub(crate) fn stored_bytes(&self) -> io::Result<u64> {
        Ok(self.whole()?.iter().map(|(_, bytes, _)| *bytes).fold(0, u64::saturating_add))
    }

    /// Returns whether it has removed the image in `dir`.
    pub(crate) fn remove_if_unused(&self, dir: &Path) -> io::Result<bool> {
        let in_use = lock(&self.in_use);
        if in_use
            .iter()
            .any(|(cid, cell)| cell.strong_count() > 0 && dir.ends_with(cid.to_string()))
        {
            return Ok(false);
        }
        // Under another name, it is an unfinished image, and the same image can be unpacked again.
        let removed = dir.with_extension("removed");
        fs::remove_file(dir.join(SIZE))?;
        disk::if_present(fs::rename(dir, &removed))?;
        drop(in_use);
        remove_tree(&removed).map(|()| true)
    }

    /// Removes unfinished images, and unused ones until `wanted_bytes` more fit within the limit.
    fn make_room(&self, wanted_bytes: u64) -> io::Result<()> {
        for entry in disk::if_present(fs::read_dir(&self.dir))?.into_iter().flatten() {
            let dir = entry?.path();
            if !fs::exists(dir.join(SIZE))? {
                remove_tree(&dir)?;
            }
        }
        let mut total = self.stored_bytes()?.saturating_add(wanted_bytes);
        for (_, bytes, dir) in self.whole()? {
            if wanted_bytes <= self.limit_bytes
                && total > self.limit_bytes
                && self.remove_if_unused(&dir)?
            {
                total -= bytes;
            }
        }
        let full = || {
            io::Error::other(format!(
                "its image needs {wanted_bytes} bytes, more than image_bytes under [boxes] in config.toml leaves"
            ))
        };
        (total <= self.limit_bytes).then_some(()).ok_or_else(full)
    }

    fn write_tree(
        &self,
        top: &Path,
        items: &[ImageItem],
        read: &impl Fn(Cid) -> io::Result<Bytes>,
    ) -> io::Result<()> {
        fs::create_dir(top)?;
        let mut written = HashMap::new();
        for item in items {
            let path = top.join(&item.path);
            let mut write = || match &item.content {
                ItemContent::Directory => fs::create_dir(&path),
                ItemContent::Link(target) => std::os::unix::fs::symlink(target, &path)
                    .and_then(|()| self.finish(&path, item)),
                ItemContent::File(cid, size_bytes) => {
                    // Large equal files share their space. A write in a box goes to a copy in its scratch
                    // layer.
                    let first = written
                        .insert((cid, item.mode, item.uid, item.gid, item.modified), path.clone());
                    match first
                        .filter(|_| *size_bytes >= SHARED_BYTES)
                        .map(|first| fs::hard_link(first, &path))
                    {
                        Some(Ok(())) => Ok(()),
                        _ => write_file(&path, FileWalker::new(*cid, *size_bytes), read)
                            .and_then(|()| self.finish(&path, item)),
                    }
                }
            };
            write().context(protocol::printable(&item.path, 200))?;
        }
        let mut directories = items.iter().filter(|item| item.content == ItemContent::Directory);
        directories.try_for_each(|item| self.finish(&top.join(&item.path), item))?;
        fs::set_permissions(top, Permissions::from_mode(0o755))?;
        self.ids.chown(top, (0, 0))
    }

    fn finish(&self, path: &Path, item: &ImageItem) -> io::Result<()> {
        self.ids.chown(path, if self.is_for_tasks { (0, 0) } else { (item.uid, item.gid) })?;
        // A node without root must be able to read and remove what it has written.
        let needed = if item.content == ItemContent::Directory { 0o700 } else { 0o400 };
        if !matches!(item.content, ItemContent::Link(_)) {
            let has_one_user = self.ids == Ids::Single || self.is_for_tasks;
            let mode = item.mode | if has_one_user { needed } else { 0 };
            fs::set_permissions(path, Permissions::from_mode(mode))?;
        }
        // Web servers tell by the time of a file whether it has changed, so most keep that of their unpacking.
        let seconds = match item.modified {
            0 if self.is_for_tasks => FILE_SECONDS,
            0 => return Ok(()),
            seconds => seconds,
        };
        set_time(path, Timespec { tv_sec: seconds.into(), tv_nsec: 0 })
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    canonical::parse(bytes, NODE_BYTES)
        .map_err(|error| io::Error::other(format!("its image cannot be read: {error}")))
}

fn write_file(
    path: &Path,
    mut walker: FileWalker,
    read: &impl Fn(Cid) -> io::Result<Bytes>,
) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    while let Some(cid) = walker.wanted() {
        file.write_all(&walker.give(cid, read(cid)?).map_err(io::Error::other)?)?;
    }
    Ok(())
}
