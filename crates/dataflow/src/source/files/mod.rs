//! The source that reads a file, the files of a directory, or those that match a pattern.

mod progress;
mod reader;
mod selection;
mod watcher;

use super::{Chunk, Source};
use crate::{Error, Part, local::Blocking};
use concurrency::try_blocking;
use progress::Progress;
use protocol::{flow::Format, port::Answer};
use reader::{Reader, Reading};
pub(super) use selection::Selection;
use std::io::{self, ErrorKind};
use tokio::{
    net::unix::pipe::Receiver,
    time::{sleep, timeout},
};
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
            let progress = Progress::open(directory, position.as_deref())?;
            Reader::open(selection, follow, format, progress, watcher)
        });
        Ok(Self { reader: Blocking::new(reader.await??), changes })
    }
}

impl Source for FileSource {
    fn next(&mut self, most_bytes: usize) -> Answer<'_, Result<Chunk, Error>> {
        Box::pin(async move {
            loop {
                let pause = match self.reader.call(move |reader| reader.read(most_bytes)).await? {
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
