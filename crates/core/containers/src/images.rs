//! Unpacks images into directories, and keeps those that were used last.

use crate::{IoContext, ids::Ids, state::remove_tree};
use bytes::Bytes;
use concurrency::{blocking, lock};
use identity::canonical;
use objects::{Cid, FileWalker, NODE_BYTES};
use protocol::{
    port::Blobs,
    service::{IMAGE_ITEMS, Image, ImageItem, ItemContent, check_items},
};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps};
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
        Self { dir, limit_bytes, ids, blobs, in_use: Mutex::default(), unpacking: Mutex::default() }
    }

    /// `fetch` brings the image into the store, if it must be unpacked.
    pub(crate) async fn open(
        self: &Arc<Self>,
        image: Cid,
        fetch: impl Future<Output = io::Result<()>>,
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
            blocking(move || images.unpack(image, &dir, &runtime)).await?
        };
        cell.get_or_try_init(|| unpack).await?;
        Ok(UnpackedImage { tree: dir.join(TREE), _use: cell })
    }

    fn unpack(&self, image: Cid, dir: &Path, runtime: &Handle) -> io::Result<()> {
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
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        if let Err(error) = self.write_tree(&dir.join(TREE), &items, &read) {
            return remove_tree(dir).and(Err(error));
        }
        rustix::fs::syncfs(File::open(dir)?)?;
        fs::write(dir.join(SIZE), size_bytes.to_string())
    }

    /// Removes unfinished images, and unused ones until `wanted_bytes` more fit within the limit.
    fn make_room(&self, wanted_bytes: u64) -> io::Result<()> {
        let (mut whole, mut total) = (Vec::new(), wanted_bytes);
        for entry in disk::if_present(fs::read_dir(&self.dir))?.into_iter().flatten() {
            let dir = entry?.path();
            let Some(size) = disk::if_present(fs::read_to_string(dir.join(SIZE)))? else {
                remove_tree(&dir)?;
                continue;
            };
            let bytes = size.parse().unwrap_or(0);
            total = total.saturating_add(bytes);
            whole.push((fs::metadata(dir.join(SIZE))?.modified()?, bytes, dir));
        }
        whole.sort();
        for (_, bytes, dir) in whole.into_iter().filter(|_| wanted_bytes <= self.limit_bytes) {
            let in_use = lock(&self.in_use);
            let is_used = in_use
                .iter()
                .any(|(cid, cell)| cell.strong_count() > 0 && dir.ends_with(cid.to_string()));
            if total > self.limit_bytes && !is_used {
                fs::remove_file(dir.join(SIZE))?;
                drop(in_use);
                remove_tree(&dir)?;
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
        self.ids.chown(path, (item.uid, item.gid))?;
        // A node without root must be able to read and remove what it has written.
        let needed = if item.content == ItemContent::Directory { 0o700 } else { 0o400 };
        if !matches!(item.content, ItemContent::Link(_)) {
            let mode = item.mode | if self.ids == Ids::Single { needed } else { 0 };
            fs::set_permissions(path, Permissions::from_mode(mode))?;
        }
        // Web servers tell by the time of a file whether it has changed, so most keep that of their unpacking.
        if item.modified == 0 {
            return Ok(());
        }
        let time = Timespec { tv_sec: item.modified.into(), tv_nsec: 0 };
        let times = Timestamps { last_access: time, last_modification: time };
        Ok(rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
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
