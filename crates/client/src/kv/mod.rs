//! Uses shared keys over several requests: a whole listing, a [`Watch`] that resumes, and a
//! [`HeldLock`] that renews its lease. Single reads and writes are requests of
//! [`api::request::list`].

mod held_lock;
#[cfg(test)]
mod tests;
mod watch;

pub use held_lock::{HeldLock, LockOptions};
pub use watch::Watch;

use api::{
    ApiError, Code,
    kv::{Guarantee, KeyPage},
    request::{RequestHandler, call, list::ListKeys},
};
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Lists all keys that begin with `prefix`. Each page is a read of its own, and a watch from the
/// cursor reports every change since the first one.
pub async fn list_all(
    node: &dyn RequestHandler,
    prefix: &str,
    local: bool,
) -> Result<KeyPage, ApiError> {
    let request = |after| ListKeys { prefix: prefix.into(), after, limit: None, local };
    let mut all = call(node, request(None)).await?;
    while let Some(after) = all.next.take() {
        let page = call(node, request(Some(after))).await?;
        all.keys.extend(page.keys);
        all.next = page.next;
        if all.guarantee != Guarantee::Provisional && page.guarantee != Guarantee::Linearizable {
            all.guarantee = page.guarantee;
        }
    }
    Ok(all)
}

/// Whether the same request may succeed when the node or its quorum is back.
fn is_temporary(error: &ApiError) -> bool {
    matches!(
        error.code,
        Code::Unreachable | Code::Unavailable | Code::Cut | Code::Busy | Code::OutcomeUnknown
    )
}
