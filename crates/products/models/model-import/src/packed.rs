//! Unpacks a model file or a tar file of a model's folder, compressed with gzip, lz4 or zstd.

use crate::{Error, onnx, source};
use flate2::bufread::GzDecoder;
use lz4_flex::frame::FrameDecoder;
use model_format::MAX_MODEL_BYTES;
use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Write},
    path::{Component, Path, PathBuf},
};
use tar::EntryType;

const EXTENSIONS: [&str; 7] = ["gz", "lz4", "tar", "tgz", "tzst", "zst", "zstd"];
const UNSUPPORTED_EXTENSIONS: [&str; 7] = ["7z", "bz2", "rar", "tbz2", "txz", "xz", "zip"];
/// Weights hardly compress, so a file that grows more than this is not a model.
const MAX_RATIO: u64 = 100;
/// The largest model in `int4` comes from a source in `fp32` of this size.
const MAX_BYTES: u64 = 8 * MAX_MODEL_BYTES;
const MAX_ENTRIES: usize = 100_000;
/// The largest window of `zstd --long`: 2 GiB.
const MAX_WINDOW_LOG: u32 = 31;
const ADVICE: &str = "unpack it yourself, and add the result";

/// Whether the name is that of a compressed file or a tar file.
pub fn is_packed(path: &Path) -> bool {
    let mut extensions = EXTENSIONS.iter().chain(&UNSUPPORTED_EXTENSIONS);
    !path.is_dir() && extensions.any(|end| source::has_extension(path, end))
}

/// Unpacks into an empty directory, and returns the model's file or folder.
pub(crate) fn unpack(path: &Path, into: &Path) -> Result<PathBuf, Error> {
    if UNSUPPORTED_EXTENSIONS.iter().any(|end| source::has_extension(path, end)) {
        return Err(refused(path, "is not packed with tar, gzip, lz4 or zstd"));
    }
    let (file, size_bytes) = source::open(path)?;
    let max_bytes = size_bytes.saturating_mul(MAX_RATIO).clamp(source::MAX_TEXT_BYTES, MAX_BYTES);
    let mut content = decoder(file).map_err(Error::io(path))?.take(max_bytes + 1);
    let target = into.join(source::name(&path.with_extension("")));
    let is_tar =
        |path: &Path| ["tar", "tgz", "tzst"].iter().any(|end| source::has_extension(path, end));
    let unpacked = if is_tar(path) || is_tar(&target) {
        extract(path, &mut content, &target)
    } else if source::has_extension(&target, "onnx") && onnx::has_configuration(path)? {
        Err(refused(path, "needs the configuration files beside it"))
    } else {
        copy(path, &mut content, &target).map(|()| target)
    };
    if content.limit() == 0 {
        return Err(refused(path, &format!("unpacks to more than {} MiB", max_bytes >> 20)));
    }
    unpacked
}

/// The first bytes decide, because a browser may unpack a download and keep its name.
fn decoder(file: File) -> io::Result<Box<dyn Read>> {
    let mut file = BufReader::new(file);
    Ok(match peek_frame(&mut file)?.as_slice() {
        [0x1f, 0x8b, ..] => Box::new(GzipMembers(Some(GzDecoder::new(file)))),
        [0x04, 0x22, 0x4d, 0x18, ..] | [0x02, 0x21, 0x4c, 0x18, ..] => {
            Box::new(Lz4Frames(FrameDecoder::new(file)))
        }
        [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            let mut frames = zstd::Decoder::with_buffer(file)?;
            frames.window_log_max(MAX_WINDOW_LOG)?;
            Box::new(frames)
        }
        _ => Box::new(file),
    })
}

/// Passes skippable frames, which look the same in lz4 and zstd, and shows the bytes that follow.
fn peek_frame(file: &mut BufReader<File>) -> io::Result<Vec<u8>> {
    loop {
        let mut start = Vec::new();
        let count = file.by_ref().take(8).read_to_end(&mut start)?;
        let [0x50..=0x5f, 0x2a, 0x4d, 0x18, a, b, c, d] = start[..] else {
            file.seek_relative(-(count as i64))?;
            return Ok(start);
        };
        file.seek_relative(i64::from(u32::from_le_bytes([a, b, c, d])))?;
    }
}

