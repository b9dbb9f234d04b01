//! Reads a table: single keys, pages of keys, and the changes since a cursor.

use super::{Entries, Entry, TableState};

/// Maximum number of keys in a page. A page of changes also takes the rest of its last write.
pub const PAGE_KEYS: usize = 1_000;
/// A page takes no further write once it has this size.
const PAGE_BYTES: u64 = 1 << 20;
/// Entries that one search for changes looks at, since the table cannot change meanwhile.
const SCANNED_ENTRIES: usize = 20_000;

/// One key, or all keys that begin with a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub start: String,
    pub is_exact: bool,
}

impl Selection {
    pub fn contains(&self, key: &str) -> bool {
        if self.is_exact { key == self.start } else { key.starts_with(&self.start) }
    }
}

/// The position of a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The watcher has every value up to this version.
    pub after: u64,
    /// The watcher needs no removal up to this version. It exceeds `after` only while a new watcher
    /// reads the keys that it found.
    pub base: u64,
}

impl Cursor {
    /// The cursor of a watcher that knows the state at this version.
    pub fn at(version: u64) -> Self {
        Self { after: version, base: version }
    }
}

/// The newest entries of keys that have changed, in the order of their versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Updates<'a> {
    pub entries: Vec<&'a Entry>,
    pub cursor: Cursor,
    /// Whether the table may have further changes already.
    pub has_more: bool,
}

#[derive(Clone, Copy)]
pub struct View<'a> {
    pub state: &'a TableState,
    pub(super) entries: &'a dyn Entries,
}

impl<'a> View<'a> {
    /// The last write of a key, which may be a removal.
    pub fn get(self, key: &str) -> Option<&'a Entry> {
        self.entries.get(key)
    }

    /// Up to `limit` keys that begin with `start`, sort after `after` and have a value, and whether
    /// more follow.
    pub fn list(self, start: &str, after: &str, limit: usize) -> (Vec<&'a Entry>, bool) {
        let (mut page, mut size_bytes) = (Vec::new(), 0);
        let all = self.entries.by_key(start.max(after));
        let selected = all.take_while(|entry| entry.key.as_str().starts_with(start));
        for entry in selected.filter(|entry| entry.value.is_some() && entry.key.as_str() != after) {
            if page.len() >= limit || size_bytes >= PAGE_BYTES {
                return (page, true);
            }
            size_bytes += entry.size_bytes();
            page.push(entry);
        }
        (page, false)
    }

    /// The changes that a watcher lacks. Without a cursor that is every key with a value. `None` if
    /// the table has dropped a removal that the watcher may need.
    pub fn updates(self, keys: &Selection, cursor: Option<Cursor>) -> Option<Updates<'a>> {
        let TableState { version, horizon, .. } = *self.state;
        let cursor = cursor.unwrap_or(Cursor { after: 0, base: version });
        let Cursor { after, base } = cursor;
        // The cursor may come from a replica that is ahead of this one.
        if after.max(base) > version {
            return Some(Updates { entries: Vec::new(), cursor, has_more: false });
        }
        let only = self.get(&keys.start).filter(|_| keys.is_exact);
        if after.max(base) < horizon && only.is_none() {
            return None;
        }
        let is_new = |entry: &&Entry| {
            entry.version > after && (entry.value.is_some() || entry.version > base)
        };
        let entries = Vec::from_iter(only.filter(is_new));
        let mut updates = Updates { entries, cursor: Cursor::at(version), has_more: false };
        if keys.is_exact || after == version {
            return Some(updates);
        }
        let (mut last, mut size_bytes) = (after, 0);
        for (scanned, entry) in self.entries.by_version(after).enumerate() {
            let is_full = updates.entries.len() >= PAGE_KEYS
                || size_bytes >= PAGE_BYTES
                || scanned >= SCANNED_ENTRIES;
            if is_full && entry.version != last {
                updates.cursor = Cursor { after: last, base: base.max(last) };
                updates.has_more = true;
                break;
            }
            last = entry.version;
            if is_new(&entry) && keys.contains(entry.key.as_str()) {
                size_bytes += entry.size_bytes();
                updates.entries.push(entry);
            }
        }
        Some(updates)
    }
}
