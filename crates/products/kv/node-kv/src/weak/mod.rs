//! The keys that need no quorum: eventual and hybrid ones, and sets.
//!
//! All of them use `records` of the catalog. `eventual` and `provisional` hold the decisions, as pure
//! functions. `hybrid` chooses between the ledger and a provisional write, and `replay` takes such
//! writes to the ledger. The callers have found the route and checked the right to write.

mod eventual;
mod hybrid;
mod provisional;
mod records;
mod replay;
mod watch;

use crate::{
    Kv,
    errors::needs_quorum,
    random_id,
    route::{Route, writable_key},
};
use api::{
    ApiError, Code,
    kv::{Consistency, Guarantee, KeyInfo, KeyPage, SetInfo},
    request::{
        Caller,
        list::{ChangeSet, GetSet},
    },
};
use bytes::Bytes;
use eventual::EventualKey;
use identity::Digest;
use node_catalog::PendingWrite;
use node_core::NodeContext;
use protocol::kv::{Action, Change, Rejection, Selection};
use records::RecordChange;
use std::sync::atomic::AtomicBool;
use tokio::sync::{Mutex, Notify};

/// A page takes no further key once it has this size.
const PAGE_BYTES: usize = 1 << 20;

/// What a node keeps in memory for these keys.
pub(crate) struct WeakState {
    /// Identifies this node and its start, because a cursor counts the records that it has got since.
    session: u64,
    /// Whether the last attempt to get a block has failed.
    is_cut_off: AtomicBool,
    /// Wakes the task that tries again.
    cut_off: Notify,
    /// Held during a provisional write, so that the next one builds on it.
    writing: Mutex<()>,
}

impl WeakState {
    pub(crate) fn new(context: &NodeContext) -> Self {
        let (me, now) = (context.me(), context.home.clock.now().0.to_be_bytes());
        Self {
            session: short_id(Digest::of("polity kv session", &[&me.0[..], &now[..]])),
            is_cut_off: AtomicBool::new(false),
            cut_off: Notify::new(),
            writing: Mutex::new(()),
        }
    }
}

impl Kv {
    pub(crate) async fn get_weak(&self, route: &Route, local: bool) -> Result<KeyInfo, ApiError> {
        let guarantee = self.prepare_read(route, local).await;
        Ok(self.weak_key(route, guarantee))
    }

    pub(crate) async fn list_weak(
        &self,
        route: &Route,
        after: &str,
        limit: usize,
        local: bool,
    ) -> Result<KeyPage, ApiError> {
        let guarantee = self.prepare_read(route, local).await;
        let cursor = self.position(route).text(route.consistency);
        let (keys, next) = self.weak_page(route, after, limit, guarantee);
        Ok(KeyPage { guarantee: weakest(guarantee, &keys), keys, next, cursor })
    }

    /// Catches up with the ledger if that is wanted and possible. Gives the guarantee of a read that
    /// meets no provisional write.
    async fn prepare_read(&self, route: &Route, local: bool) -> Guarantee {
        if route.consistency == Consistency::Eventual {
            Guarantee::Eventual
        } else if !local && self.reaches_ledger().await {
            Guarantee::Linearizable
        } else {
            Guarantee::Sequential
        }
    }

    fn weak_key(&self, route: &Route, guarantee: Guarantee) -> KeyInfo {
        let key = &route.keys.start;
        match route.consistency {
            Consistency::Eventual => self.eventual_key(route, key).describe(),
            _ => self.hybrid_keys(route.owner, &route.keys).describe(key, guarantee),
        }
    }

    fn eventual_key(&self, route: &Route, key: &str) -> EventualKey {
        EventualKey::read(&self.catalog.lock(), route.owner, key)
    }

    /// The keys after a text that have a value or a lost write, and the `after` of the next page.
    fn weak_page(
        &self,
        route: &Route,
        after: &str,
        limit: usize,
        guarantee: Guarantee,
    ) -> (Vec<KeyInfo>, Option<String>) {
        let start = &route.keys.start;
        if route.consistency == Consistency::Eventual {
            let keys =
                records::eventual_keys(&self.catalog.lock(), route.owner, start, after, limit + 1);
            return fill_page(&keys, limit, |key| self.eventual_key(route, key).describe());
        }
        let state = self.hybrid_keys(route.owner, &route.keys);
        fill_page(&state.keys(start, after, limit + 1), limit, |key| state.describe(key, guarantee))
    }

