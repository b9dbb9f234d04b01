//! Joins the outputs of tasks for `--collect`, and records how in `.polity/collected`. Nobody signs
//! that record, so a verifier uses it only to join the signed outputs again.

use crate::{failure::Failure, layout::OWN_DIR, read, text};
use objects::Cid;
use protocol::{TaskSpec, TaskTable};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Write},
    path::{Path, PathBuf},
};

/// The longest header line.
const HEADER_BYTES: u64 = 1 << 20;
const STEP_BYTES: usize = 64 << 10;
const MAX_RECORD_BYTES: u64 = 1 << 30;
/// Only the latest tables of a directory count.
const MAX_TABLES: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectRecord {
    /// The path from the directory of results. `None` for stdout or a pipe.
    pub file: Option<String>,
    /// The output of each task. `None` is what it printed.
    pub output: Option<String>,
    pub header: bool,
    /// The names of the joined tasks, in order.
    pub tasks: Vec<String>,
    /// The file as it was written, so that the next step notices an edit.
    pub content: Option<Cid>,
}

impl CollectRecord {
    pub fn path_in(results: &Path) -> PathBuf {
        results.join(OWN_DIR).join("collected")
    }

    pub fn read_all(results: &Path) -> Result<Vec<Self>, Failure> {
        let path = Self::path_in(results);
        if !path.is_file() {
            return Ok(Vec::new());
        }
        let bytes = read::read_bounded(&path, MAX_RECORD_BYTES)
            .map_err(|error| Failure::file(&path, &error))?;
        let mut all: Vec<Self> = serde_json::from_slice(&bytes).map_err(|_| {
            Failure::usage(format!("{} is damaged", text::path(&path)))
                .next("remove it, and repeat the command with --collect")
        })?;
        Ok(all.split_off(all.len().saturating_sub(MAX_TABLES)))
    }

    /// Replaces the earlier record of the same file.
    pub fn save(self, results: &Path) -> Result<(), Failure> {
        let mut all = Self::read_all(results)?;
        let is_same = |other: &Self| {
            other.file == self.file && (self.file.is_some() || other.output == self.output)
        };
        match all.iter().position(is_same) {
            Some(at) if all[at] == self => return Ok(()),
            Some(at) => all[at] = self,
            None => all.push(self),
        }
        let path = Self::path_in(results);
        let draft = path.with_extension("draft");
        let bytes = serde_json::to_vec(&all).map_err(Failure::internal)?;
        fs::write(&draft, bytes)
            .and_then(|()| File::open(&draft)?.sync_all())
            .and_then(|()| fs::rename(&draft, &path))
            .map_err(|error| Failure::file(&path, &error))
    }
}

/// Replaces `{}` and `{x}` in a path, as in arguments.
pub fn expand_placeholders(path: &str, spec: &TaskSpec) -> String {
    let table = TaskTable::of(vec![path.into()], Vec::new());
    table.args_of(spec).swap_remove(0)
}

/// Reads several files as one.
struct FileSequence {
    open: Option<File>,
    next: std::vec::IntoIter<PathBuf>,
}

impl Read for FileSequence {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(file) = &mut self.open
                && let count @ 1.. = file.read(buffer)?
            {
                return Ok(count);
            }
            let Some(path) = self.next.next() else { return Ok(0) };
            self.open = Some(File::open(path)?);
        }
    }
}

/// Appends outputs to each other.
#[derive(Debug)]
pub struct Joiner {
    /// The header: the first line of the first output.
    first: Option<Vec<u8>>,
    /// Whether all outputs begin with the same header, which is written once.
    header: bool,
    /// The number of outputs whose first line is not the header.
    pub differing_headers: usize,
    /// The number of outputs that have nothing but the header, which may really be a row.
    pub bare_headers: usize,
}

impl Joiner {
    pub fn new(header: bool) -> Self {
        Self { first: None, header, differing_headers: 0, bare_headers: 0 }
    }

    pub fn header(&self) -> Option<&[u8]> {
        self.first.as_deref()
    }

    /// Appends an output. Text always ends with a line feed afterwards, so that rows stay separate.
    /// Other content is copied byte by byte. Returns whether the first line equals the header.
    pub fn add(&mut self, pieces: Vec<PathBuf>, out: &mut impl Write) -> io::Result<bool> {
        let source = FileSequence { open: None, next: pieces.into_iter() };
        let mut source = BufReader::with_capacity(STEP_BYTES, source);
        let mut same = true;
        if self.header {
            let mut line = Vec::new();
            (&mut source).take(HEADER_BYTES).read_until(b'\n', &mut line)?;
            if line.is_empty() {
                return Ok(true);
            }
            let text = line.trim_ascii_end();
            match &self.first {
                Some(first) if first == text => {}
                Some(_) => {
                    same = false;
                    write_line(out, &line)?;
                }
                None => {
                    self.first = Some(text.to_vec());
                    write_line(out, &line)?;
                }
            }
        }
        let mut last = None;
        let mut text = true;
        loop {
            let bytes = source.fill_buf()?;
            let Some(end) = bytes.last() else { break };
            last = Some(*end);
            text = text && bytes.iter().all(is_text_byte);
            out.write_all(bytes)?;
            let read = bytes.len();
            source.consume(read);
        }
        if (text || self.header) && last.is_some_and(|end| end != b'\n') {
            out.write_all(b"\n")?;
        }
        self.differing_headers += usize::from(!same);
        self.bare_headers += usize::from(self.header && same && last.is_none());
        Ok(same)
    }
}

/// Whether a byte can be text in any code page, by the same rule as file(1).
fn is_text_byte(byte: &u8) -> bool {
    matches!(byte, 7..=13 | 27 | 32..=126 | 128..)
}

/// Writes a line, and adds a missing line feed.
fn write_line(out: &mut impl Write, line: &[u8]) -> io::Result<()> {
    out.write_all(line)?;
    // A line of the largest size was cut, so its rest follows.
    let whole = line.ends_with(b"\n") || line.len() as u64 == HEADER_BYTES;
    if whole { Ok(()) } else { out.write_all(b"\n") }
}
