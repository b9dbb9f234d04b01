//! Finds the records in which two replicas differ, and says what to fetch, to send and to drop.

use crate::{
    Catalog, CheckedRecord, Refusal,
    merkle::{self, CHILDREN, LEAF_IDS, MAX_DEPTH, SHORT_HASH_BYTES, child, prefix_of},
};
use bytes::Bytes;
use identity::{Digest, PublicKey};
use protocol::{
    Time,
    catalog::{
        RecordNumber,
        sync::{Branch, Prefix, RECORDS_BYTES, REQUEST_ITEMS, SyncReply, SyncRequest, VectorClock},
    },
};
use std::sync::Arc;

/// What the driver of a reconciliation does next.
#[derive(Debug)]
pub enum Next {
    /// Sends the request, and gives the reply to [`Reconciliation::receive`].
    Ask(SyncRequest),
    /// Forgets these records, which others deleted while this replica was away. Then rewrites those
    /// that are `unsent`: nobody else can have seen them.
    Drop { ids: Vec<Digest>, unsent: Vec<Arc<CheckedRecord>> },
    /// The replicas have equal roots.
    Equal,
    /// The roots still differ. `moved` says whether either replica has changed meanwhile.
    Different { moved: bool },
    /// The peer is outdated, and must take this replica's state by a reconciliation of its own.
    PeerOutdated,
}

/// The requesting side of a reconciliation.
#[derive(Debug)]
pub struct Reconciliation {
    me: PublicKey,
    started: Time,
    /// What both sides said at the start.
    hellos: Option<Hellos>,
    last_root: Option<Digest>,
    to_compare: Vec<Prefix>,
    to_get: Vec<Digest>,
    to_put: Vec<Digest>,
}

#[derive(Debug)]
struct Hellos {
    own: Hello,
    peer: Hello,
}

#[derive(Debug)]
struct Hello {
    root: Digest,
    outdated: bool,
    began: Time,
    clock: VectorClock,
}

impl Reconciliation {
    pub fn new(me: PublicKey, now: Time) -> Self {
        let (to_compare, to_get, to_put) = Default::default();
        Self { me, started: now, hellos: None, last_root: None, to_compare, to_get, to_put }
    }

    /// The root that the peer reported last.
    pub fn peer_root(&self) -> Option<Digest> {
        self.last_root.or(self.hellos.as_ref().map(|hellos| hellos.peer.root))
    }

    pub fn next(&mut self, catalog: &mut Catalog) -> Next {
        let Some(Hellos { own, peer }) = &self.hellos else {
            return Next::Ask(SyncRequest::Hello(catalog.root()));
        };
        if own.root == peer.root || self.last_root.is_some() {
            return self.finish(catalog);
        }
        if peer.outdated && !own.outdated {
            return Next::PeerOutdated;
        }
        if self.to_get.len() >= REQUEST_ITEMS
            || (self.to_compare.is_empty() && !self.to_get.is_empty())
        {
            return Next::Ask(SyncRequest::Get(take_last(&mut self.to_get)));
        }
        if !self.to_compare.is_empty() {
            return Next::Ask(SyncRequest::Compare(take_last(&mut self.to_compare)));
        }
        if own.outdated {
            let record = |id: &Digest| catalog.records.get(id);
            let is_gone = |id: &mut Digest| {
                record(id)
                    .is_some_and(|it| it.may_be_deleted(&peer.clock, peer.began, self.started))
            };
            let ids: Vec<_> = self.to_put.extract_if(.., is_gone).collect();
            let is_unsent = |it: &&Arc<CheckedRecord>| {
                let is_winner = catalog.entry(&it.key).is_some_and(|winner| winner.id == it.id);
                is_winner && it.writer == self.me && it.number.time() >= catalog.sync_state.sent
            };
            let unsent = ids.iter().filter_map(record).filter(is_unsent).cloned().collect();
            if !ids.is_empty() {
                return Next::Drop { ids, unsent };
            }
        }
        let (taken, records) = catalog.first_records(self.to_put.iter().rev());
        self.to_put.truncate(self.to_put.len() - taken);
        match records.is_empty() {
            true => Next::Ask(SyncRequest::Hello(catalog.root())),
            false => Next::Ask(SyncRequest::Put(records)),
        }
    }

    fn finish(&self, catalog: &mut Catalog) -> Next {
        let Hellos { own, peer } = self.hellos.as_ref().expect("the peer has answered");
        let root = if own.root == peer.root { own.root } else { catalog.root() };
        let peer_root = self.last_root.unwrap_or(peer.root);
        // All records were exchanged, even if new ones keep the roots apart.
        if !peer.outdated {
            catalog.sync_state.current = self.started;
        }
        if root != peer_root {
            return Next::Different { moved: root != own.root || peer_root != peer.root };
        }
        catalog.sync_state.sent = self.started;
        catalog.sync_state.began = own.began.min(peer.began);
        // The clock must also cover the records that were deleted before this node joined.
        for (writer, number) in &peer.clock.0 {
            catalog.sync_state.clock.raise(*writer, RecordNumber::at(self.started).min(*number));
        }
        Next::Equal
    }

