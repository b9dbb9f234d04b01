//! The sink that appends each line to a file exactly once.

mod record;
mod table;
mod writer;

use super::{Delivery, Sink, utc};
use crate::{
    Error, Part,
    local::{Blocking, check_absolute},
};
use concurrency::try_blocking;
use protocol::{Time, port::Answer};
use writer::Writer;

pub(super) struct FileSink {
    writer: Blocking<Writer>,
    lines_held: u64,
}

impl FileSink {
    pub(super) fn check(path: &str) -> Result<(), Error> {
        check_absolute(path)?;
        if path.ends_with('/') {
            let example = format!("{path}{{date}}.txt");
            return Err(Error::Failed(format!("{path:?} is not a file. Write {example:?}.")));
        }
        if path_at(path, Time(0)).contains(['{', '}']) {
            return Err(Error::Failed(format!(
                "{path:?} has an unknown placeholder. There are {{date}} and {{hour}}."
            )));
        }
        Ok(())
    }

    pub(super) async fn open(
        path: &str,
        csv_columns: Option<Vec<String>>,
        part: &Part,
    ) -> Result<Self, Error> {
        let (path, directory) = (path.to_string(), part.directory.clone());
        let writer = try_blocking(move || Writer::open(path, csv_columns, directory)).await??;
        Ok(Self { lines_held: writer.lines(), writer: Blocking::new(writer) })
    }
}

impl Sink for FileSink {
    fn lines_held(&self) -> Option<u64> {
        Some(self.lines_held)
    }

    fn start_after(&mut self, lines: u64) -> Answer<'_, Result<Option<Time>, Error>> {
        Box::pin(async move {
            self.lines_held = self.writer.call(move |writer| writer.start_after(lines)).await?;
            Ok(None)
        })
    }

    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        correction: u64,
    ) -> Answer<'a, Result<(), Error>> {
        let batches = batches.to_vec();
        Box::pin(self.writer.call(move |writer| writer.write(&batches, correction)))
    }

    fn take_back(&mut self, kept_lines: u64, correction: u64) -> Answer<'_, Result<(), Error>> {
        Box::pin(self.writer.call(move |writer| writer.take_back(kept_lines, correction)))
    }
}

/// The file for a batch of this time.
fn path_at(template: &str, time: Time) -> String {
    let time = utc(time);
    template.replace("{date}", &time[..10]).replace("{hour}", &time[11..13])
}
