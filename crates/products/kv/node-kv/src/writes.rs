//! Answers requests that write keys.

use crate::{
    Kv,
    commit::Written,
    errors::{check, malformed, needs_quorum, rerouted},
    route::{ROUTE_ATTEMPTS, Route, writable_key},
};
use api::{
    ApiError,
    kv::{CommitInfo, Consistency, Guarantee, KeyInfo, KeyWrite},
    request::{
        Caller,
        list::{RemoveKey, SetKey},
    },
};
use bytes::Bytes;
use node_core::errors::internal;
use protocol::kv::{Action, Change, KV_RULES, Limits, Operation, Rejection};
use work::kv::Step;

impl Kv {
    pub(crate) async fn set_key(
        &self,
        caller: Caller,
        request: SetKey,
    ) -> Result<KeyInfo, ApiError> {
        let SetKey { key, value, base64, add, if_version, fence } = request;
        if value.is_none() && base64.is_none() && add.is_none() {
            return Err(malformed("the request needs one of value, base64 and add"));
        }
        let write = KeyWrite { key, value, base64, add, remove: false, if_version, fence };
        self.write_one(caller, write).await
    }

    pub(crate) async fn remove_key(
        &self,
        caller: Caller,
        request: RemoveKey,
    ) -> Result<KeyInfo, ApiError> {
        let RemoveKey { key, if_version, fence } = request;
        let write = KeyWrite { key, remove: true, if_version, fence, ..KeyWrite::default() };
        self.write_one(caller, write).await
    }

    async fn write_one(&self, caller: Caller, write: KeyWrite) -> Result<KeyInfo, ApiError> {
        let written = self.write(caller, vec![write]).await?.keys.pop();
        written.ok_or_else(|| internal("the answer to a write lacks its key"))
    }

    /// Makes all of these changes, or none.
    pub(crate) async fn write(
        &self,
        caller: Caller,
        writes: Vec<KeyWrite>,
    ) -> Result<CommitInfo, ApiError> {
        let mut changes = Vec::new();
        for write in writes {
            changes.push(change_of(&caller, write)?);
        }
        check(&Operation::Write(changes.clone()), Limits::CLUSTER)?;
        self.home().require_rules(KV_RULES).await?;
        for _ in 0..ROUTE_ATTEMPTS {
            let mut routes = Vec::new();
            for change in &changes {
                routes.push(self.own_route(&change.key).await?);
            }
            let weak = routes.iter().position(|route| !route.consistency.is_strong());
            if let Some(at) = weak {
                let route = routes.swap_remove(at);
                let key = self.write_weak(&route, only_change(changes, &route)?).await?;
                let guarantee = key.guarantee;
                return Ok(CommitInfo { keys: vec![key], guarantee, height: None, pending: false });
            }
            match self.write_strong(&changes, &routes).await? {
                Ok(written) => return Ok(describe(&changes, &routes, written)),
                Err(Rejection::Rerouted) => {}
                Err(rejection) => return Err(self.rejected(rejection)),
            }
            self.fresh_ledger().await?;
        }
        Err(rerouted())
    }

    async fn write_strong(
        &self,
        changes: &[Change],
        routes: &[Route],
    ) -> Result<Result<Written, Rejection>, ApiError> {
        let oldest = routes.iter().map(|route| route.routes).min().unwrap_or_default();
        let part = |consistency: Consistency| {
            let own = changes.iter().zip(routes).filter(|(_, it)| it.consistency == consistency);
            let own: Vec<_> = own.map(|(change, _)| change.clone()).collect();
            (!own.is_empty()).then_some(Operation::Write(own))
        };
        let (in_cluster, on_ledger) = (part(Consistency::Cluster), part(Consistency::Ledger));
        if let Some(operation) = &on_ledger {
            check(operation, Limits::LEDGER)?;
        }
        match (in_cluster, on_ledger) {
            (Some(in_cluster), Some(on_ledger)) => self.commit(oldest, in_cluster, on_ledger).await,
            (Some(operation), None) => self.apply(Consistency::Cluster, oldest, operation).await,
            (None, Some(operation)) => self.apply(Consistency::Ledger, oldest, operation).await,
            (None, None) => unreachable!("a write has a key, and this one has only strong keys"),
        }
    }

