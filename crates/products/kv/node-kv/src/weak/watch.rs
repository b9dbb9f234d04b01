//! Answers long polls for changes of eventual and hybrid keys.
//!
//! Nodes get the catalog's records in different orders, so a cursor holds only on the node that gave it,
//! until that node restarts.

use super::{PAGE_BYTES, is_listed, provisional::Recorded, records, size_bytes_of, weakest};
use crate::{Kv, errors::malformed, route::Route, watch::cursor_expired};
use api::{
    ApiError,
    kv::{Consistency, Guarantee, KeyInfo, KeyUpdates},
};
use catalog::KeyLog;
use protocol::{
    kv::{Cursor, PAGE_KEYS},
    printable,
};
use std::collections::BTreeSet;
use tokio::time::Instant;

/// How far a watcher has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Position {
    session: u64,
    /// See [`KeyLog::count`].
    changes: u64,
    /// Of the owner's table on the ledger.
    version: u64,
    /// While a new watcher reads the present keys, the last one that it has.
    after: Option<String>,
}

impl Position {
    pub(super) fn text(&self, consistency: Consistency) -> String {
        let Self { session, changes, version, after } = self;
        let after = after.as_ref().map(|key| format!("-{key}")).unwrap_or_default();
        format!("{consistency}-{session}-{changes}-{version}{after}")
    }

    pub(super) fn parse(text: &str, expected: Consistency) -> Result<Self, ApiError> {
        let mut parts = text.splitn(5, '-');
        let consistency = parts.next().and_then(|word| word.parse::<Consistency>().ok());
        let mut number = || parts.next()?.parse::<u64>().ok();
        match (consistency, number(), number(), number()) {
            (Some(other), ..) if other != expected => {
                Err(cursor_expired("the cursor is from a prefix with another consistency"))
            }
            (Some(_), Some(session), Some(changes), Some(version)) => {
                Ok(Self { session, changes, version, after: parts.next().map(String::from) })
            }
            _ => Err(malformed(format!("'{}' is not a cursor", printable(text, 80)))
                .next("pass on the cursor of the previous answer")),
        }
    }
}

impl Kv {
    /// A watcher that gets this before it reads the keys misses no change.
    pub(super) fn position(&self, route: &Route) -> Position {
        let changes = self.catalog.lock().key_log(&route.owner).map_or(0, KeyLog::count);
        let version = self.local_view(route, |view| view.state.version);
        Position { session: self.weak.session, changes, version, after: None }
    }

    pub(crate) async fn watch_weak(
        &self,
        route: &Route,
        cursor: Option<String>,
        deadline: Instant,
    ) -> Result<KeyUpdates, ApiError> {
        let guarantee = match self.prepare_read(route, cursor.is_some()).await {
            Guarantee::Linearizable => Guarantee::Sequential,
            weaker => weaker,
        };
        let mut position = match cursor {
            Some(text) => Position::parse(&text, route.consistency)?,
            None => Position { after: Some(String::new()), ..self.position(route) },
        };
        if position.session != self.weak.session {
            return Err(cursor_expired(
                "the cursor is from another node, or from before a restart",
            ));
        }
        let keys = match position.after.take() {
            Some(_) if route.keys.is_exact => {
                Vec::from_iter(Some(self.weak_key(route, guarantee)).filter(is_listed))
            }
            Some(after) => {
                let (keys, next) = self.weak_page(route, &after, PAGE_KEYS, guarantee);
                position.after = next;
                keys
            }
            None => self.await_changes(route, &mut position, deadline).await?,
        };
        let cursor = position.text(route.consistency);
        Ok(KeyUpdates { guarantee: weakest(guarantee, &keys), keys, cursor })
    }

    async fn await_changes(
        &self,
        route: &Route,
        position: &mut Position,
        deadline: Instant,
    ) -> Result<Vec<KeyInfo>, ApiError> {
        let (mut table, mut records) =
            (self.watch_table(route.consistency), self.catalog.watch_keys());
        loop {
            let own = self.home().chain.ledger().kv_table(&route.owner);
            if own.prefixes().find(&route.keys.start).is_none_or(|(_, it)| it != route.consistency)
            {
                return Err(cursor_expired("the prefix was removed"));
            }
            let keys = match route.consistency {
                Consistency::Eventual => self.eventual_changes(route, position)?,
                _ => self.hybrid_changes(route, position)?,
            };
            if !keys.is_empty() || Instant::now() >= deadline {
                return Ok(keys);
            }
            tokio::select! {
                () = table.changed(deadline) => {}
                Ok(()) = records.changed() => {}
            }
        }
    }

    fn eventual_changes(
        &self,
        route: &Route,
        position: &mut Position,
    ) -> Result<Vec<KeyInfo>, ApiError> {
        let (mut page, mut size_bytes) = (Vec::new(), 0);
        for (before, key) in self.changed_records(route, position)? {
            if page.len() >= PAGE_KEYS || size_bytes >= PAGE_BYTES {
                position.changes = before;
                break;
            }
            let info = self.eventual_key(route, &key).describe();
            size_bytes += size_bytes_of(&info);
            page.push(info);
        }
        Ok(page)
    }

    /// The limits of hybrid keys keep all their changes within a few megabytes.
    fn hybrid_changes(
        &self,
        route: &Route,
        position: &mut Position,
    ) -> Result<Vec<KeyInfo>, ApiError> {
        let (written, known) = (self.changed_records(route, position)?, position.version);
        if written.is_empty() && self.local_view(route, |view| view.state.version) == known {
            return Ok(Vec::new());
        }
        let state = self.hybrid_keys(route.owner, &route.keys);
        let view = state.table.view();
        let updates = view.updates(&route.keys, Some(Cursor::at(known))).ok_or_else(not_kept)?;
        position.version = updates.cursor.after;
        let is_decided_since = |id| Recorded::of(view, id).is_some_and(|it| it.version > known);
        let decided =
            state.written().filter(|key| key.writes.iter().any(|it| is_decided_since(it.id)));
        let mut keys: Vec<&str> = updates.entries.iter().map(|entry| entry.key.as_str()).collect();
        keys.extend(decided.map(|key| key.key));
        keys.extend(written.iter().map(|(_, key)| key.as_str()));
        let mut listed = BTreeSet::new();
        keys.retain(|key| listed.insert(*key));
        Ok(keys.into_iter().map(|key| state.describe(key, Guarantee::Sequential)).collect())
    }

    /// The keys whose records have changed, each with the number of changes before its last one, in that
    /// order. Moves the position past all of them.
    fn changed_records(
        &self,
        route: &Route,
        position: &mut Position,
    ) -> Result<Vec<(u64, String)>, ApiError> {
        let catalog = self.catalog.lock();
        let Some(log) = catalog.key_log(&route.owner) else { return Ok(Vec::new()) };
        let changes = log.since(position.changes).ok_or_else(not_kept)?;
        let names = records::names_of(route.consistency);
        let selected = changes.zip(position.changes..log.count()).filter_map(|(entry, before)| {
            let key = entry.name.as_str().strip_prefix(names)?;
            route.keys.contains(key).then_some((before, key))
        });
        let (selected, mut listed) = (Vec::from_iter(selected), BTreeSet::new());
        let last = selected.into_iter().rev().filter(|(_, key)| listed.insert(*key));
        let mut last: Vec<_> = last.map(|(before, key)| (before, key.to_string())).collect();
        last.reverse();
        position.changes = log.count();
        Ok(last)
    }
}

fn not_kept() -> ApiError {
    cursor_expired("the changes since this cursor are no longer kept")
}
