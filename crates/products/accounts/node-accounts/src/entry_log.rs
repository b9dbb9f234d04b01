//! All entries of this owner's accounts on disk, in the order of their arrival.

use crate::record_file::{RecordFile, decode};
use accounts::Accounts;
use identity::{Digest, PublicKey, canonical};
use protocol::{
    Time,
    accounts::{Amount, Entry},
};
use std::{
    collections::{BTreeMap, HashMap},
    io,
    path::Path,
};

pub(crate) struct EntryLog {
    file: RecordFile,
    owner: PublicKey,
    pub(crate) index: Index,
}

#[derive(Default)]
pub(crate) struct Index {
    pub(crate) rows: Vec<Row>,
    positions: HashMap<Digest, usize>,
    /// What this owner was paid, by debtor and reference.
    pub(crate) payments: BTreeMap<(PublicKey, String), Amount>,
    /// When this owner last set the credit of each debtor.
    pub(crate) credit_times: BTreeMap<PublicKey, Time>,
}

/// The order of the fields is the sort order of statements.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) time: Time,
    pub(crate) id: Digest,
    pub(crate) other: PublicKey,
    offset: u64,
}

impl Index {
    pub(crate) fn row(&self, id: &Digest) -> Option<&Row> {
        self.positions.get(id).map(|at| &self.rows[*at])
    }

    fn add(&mut self, owner: PublicKey, entry: &Entry, offset: u64) {
        let Some(other) = entry.other_party(owner) else { return };
        let row = Row { time: entry.time(), id: entry.id(), other, offset };
        self.positions.insert(row.id, self.rows.len());
        self.rows.push(row);
        match entry {
            Entry::Settlement(it) if it.payload.creditor == owner => {
                self.payments.insert((other, it.payload.reference.clone()), it.payload.amount);
            }
            Entry::Credit(it) if it.payload.creditor == owner => {
                let latest = self.credit_times.entry(other).or_default();
                *latest = row.time.max(*latest);
            }
            _ => {}
        }
    }
}

impl EntryLog {
    pub(crate) fn open(dir: &Path, owner: PublicKey) -> io::Result<(Self, Accounts)> {
        let (mut index, mut accounts) = (Index::default(), Accounts::new(owner));
        let file = RecordFile::open(dir, "entries.1", &mut |offset, record| {
            let entry = decode(record)?;
            index.add(owner, &entry, offset);
            accounts.post(&entry);
            Ok(())
        })?;
        Ok((Self { file, owner, index }, accounts))
    }

    pub(crate) fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        let records: Vec<_> = entries.iter().map(canonical::encode).collect();
        for (entry, offset) in entries.iter().zip(self.file.append(&records)?) {
            self.index.add(self.owner, entry, offset);
        }
        Ok(())
    }

    /// The canonical bytes of an entry.
    pub(crate) fn read(&self, row: &Row) -> io::Result<Vec<u8>> {
        self.file.read(row.offset)
    }
}
