//! The sink that stores waiting batches as an object, which is named by its first line.
//!
//! A retry may group lines differently, while a reader has seen the earlier object. So a sink
//! that was just opened keeps the objects that already have its lines.

use super::{Delivery, Sink, joined, remove_lines};
use crate::{Error, Part, count_lines, s3::Bucket};
use bytes::Bytes;
use protocol::port::Answer;

/// Digits of the number of a line, so that the order of names is the order of lines.
const DIGITS: usize = 20;
const READ_BYTES: usize = 4 << 20;

pub(super) struct S3Sink {
    bucket: Bucket,
    /// It keeps flows apart that share a prefix.
    ending: String,
    last_line: u64,
    next: Next,
}

/// What the sink knows about the lines after its last one.
enum Next {
    /// An earlier attempt may have stored them.
    Unknown,
    /// An object has this text in their place.
    Stored(Bytes),
    /// They have no object, but an earlier request may still arrive. The next object gets only one
    /// batch, so that such a request cannot replace it by fewer lines.
    Missing,
    /// No earlier attempt has come this far.
    Untouched,
    /// The access key has no read permission. Each object gets one batch, so that a retry writes
    /// the same object.
    Unreadable,
}

impl S3Sink {
    pub(super) fn new(mut bucket: Bucket, part: &Part) -> Self {
        if !bucket.prefix.is_empty() && !bucket.prefix.ends_with('/') {
            bucket.prefix.push('/');
        }
        let ending = format!("-{}-{}.txt", part.flow_id, part.name);
        Self { bucket, ending, last_line: 0, next: Next::Unknown }
    }

    fn key_of(&self, first_line: u64) -> String {
        format!("{}{first_line:0DIGITS$}{}", self.bucket.prefix, self.ending)
    }

    fn first_line_of(&self, key: &str) -> Option<u64> {
        let digits = key.strip_prefix(&self.bucket.prefix)?.strip_suffix(&self.ending)?;
        digits.parse().ok().filter(|_| digits.len() == DIGITS)
    }

    /// Deletes the objects that begin after `kept_lines`. Returns the first line of the last other
    /// object, if that begins after `start`.
    async fn delete_after(&self, start: u64, kept_lines: u64) -> Result<Option<u64>, Error> {
        let (mut after, mut last_kept) = (self.key_of(start), None);
        loop {
            let mut page = self.bucket.list(&after).await?;
            for key in &page.keys {
                match self.first_line_of(key) {
                    Some(first) if first > kept_lines => self.bucket.delete(key).await?,
                    first => last_kept = first.or(last_kept),
                }
            }
            match page.keys.pop() {
                Some(last) if !page.is_last => after = last,
                _ => return Ok(last_kept),
            }
        }
    }

    /// Takes one step towards storing the batches that follow the last line. Returns the lines done.
    async fn store_some(&mut self, batches: &[Delivery]) -> Result<u64, Error> {
        let key = self.key_of(self.last_line + 1);
        let (text, next) = match &self.next {
            Next::Unknown => {
                self.next = match self.read(&key).await {
                    Ok(text) if text.ends_with(b"\n") => Next::Stored(text.into()),
                    Ok(_) => Next::Missing,
                    // The write that follows reports any cause other than the right to read.
                    Err(Error::Failed(_)) => Next::Unreadable,
                    Err(error) => return Err(error),
                };
                return Ok(0);
            }
            Next::Stored(stored) => {
                let text = &batches[0].text;
                let common = text.len().min(stored.len());
                if text[..common] == stored[..common] {
                    let rest = stored.slice(common..);
                    self.next = if rest.is_empty() { Next::Unknown } else { Next::Stored(rest) };
                    return Ok(count_lines(&text[..common]));
                }
                (text.clone(), Next::Unknown)
            }
            Next::Missing => (batches[0].text.clone(), Next::Untouched),
            Next::Untouched => (joined(batches), Next::Untouched),
            Next::Unreadable => (batches[0].text.clone(), Next::Unreadable),
        };
        self.bucket.put(&key, text.clone()).await?;
        self.next = next;
        Ok(count_lines(&text))
    }

    /// Empty if there is no such object.
    async fn read(&self, key: &str) -> Result<Vec<u8>, Error> {
        let mut text = Vec::new();
        while let Some(piece) = self.bucket.read(key, text.len() as u64, READ_BYTES).await? {
            text.extend_from_slice(&piece.bytes);
            if piece.is_last {
                break;
            }
        }
        Ok(text)
    }

    /// Keeps the first `lines` of an object.
    async fn shorten(&self, key: &str, lines: u64) -> Result<(), Error> {
        let mut text = self.read(key).await?;
        match memchr::memchr_iter(b'\n', &text).nth(lines as usize - 1) {
            Some(end) if end + 1 < text.len() => {
                text.truncate(end + 1);
                self.bucket.put(key, text.into()).await
            }
            _ => Ok(()),
        }
    }
}

impl Sink for S3Sink {
    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        _correction: u64,
    ) -> Answer<'a, Result<(), Error>> {
        Box::pin(async move {
            let Some(first) = batches.first() else { return Ok(()) };
            if first.after != self.last_line {
                (self.last_line, self.next) = (first.after, Next::Unknown);
            }
            let mut rest = batches.to_vec();
            // One object after the other, so that a reader who follows the names misses none.
            while !rest.is_empty() {
                let lines = self.store_some(&rest).await?;
                self.last_line += lines;
                remove_lines(&mut rest, lines);
            }
            Ok(())
        })
    }

    fn last_acknowledged(&self) -> u64 {
        self.last_line
    }

    fn take_back(&mut self, kept_lines: u64, _correction: u64) -> Answer<'_, Result<(), Error>> {
        self.next = Next::Unknown;
        Box::pin(async move {
            // A listing goes only forward, so the search for the object with the last kept line
            // begins further back each time.
            let mut distance = 256u64;
            loop {
                let start = kept_lines.saturating_sub(distance);
                match self.delete_after(start, kept_lines).await? {
                    Some(first) => {
                        return self.shorten(&self.key_of(first), kept_lines - first + 1).await;
                    }
                    None if start == 0 => return Ok(()),
                    None => distance = distance.saturating_mul(16),
                }
            }
        })
    }
}
