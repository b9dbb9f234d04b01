//! The source that reads a file, the files of a directory, or those that match a pattern.
//!
//! Five rules give each line once:
//!
//! 1. A cursor belongs to an inode while that has the bytes which the cursor has passed (`tracker`).
//! 2. A file stays open until it is quiet, so it can be read wherever it goes (`open_files`).
//! 3. A log and the files with its rotated names are a family, which is read oldest first (`survey`).
//! 4. Within a family, equal content is read once: a cursor that loses its file moves to a copy, and
//!    other copies are skipped (`family`).
//! 5. A cursor that finds no file gives a dead line, unless the source has seen the file's end.

mod content;
mod drafts;
mod entry;
mod family;
mod name;
mod open_files;
mod progress;
mod reader;
mod resolved_path;
mod selection;
mod survey;
#[cfg(test)]
mod tests;
mod tracker;
mod watcher;

use super::{Chunk, Source};
use crate::{Error, Part, local::Blocking};
use concurrency::try_blocking;
pub use progress::Loss;
use progress::ReadProgress;
use protocol::{flow::Format, port::Answer};
use reader::{Reader, Reading};
pub(super) use selection::Selection;
use std::{
    io::{self, ErrorKind},
    time::Instant,
};
use tokio::{
    net::unix::pipe::Receiver,
    time::{sleep, timeout},
};
use tracker::Tracker;
use watcher::Watcher;

pub(super) struct FileSource {
    reader: Blocking<Reader>,
    /// Readable when a watched directory has changed. Without it the source only polls.
    changes: Option<Receiver>,
}

impl FileSource {
    pub(super) async fn open(
        path: &str,
        follow: bool,
        format: Format,
        part: &Part,
        position: Option<&str>,
    ) -> Result<Self, Error> {
        let selection = Selection::new(path)?;
        let watcher = if follow { Watcher::new() } else { None };
        // Only the end of a pipe lets safe code wait for any descriptor. The watcher reads the events.
        let changes = watcher
            .as_ref()
            .map(|watcher| Receiver::from_owned_fd_unchecked(watcher.descriptor()?));
        let changes = changes.transpose().map_err(cannot_wait)?;
        let (directory, position) = (part.directory.clone(), position.map(str::to_string));
        let reader = try_blocking(move || {
            let progress = ReadProgress::open(directory, position.as_deref())?;
            Reader::open(Tracker::new(selection, follow, progress), format, watcher, Instant::now())
        });
        Ok(Self { reader: Blocking::new(reader.await??), changes })
    }
}

impl Source for FileSource {
    fn next(&mut self, max_bytes: usize) -> Answer<'_, Result<Chunk, Error>> {
        Box::pin(async move {
            loop {
                let read = move |reader: &mut Reader| reader.read(max_bytes, Instant::now());
                let pause = match self.reader.call(read).await? {
                    Reading::Chunk(chunk) => return Ok(chunk),
                    Reading::Nothing { pause } => pause,
                };
                match &self.changes {
                    _ if pause.is_zero() => {}
                    None => sleep(pause).await,
                    Some(changes) => {
                        if let Ok(ready) = timeout(pause, changes.readable()).await {
                            ready.map_err(cannot_wait)?;
                            // This clears the readiness, and fails by design.
                            changes.try_io(|| Err::<(), _>(ErrorKind::WouldBlock.into())).ok();
                        }
                    }
                }
            }
        })
    }

    fn accepted(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(self.reader.call(Reader::accepted))
    }
}

fn cannot_wait(error: io::Error) -> Error {
    Error::Unavailable(format!("The node cannot wait for changes of files: {error}."))
}
