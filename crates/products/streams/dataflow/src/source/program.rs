//! The source that reads what a program prints.

use super::{Chunk, Source, decode_position, encode_position};
use crate::{
    Error, count_lines,
    decode::{Decoder, Output},
    program::{Process, Program},
};
use bytes::{Buf, BytesMut};
use futures::FutureExt;
use protocol::{
    flow::{Format, LINE_BYTES},
    port::Answer,
};
use serde::{Deserialize, Serialize};
use std::process::Stdio;
use tokio::{io::AsyncReadExt, process::ChildStdout};

/// The capacity of a pipe.
const READ_BYTES: usize = 64 << 10;

#[derive(Default, Serialize, Deserialize)]
struct Position {
    /// Lines of stdout, in all runs.
    lines: u64,
    decoder: Decoder,
}

pub(super) struct ProgramSource {
    name: String,
    process: Process,
    stdout: ChildStdout,
    format: Format,
    position: Position,
    /// Bytes that are read and not decoded.
    pending: BytesMut,
    is_closed: bool,
    has_succeeded: bool,
}

impl ProgramSource {
    pub(super) fn open(
        program: &Program,
        format: Format,
        position: Option<&str>,
    ) -> Result<Self, Error> {
        let mut position: Position = decode_position(position)?;
        position.decoder.restart();
        let variables = [("POLITY_ACCEPTED_LINES", position.lines.to_string())];
        let mut process = program.start(&variables, Stdio::null(), Stdio::piped())?;
        Ok(Self {
            name: program.name().into(),
            stdout: process.child.stdout.take().expect("stdout is a pipe"),
            process,
            format,
            position,
            pending: BytesMut::new(),
            is_closed: false,
            has_succeeded: false,
        })
    }

    fn decode(&mut self, output: &mut Output) -> Result<(), Error> {
        // The count of lines is right only after a newline, and a row can also end before it.
        let whole = match memchr::memrchr(b'\n', &self.pending) {
            _ if self.has_succeeded || self.pending.len() > LINE_BYTES => self.pending.len(),
            last => last.map_or(0, |last| last + 1),
        };
        let bytes = &self.pending[..whole];
        let used = self.position.decoder.decode(bytes, self.format, self.has_succeeded, output);
        let used = used.map_err(|reason| reason.of(&format!("The output of {:?}", self.name)))?;
        self.position.lines += count_lines(&bytes[..used]);
        self.pending.advance(used);
        Ok(())
    }

    async fn read(&mut self) -> Result<(), Error> {
        self.pending.reserve(READ_BYTES);
        let count = tokio::select! {
            biased;
            count = self.stdout.read_buf(&mut self.pending) => count,
            () = self.process.until_gone() => Ok(0),
        };
        self.is_closed = count.map_err(|error| self.process.broken(&error))? == 0;
        Ok(())
    }
}

impl Source for ProgramSource {
    fn next(&mut self, max_bytes: usize) -> Answer<'_, Result<Chunk, Error>> {
        Box::pin(async move {
            let origin = format!("{}, from line {}", self.name, self.position.lines + 1);
            let mut output = Output::new(max_bytes);
            loop {
                self.decode(&mut output)?;
                if output.is_full() || self.has_succeeded {
                    break;
                }
                match (output.is_empty(), self.is_closed) {
                    (true, false) => self.read().await?,
                    (true, true) => {
                        self.process.finish().await?;
                        self.has_succeeded = true;
                    }
                    (false, true) => break,
                    (false, false) => match self.read().now_or_never() {
                        Some(result) => result?,
                        None => break,
                    },
                }
            }
            let ended = self.has_succeeded && self.pending.is_empty();
            let position = encode_position(&self.position);
            Ok(Chunk { content: output.content, position, origin, ended })
        })
    }

    fn accepted(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}
