//! Splits the unsigned chunks of an `aws-chunked` body as they arrive.
//!
//! `s3s` holds each chunk whole, and the AWS SDKs for Go and Rust can send an object as one chunk.

use crate::attributes::header;
use bytes::Bytes;
use hyper::HeaderMap;
use std::mem;

const LINE_END: &[u8] = b"\r\n";
/// Enough for a size of 64 bits and the end of its line.
const MAX_LINE_BYTES: usize = 18;

/// Changes only the framing. `s3s` still checks it, and reads the trailers.
#[derive(Default)]
pub(crate) struct ChunkSplitter {
    line: Vec<u8>,
    /// The content that the client's current chunk still lacks.
    left_bytes: usize,
    /// Everything from the last chunk on, or from a line that is not a size, passes unchanged.
    has_ended: bool,
}

impl ChunkSplitter {
    /// `None` unless the body has unsigned chunks.
    pub(crate) fn of_request(headers: &HeaderMap) -> Option<Self> {
        let payload = header(headers, "x-amz-content-sha256");
        (payload == Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER")).then(Self::default)
    }

    /// Takes the next piece of the body, and returns its content in complete chunks.
    pub(crate) fn split(&mut self, mut piece: &[u8]) -> Bytes {
        let mut out = Vec::with_capacity(piece.len() + 2 * MAX_LINE_BYTES);
        while !self.has_ended && !piece.is_empty() {
            let (taken, rest) = piece.split_at(self.left_bytes.clamp(1, piece.len()));
            if self.left_bytes > 0 {
                self.push_content(taken, &mut out);
            } else {
                self.push_framing(taken[0], &mut out);
            }
            piece = rest;
        }
        out.extend_from_slice(piece);
        out.into()
    }

    fn push_content(&mut self, content: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(format!("{:x}\r\n", content.len()).as_bytes());
        out.extend_from_slice(content);
        self.left_bytes -= content.len();
        // The client's own line end follows the last content of its chunk.
        if self.left_bytes > 0 {
            out.extend_from_slice(LINE_END);
        }
    }

    fn push_framing(&mut self, byte: u8, out: &mut Vec<u8>) {
        self.line.push(byte);
        if byte != b'\n' && self.line.len() < MAX_LINE_BYTES {
            return;
        }
        let line = mem::take(&mut self.line);
        let digits = line.strip_suffix(LINE_END).and_then(|it| str::from_utf8(it).ok());
        self.left_bytes = digits.and_then(|it| usize::from_str_radix(it, 16).ok()).unwrap_or(0);
        if self.left_bytes == 0 {
            self.has_ended = line != LINE_END;
            out.extend(line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(body: &str, piece_bytes: usize) -> String {
        let mut splitter = ChunkSplitter::default();
        let pieces = body.as_bytes().chunks(piece_bytes).flat_map(|piece| splitter.split(piece));
        String::from_utf8(pieces.collect()).unwrap()
    }

    #[test]
    fn no_chunk_is_longer_than_the_piece_in_which_it_arrives() {
        let body = "A\r\n012\r\n56789\r\n1\r\nx\r\n0\r\nsum:1\r\n\r\n";
        assert_eq!(split(body, 99), body.replace('A', "a"));
        assert_eq!(
            split(body, 5),
            "2\r\n01\r\n5\r\n2\r\n56\r\n3\r\n789\r\n1\r\nx\r\n0\r\nsum:1\r\n\r\n"
        );
        assert_eq!(split("2\r\nab\r\n0\r\n\r\n", 1), "1\r\na\r\n1\r\nb\r\n0\r\n\r\n");
    }

    #[test]
    fn other_framing_passes_unchanged() {
        for body in ["2;chunk-signature=0123\r\nab\r\n0\r\n\r\n", "x\r\n2\r\nab\r\n", "2\nab\n"] {
            assert_eq!(split(body, 1), body);
        }
    }
}