    /// Applies an operation in one place: in the cluster, or else on the ledger.
    pub(crate) async fn apply(
        &self,
        place: Consistency,
        routes: u64,
        operation: Operation,
    ) -> Result<Result<Written, Rejection>, ApiError> {
        if place == Consistency::Cluster {
            let lock = matches!(operation, Operation::Acquire { .. }).then(|| operation.clone());
            let mut outcome = self.propose(Step::Apply { routes, operation }).await?;
            if let Some(operation) = lock
                && outcome == Err(Rejection::Full)
                && self.home().require_rules(protocol::kv::LOCK_RESERVE_RULES).await.is_ok()
            {
                outcome = self.propose(Step::ApplyWithReserve { routes, operation }).await?;
            }
            return Ok(outcome.map(|it| Written { cluster: Some(it), ..Written::default() }));
        }
        let (outcome, height) = self.write_ledger(operation).await?;
        Ok(outcome.map(|it| Written { cluster: None, ledger: Some(it), height: Some(height) }))
    }
}

fn change_of(caller: &Caller, write: KeyWrite) -> Result<Change, ApiError> {
    let KeyWrite { key, value, base64, add, remove, if_version, fence } = write;
    let key = writable_key(caller, &key)?;
    let action = match (value, base64, add, remove) {
        (None, None, None, false) if if_version.is_none() && fence.is_none() => {
            return Err(malformed(format!("the commit has no change and no condition for {key}")));
        }
        (None, None, None, false) => Action::Check,
        (Some(text), None, None, false) => Action::Set(Bytes::from(text)),
        (None, Some(bytes), None, false) => Action::Set(bytes.0),
        (None, None, Some(more), false) => Action::Add(more),
        (None, None, None, true) => Action::Remove,
        _ => {
            let message = format!("{key} has more than one of value, base64, add and remove");
            return Err(malformed(message));
        }
    };
    Ok(Change { key, action, if_version, fence })
}

/// The one change that a write of an eventual or hybrid key can have.
fn only_change(mut changes: Vec<Change>, route: &Route) -> Result<Change, ApiError> {
    let change = changes.pop().filter(|it| changes.is_empty() && it.action != Action::Check);
    match change {
        None => Err(needs_quorum("multi-key commits", route)),
        Some(Change { action: Action::Add(_), .. }) => Err(needs_quorum("counters", route)),
        Some(Change { fence: Some(_), .. }) => Err(needs_quorum("locks", route)),
        Some(change) => Ok(change),
    }
}

fn describe(changes: &[Change], routes: &[Route], written: Written) -> CommitInfo {
    let Written { mut cluster, mut ledger, height } = written;
    let (mut keys, mut pending, guarantee) = (Vec::new(), false, Guarantee::Linearizable);
    for (change, route) in changes.iter().zip(routes) {
        let is_in_cluster = route.consistency == Consistency::Cluster;
        let place = if is_in_cluster { &mut cluster } else { &mut ledger };
        let Some(applied) = place else {
            pending = true;
            continue;
        };
        let absent = KeyInfo::absent(change.key.as_str(), route.consistency, guarantee);
        keys.push(match change.action {
            Action::Check => continue,
            Action::Remove => absent,
            Action::Set(_) => KeyInfo { version: applied.version, ..absent },
            Action::Add(_) => {
                let value = Some(applied.sums.remove(0).to_string());
                KeyInfo { value, version: applied.version, ..absent }
            }
        });
    }
    CommitInfo { keys, guarantee, height, pending }
}
