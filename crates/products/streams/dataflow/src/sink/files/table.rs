//! Builds the rows for a CSV file. The file's own header says which columns it has.

use crate::{Error, csv::header_names};
use api::{CsvError, CsvRows, CsvTable};
use protocol::flow::LINE_BYTES;
use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read, Seek},
    path::Path,
};

pub(super) fn rows(mut file: &File, columns: &[String], lines: &[u8]) -> io::Result<CsvRows> {
    file.rewind()?;
    let mut reader = BufReader::new(file.take(LINE_BYTES as u64));
    let (mut header, mut is_quoted) = (Vec::new(), false);
    loop {
        let start = header.len();
        reader.read_until(b'\n', &mut header)?;
        is_quoted ^= memchr::memchr_iter(b'"', &header[start..]).count() % 2 == 1;
        if !is_quoted || header.len() == start {
            break;
        }
    }
    Ok(CsvTable::new(columns, header_names(&header)).rows(&String::from_utf8_lossy(lines)))
}

pub(super) fn refusal(error: &CsvError, line: u64, path: &Path) -> Error {
    let advice = match error {
        CsvError::NoObject => "Remove 'format' from the sink, which then writes lines as they are",
        CsvError::NoColumn(_) => {
            "Move the file away, so that the sink begins one with a new header, or list the fields \
             that you want in the sink's 'columns'"
        }
    };
    Error::Failed(format!(
        "Line {line} cannot be a row of {path:?}: {error}. {advice}. Then run the flow file again."
    ))
}
