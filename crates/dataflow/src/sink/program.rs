//! The sink that runs a program for each write, with the lines on its stdin.

use super::{Delivery, Keys, Sink};
use crate::{Error, Part, program::Program};
use protocol::port::Answer;
use std::{io::ErrorKind, process::Stdio, time::Duration};
use tokio::io::AsyncWriteExt;

const RUN_TIME: Duration = Duration::from_secs(600);

pub(super) struct ProgramSink {
    program: Program,
    keys: Keys,
}

impl ProgramSink {
    pub(super) fn new(program: Program, part: &Part) -> Self {
        Self { program, keys: Keys::of(part) }
    }

    async fn run(&self, variables: &[(&str, String)], batches: &[Delivery]) -> Result<(), Error> {
        let mut process = self.program.start(variables, Stdio::piped(), Stdio::null())?;
        let mut stdin = process.child.stdin.take().expect("stdin is a pipe");
        let feed = async move {
            for batch in batches {
                stdin.write_all(&batch.text).await?;
            }
            Ok::<(), std::io::Error>(())
        };
        let run = tokio::time::timeout(RUN_TIME, futures::future::join(feed, process.finish()));
        let (fed, finished) = run.await.map_err(|_| {
            Error::Unavailable(format!("{:?} has not ended in {RUN_TIME:?}.", self.program.name()))
        })?;
        match fed {
            // The exit status says whether the program wanted the rest.
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(process.broken(&error)),
            _ => finished,
        }
    }
}

impl Sink for ProgramSink {
    fn lines_held(&self) -> Option<u64> {
        None
    }

    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        correction: u64,
    ) -> Answer<'a, Result<(), Error>> {
        Box::pin(async move {
            let Some((first, last)) = batches.first().zip(batches.last()) else { return Ok(()) };
            let unverified = batches.iter().any(|batch| batch.unverified);
            let variables = [
                ("POLITY_KEY", self.keys.of_lines(correction, first.after + 1, last.last_line())),
                ("POLITY_CORRECTION", correction.to_string()),
                ("POLITY_FIRST_LINE", (first.after + 1).to_string()),
                ("POLITY_UNVERIFIED", u8::from(unverified).to_string()),
            ];
            self.run(&variables, batches).await
        })
    }

    fn take_back(&mut self, kept_lines: u64, correction: u64) -> Answer<'_, Result<(), Error>> {
        let variables = [
            ("POLITY_KEY", self.keys.of_undo(correction)),
            ("POLITY_CORRECTION", correction.to_string()),
            ("POLITY_KEPT_LINES", kept_lines.to_string()),
        ];
        Box::pin(async move { self.run(&variables, &[]).await })
    }

    fn close(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}