    /// The change sets or removes a key, and has no fencing number.
    pub(crate) async fn write_weak(
        &self,
        route: &Route,
        change: Change,
    ) -> Result<KeyInfo, ApiError> {
        records::check_key(&route.keys.start)?;
        if route.consistency == Consistency::Hybrid {
            return self.write_hybrid(route, change).await;
        }
        if change.if_version.is_some() {
            return Err(needs_quorum("conditions on versions", route));
        }
        let (key, value) = (self.eventual_key(route, &route.keys.start), value_of(change));
        let changes = match &value {
            Some(value) => key.set(value)?,
            None => key.remove(),
        };
        let number = self.write_records(changes).await?;
        let absent = KeyInfo::absent(&route.keys.start, route.consistency, Guarantee::Eventual);
        Ok(KeyInfo { version: if value.is_some() { number } else { 0 }, ..absent })
    }

    /// Makes all changes durable on this node, or none. Gives the number of the last record.
    async fn write_records(&self, changes: Vec<RecordChange>) -> Result<u64, ApiError> {
        if changes.is_empty() {
            return Ok(0);
        }
        let changes =
            changes.into_iter().map(|(key, entry)| PendingWrite::new(key, entry)).collect();
        let written = self.catalog.write_all(changes).await?;
        Ok(written.last().map_or(0, |record| record.number.0))
    }

    /// Checks that the catalog has no key below a prefix. The ledger checks its own keys.
    pub(crate) fn check_weak_is_empty(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<(), ApiError> {
        let (owner, keys) = (self.owner()?, Selection { start: prefix.into(), is_exact: false });
        let found = match consistency {
            Consistency::Hybrid => self.provisional_records(owner, &keys).pop(),
            _ => records::entries(&self.catalog.lock(), owner, consistency, &keys, 1).pop(),
        };
        let Some(record) = found else { return Ok(()) };
        Err(self.rejected(Rejection::NotEmpty(records::key_of(&record.key).into())))
    }

    pub(crate) async fn get_set(&self, request: GetSet) -> Result<SetInfo, ApiError> {
        let route = self.route(&request.key, true, false).await?;
        self.set_of(&route)?.describe_set()
    }

    pub(crate) async fn change_set(
        &self,
        caller: Caller,
        request: ChangeSet,
    ) -> Result<SetInfo, ApiError> {
        let route = self.own_route(&writable_key(&caller, &request.key)?).await?;
        records::check_key(&route.keys.start)?;
        let first_id = short_id(random_id()?);
        let changes = self.set_of(&route)?.change_set(&request.add, &request.remove, first_id)?;
        self.write_records(changes).await?;
        Ok(self.set_of(&route)?.as_set())
    }

    fn set_of(&self, route: &Route) -> Result<EventualKey, ApiError> {
        let (key, consistency) = (&route.keys.start, route.consistency);
        if consistency == Consistency::Eventual {
            return Ok(self.eventual_key(route, key));
        }
        let message = format!("{key} has the consistency {consistency}, which has no sets");
        Err(ApiError::new(Code::Refused, message)
            .next("use a prefix with the consistency eventual"))
    }
}

fn fill_page(
    keys: &[String],
    limit: usize,
    describe: impl Fn(&str) -> KeyInfo,
) -> (Vec<KeyInfo>, Option<String>) {
    let (mut page, mut size_bytes) = (Vec::new(), 0);
    for (at, key) in keys.iter().enumerate() {
        if at > 0 && (at >= limit || size_bytes >= PAGE_BYTES) {
            return (page, Some(keys[at - 1].clone()));
        }
        let info = describe(key);
        size_bytes += size_bytes_of(&info);
        page.extend(Some(info).filter(is_listed));
    }
    (page, None)
}

fn is_listed(info: &KeyInfo) -> bool {
    info.version > 0 || !info.lost.is_empty()
}

fn size_bytes_of(info: &KeyInfo) -> usize {
    let lost = info.lost.iter().map(|lost| {
        let text = lost.value.as_ref().map_or(0, String::len);
        text + lost.base64.as_ref().map_or(0, |bytes| bytes.0.len())
    });
    info.key.len() + info.bytes().map_or(0, <[u8]>::len) + lost.sum::<usize>()
}

/// The guarantee of an answer with these keys.
fn weakest(guarantee: Guarantee, keys: &[KeyInfo]) -> Guarantee {
    let is_provisional = keys.iter().any(|key| key.guarantee == Guarantee::Provisional);
    if is_provisional { Guarantee::Provisional } else { guarantee }
}

/// `None` for a removal.
fn value_of(change: Change) -> Option<Bytes> {
    if let Action::Set(value) = change.action { Some(value) } else { None }
}

/// 63 bits of a digest.
fn short_id(digest: Digest) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| digest.0[at])) >> 1
}

#[cfg(test)]
mod tests;
