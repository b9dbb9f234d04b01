//! Applies a tar file to a tree, as a layer of the OCI image specification.

use super::tree::Tree;
use crate::{failure::Failure, text};
use protocol::service::{ImageItem, ItemContent};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::Path,
};
use tar::{Archive, EntryType};

const WHITEOUT: &str = ".wh.";
const OPAQUE: &str = ".wh..wh..opq";

/// A tar file that may be compressed with gzip or zstd.
pub(super) fn open(path: &Path) -> io::Result<Archive<Box<dyn Read>>> {
    let mut file = BufReader::with_capacity(256 << 10, File::open(path)?);
    Ok(Archive::new(match file.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(file)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(file)?),
        [0xfd, b'7', b'z', ..] | [b'B', b'Z', b'h', b'1'..=b'9', ..] | [b'P', b'K', 3, 4, ..] => {
            return Err(io::Error::other(
                "its compression is neither gzip nor zstd; uncompress it first",
            ));
        }
        _ => Box::new(file),
    }))
}

pub(super) fn apply(tree: &mut Tree<'_>, path: &Path) -> Result<(), Failure> {
    let failed = |error| Failure::file(path, &error);
    let wrong = |name: &str, reason: &str| {
        Failure::usage(format!("{}: {} {reason}", text::path(path), text::escape(name)))
    };
    let as_text = |bytes: &[u8]| {
        String::from_utf8(bytes.into())
            .map_err(|_| wrong(&String::from_utf8_lossy(bytes), "is not UTF-8"))
    };
    tree.begin_layer();
    let mut archive = open(path).map_err(failed)?;
    for entry in archive.entries().map_err(failed)? {
        let mut entry = entry.map_err(failed)?;
        let name = as_text(&entry.path_bytes())?;
        let target = as_text(&entry.link_name_bytes().unwrap_or_default())?;
        if name.split('/').any(|part| part == "..") {
            return Err(wrong(&name, "leads out of the image"));
        }
        let mut extensions = entry.pax_extensions().map_err(failed)?.into_iter().flatten();
        if extensions.any(|it| it.is_ok_and(|it| it.key_bytes().starts_with(b"GNU.sparse."))) {
            return Err(wrong(&name, "is a sparse file in the pax format")
                .next("create the tar file without --sparse"));
        }
        let (parent, last) =
            name.trim_end_matches('/').rsplit_once('/').unwrap_or(("", name.trim_end_matches('/')));
        if last == OPAQUE {
            tree.hide(&tree.resolve(parent, true)?, false);
            continue;
        }
        if let Some(hidden) = last.strip_prefix(WHITEOUT) {
            tree.hide(&tree.resolve(&format!("{parent}/{hidden}"), false)?, true);
            continue;
        }
        let header = entry.header().clone();
        let size_bytes = entry.size();
        let content = match header.entry_type() {
            EntryType::Directory => ItemContent::Directory,
            EntryType::Symlink => ItemContent::Link(target),
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                tree.store(&name, &mut entry)?
            }
            EntryType::Link => {
                let first = tree
                    .get(&tree.resolve(&target, false)?)
                    .filter(|it| it.content != ItemContent::Directory);
                let first = first
                    .cloned()
                    .ok_or_else(|| wrong(&name, "is a hard link to a file that the image lacks"))?;
                tree.insert(&name, first)?;
                continue;
            }
            EntryType::XGlobalHeader => continue,
            _ => {
                tree.note("are left out, because they are devices, pipes or sockets", &name);
                continue;
            }
        };
        if matches!(content, ItemContent::File(_, bytes) if bytes < size_bytes) {
            return Err(wrong(&name, "is cut off"));
        }
        // Some programs leave these fields empty.
        let number =
            |field: io::Result<u64>| field.map_or(0, |it| u32::try_from(it).unwrap_or(u32::MAX));
        let uid = number(header.uid());
        let gid = number(header.gid());
        let modified = number(header.mtime());
        tree.insert(
            &name,
            ImageItem {
                path: String::new(),
                content,
                mode: header.mode().map_err(failed)?,
                uid,
                gid,
                modified,
            },
        )?;
    }
    // The checksum of a compressed file is at its end.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop).map_err(failed)
}
