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
    Ok(match Frame::open(BufReader::new(file))? {
        Frame::Plain(file) => Box::new(file),
        frame => Box::new(Frames(Some(frame))),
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

/// The decoder of one of the parts that a compressed file consists of.
enum Frame {
    Plain(BufReader<File>),
    Gzip(Box<GzDecoder<BufReader<File>>>),
    Lz4(Box<FrameDecoder<Lz4Input>>),
    Zstd(zstd::Decoder<'static, BufReader<File>>),
}

impl Frame {
    fn open(mut file: BufReader<File>) -> io::Result<Self> {
        let lz4 = |input: Lz4Input| Self::Lz4(Box::new(FrameDecoder::new(input)));
        Ok(match peek_frame(&mut file)?.as_slice() {
            [0x1f, 0x8b, ..] => Self::Gzip(Box::new(GzDecoder::new(file))),
            [0x04, 0x22, 0x4d, 0x18, ..] => lz4(Lz4Input { file, has_end_mark: true }),
            [0x02, 0x21, 0x4c, 0x18, ..] => lz4(Lz4Input { file, has_end_mark: false }),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => {
                let mut frame = zstd::Decoder::with_buffer(file)?.single_frame();
                frame.window_log_max(MAX_WINDOW_LOG)?;
                Self::Zstd(frame)
            }
            _ => Self::Plain(file),
        })
    }

    fn into_file(self) -> BufReader<File> {
        match self {
            Self::Plain(file) => file,
            Self::Gzip(frame) => frame.into_inner(),
            Self::Lz4(frame) => frame.into_inner().file,
            Self::Zstd(frame) => frame.finish(),
        }
    }
}

/// Reads all frames, and accepts the zeros that the tar of macOS appends on stdout.
struct Frames(Option<Frame>);

impl Read for Frames {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(frame) = self.0.as_mut().filter(|_| !buffer.is_empty()) {
            let count = match frame {
                Frame::Gzip(frame) => frame.read(buffer)?,
                Frame::Lz4(frame) => frame.read(buffer)?,
                Frame::Zstd(frame) => frame.read(buffer)?,
                Frame::Plain(file) => {
                    match file.fill_buf()?.first().copied() {
                        None => break,
                        Some(0) => file.consume(1),
                        Some(_) => return Err(io::Error::other("other data follows its end")),
                    }
                    continue;
                }
            };
            if count > 0 {
                return Ok(count);
            }
            self.0 = self.0.take().map(|ended| Frame::open(ended.into_file())).transpose()?;
        }
        Ok(0)
    }
}

/// The decoder would take the end of the file after any block for the end of the frame.
struct Lz4Input {
    file: BufReader<File>,
    /// The legacy format has none.
    has_end_mark: bool,
}

impl Read for Lz4Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.file.read(buffer)? {
            0 if self.has_end_mark && !buffer.is_empty() => Err(io::Error::other("it is cut off")),
            count => Ok(count),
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