/// Unlike `MultiGzDecoder`, this accepts the zeros that the tar of macOS appends on stdout.
struct GzipMembers(Option<GzDecoder<BufReader<File>>>);

impl Read for GzipMembers {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let count = member.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let next = member.get_mut().fill_buf()?.first().copied();
            match next {
                None => break,
                Some(0) => member.get_mut().consume(1),
                Some(_) => self.0 = self.0.take().map(|ended| GzDecoder::new(ended.into_inner())),
            }
        }
        Ok(0)
    }
}

/// Continues after a frame, where the decoder reports the end of the file.
struct Lz4Frames(FrameDecoder<BufReader<File>>);

impl Read for Lz4Frames {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.0.read(buffer)?;
            if count > 0 || buffer.is_empty() || peek_frame(self.0.get_mut())?.is_empty() {
                return Ok(count);
            }
        }
    }
}

fn extract(path: &Path, content: impl Read, folder: &Path) -> Result<PathBuf, Error> {
    let damaged = |cause: io::Error| Error::damaged(path, cause);
    let mut archive = tar::Archive::new(content);
    let mut shared_folder: Option<PathBuf> = None;
    // The folder that was packed, which may lie in a hidden one such as `.cache`.
    let mut root: Option<PathBuf> = None;
    for (count, entry) in archive.entries().map_err(damaged)?.enumerate() {
        if count == MAX_ENTRIES {
            return Err(refused(path, "has too many files"));
        }
        let entry = entry.map_err(damaged)?;
        let name = entry.path().map_err(damaged)?.into_owned();
        let is_inside =
            name.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        let kind = entry.header().entry_type();
        if kind.is_dir() && root.is_none() {
            root = Some(name.clone());
        }
        let below = root.as_ref().and_then(|root| name.strip_prefix(root).ok()).unwrap_or(&name);
        // Such as `.git`, or the file that macOS adds beside each file and folder.
        let is_hidden = below.iter().any(|part| matches!(part.as_encoded_bytes(), [b'.', _, ..]));
        let is_sparse = kind.is_gnu_sparse() || name.to_string_lossy().contains("GNUSparseFile.");
        match kind {
            EntryType::Directory | EntryType::XGlobalHeader => continue,
            _ if is_inside && is_hidden => continue,
            _ if is_sparse => return Err(refused(path, &format!("has {name:?}, a sparse file"))),
            EntryType::Regular if is_inside => {}
            _ => return Err(refused(path, &format!("has {name:?}, a link or an outside file"))),
        }
        let target = folder.join(name);
        let parent = target.parent().unwrap_or(folder);
        fs::create_dir_all(parent).map_err(Error::io(parent))?;
        copy(path, entry, &target)?;
        let shared = shared_folder.get_or_insert_with(|| parent.into());
        while !parent.starts_with(&*shared) && shared.pop() {}
    }
    // The checksum of a compressed file is at its end.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(damaged)?;
    shared_folder.ok_or_else(|| refused(path, "has no files, or only hidden ones"))
}

/// Unlike `io::copy`, this tells a damaged source from a full disk.
fn copy(path: &Path, mut content: impl Read, target: &Path) -> Result<(), Error> {
    let mut file = File::create(target).map_err(Error::io(target))?;
    let mut buffer = vec![0; 64 << 10];
    loop {
        match content.read(&mut buffer).map_err(|cause| Error::damaged(path, cause))? {
            0 => return Ok(()),
            count => file.write_all(&buffer[..count]).map_err(Error::io(target))?,
        }
    }
}

fn refused(path: &Path, cause: &str) -> Error {
    Error::Unsupported(format!("{} {cause}; {ADVICE}", path.display()))
}
