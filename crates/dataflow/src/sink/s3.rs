//! The sink that stores each batch as an object.
//!
//! An object is named by its first line. Writes group batches differently each time, but a batch stays
//! the same, so a repetition replaces an object by an equal one.

use super::{Delivery, Sink};
use crate::{Error, Part, s3::Bucket};
use protocol::port::Answer;

/// Digits of the number of a line, so that the order of names is the order of lines.
const DIGITS: usize = 20;
const READ_BYTES: usize = 4 << 20;

pub(super) struct S3Sink {
    bucket: Bucket,
    /// It keeps flows apart that share a prefix.
    ending: String,
}

impl S3Sink {
    pub(super) fn new(mut bucket: Bucket, part: &Part) -> Self {
        if !bucket.prefix.is_empty() && !bucket.prefix.ends_with('/') {
            bucket.prefix.push('/');
        }
        Self { bucket, ending: format!("-{}-{}.txt", part.flow_id, part.name) }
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

    /// Keeps the first `lines` of an object.
    async fn shorten(&self, key: &str, lines: u64) -> Result<(), Error> {
        let mut text = Vec::new();
        while let Some(piece) = self.bucket.read(key, text.len() as u64, READ_BYTES).await? {
            text.extend(piece.bytes);
            if piece.is_last {
                break;
            }
        }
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
            // One after the other, so that a reader who follows the names misses none.
            for batch in batches {
                self.bucket.put(&self.key_of(batch.after + 1), batch.text.clone()).await?;
            }
            Ok(())
        })
    }

    fn take_back(&mut self, kept_lines: u64, _correction: u64) -> Answer<'_, Result<(), Error>> {
        Box::pin(async move {
            // A list goes only forward, so the search for the object with the last kept line begins
            // further back each time.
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
