//! Answers requests that read keys.

use crate::{
    Kv,
    errors::{malformed, rerouted},
    route::{ROUTE_ATTEMPTS, Route},
    watch::cursor_text,
};
use api::{
    ApiError,
    kv::{Consistency, Guarantee, KeyInfo, KeyPage},
    request::list::{GetKey, ListKeys},
};
use protocol::kv::{Cursor, Entry, PAGE_KEYS, View};

enum Found<T> {
    Read(T),
    /// The keys are eventual or hybrid.
    Weak(Route),
}

impl Kv {
    pub(crate) async fn get_key(&self, request: GetKey) -> Result<KeyInfo, ApiError> {
        match self.read(&request.key, true, request.local, key_in).await? {
            Found::Read(key) => Ok(key),
            Found::Weak(route) => self.get_weak(&route, request.local).await,
        }
    }

    pub(crate) async fn list_keys(&self, request: ListKeys) -> Result<KeyPage, ApiError> {
        let ListKeys { prefix, after, limit, local } = request;
        let after = after.unwrap_or_default();
        let limit = limit.map_or(PAGE_KEYS, |limit| PAGE_KEYS.min(limit as usize));
        if limit == 0 {
            return Err(malformed("the limit of a listing is at least 1"));
        }
        let page = |route: &Route, view: View<'_>, guarantee: Guarantee| {
            page_in(route, view, &after, limit, guarantee)
        };
        match self.read(&prefix, false, local, page).await? {
            Found::Read(page) => Ok(page),
            Found::Weak(route) => self.list_weak(&route, &after, limit, local).await,
        }
    }

    async fn read<T>(
        &self,
        text: &str,
        is_exact: bool,
        is_local: bool,
        read: impl Fn(&Route, View<'_>, Guarantee) -> T,
    ) -> Result<Found<T>, ApiError> {
        for _ in 0..ROUTE_ATTEMPTS {
            let route = self.route(text, is_exact, is_local).await?;
            if !route.consistency.is_strong() {
                return Ok(Found::Weak(route));
            }
            let guarantee = if is_local { Guarantee::Sequential } else { Guarantee::Linearizable };
            let read = |view: View<'_>| read(&route, view, guarantee);
            if is_local {
                return Ok(Found::Read(self.local_view(&route, read)));
            }
            if route.consistency == Consistency::Cluster {
                if let Some(found) = self.read_cluster(&route, read).await? {
                    return Ok(Found::Read(found));
                }
                self.fresh_ledger().await?;
                continue;
            }
            let ledger = self.fresh_ledger().await?;
            if self.is_current(&route, text, &ledger) {
                let table = ledger.kv_table(&route.owner);
                return Ok(Found::Read(read(table.view())));
            }
        }
        Err(rerouted())
    }
}

/// The key of an exact route.
pub(crate) fn key_in(route: &Route, view: View<'_>, guarantee: Guarantee) -> KeyInfo {
    match view.get(&route.keys.start) {
        Some(entry) => describe(entry, route.consistency, guarantee),
        None => KeyInfo::absent(route.keys.start.as_str(), route.consistency, guarantee),
    }
}

pub(crate) fn page_in(
    route: &Route,
    view: View<'_>,
    after: &str,
    limit: usize,
    guarantee: Guarantee,
) -> KeyPage {
    let (entries, has_more) = view.list(&route.keys.start, after, limit);
    KeyPage {
        keys: entries.iter().map(|entry| describe(entry, route.consistency, guarantee)).collect(),
        next: entries.last().filter(|_| has_more).map(|entry| entry.key.to_string()),
        cursor: cursor_text(route.consistency, Cursor::at(view.state.version)),
        guarantee,
    }
}

pub(crate) fn describe(entry: &Entry, consistency: Consistency, guarantee: Guarantee) -> KeyInfo {
    let absent = KeyInfo::absent(entry.key.as_str(), consistency, guarantee);
    match &entry.value {
        Some(value) => KeyInfo { version: entry.version, ..absent }.with_value(value),
        None => absent,
    }
}
