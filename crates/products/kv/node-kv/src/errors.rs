//! Turns rejections and failures into errors of the API.

use crate::{Kv, route::Route};
use api::{ApiError, Code};
use protocol::kv::{InvalidOperation, Limits, Operation, Prefixes, Rejection, View};

pub(crate) const SEE_DOCTOR: &str = "see why with: polity doctor";

pub(crate) fn malformed(message: impl Into<String>) -> ApiError {
    ApiError::new(Code::Malformed, message)
}

/// A write may have taken effect, or may still do so.
pub(crate) fn outcome_unknown(cause: &str) -> ApiError {
    ApiError::new(Code::OutcomeUnknown, format!("{cause}; the write may or may not take effect"))
        .next("read the key, or repeat the write with its version as a condition")
}

pub(crate) fn stopping() -> ApiError {
    ApiError::new(Code::Unavailable, "the node is stopping")
}

pub(crate) fn rerouted() -> ApiError {
    ApiError::new(Code::Unavailable, "the prefixes of this owner keep changing").next("try again")
}

/// `what` is in the plural.
pub(crate) fn needs_quorum(what: &str, route: &Route) -> ApiError {
    let (key, consistency) = (&route.keys.start, route.consistency);
    let message = format!("{key} has the consistency {consistency}, which has no {what}");
    ApiError::new(Code::Refused, message)
        .next("use a prefix with the consistency cluster or ledger")
}

pub(crate) fn check(operation: &Operation, limits: Limits) -> Result<(), ApiError> {
    operation.check(limits).map_err(|error| match error {
        InvalidOperation::Malformed(reason) => malformed(reason),
        InvalidOperation::TooLarge(reason) => ApiError::new(Code::TooLarge, reason)
            .next("write less at once; store large values as files, and their CIDs in keys"),
    })
}

impl Kv {
    pub(crate) fn rejected(&self, rejection: Rejection) -> ApiError {
        let (code, message, next): (Code, String, &str) = match rejection {
            Rejection::StaleVersion(key, version) => {
                let message = match version {
                    0 => format!("{key} does not exist, so its version is 0"),
                    _ => format!("{key} is now at version {version}"),
                };
                (Code::StaleVersion, message, "read the key again, and repeat the write")
            }
            Rejection::Locked(key) => {
                let message = format!("{key} is locked{}", self.holder_of(key.as_str()));
                (Code::Held, message, "wait for the lock, or give its fencing number")
            }
            Rejection::LockLost(key) => (
                Code::LockLost,
                format!("{key} is not locked with this fencing number; the lease may have ended"),
                "stop the work that the lock protects, and take the lock again",
            ),
            Rejection::Prepared(key) => (
                Code::Held,
                format!("a commit holds {key} until the ledger has decided it"),
                "try again; if the key stays held, see why with: polity doctor",
            ),
            Rejection::NotANumber(key) => (
                Code::Refused,
                format!("the value of {key} is not a whole number, or the sum exceeds 64 bits"),
                "set the key to a whole number first",
            ),
            Rejection::Full => {
                let [cluster, ledger] =
                    [Limits::CLUSTER, Limits::LEDGER].map(|limits| limits.table_bytes >> 20);
                let message = format!(
                    "there is no room: keys may take {cluster} MiB in a cluster, and {ledger} MiB \
                     for each party on the ledger"
                );
                (
                    Code::TooLarge,
                    message,
                    "remove keys that you do not need: polity kv remove PATH/ --all",
                )
            }
            Rejection::TooManyLocks => {
                let (cluster, ledger) = (Limits::CLUSTER.locks, Limits::LEDGER.locks);
                let message = format!(
                    "an owner can hold {cluster} locks in its cluster, and {ledger} on the ledger"
                );
                (Code::Busy, message, "release a lock, or wait for the end of its lease")
            }
            Rejection::TooManyPrefixes => (
                Code::TooLarge,
                format!("this owner has {} prefixes already", Prefixes::MAX),
                "remove one that you do not need",
            ),
            Rejection::TooManyCommits => {
                (Code::Busy, "too many commits are unfinished".into(), SEE_DOCTOR)
            }
            Rejection::Rerouted => return rerouted(),
            Rejection::PrefixExists(prefix, consistency) => (
                Code::Duplicate,
                format!("the prefix {prefix} exists, with the consistency {consistency}"),
                "choose a prefix that neither contains it nor lies below it",
            ),
            Rejection::NotEmpty(key) => (
                Code::Refused,
                format!("the prefix is not empty: {key} has a value or a lock"),
                "remove its keys and release its locks first",
            ),
            Rejection::Aborted => (Code::Unavailable, "the commit was aborted".into(), SEE_DOCTOR),
        };
        ApiError::new(code, message).next(next)
    }

    /// The end of a sentence about a lock, if this node's copy still has that lock.
    fn holder_of(&self, key: &str) -> String {
        let describe = |view: View<'_>| {
            let lock = view.state.locks.get(key)?;
            Some(format!(" by '{}', with a lease until {}", lock.holder, lock.expires))
        };
        let on_ledger = || {
            let table = self.home().chain.ledger().kv_table(&self.owner().ok()?);
            describe(table.view())
        };
        self.cluster_table(|table| describe(table.view())).or_else(on_ledger).unwrap_or_default()
    }
}
