//! Answers requests about locks.

use crate::{
    Kv,
    errors::{SEE_DOCTOR, check, needs_quorum, rerouted},
    route::{ROUTE_ATTEMPTS, Route, writable_key},
    watch::deadline_after,
};
use api::{
    ApiError, Code,
    kv::{Consistency, DEFAULT_LEASE_MS, Guarantee, LockInfo},
    request::{
        Caller,
        list::{AcquireLock, ReleaseLock, RenewLock},
    },
};
use protocol::{
    catalog::Name,
    kv::{Applied, KV_RULES, Limits, Operation, Outcome, Rejection},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause before a waiter tries again after a lease has ended by its own clock, which may be ahead.
const EXPIRY_PAUSE: Duration = Duration::from_millis(100);

impl Kv {
    pub(crate) async fn acquire(
        &self,
        caller: Caller,
        request: AcquireLock,
    ) -> Result<LockInfo, ApiError> {
        let AcquireLock { key, holder, lease_ms, wait_ms } = request;
        let key = writable_key(&caller, &key)?;
        let holder = holder.unwrap_or_else(|| match caller.holder() {
            Some(holder) => format!("…{}", holder.short()),
            None => format!("a client of node …{}", self.context.me().short()),
        });
        let lease_ms = lease_ms.unwrap_or(DEFAULT_LEASE_MS);
        let operation = Operation::Acquire { key: key.clone(), holder, lease_ms };
        let deadline = deadline_after(wait_ms.unwrap_or(0));
        loop {
            let (route, outcome) = self.apply_to_lock(&key, &operation).await?;
            let rejection = match outcome {
                Ok(applied) => return Ok(describe(route, applied.version, &applied)),
                Err(rejection) => rejection,
            };
            let is_held = matches!(rejection, Rejection::Locked(_) | Rejection::Prepared(_));
            if !is_held || !self.await_release(&route, deadline).await {
                return Err(self.rejected(rejection));
            }
        }
    }

    pub(crate) async fn renew(
        &self,
        caller: Caller,
        request: RenewLock,
    ) -> Result<LockInfo, ApiError> {
        let (key, fence) = (writable_key(&caller, &request.key)?, request.fence);
        let lease_ms = request.lease_ms.unwrap_or(DEFAULT_LEASE_MS);
        let operation = Operation::Renew { key: key.clone(), fence, lease_ms };
        let (route, outcome) = self.apply_to_lock(&key, &operation).await?;
        let applied = outcome.map_err(|rejection| self.rejected(rejection))?;
        Ok(describe(route, fence, &applied))
    }

    pub(crate) async fn release(
        &self,
        caller: Caller,
        request: ReleaseLock,
    ) -> Result<(), ApiError> {
        let key = writable_key(&caller, &request.key)?;
        let operation = Operation::Release { key: key.clone(), fence: request.fence };
        let (_, outcome) = self.apply_to_lock(&key, &operation).await?;
        outcome.map(drop).map_err(|rejection| self.rejected(rejection))
    }

    async fn apply_to_lock(
        &self,
        key: &Name,
        operation: &Operation,
    ) -> Result<(Route, Outcome), ApiError> {
        check(operation, Limits::LEDGER)?;
        self.home().require_rules(KV_RULES).await?;
        for _ in 0..ROUTE_ATTEMPTS {
            let route = self.own_route(key).await?;
            if !route.consistency.is_strong() {
                return Err(needs_quorum("locks", &route));
            }
            let written = self.apply(route.consistency, route.routes, operation.clone()).await;
            let written = written.map_err(with_advice_for_locks)?;
            let outcome = written.map(|it| it.cluster.or(it.ledger).unwrap_or_default());
            if outcome != Err(Rejection::Rerouted) {
                return Ok((route, outcome));
            }
            self.fresh_ledger().await?;
        }
        Err(rerouted())
    }

    /// Waits until another attempt may succeed, by this node's copy and clock. False at the deadline.
    async fn await_release(&self, route: &Route, deadline: Instant) -> bool {
        let (key, mut table) = (&route.keys.start, self.watch_table(route.consistency));
        while Instant::now() < deadline {
            let is_prepared = route.consistency == Consistency::Cluster
                && self.cluster_table(|table| table.is_held(key));
            let expires =
                self.local_view(route, |view| view.state.locks.get(key).map(|lock| lock.expires));
            match expires.map(|expires| expires.since_ms(self.home().clock.now())) {
                _ if is_prepared => table.changed(deadline).await,
                None => return true,
                Some(0) => {
                    sleep(EXPIRY_PAUSE).await;
                    return true;
                }
                Some(left_ms) => table.changed(deadline.min(deadline_after(left_ms))).await,
            }
        }
        false
    }
}

/// The usual advice, to read the key, tells nothing about a lock.
fn with_advice_for_locks(error: ApiError) -> ApiError {
    if error.code != Code::OutcomeUnknown {
        return error;
    }
    error.next(format!("the lock may be held until its lease ends; {SEE_DOCTOR}"))
}

fn describe(route: Route, fence: u64, applied: &Applied) -> LockInfo {
    LockInfo {
        key: route.keys.start,
        fence,
        expires: applied.expires.expect("a lease has begun, or was renewed"),
        consistency: route.consistency,
        guarantee: Guarantee::Linearizable,
    }
}
