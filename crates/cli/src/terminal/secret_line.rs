//! Reads and prints lines that hold a secret, so that other users of the machine do not see them.

use super::pasted;
use client::{failure::Failure, whole_file};
use std::{
    fs::{File, Permissions},
    io::{self, BufRead, IsTerminal, Write},
    os::{fd::AsFd, unix::fs::PermissionsExt},
};
use zeroize::Zeroizing;

const LINE_BYTES: usize = 4 << 20;

/// Reads the text around a line that begins with `prefix`: from stdin for `-`, else from the file
/// with this name, which may follow an `@`.
pub(crate) fn read(source: &str, prefix: &str) -> Result<Zeroizing<String>, Failure> {
    let (name, bytes) = match source.strip_prefix('@').unwrap_or(source) {
        _ if source == "-" => ("stdin", read_stdin(prefix)),
        path => {
            (path, whole_file::read_bounded(path.as_ref(), LINE_BYTES as u64).map(Zeroizing::new))
        }
    };
    Ok(pasted::text(&bytes.map_err(|error| Failure::file(name.as_ref(), &error))?))
}

/// If stdout is a file, takes away the rights of other users that the shell gave it. Returns a
/// warning if that fails, as on some memory sticks.
pub(crate) fn protect_stdout() -> Option<String> {
    let protect = || match stdout_file()? {
        Some(file) => file.set_permissions(Permissions::from_mode(0o600)),
        None => Ok(()),
    };
    let error = whole_file::plain(&protect().err()?);
    Some(format!("Other users may be able to read the file with this line: {error}."))
}

/// Writes to stdout, durably if that is a file. Unlike other output, this fails if nobody reads it.
pub(crate) fn print(text: &str) -> io::Result<()> {
    io::stdout().write_all(text.as_bytes())?;
    io::stdout().flush()?;
    stdout_file()?.map_or(Ok(()), |file| file.sync_all())
}

/// Stdout, if it is a regular file.
fn stdout_file() -> io::Result<Option<File>> {
    let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok(file.metadata()?.is_file().then_some(file))
}

/// Reads stdin. A file is read to its end. Otherwise reading stops after the first row that a user
/// typed, or that contains such a line, because the program that starts the node may keep its stdin
/// open.
fn read_stdin(prefix: &str) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut stdin = io::stdin().lock();
    let is_file = File::from(stdin.as_fd().try_clone_to_owned()?).metadata()?.is_file();
    let is_typed = stdin.is_terminal();
    let mut bytes = Zeroizing::new(Vec::new());
    while bytes.len() < LINE_BYTES {
        let more = stdin.fill_buf()?;
        let read = more.len();
        bytes.extend_from_slice(more);
        stdin.consume(read);
        let is_row = bytes.ends_with(b"\n") && bytes.iter().any(u8::is_ascii_alphanumeric);
        let is_enough = || is_typed || pasted::contains(&pasted::text(&bytes), prefix);
        if read == 0 || (is_row && !is_file && is_enough()) {
            break;
        }
    }
    Ok(bytes)
}
