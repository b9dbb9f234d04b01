//! Answers a query in the order of the keys, from the part of the index that has the fewest
//! entries.

use crate::{
    Catalog, CheckedRecord, EntryKey, Query,
    index::{ByKey, Postings},
    query::TermRange,
};
use identity::PublicKey;
use protocol::catalog::Name;
use std::{ops::Bound, sync::Arc};

/// Entries that one page looks at. A query that few entries match gets a short page, and continues.
const SCANNED_ENTRIES: usize = 20_000;
/// A range of values guides the search if no more entries than this are in it. They must be sorted.
const SORTED_ENTRIES: usize = 2_048;

type Records<'a> = Box<dyn Iterator<Item = &'a Arc<CheckedRecord>> + 'a>;

#[derive(Debug)]
pub struct Page {
    pub entries: Vec<Arc<CheckedRecord>>,
    /// The key after which the search continues, unless it is complete.
    pub next: Option<Arc<EntryKey>>,
}

impl Catalog {
    /// Finds at most `limit` entries whose keys follow `after`.
    pub fn search(&self, query: &Query, after: Option<&EntryKey>, limit: usize) -> Page {
        let helpful = query.conditions.iter().filter(|condition| !condition.negated);
        let sources = helpful.filter_map(|condition| self.postings(&condition.ranges));
        let source = sources.min_by_key(|postings| size(postings));
        let mut page = Page { entries: Vec::new(), next: None };
        let (mut scanned, mut last) = (0, None::<&Arc<EntryKey>>);
        let owners = self.owners(query, after);
        let candidates = owners.flat_map(|owner| {
            let first = EntryKey { owner, name: Name::lower_bound(&query.prefix), version: None };
            let start = match after {
                Some(after) if *after >= first => Bound::Excluded(after.clone()),
                _ => Bound::Included(first),
            };
            let is_inside = move |it: &&Arc<CheckedRecord>| {
                it.key.owner == owner && it.key.name.as_str().starts_with(&query.prefix)
            };
            self.candidates(source.as_deref(), start).take_while(is_inside)
        });
        for record in candidates {
            let matches = query.matches(record);
            if scanned == SCANNED_ENTRIES || (matches && page.entries.len() == limit.max(1)) {
                page.next = last.cloned();
                break;
            }
            page.entries.extend(matches.then(|| record.clone()));
            (scanned, last) = (scanned + 1, Some(&record.key));
        }
        page
    }

    /// The owners whose names a page may have.
    fn owners(&self, query: &Query, after: Option<&EntryKey>) -> impl Iterator<Item = PublicKey> {
        let only = query.owner;
        let first = after.map(|key| key.owner);
        let all = self.owners_with_records();
        all.filter(move |owner| only.is_none_or(|only| only == *owner) && Some(*owner) >= first)
    }

    /// The parts of the index with the terms in these ranges, unless it takes too long to sort
    /// them.
    fn postings(&self, ranges: &[TermRange]) -> Option<Vec<&Postings>> {
        let all = ranges.iter().flat_map(|range| self.index.range(range.clone()));
        let all: Vec<_> = all.take(SORTED_ENTRIES + 1).collect();
        (all.len() <= 1 || size(&all) <= SORTED_ENTRIES).then_some(all)
    }

    fn candidates<'a>(
        &'a self,
        source: Option<&[&'a Postings]>,
        start: Bound<EntryKey>,
    ) -> Records<'a> {
        let range = (start, Bound::Unbounded);
        match source {
            None => {
                Box::new(self.keys.range::<EntryKey, _>(range).filter_map(|(_, all)| all.last()))
            }
            Some([only]) => Box::new(only.range::<EntryKey, _>(range).map(|ByKey(record)| record)),
            Some(several) => {
                let rest = several.iter().flat_map(|it| it.range::<EntryKey, _>(range.clone()));
                let mut sorted: Vec<_> = rest.collect();
                sorted.sort_unstable();
                sorted.dedup();
                Box::new(sorted.into_iter().map(|ByKey(record)| record))
            }
        }
    }
}

fn size(postings: &[&Postings]) -> usize {
    postings.iter().map(|postings| postings.len()).sum()
}
