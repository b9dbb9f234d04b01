//! The sink that runs a program for each write, with the lines on its stdin.

use super::{Delivery, Keys, Sink};
use crate::{Error, Part, program::Program};
use protocol::port::Answer;
use std::{io::ErrorKind, process::Stdio, time::Duration};
use tokio::{io::AsyncWriteExt, process::ChildStdin};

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
        // It is dropped after the process, so that a program never takes a cut line for the last one.
        let mut stdin;
        let mut process = self.program.start(variables, Stdio::piped(), Stdio::null())?;
        stdin = process.child.stdin.take();
        let run = async {
            // A process that the program has left behind can keep the pipe open, and never read it.
            let fed = tokio::select! {
                fed = feed(&mut stdin, batches) => fed,
                finished = process.finish() => return finished,
            };
            match fed {
                // The exit status says whether the program wanted the rest.
                Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(process.broken(&error)),
                _ => process.finish().await,
            }
        };
        tokio::time::timeout(RUN_TIME, run).await.map_err(|_| {
            Error::TooSlow(format!("{:?} has not ended in {RUN_TIME:?}.", self.program.name()))
        })?
    }
}

/// Closes the pipe after the last line.
async fn feed(stdin: &mut Option<ChildStdin>, batches: &[Delivery]) -> std::io::Result<()> {
    let pipe = stdin.as_mut().expect("stdin is a pipe");
    for batch in batches {
        pipe.write_all(&batch.text).await?;
    }
    *stdin = None;
    Ok(())
}

impl Sink for ProgramSink {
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
}
