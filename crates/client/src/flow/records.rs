//! Finds the places at which a sender may cut its bytes: after whole lines, or rows of a table.

use protocol::flow::{Format, LINE_BYTES};

/// The possible cell delimiters. In a tie the last one counts, as in a source.
const DELIMITERS: [u8; 3] = [b'\t', b';', b','];

/// Bytes that wait to be sent.
pub(super) struct Records {
    format: Format,
    bytes: Vec<u8>,
    /// The length of the whole records at the start of `bytes`.
    whole: usize,
    state: CsvState,
    /// How often each of [`DELIMITERS`] has occurred while `delimiter` was unknown.
    counts: [usize; 3],
    /// The most frequent one of the first row that has any.
    delimiter: Option<u8>,
}

/// Where the next byte is in its record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CsvState {
    CellStart,
    Unquoted,
    Quoted,
    /// After a quote that ends a cell, unless a second one follows.
    QuoteInQuoted,
    /// In a comment above the header, whose quotes and delimiters mean nothing.
    Comment,
    /// In the rest of a line that is too long.
    Skipping,
}

impl Records {
    pub(super) fn new(format: Format) -> Self {
        let state = CsvState::CellStart;
        Self { format, bytes: Vec::new(), whole: 0, state, counts: [0; 3], delimiter: None }
    }

    /// Adds bytes. The start of a record that is longer than a line may be counts as whole, so that
    /// the node refuses it with a reason, and the rest of its line is left out. Take it before the
    /// next push, because it has no newline.
    pub(super) fn push(&mut self, mut piece: &[u8]) {
        if self.state == CsvState::Skipping {
            let Some(end) = piece.iter().position(|byte| *byte == b'\n') else { return };
            (piece, self.state) = (&piece[end + 1..], CsvState::CellStart);
        }
        let last_end = match self.format {
            Format::Lines => piece.iter().rposition(|byte| *byte == b'\n'),
            Format::Csv => self.last_row_end(piece),
        };
        if let Some(end) = last_end {
            self.whole = self.bytes.len() + end + 1;
        }
        self.bytes.extend_from_slice(piece);
        if self.bytes.len() - self.whole > LINE_BYTES {
            self.cut_long_record();
        }
    }

    /// After a stray quote, or with carriage returns as line breaks, the record is really many
    /// rows. The node reads those, so the cut must not fall into one.
    fn cut_long_record(&mut self) {
        let is_break = |byte: &u8| self.format == Format::Csv && matches!(byte, b'\n' | b'\r');
        let Some(last) = self.bytes[self.whole..].iter().rposition(is_break) else {
            (self.whole, self.state) = (self.bytes.len(), CsvState::Skipping);
            return;
        };
        let rest = self.bytes.split_off(self.whole + last + 1);
        (self.whole, self.state) = (self.bytes.len(), CsvState::CellStart);
        self.push(&rest);
    }

    pub(super) fn whole_bytes(&self) -> usize {
        self.whole
    }

    /// Takes the whole records, or at the end of the input everything.
    pub(super) fn take(&mut self, is_end: bool) -> Vec<u8> {
        let rest = self.bytes.split_off(if is_end { self.bytes.len() } else { self.whole });
        self.whole = 0;
        std::mem::replace(&mut self.bytes, rest)
    }

    /// The last newline outside of quotes. As in RFC 4180, a quote counts only at the start of a
    /// cell.
    fn last_row_end(&mut self, piece: &[u8]) -> Option<usize> {
        let mut last_end = None;
        for (at, byte) in piece.iter().enumerate() {
            self.state = match (self.state, byte) {
                (CsvState::Quoted, b'"') => CsvState::QuoteInQuoted,
                (CsvState::Quoted, _) | (CsvState::CellStart | CsvState::QuoteInQuoted, b'"') => {
                    CsvState::Quoted
                }
                (_, b'\n') => {
                    last_end = Some(at);
                    self.delimiter = self.delimiter.or_else(|| self.most_frequent());
                    CsvState::CellStart
                }
                (CsvState::Comment, b'\r') => CsvState::CellStart,
                (CsvState::Comment, _) => CsvState::Comment,
                (CsvState::CellStart, b'#') if self.counts == [0; 3] => CsvState::Comment,
                // A byte-order mark can come before the first cell.
                (CsvState::CellStart, 0xef | 0xbb | 0xbf) => CsvState::CellStart,
                _ if self.count_delimiter(*byte) => CsvState::CellStart,
                _ => CsvState::Unquoted,
            };
        }
        last_end
    }

    /// Returns whether a byte ends a cell, and counts it while the delimiter is unknown.
    fn count_delimiter(&mut self, byte: u8) -> bool {
        if let Some(delimiter) = self.delimiter {
            return byte == delimiter;
        }
        let kind = DELIMITERS.iter().position(|delimiter| *delimiter == byte);
        kind.inspect(|kind| self.counts[*kind] += 1).is_some()
    }

    fn most_frequent(&self) -> Option<u8> {
        let counted = DELIMITERS.into_iter().zip(self.counts).filter(|(_, count)| *count > 0);
        counted.max_by_key(|(_, count)| *count).map(|(delimiter, _)| delimiter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a sender takes that gets the text byte by byte.
    fn cuts(format: Format, text: &str) -> Vec<String> {
        let mut records = Records::new(format);
        let mut taken = Vec::new();
        for byte in text.bytes() {
            records.push(&[byte]);
            taken.push(records.take(false));
        }
        taken.push(records.take(true));
        taken.into_iter().filter(|cut| !cut.is_empty()).map(|c| c.try_into().unwrap()).collect()
    }

    #[test]
    fn lines_are_cut_after_newlines_and_rows_only_outside_of_quotes() {
        assert_eq!(cuts(Format::Lines, "a\"\r\né\nlast"), ["a\"\r\n", "é\n", "last"]);
        let rows = [
            "\u{feff}\"a\nb\",c\r\n",
            "1,\"say \"\"x\"\"\n,\n\"\n",
            "5\" disk;\"x,\"\n\"\n",
            "\"\",2",
        ];
        assert_eq!(cuts(Format::Csv, &rows.concat()), rows);
        let rows = ["# x,\"y\n", "a;b\n", "1,\"5;\"\n\"\n", "2;3\n"];
        assert_eq!(cuts(Format::Csv, &rows.concat()), rows);
    }

    #[test]
    fn a_long_table_that_seems_to_be_one_row_is_cut_between_its_rows() {
        for (start, row) in [("a,b\n\"stray,1\n", "123,456\n"), ("a,b\r", "123,456\r")] {
            let first = format!("{start}{}", row.repeat(LINE_BYTES / row.len()));
            let mut records = Records::new(Format::Csv);
            records.push(format!("{first}123,4").as_bytes());
            assert!(records.take(false) == first.as_bytes());
            records.push(b"56\n");
            assert_eq!(records.take(false), b"123,456\n");
        }
    }

    #[test]
    fn an_endless_line_is_sent_once_and_takes_no_more_memory() {
        let mut records = Records::new(Format::Lines);
        let piece = vec![b'x'; LINE_BYTES / 2];
        let mut sent = Vec::new();
        for _ in 0..8 {
            records.push(&piece);
            sent.push(records.take(false).len());
        }
        assert_eq!(sent, [0, 0, 3 * piece.len(), 0, 0, 0, 0, 0]);
        records.push(b"xx\nnext\nrest");
        assert_eq!(records.take(false), b"next\n");
    }
}
