//! Appends to the files of a sink and truncates them. Every call blocks.
//!
//! The record announces each change before a file sees it, with the exact bytes. So after a crash
//! the writer can tell its own half-written tail from what somebody else has appended.

use super::{
    path_at,
    record::{Record, RecordStore, Segment},
    table,
};
use crate::{
    Delivery, Error, count_lines,
    local::{cannot, fingerprint, lock, lock_directory, read_at},
    sink::{check_correction, not_held},
};
use disk::if_present;
use std::{
    collections::HashMap,
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind, Write},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// Segments that the record keeps, and from which lines can be taken back.
const SEGMENTS: usize = 100;
/// Bytes of one read in the search for the start of a line.
const SEARCH_BYTES: u64 = 256 << 10;

pub(super) struct Writer {
    template: String,
    csv_columns: Option<Vec<String>>,
    directory: PathBuf,
    _lock: File,
    store: RecordStore,
    record: Record,
}

impl Writer {
    pub(super) fn open(
        template: String,
        csv_columns: Option<Vec<String>>,
        directory: PathBuf,
    ) -> Result<Self, Error> {
        let lock = lock_directory(&directory)?;
        let (store, record, text) =
            RecordStore::open(&directory).map_err(cannot("read", &directory))?;
        let mut writer = Self { template, csv_columns, directory, _lock: lock, store, record };
        writer.recover_append(&text)?;
        writer.finish_cuts()?;
        Ok(writer)
    }

    pub(super) fn lines(&self) -> u64 {
        self.record.lines
    }

    /// Returns the lines that the sink has then. One that comes from another path keeps its record.
    pub(super) fn start_after(&mut self, lines: u64) -> Result<u64, Error> {
        if lines == 0 || self.record.lines < lines {
            self.record = Record { lines, lines_elsewhere: lines, ..Record::default() };
            self.save(&[])?;
        }
        Ok(self.record.lines)
    }

    pub(super) fn write(&mut self, batches: &[Delivery], correction: u64) -> Result<(), Error> {
        check_correction(correction, self.record.correction)?;
        self.record.correction = correction;
        let mut files: Vec<(String, Vec<u8>)> = Vec::new();
        for batch in not_held(batches, self.record.lines)? {
            let path = path_at(&self.template, batch.time);
            match files.last_mut().filter(|(last, _)| *last == path) {
                Some((_, text)) => text.extend_from_slice(&batch.text),
                None => files.push((path, batch.text.to_vec())),
            }
        }
        files.into_iter().try_for_each(|(path, text)| self.append(Path::new(&path), &text))
    }

    pub(super) fn take_back(&mut self, kept_lines: u64, correction: u64) -> Result<(), Error> {
        check_correction(correction, self.record.correction)?;
        if correction == self.record.correction {
            return Ok(());
        }
        let mut record = Record { correction, ..self.record.clone() };
        // How long each file is after the cuts so far.
        let mut lengths = HashMap::new();
        while record.lines > kept_lines.max(record.lines_elsewhere) {
            let Some(segment) = record.segments.pop() else {
                return Err(Error::Failed(format!(
                    "The sink must take back lines from before its last {SEGMENTS} files, and does \
                     not know where they are. Start the flow over."
                )));
            };
            let lines = segment.lines.min(record.lines - kept_lines);
            record.lines -= lines;
            let (rest, cut) = split(segment, lines, &mut lengths)?;
            record.segments.extend(Some(rest).filter(|rest| rest.lines > 0));
            record.cutting.extend(cut);
        }
        record.lines = record.lines.min(kept_lines);
        record.lines_elsewhere = record.lines_elsewhere.min(kept_lines);
        self.record = record;
        self.save(&[])?;
        self.finish_cuts()
    }

    fn append(&mut self, path: &Path, text: &[u8]) -> Result<(), Error> {
        let failed = cannot("write to", path);
        let mut file = open_for_append(path).map_err(&failed)?;
        let start = end_last_line(&mut file).map_err(&failed)?;
        if start == 0 {
            sync_names(path).map_err(&failed)?;
        }
        let Some(columns) = &self.csv_columns else {
            return self.append_at(path, file, start, text, count_lines(text));
        };
        let rows = table::rows(&file, columns, text).map_err(cannot("read", path))?;
        if rows.lines > 0 {
            self.append_at(path, file, start, rows.text.as_bytes(), rows.lines)?;
        }
        rows.error.map_or(Ok(()), |error| Err(table::refusal(&error, self.record.lines + 1, path)))
    }

