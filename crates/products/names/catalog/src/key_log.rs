//! The records in which nodes keep keys and sets: their size, and which of them have changed.

use crate::{
    Catalog, CheckedRecord, EntryKey,
    index::ByKey,
    term::{Field, Term},
};
use identity::PublicKey;
use protocol::catalog::{EntryType, Name};
use std::{collections::VecDeque, sync::Arc};

/// The names of these records begin with this text, and their type is [`EntryType::Free`].
pub const KV_NAMES: &str = ".kv/";
/// The latest changes that are kept for the watchers of one owner's keys.
const KEPT_CHANGES: usize = 10_000;

/// The changes to one owner's records below [`KV_NAMES`], in the order in which this replica got
/// them.
#[derive(Debug, Default)]
pub struct KeyLog {
    count: u64,
    recent: VecDeque<Arc<EntryKey>>,
    memory_bytes: u64,
}

impl KeyLog {
    /// The number of changes since this replica was opened.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The memory that the records take, without deletions.
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes
    }

    /// The changes after the first `count`. `None` if some of them are no longer kept.
    pub fn since(&self, count: u64) -> Option<impl Iterator<Item = &Arc<EntryKey>>> {
        let newer = usize::try_from(self.count.checked_sub(count)?).ok()?;
        Some(self.recent.range(self.recent.len().checked_sub(newer)?..))
    }

    /// Notes that the records of a key took `before` bytes, and now take `after`.
    pub(crate) fn note(&mut self, key: Arc<EntryKey>, before: u64, after: u64) {
        self.count += 1;
        self.memory_bytes = self.memory_bytes + after - before;
        if self.recent.len() == KEPT_CHANGES {
            self.recent.pop_front();
        }
        self.recent.push_back(key);
    }
}

pub(crate) fn memory_of_entries(records: &[Arc<CheckedRecord>]) -> u64 {
    records.iter().filter(|it| !it.is_deletion()).map(|it| it.memory_bytes()).sum()
}

impl Catalog {
    /// `None` until this replica gets a record of the owner below [`KV_NAMES`].
    pub fn key_log(&self, owner: &PublicKey) -> Option<&KeyLog> {
        self.key_logs.get(owner)
    }

    /// An owner's entries of the type `free` from the name `start` on, sorted by key. Deletions do
    /// not slow this down.
    pub fn free_entries(&self, owner: PublicKey, start: &str) -> FreeEntries<'_> {
        let first = EntryKey { owner, name: Name::lower_bound(start), version: None };
        let free = Term::text(Field::Type, EntryType::Free.as_str());
        let postings = self.index.range(free.clone()..=free).next();
        let all = postings.map(|postings| postings.range::<EntryKey, _>(first..));
        let all = all.into_iter().flatten().map(|ByKey(record)| record);
        Box::new(all.take_while(move |record| record.key.owner == owner))
    }
}

/// See [`Catalog::free_entries`].
pub type FreeEntries<'a> = Box<dyn Iterator<Item = &'a Arc<CheckedRecord>> + 'a>;

#[cfg(test)]
mod tests {
    use super::*;
    use identity::SecretKey;

    #[test]
    fn the_log_gives_all_changes_since_a_count_or_none() {
        let owner = SecretKey::from_seed([1; 32]).public();
        let key = Arc::new(EntryKey { owner, name: ".kv/a".parse().unwrap(), version: None });
        let mut log = KeyLog::default();
        for size in 0..=KEPT_CHANGES as u64 {
            log.note(key.clone(), size, size + 1);
        }
        let all = log.count();
        let since = |count| log.since(count).map(Iterator::count);
        let expected = [None, Some(KEPT_CHANGES), Some(1), Some(0), None];
        assert_eq!([0, 1, all - 1, all, all + 1].map(since), expected);
        assert_eq!(log.memory_bytes(), all);
    }
}
