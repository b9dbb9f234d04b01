//! Reads a whole file of bounded size, and formats file errors.

use crate::{failure::Failure, text};
use protocol::{Genesis, limits::GENESIS_BYTES};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};
use tables::encoding::from_utf_16;

/// Reads a file of at most `limit_bytes`.
pub fn read_bounded(path: &Path, limit_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit_bytes + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit_bytes {
        let reason = format!("it has more than {limit_bytes} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// The first eight bytes of a regular file. Reading a pipe would take them away from the next
/// reader, which also reports a file that cannot be read.
pub(crate) fn magic_of(path: &Path) -> Option<[u8; 8]> {
    let mut magic = [0; 8];
    let is_read =
        path.is_file() && File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok();
    is_read.then_some(magic)
}

/// Reads a genesis document from a file that the user named.
pub fn genesis(path: &Path) -> Result<Genesis, Failure> {
    let bytes = read_bounded(path, GENESIS_BYTES as u64);
    Genesis::decode(&bytes.map_err(|error| Failure::file(path, &error))?).map_err(|_| {
        Failure::usage(format!("{} is not a genesis file, or it is damaged", text::path(path)))
            .next("give the file that 'polity found' wrote")
    })
}

/// An I/O error without its number, which means nothing to most people.
pub fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_string()
}

/// Decodes a text as any system saves it: with any line ends, a byte order mark, or in UTF-16.
pub(crate) fn text_of(bytes: &[u8]) -> String {
    let utf16 = match bytes {
        [0xff, 0xfe, rest @ ..] => from_utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf_16(rest, u16::from_be_bytes),
        _ => None,
    };
    let text = utf16.unwrap_or_else(|| String::from_utf8_lossy(bytes).into());
    text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n")
}
