//! The audit log: a line in the node's log for each request that is refused or privileged. No line
//! has a token, a query or a body.

use super::PeerAddr;
use api::{
    path,
    request::{Caller, Request, RequestVisitor, Scope, list::RevokeGrant, visit_requests},
};
use axum::{
    extract::{self, MatchedPath},
    http::{Method, StatusCode, header},
};
use concurrency::lock;
use protocol::printable;
use std::{collections::BTreeSet, sync::Mutex, time::Duration};
use tokio::time::Instant;

/// Anybody can cause refusals, so only this many are logged in each [`WINDOW`].
const MAX_REFUSAL_LINES: u64 = 100;
const WINDOW: Duration = Duration::from_secs(60);
/// Characters of a text from the client.
const MAX_FIELD_CHARS: usize = 200;

pub(super) struct AuditLog {
    /// Method and path of the requests that change something and need the right to manage.
    managing: BTreeSet<(&'static str, String)>,
    /// Those that only read, whatever their method.
    reading: BTreeSet<(&'static str, String)>,
    /// When the window began, and its refusals.
    refusals: Mutex<(Instant, u64)>,
}

impl RequestVisitor for AuditLog {
    fn visit<R: Request>(&mut self) {
        if R::SCOPE == Scope::Manage && R::METHOD != "GET" {
            self.managing.insert((R::METHOD, R::PATH.concat()));
        }
        if R::SCOPE == Scope::Read && R::NAME != RevokeGrant::NAME {
            self.reading.insert((R::METHOD, R::PATH.concat()));
        }
    }
}

impl AuditLog {
    pub(super) fn new() -> Self {
        let managing = [("GET", path::BACKUP_PATH.into())].into();
        let mut log =
            Self { managing, reading: BTreeSet::new(), refusals: Mutex::new((Instant::now(), 0)) };
        visit_requests(&mut log);
        log
    }

    /// Counts a refusal, and tells whether it gets a line.
    fn has_room_for_refusal(&self) -> bool {
        let mut refusals = lock(&self.refusals);
        let (began, count) = &mut *refusals;
        if began.elapsed() >= WINDOW {
            if *count > MAX_REFUSAL_LINES {
                let refused = *count - MAX_REFUSAL_LINES;
                tracing::info!(target: "node", refused, "audit: refusals that were not logged");
            }
            (*began, *count) = (Instant::now(), 0);
        }
        *count += 1;
        if *count == MAX_REFUSAL_LINES + 1 {
            tracing::info!(target: "node", "audit: the refusals of this minute are only counted");
        }
        *count <= MAX_REFUSAL_LINES
    }
}

/// A request. It is logged when it is dropped, so also if its client leaves before the answer.
pub(super) struct AuditedRequest<'a> {
    log: &'a AuditLog,
    caller: Option<Caller>,
    method: Method,
    path: String,
    peer: Option<PeerAddr>,
    /// The client that a proxy such as `polity web` reports. Nothing proves it.
    forwarded: Option<String>,
    is_privileged: bool,
    pub(super) status: Option<StatusCode>,
}

impl<'a> AuditedRequest<'a> {
    pub(super) fn of(
        log: &'a AuditLog,
        request: &extract::Request,
        caller: Option<&Caller>,
    ) -> Self {
        let method = request.method().clone();
        let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
        let is_among = |requests: &BTreeSet<(&str, String)>| {
            let is_this = |(its_method, its_route): &(&str, String)| {
                Some(its_route.as_str()) == route && *its_method == method.as_str()
            };
            requests.iter().any(is_this)
        };
        let manages = is_among(&log.managing);
        let is_holder = caller.is_some_and(|it| it.holder().is_some());
        let guest_acts = is_holder && !method.is_safe() && !is_among(&log.reading);
        let forwarded = request.headers().get(header::FORWARDED).and_then(|it| it.to_str().ok());
        Self {
            log,
            caller: caller.cloned(),
            path: request.uri().path().into(),
            peer: request.extensions().get().copied(),
            forwarded: forwarded.map(String::from),
            is_privileged: caller.is_some() && (manages || guest_acts),
            method,
            status: None,
        }
    }
}

impl Drop for AuditedRequest<'_> {
    fn drop(&mut self) {
        let refusals =
            [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN, StatusCode::TOO_MANY_REQUESTS];
        let is_holder = self.caller.as_ref().is_some_and(|it| it.holder().is_some());
        let is_refused = self.status.is_some_and(|status| {
            refusals.contains(&status)
                || (is_holder && self.is_privileged && status.is_client_error())
        });
        let is_logged =
            if is_refused { self.log.has_room_for_refusal() } else { self.is_privileged };
        if !is_logged {
            return;
        }
        let caller = match self.caller.as_ref().map(Caller::holder) {
            None => "unknown".into(),
            Some(None) => "owner".into(),
            Some(Some(holder)) => holder.to_string(),
        };
        tracing::info!(
            target: "node",
            %caller,
            method = %printable(self.method.as_str(), MAX_FIELD_CHARS),
            path = ?printable(&self.path, MAX_FIELD_CHARS),
            status = self.status.map(|status| status.as_u16()),
            from = self.peer.map(|peer| tracing::field::display(peer.0)),
            forwarded = self.forwarded.as_ref().map(|it| tracing::field::debug(printable(it, MAX_FIELD_CHARS))),
            "audit: {}",
            if is_refused { "refused" } else { "privileged" },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_refusals_gets_a_hundred_lines_in_a_minute() {
        let log = AuditLog::new();
        let logged = || (0..1_000).filter(|_| log.has_room_for_refusal()).count();
        assert_eq!((logged(), logged()), (100, 0));
        tokio::time::advance(WINDOW).await;
        assert_eq!(logged(), 100);
    }
}