    fn append_at(
        &mut self,
        path: &Path,
        mut file: File,
        start: u64,
        text: &[u8],
        lines: u64,
    ) -> Result<(), Error> {
        let failed = cannot("write to", path);
        self.record.appending = Some(Segment {
            path: path.to_string_lossy().into_owned(),
            start,
            end: start + text.len() as u64,
            lines,
            is_csv: self.csv_columns.is_some(),
            fingerprint: fingerprint(&file, start).map_err(&failed)?,
        });
        self.save(text)?;
        file.write_all(text).and_then(|()| file.sync_data()).map_err(&failed)?;
        // The text is further back if another program has appended in the meantime.
        let end = io::Seek::stream_position(&mut file).map_err(&failed)?;
        if let Some(segment) = &mut self.record.appending {
            (segment.start, segment.end) = (end.saturating_sub(text.len() as u64), end);
        }
        self.finish_append(&file)
    }

    /// The announced segment is durable in its file.
    fn finish_append(&mut self, file: &File) -> Result<(), Error> {
        let Some(mut segment) = self.record.appending.take() else { return Ok(()) };
        self.record.lines += segment.lines;
        let segments = &mut self.record.segments;
        if let Some(last) = segments.pop_if(|last| {
            (&last.path, last.end, last.fingerprint, last.is_csv)
                == (&segment.path, segment.start, segment.fingerprint, segment.is_csv)
        }) {
            (segment.start, segment.lines) = (last.start, last.lines + segment.lines);
        }
        segment.fingerprint =
            fingerprint(file, segment.end).map_err(cannot("read", Path::new(&segment.path)))?;
        segments.push(segment);
        segments.drain(..segments.len().saturating_sub(SEGMENTS));
        self.save(&[])
    }

    /// Completes or undoes the append that a crash has interrupted.
    fn recover_append(&mut self, text: &[u8]) -> Result<(), Error> {
        let Some(segment) = self.record.appending.clone() else { return Ok(()) };
        let path = Path::new(&segment.path);
        let failed = cannot("repair", path);
        if let Some(file) = open_existing(path).map_err(&failed)?
            && fingerprint(&file, segment.start).map_err(&failed)? == segment.fingerprint
        {
            let tail = read_at(&file, segment.start, text.len()).map_err(&failed)?;
            // After a power failure, blocks that were not written read as zeros.
            let is_own = tail.iter().zip(text).all(|(found, meant)| found == meant || *found == 0);
            if is_own && tail.len() == text.len() {
                file.write_all_at(text, segment.start).map_err(&failed)?;
                file.sync_data().map_err(&failed)?;
                return self.finish_append(&file);
            } else if is_own {
                file.set_len(segment.start).and_then(|()| file.sync_data()).map_err(&failed)?;
            } else {
                return Err(Error::Failed(format!(
                    "The sink was interrupted while it wrote to {path:?} from byte {0} on, and another \
                     program has written there since. Save what you need of that part, then run \
                     `truncate -s {0}` with the file's name.",
                    segment.start
                )));
            }
        }
        self.record.appending = None;
        self.save(&[])
    }

    fn finish_cuts(&mut self) -> Result<(), Error> {
        if self.record.cutting.is_empty() {
            return Ok(());
        }
        for cut in &self.record.cutting {
            let path = Path::new(&cut.path);
            let failed = cannot("shorten", path);
            let Some(file) = open_existing(path).map_err(&failed)? else { continue };
            // Otherwise the cut was made before a crash.
            if fingerprint(&file, cut.end).map_err(&failed)? == cut.fingerprint {
                if file.metadata().map_err(&failed)?.len() > cut.end {
                    return Err(appended_by_another(cut));
                }
                file.set_len(cut.start).map_err(&failed)?;
            }
            file.sync_data().map_err(&failed)?;
        }
        self.record.cutting.clear();
        self.save(&[])
    }

