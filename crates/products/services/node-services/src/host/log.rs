//! The last bytes that an instance has printed.

use bytes::Bytes;
use concurrency::lock;
use std::{collections::VecDeque, sync::Mutex};

const KEPT_BYTES: usize = 256 << 10;
const LINE_BYTES: usize = 300;

/// The kept bytes, and the number of all that were ever printed.
#[derive(Default)]
pub(super) struct Log(Mutex<(VecDeque<u8>, u64)>);

impl Log {
    pub(super) fn append(&self, bytes: &[u8]) {
        let (kept, count) = &mut *lock(&self.0);
        let new = &bytes[bytes.len().saturating_sub(KEPT_BYTES)..];
        kept.drain(..(kept.len() + new.len()).saturating_sub(KEPT_BYTES));
        kept.extend(new);
        *count += bytes.len() as u64;
    }

    /// The kept bytes from this number on, and the number of the next one. A number that lies ahead is from
    /// an earlier host, and gets all.
    pub(super) fn read(&self, from: u64) -> (Bytes, u64) {
        let (kept, count) = &*lock(&self.0);
        let wanted = count.checked_sub(from).unwrap_or(*count).min(kept.len() as u64) as usize;
        (kept.range(kept.len() - wanted..).copied().collect(), *count)
    }

    pub(super) fn position(&self) -> u64 {
        lock(&self.0).1
    }

    /// The end of the last line with text, among the bytes from this number on.
    pub(super) fn last_line(&self, from: u64) -> Option<String> {
        let (bytes, _) = self.read(from);
        let line = bytes
            .trim_ascii_end()
            .rsplit(|byte| *byte == b'\n')
            .next()
            .filter(|it| !it.is_empty())?;
        Some(String::from_utf8_lossy(&line[line.len().saturating_sub(LINE_BYTES)..]).trim().into())
    }
}
