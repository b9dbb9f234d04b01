//! A list of many short texts in one allocation.

use std::ops::Range;

#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Texts {
    joined: String,
    ends: Vec<usize>,
}

impl Texts {
    pub(crate) fn push(&mut self, text: &str) {
        self.joined.push_str(text);
        self.ends.push(self.joined.len());
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    #[inline]
    pub(crate) fn get(&self, at: usize) -> &str {
        &self.joined[at.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[at]]
    }

    pub(crate) fn range(&self, range: Range<usize>) -> impl Iterator<Item = &str> + Clone {
        range.map(|at| self.get(at))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> + Clone {
        self.range(0..self.ends.len())
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        (self.joined.len() + size_of_val(&self.ends[..])) as u64
    }
}
