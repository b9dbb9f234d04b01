//! Reads the files of a published model.

use crate::Error;
use serde_json::Value;
use std::{
    fs::{self, File},
    io::{Read as _, Seek as _},
    path::{Path, PathBuf},
};

/// The largest tokenizers have about 35 MB.
pub(crate) const MAX_TEXT_BYTES: u64 = 64 << 20;

/// Opens a file and gives its size. Refuses Git LFS pointers and pickle files under any name.
pub(crate) fn open(path: &Path) -> Result<(File, u64), Error> {
    let metadata = fs::metadata(path).map_err(Error::io(path))?;
    if !metadata.is_file() {
        return Err(Error::damaged(path, "it is not a regular file"));
    }
    let mut file = File::open(path).map_err(Error::io(path))?;
    let mut start = Vec::new();
    (&file).take(32).read_to_end(&mut start).map_err(Error::io(path))?;
    file.rewind().map_err(Error::io(path))?;
    match start[..] {
        _ if start.starts_with(b"version https://git-lfs") => Err(Error::LfsPointer(path.into())),
        // The length of a safetensors header can look like the start of a pickle.
        [_, _, _, _, 0, 0, 0, 0, b'{', ..] => Ok((file, metadata.len())),
        [b'P', b'K', 3, 4, ..] | [0x80, 2..=5, ..] => Err(Error::Pickle(path.into())),
        _ => Ok((file, metadata.len())),
    }
}

/// Whether a file is a link that could bring one of the user's other files into a model. In the hub's
/// cache, all files are links into `blobs`.
pub(crate) fn leaves_folder(path: &Path) -> Result<bool, Error> {
    let resolve = |path: &Path| path.canonicalize().map_err(Error::io(path));
    let (target, folder) = (resolve(path)?, resolve(&path.with_file_name("."))?);
    let is_cached = target.ancestors().skip(1).take(2).any(|dir| dir.ends_with("blobs"));
    Ok(!is_cached && target.parent() != Some(&folder))
}

/// A text in UTF-8 or UTF-16, with Unix line ends; `None` if the file does not exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, Error> {
    if !path.try_exists().map_err(Error::io(path))? {
        return Ok(None);
    }
    if leaves_folder(path)? {
        return Err(Error::Unsupported(format!(
            "{} is a link to a file outside its folder, which every member could then read; if \
             it belongs to the model, replace the link with a copy",
            path.display()
        )));
    }
    let (file, size_bytes) = open(path)?;
    if size_bytes > MAX_TEXT_BYTES {
        return Err(Error::damaged(path, "it has more than 64 MiB"));
    }
    let mut bytes = Vec::new();
    file.take(size_bytes).read_to_end(&mut bytes).map_err(Error::io(path))?;
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok()
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    let text = text.ok_or_else(|| Error::damaged(path, "it is not text in UTF-8 or UTF-16"))?;
    Ok(Some(text.trim_start_matches('\u{feff}').replace("\r\n", "\n")))
}

/// `Value::Null` if the file does not exist.
pub(crate) fn read_json(path: &Path) -> Result<Value, Error> {
    let Some(text) = read_text(path)? else { return Ok(Value::Null) };
    serde_json::from_str(&text)
        .map_err(|cause| Error::damaged(path, format!("it is not JSON ({cause})")))
}

/// The visible files of a folder with one of these extensions, sorted.
pub(crate) fn list(folder: &Path, extensions: &[&str]) -> Result<Vec<PathBuf>, Error> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder).map_err(Error::io(folder))? {
        let path = entry.map_err(Error::io(folder))?.path();
        if extensions.iter().any(|end| has_extension(&path, end)) && !name(&path).starts_with('.') {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

pub(crate) fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|end| end.eq_ignore_ascii_case(extension))
}

/// The name of a file or folder without its path, also for `.`.
pub(crate) fn name(path: &Path) -> String {
    let resolved = || path.canonicalize().ok()?.file_name().map(ToOwned::to_owned);
    let name = path.file_name().map(ToOwned::to_owned).or_else(resolved);
    name.unwrap_or_default().to_string_lossy().into()
}

/// The licence in the front matter of the model card.
pub(crate) fn licence(folder: &Path) -> Result<Option<String>, Error> {
    let card = read_text(&folder.join("README.md"))?.unwrap_or_default();
    let front = card.strip_prefix("---\n").unwrap_or_default();
    let mut lines = front.lines().take_while(|line| *line != "---");
    let licence = lines.find_map(|line| line.strip_prefix("license:"));
    let licence = licence.map(|text| text.trim_matches([' ', '"', '\'']));
    Ok(licence.filter(|text| !text.is_empty()).map(Into::into))
}