    fn save(&mut self, text: &[u8]) -> Result<(), Error> {
        self.store.save(&self.record, text).map_err(cannot("write to", &self.directory))
    }
}

/// Splits the last `lines` off a segment. Returns the rest, and the cut if the file needs one.
fn split(
    segment: Segment,
    lines: u64,
    lengths: &mut HashMap<String, u64>,
) -> Result<(Segment, Option<Segment>), Error> {
    let path = Path::new(&segment.path);
    let failed = cannot("read", path);
    let changed = || {
        Error::Failed(format!(
            "The sink must take back the last {lines} lines that it wrote to {path:?}, but the file \
             was moved or changed. Put it back, or put an empty file there to go on without it."
        ))
    };
    let file = open_existing(path).map_err(&failed)?.ok_or_else(changed)?;
    let mut rest = Segment { lines: segment.lines - lines, ..segment.clone() };
    let length = file.metadata().map_err(&failed)?.len();
    if length == 0 {
        return Ok((rest, None));
    }
    let length = lengths.entry(segment.path.clone()).or_insert(length);
    if *length < segment.end
        || fingerprint(&file, segment.end).map_err(&failed)? != segment.fingerprint
    {
        return Err(changed());
    }
    if *length > segment.end {
        return Err(appended_by_another(&segment));
    }
    rest.end = start_of_last(&file, &segment, lines).map_err(&failed)?;
    rest.fingerprint = fingerprint(&file, rest.end).map_err(&failed)?;
    *length = rest.end;
    let cut = Segment { start: rest.end, lines, ..segment.clone() };
    Ok((rest, Some(cut)))
}

fn appended_by_another(segment: &Segment) -> Error {
    Error::Failed(format!(
        "The sink must take back lines of {:?}, but another program has written after them, from byte \
         {end} on. Save what you need of that part, then run `truncate -s {end}` with the file's \
         name.",
        segment.path,
        end = segment.end
    ))
}

/// The offset at which the last `lines` of a segment begin.
fn start_of_last(file: &File, segment: &Segment, mut lines: u64) -> io::Result<u64> {
    let (mut end, mut is_quoted) = (segment.end, false);
    while lines < segment.lines && end > segment.start {
        let start = end.saturating_sub(SEARCH_BYTES).max(segment.start);
        let bytes = read_at(file, start, (end - start) as usize)?;
        for at in memchr::memrchr2_iter(b'\n', b'"', &bytes) {
            is_quoted ^= segment.is_csv && bytes[at] == b'"';
            if is_quoted || bytes[at] == b'"' {
                continue;
            }
            if lines == 0 {
                return Ok(start + at as u64 + 1);
            }
            lines -= 1;
        }
        end = start;
    }
    Ok(segment.start)
}

fn open_existing(path: &Path) -> io::Result<Option<File>> {
    if_present(OpenOptions::new().read(true).write(true).open(path))?.map(lock).transpose()
}

/// The lock makes sinks that share a file take turns.
fn open_for_append(path: &Path) -> io::Result<File> {
    match if_present(fs::metadata(path))? {
        Some(metadata) if metadata.is_file() => {}
        Some(_) => return Err(io::Error::new(ErrorKind::InvalidInput, "it is not a regular file")),
        None => fs::create_dir_all(disk::parent_dir(path))?,
    }
    lock(OpenOptions::new().read(true).append(true).create(true).open(path)?)
}

/// Adds the newline that the last line of a file may lack. Returns the length of the file.
fn end_last_line(file: &mut File) -> io::Result<u64> {
    let length = file.metadata()?.len();
    if length == 0 || read_at(file, length - 1, 1)? == b"\n" {
        return Ok(length);
    }
    file.write_all(b"\n")?;
    file.sync_data()?;
    Ok(length + 1)
}

/// Makes the name of a new file durable, and those of the directories above it.
fn sync_names(path: &Path) -> io::Result<()> {
    for directory in path.ancestors().skip(1) {
        match File::open(directory).and_then(|directory| directory.sync_all()) {
            // The sink has not created a directory that it cannot open or sync.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::PermissionDenied
                        | ErrorKind::InvalidInput
                        | ErrorKind::ReadOnlyFilesystem
                ) => {}
            result => result?,
        }
    }
    Ok(())
}
