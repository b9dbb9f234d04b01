//! Follows changes of keys across restarts of the node and expired cursors.

use super::{RETRY_PAUSE, is_temporary, list_all};
use api::{
    ApiError, Code,
    kv::{Consistency, KeyInfo, KeyUpdates},
    request::{RequestHandler, call, list::WatchKeys},
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{sleep, timeout};

/// A node answers a long poll within 20 s, after at most 10 s for its quorum.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(45);

/// A watch of one key, or of all keys below a text that ends with a slash.
#[derive(Debug)]
pub struct Watch {
    key: String,
    cursor: Option<String>,
    is_expired: bool,
    /// The keys that were last reported as present.
    present: BTreeMap<String, Consistency>,
}

impl Watch {
    pub fn new(key: impl Into<String>) -> Self {
        Self { key: key.into(), cursor: None, is_expired: false, present: BTreeMap::new() }
    }

    /// Returns the present keys at first, and then waits for changes. A removed key has
    /// version 0. If the node has not kept all changes, the watch reports the present keys again,
    /// and the removals.
    ///
    /// Once the node has answered, the watch outlasts its absence, and calls `on_outage` at the
    /// start.
    pub async fn changes(
        &mut self,
        node: &dyn RequestHandler,
        on_outage: impl FnOnce(&ApiError),
    ) -> Result<Vec<KeyInfo>, ApiError> {
        let mut on_outage = Some(on_outage);
        loop {
            let answer = if self.is_expired {
                self.start_over(node).await
            } else {
                self.poll(node, self.cursor.clone()).await
            };
            match answer {
                Ok(KeyUpdates { keys, cursor, .. }) => {
                    self.cursor = Some(cursor);
                    self.is_expired = false;
                    self.record(&keys);
                    if !keys.is_empty() {
                        return Ok(keys);
                    }
                }
                Err(error) if error.code == Code::CursorExpired => {
                    self.is_expired = true;
                    sleep(RETRY_PAUSE).await;
                }
                Err(error)
                    if self.cursor.is_some()
                        && (is_temporary(&error) || error.code == Code::Held) =>
                {
                    if let Some(report) = on_outage.take() {
                        report(&error);
                    }
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn poll(
        &self,
        node: &dyn RequestHandler,
        cursor: Option<String>,
    ) -> Result<KeyUpdates, ApiError> {
        let request = WatchKeys { key: self.key.clone(), cursor, wait_ms: None };
        let answer = timeout(ANSWER_TIMEOUT, call(node, request)).await;
        answer.map_err(|_| ApiError::new(Code::Cut, "the node does not answer"))?
    }

    /// The present keys, and the removals of all others that the watch has reported.
    async fn start_over(&self, node: &dyn RequestHandler) -> Result<KeyUpdates, ApiError> {
        let mut updates = if self.key.ends_with('/') {
            let all = list_all(node, &self.key, false).await?;
            KeyUpdates { keys: all.keys, cursor: all.cursor, guarantee: all.guarantee }
        } else {
            self.poll(node, None).await?
        };
        let mut removed = self.present.clone();
        for info in &updates.keys {
            removed.remove(&info.key);
        }
        for (key, consistency) in removed {
            updates.keys.push(KeyInfo::absent(key, consistency, updates.guarantee));
        }
        Ok(updates)
    }

    fn record(&mut self, keys: &[KeyInfo]) {
        for info in keys {
            if info.version == 0 {
                self.present.remove(&info.key);
            } else {
                self.present.insert(info.key.clone(), info.consistency);
            }
        }
    }
}
