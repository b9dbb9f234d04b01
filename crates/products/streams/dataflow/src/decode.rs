//! Turns bytes into the lines of a stream.

use crate::{
    DeadLine, Error,
    csv::{self, Table},
};
use memchr::{memchr, memchr2, memrchr};
use protocol::flow::{Format, LINE_BYTES};
use serde::{Deserialize, Serialize};
use tables::encoding::BOM;

/// The overhead of a dead line in the size of a chunk.
const DEAD_LINE_BYTES: usize = 32;

/// Lines for a stream, and the rejected input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    /// Each line is UTF-8 without NUL, has at most [`protocol::flow::LINE_BYTES`], and ends with `\n`.
    pub lines: Vec<u8>,
    pub dead: Vec<DeadLine>,
}

/// Decodes bytes that are complete, so that their last line needs no newline. `header` is the header
/// row of a table as it was written: the first message sets it, and later ones need it. A later message
/// may begin with the same row again.
pub fn decode_message(bytes: &[u8], format: Format, header: &mut Option<String>) -> Decoded {
    let mut output = Output::new(usize::MAX);
    output.add_message(bytes, format, header);
    output.content
}

/// The content of a chunk while it grows.
pub(crate) struct Output {
    pub(crate) content: Decoded,
    max_bytes: usize,
    dead_bytes: usize,
}

impl Output {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { content: Decoded::default(), max_bytes: max_bytes.max(1), dead_bytes: 0 }
    }

    pub(crate) fn free_bytes(&self) -> usize {
        self.max_bytes.saturating_sub(self.content.lines.len() + self.dead_bytes)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.free_bytes() == 0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.content.lines.is_empty() && self.content.dead.is_empty()
    }

    pub(crate) fn reject(&mut self, line: &[u8], reason: impl Into<String>) {
        let dead = DeadLine::new(line, reason);
        self.dead_bytes += DEAD_LINE_BYTES + dead.reason.len() + line.len();
        self.content.dead.push(dead);
    }

    /// Runs `add`, and rolls its output back if it fails. The position of a source does not cover
    /// such lines, so they would come again.
    pub(crate) fn all_or_nothing<T, E>(
        &mut self,
        add: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let (line_bytes, dead_lines) = (self.content.lines.len(), self.content.dead.len());
        let dead_bytes = self.dead_bytes;
        add(self).inspect_err(|_| {
            self.content.lines.truncate(line_bytes);
            self.content.dead.truncate(dead_lines);
            self.dead_bytes = dead_bytes;
        })
    }

    /// Adds all of a message, even if the chunk becomes too large.
    pub(crate) fn add_message(
        &mut self,
        bytes: &[u8],
        format: Format,
        header: &mut Option<String>,
    ) {
        let max_bytes = std::mem::replace(&mut self.max_bytes, usize::MAX);
        let mut decoder = Decoder { header: header.take(), ..Decoder::default() };
        if let Err(reason) = decoder.decode(bytes, format, true, self) {
            self.reject(bytes, format!("The message {reason}"));
        }
        *header = decoder.header;
        self.max_bytes = max_bytes;
    }
}

/// The decoding state of one file, object or output. Positions contain it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Decoder {
    #[serde(skip_serializing_if = "Option::is_none")]
    header: Option<String>,
    /// Whether the first bytes have been decoded.
    started: bool,
    /// Whether the decoder is inside a line that is too long, and already dead.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    skipping: bool,
}

/// Why nothing of an input can be decoded: a sentence without its subject.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Undecodable(pub(crate) &'static str);

impl Undecodable {
    pub(crate) fn of(&self, input: &str) -> Error {
        Error::Failed(format!("{input} {self}"))
    }
}

impl Decoder {
    /// The input starts over, and may repeat the header.
    pub(crate) fn restart(&mut self) {
        self.started = false;
    }