    /// Takes the reply to a request. Returns the bytes of the records that it brought.
    ///
    /// # Errors
    /// [`Refusal::Protocol`] if the reply does not fit the request.
    pub fn receive(
        &mut self,
        catalog: &mut Catalog,
        request: SyncRequest,
        reply: SyncReply,
    ) -> Result<Vec<Bytes>, Refusal> {
        match (request, reply) {
            (SyncRequest::Hello(own_root), SyncReply::Hello { root, outdated, began, clock }) => {
                if self.hellos.is_some() {
                    self.last_root = Some(root);
                    return Ok(Vec::new());
                }
                let own = Hello {
                    root: own_root,
                    outdated: catalog.is_outdated(self.started),
                    began: catalog.sync_state.began,
                    clock: catalog.sync_state.clock.clone(),
                };
                self.hellos = Some(Hellos { own, peer: Hello { root, outdated, began, clock } });
                self.to_compare.push(Prefix::default());
            }
            (SyncRequest::Compare(prefixes), SyncReply::Branches(branches))
                if prefixes.len() == branches.len() =>
            {
                let mut pairs = prefixes.into_iter().zip(branches);
                pairs.try_for_each(|(prefix, branch)| self.compare(catalog, prefix, branch))?;
            }
            (SyncRequest::Get(ids), SyncReply::Records { answered, records })
                if (records.len().max(1)..=ids.len()).contains(&(answered as usize)) =>
            {
                self.to_get.extend(&ids[answered as usize..]);
                return Ok(records);
            }
            (SyncRequest::Put(_), SyncReply::Merged(_)) => {}
            _ => return Err(Refusal::Protocol("its reply does not fit the request")),
        }
        Ok(Vec::new())
    }

    /// Whether to take a record of the peer. An outdated peer may still have deleted ones.
    pub fn wants(&self, record: &CheckedRecord) -> bool {
        let is_gone = |it: &Hellos| {
            it.peer.outdated && record.may_be_deleted(&it.own.clock, it.own.began, self.started)
        };
        !self.hellos.as_ref().is_some_and(is_gone)
    }

    fn compare(
        &mut self,
        catalog: &mut Catalog,
        prefix: Prefix,
        branch: Branch,
    ) -> Result<(), Refusal> {
        let own = &mut catalog.records;
        match branch {
            Branch::Children(hashes)
                if hashes.len() == CHILDREN as usize * SHORT_HASH_BYTES && prefix.0 < MAX_DEPTH =>
            {
                for (index, hash) in (0..).zip(hashes.chunks(SHORT_HASH_BYTES)) {
                    if !own.hash(child(prefix, index)).0.starts_with(hash) {
                        self.to_compare.push(child(prefix, index));
                    }
                }
            }
            Branch::Ids(ids)
                if ids.len() <= LEAF_IDS
                    && ids.iter().all(|id| prefix_of(id, prefix.0) == prefix) =>
            {
                self.to_put.extend(own.ids(prefix).filter(|id| !ids.contains(id)));
                self.to_get.extend(ids.into_iter().filter(|id| own.get(id).is_none()));
            }
            _ => return Err(Refusal::Protocol("it sent a branch that no tree has")),
        }
        Ok(())
    }
}

fn take_last<T>(items: &mut Vec<T>) -> Vec<T> {
    items.split_off(items.len().saturating_sub(REQUEST_ITEMS))
}

impl Catalog {
    /// Answers a request that changes nothing.
    ///
    /// # Errors
    /// [`Refusal::Protocol`] for any other request, and for one beyond the bounds.
    pub fn answer(&mut self, request: &SyncRequest, now: Time) -> Result<SyncReply, Refusal> {
        match request {
            SyncRequest::Hello(other) => {
                let root = self.root();
                let clock = if root == *other {
                    VectorClock::default()
                } else {
                    self.sync_state.clock.clone()
                };
                Ok(SyncReply::Hello {
                    root,
                    outdated: self.is_outdated(now),
                    began: self.sync_state.began,
                    clock,
                })
            }
            SyncRequest::Compare(prefixes)
                if prefixes.len() <= REQUEST_ITEMS
                    && prefixes.iter().all(|it| merkle::is_valid(*it)) =>
            {
                Ok(SyncReply::Branches(
                    prefixes.iter().map(|it| self.records.branch(*it)).collect(),
                ))
            }
            SyncRequest::Get(ids) if ids.len() <= REQUEST_ITEMS => {
                let (answered, records) = self.first_records(ids.iter());
                Ok(SyncReply::Records { answered: answered as u32, records })
            }
            _ => Err(Refusal::Protocol("its request exceeds the limits")),
        }
    }

    /// The records of the first ids that fit into a message, and the number of these ids.
    fn first_records<'a>(&self, ids: impl Iterator<Item = &'a Digest>) -> (usize, Vec<Bytes>) {
        let (mut taken, mut records, mut size) = (0, Vec::new(), 0);
        for id in ids {
            if size >= RECORDS_BYTES || records.len() == REQUEST_ITEMS {
                break;
            }
            taken += 1;
            if let Some(record) = self.records.get(id) {
                size += record.bytes().len();
                records.push(Bytes::copy_from_slice(record.bytes()));
            }
        }
        (taken, records)
    }
}
