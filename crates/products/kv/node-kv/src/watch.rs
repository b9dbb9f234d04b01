//! Answers long polls for changes of keys. The client keeps the cursor, so the node keeps nothing
//! between two requests.

use crate::{Kv, errors::malformed, reads::describe, route::Route};
use api::{
    ApiError, Code,
    kv::{Consistency, Guarantee, KeyInfo, KeyUpdates},
    path::STREAM_WAIT_MS,
    request::list::WatchKeys,
};
use cluster::Following;
use protocol::{Height, kv::Cursor, printable};
use std::time::Duration;
use tokio::{
    sync::watch::Receiver,
    time::{Instant, sleep, sleep_until},
};

/// A busy log or ledger wakes a waiting request at most this often.
const WAKE_PAUSE: Duration = Duration::from_millis(5);

/// Signals that this node's copy of a table may have changed.
pub(crate) struct TableWatch {
    head: Receiver<Height>,
    log: Option<(Receiver<u64>, Following)>,
}

impl TableWatch {
    /// Waits for a change since the last call, at most until `deadline`.
    pub(crate) async fn changed(&mut self, deadline: Instant) {
        let Self { head, log } = self;
        // The senders end only when the node stops, and then the deadline ends the wait.
        let entry = async {
            match log {
                Some((applied, _)) => applied.changed().await.is_ok(),
                None => false,
            }
        };
        tokio::select! {
            Ok(()) = head.changed() => {}
            true = entry => {}
            () = sleep_until(deadline) => {}
        }
        sleep(WAKE_PAUSE).await;
    }
}

/// When a long poll ends.
pub(crate) fn deadline_after(wait_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(wait_ms.min(STREAM_WAIT_MS))
}

impl Kv {
    pub(crate) fn watch_table(&self, consistency: Consistency) -> TableWatch {
        let cluster = &self.home().cluster;
        let is_in_cluster = consistency == Consistency::Cluster;
        let log = is_in_cluster.then(|| (cluster.watch_applied(), cluster.follow()));
        TableWatch { head: self.home().chain.head(), log }
    }

    pub(crate) async fn watch(&self, request: WatchKeys) -> Result<KeyUpdates, ApiError> {
        let WatchKeys { key: text, cursor, wait_ms } = request;
        let deadline = deadline_after(wait_ms.unwrap_or(STREAM_WAIT_MS));
        let route = self.route(&text, !text.ends_with('/'), false).await?;
        if !route.consistency.is_strong() {
            return self.watch_weak(&route, cursor, deadline).await;
        }
        let mut cursor = cursor.map(|it| parse_cursor(&it, route.consistency)).transpose()?;
        let is_first = cursor.is_none();
        let mut table = self.watch_table(route.consistency);
        // A block for every poll would keep an idle ledger busy.
        if route.consistency == Consistency::Cluster {
            self.await_latest().await?;
        } else if is_first {
            self.fresh_ledger().await?;
        }
        loop {
            if !self.is_current(&route, &text, &self.home().chain.ledger()) {
                return Err(cursor_expired("the prefix was removed"));
            }
            let (keys, next, has_more) = self.updates(&route, cursor)?;
            cursor = Some(next);
            if !keys.is_empty() || (!has_more && (is_first || Instant::now() >= deadline)) {
                let cursor = cursor_text(route.consistency, next);
                return Ok(KeyUpdates { keys, cursor, guarantee: Guarantee::Sequential });
            }
            match has_more {
                true => tokio::task::yield_now().await,
                false => table.changed(deadline).await,
            }
        }
    }

    /// The changes in this node's copy, the next cursor, and whether more changes may follow it.
    pub(crate) fn updates(
        &self,
        route: &Route,
        cursor: Option<Cursor>,
    ) -> Result<(Vec<KeyInfo>, Cursor, bool), ApiError> {
        let found = self.local_view(route, |view| {
            let updates = view.updates(&route.keys, cursor)?;
            let entries = updates.entries.into_iter();
            let keys = entries.map(|it| describe(it, route.consistency, Guarantee::Sequential));
            Some((keys.collect::<Vec<_>>(), updates.cursor, updates.has_more))
        });
        found.ok_or_else(|| cursor_expired("the changes since this cursor are no longer kept"))
    }
}

pub(crate) fn cursor_text(consistency: Consistency, Cursor { after, base }: Cursor) -> String {
    match base > after {
        true => format!("{consistency}-{after}-{base}"),
        false => format!("{consistency}-{after}"),
    }
}

pub(crate) fn parse_cursor(text: &str, expected: Consistency) -> Result<Cursor, ApiError> {
    let parse = || {
        let (consistency, numbers) = text.split_once('-')?;
        let (after, base) = numbers.split_once('-').unwrap_or((numbers, numbers));
        let cursor = Cursor { after: after.parse().ok()?, base: base.parse().ok()? };
        Some((consistency.parse::<Consistency>().ok()?, cursor))
    };
    match parse() {
        Some((consistency, cursor)) if consistency == expected => Ok(cursor),
        Some(_) => Err(cursor_expired("the cursor is from a prefix with another consistency")),
        None => Err(malformed(format!("'{}' is not a cursor", printable(text, 80)))
            .next("pass on the cursor of the previous answer")),
    }
}

pub(crate) fn cursor_expired(message: &str) -> ApiError {
    ApiError::new(Code::CursorExpired, message)
        .next("discard what you know of these keys, and watch again without a cursor")
}
