//! The keys that need no quorum: eventual and hybrid ones, and sets.
//!
//! The callers have found the route and checked the right to write. Every function here refuses.

use crate::{
    Kv,
    route::{Route, writable_key},
};
use api::{
    ApiError, Code,
    kv::{Consistency, KeyInfo, KeyPage, KeyUpdates, SetInfo},
    request::{
        Caller,
        list::{ChangeSet, GetSet},
    },
};
use protocol::kv::Change;
use tokio::time::Instant;

impl Kv {
    pub(crate) async fn get_weak(&self, route: &Route, _local: bool) -> Result<KeyInfo, ApiError> {
        Err(not_offered(route.consistency))
    }

    pub(crate) async fn list_weak(
        &self,
        route: &Route,
        _after: &str,
        _limit: usize,
        _local: bool,
    ) -> Result<KeyPage, ApiError> {
        Err(not_offered(route.consistency))
    }

    pub(crate) async fn watch_weak(
        &self,
        route: &Route,
        _cursor: Option<String>,
        _deadline: Instant,
    ) -> Result<KeyUpdates, ApiError> {
        Err(not_offered(route.consistency))
    }

    /// The change sets or removes a key, and has no fencing number. Its value is within the limit of
    /// a cluster.
    pub(crate) async fn write_weak(
        &self,
        _caller: &Caller,
        route: &Route,
        _change: Change,
    ) -> Result<KeyInfo, ApiError> {
        Err(not_offered(route.consistency))
    }

    /// Checks that the catalog has no key below a prefix. The ledger checks its own keys.
    pub(crate) fn check_weak_is_empty(
        &self,
        _prefix: &str,
        consistency: Consistency,
    ) -> Result<(), ApiError> {
        Err(not_offered(consistency))
    }

    pub(crate) async fn get_set(&self, request: GetSet) -> Result<SetInfo, ApiError> {
        Err(no_set(&self.route(&request.key, true, false).await?))
    }

    pub(crate) async fn change_set(
        &self,
        caller: Caller,
        request: ChangeSet,
    ) -> Result<SetInfo, ApiError> {
        let key = writable_key(&caller, &request.key)?;
        Err(no_set(&self.own_route(&key).await?))
    }
}

fn no_set(route: &Route) -> ApiError {
    let (key, consistency) = (&route.keys.start, route.consistency);
    if consistency == Consistency::Eventual {
        return not_offered(consistency);
    }
    let message = format!("{key} has the consistency {consistency}, which has no sets");
    ApiError::new(Code::Refused, message).next("use a prefix with the consistency eventual")
}

fn not_offered(consistency: Consistency) -> ApiError {
    ApiError::new(Code::Refused, format!("this node does not keep {consistency} keys"))
        .next("use a prefix with the consistency cluster or ledger")
}
