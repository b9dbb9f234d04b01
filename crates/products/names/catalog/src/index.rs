//! The index of the entries that win: for each term, the entries that have it, sorted by key.

use crate::{CheckedRecord, EntryKey, term::Term};
use std::{
    borrow::Borrow,
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    ops::RangeBounds,
    sync::Arc,
};

pub(crate) type Postings = BTreeSet<ByKey>;

#[derive(Debug, Default)]
pub(crate) struct Index(BTreeMap<Arc<Term>, Postings>);

impl Index {
    /// Lets a record use the copies of its terms that are here already.
    pub(crate) fn share_terms(&self, record: &mut CheckedRecord) {
        for term in &mut record.terms {
            if let Some((shared, _)) = self.0.get_key_value(term) {
                *term = shared.clone();
            }
        }
    }

    pub(crate) fn add(&mut self, record: &Arc<CheckedRecord>) {
        for term in &record.terms {
            self.0.entry(term.clone()).or_default().insert(ByKey(record.clone()));
        }
    }

    pub(crate) fn remove(&mut self, record: &CheckedRecord) {
        for term in &record.terms {
            let postings = self.0.get_mut(term).expect("every term of a winner is indexed");
            postings.remove(&*record.key);
            if postings.is_empty() {
                self.0.remove(term);
            }
        }
    }

    pub(crate) fn range(&self, terms: impl RangeBounds<Term>) -> impl Iterator<Item = &Postings> {
        self.0.range::<Term, _>(terms).map(|(_, postings)| postings)
    }
}

/// A record that sorts by its key.
#[derive(Debug)]
pub(crate) struct ByKey(pub(crate) Arc<CheckedRecord>);

impl Borrow<EntryKey> for ByKey {
    fn borrow(&self) -> &EntryKey {
        &self.0.key
    }
}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key.cmp(&other.0.key)
    }
}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.key == other.0.key
    }
}

impl Eq for ByKey {}