    /// Decodes whole lines until `output` is full, and returns the number of bytes that it has used.
    /// The next call begins with the other bytes. It uses some bytes if `output` has room and they are
    /// `complete` or more than [`LINE_BYTES`].
    pub(crate) fn decode(
        &mut self,
        bytes: &[u8],
        format: Format,
        complete: bool,
        output: &mut Output,
    ) -> Result<usize, Undecodable> {
        let mut rest = bytes;
        if !self.started {
            check_start(bytes)?;
            rest = rest.strip_prefix(BOM).unwrap_or(rest);
            if let Some(header) = &self.header {
                rest = csv::without_header(rest, header);
            }
        }
        if self.skipping {
            let end = memchr(b'\n', rest);
            self.skipping = end.is_none();
            rest = &rest[end.map_or(rest.len(), |end| end + 1)..];
        }
        rest = match format {
            Format::Lines => decode_lines(rest, complete, output),
            Format::Csv => self.decode_rows(rest, complete, output)?,
        };
        if !output.is_full() && bytes.len() == rest.len() && rest.len() > LINE_BYTES {
            output.reject(rest, too_long());
            self.skipping = true;
            rest = &[];
        }
        self.started |= rest.len() < bytes.len();
        Ok(bytes.len() - rest.len())
    }

    fn decode_rows<'a>(
        &mut self,
        mut rest: &'a [u8],
        complete: bool,
        output: &mut Output,
    ) -> Result<&'a [u8], Undecodable> {
        if self.header.is_none() {
            (self.header, rest) =
                output.all_or_nothing(|output| csv::find_header(rest, complete, output))?;
        }
        Ok(match &self.header {
            Some(header) => Table::new(header).decode(rest, complete, output),
            None => rest,
        })
    }
}

fn check_start(bytes: &[u8]) -> Result<(), Undecodable> {
    match bytes {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(Undecodable(
            "is UTF-16 text, and a stream needs UTF-8. Save it as UTF-8, or convert it with `iconv -f \
             UTF-16 -t UTF-8`.",
        )),
        [0x1f, 0x8b, ..] | [b'P', b'K', 3, 4, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            Err(Undecodable(
                "is compressed or a spreadsheet, and a stream needs text. Unpack it, export it as CSV, \
                 or keep it away from the source.",
            ))
        }
        _ => Ok(()),
    }
}

/// Returns the bytes that it has not used.
fn decode_lines<'a>(mut rest: &'a [u8], complete: bool, output: &mut Output) -> &'a [u8] {
    while !rest.is_empty() && !output.is_full() {
        // No line within this window is too long.
        let window = &rest[..rest.len().min(output.free_bytes()).min(LINE_BYTES)];
        let Some(last) = memrchr(b'\n', window) else {
            let end = memchr(b'\n', rest).map(|end| end + 1);
            let Some(end) = end.or(complete.then_some(rest.len())) else { break };
            add_line(&rest[..end], output);
            rest = &rest[end..];
            continue;
        };
        let lines = &rest[..=last];
        if memchr2(b'\r', 0, lines).is_none() && std::str::from_utf8(lines).is_ok() {
            output.content.lines.extend_from_slice(lines);
            rest = &rest[lines.len()..];
            continue;
        }
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', lines) {
            add_line(&lines[start..end], output);
            start = end + 1;
            if output.is_full() {
                break;
            }
        }
        rest = &rest[start..];
    }
    rest
}

fn add_line(line: &[u8], output: &mut Output) {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if let Some(reason) = defect_of(line) {
        output.reject(line, reason);
    } else {
        output.content.lines.extend_from_slice(line);
        output.content.lines.push(b'\n');
    }
}

/// Why bytes without a final newline cannot be a line.
pub(crate) fn defect_of(line: &[u8]) -> Option<String> {
    if line.len() >= LINE_BYTES {
        Some(too_long())
    } else if memchr(0, line).is_some() {
        Some("The line has a NUL byte, as binary data and UTF-16 have. Send UTF-8 text.".into())
    } else if std::str::from_utf8(line).is_err() {
        Some("The line is not UTF-8. Convert its source, for example with `iconv`.".into())
    } else {
        None
    }
}

pub(crate) fn too_long() -> String {
    format!("The line is longer than {} MiB.", LINE_BYTES >> 20)
}
