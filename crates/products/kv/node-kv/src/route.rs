//! Finds the owner and the consistency of a key, and checks the right to write it.

use crate::{Kv, errors::malformed};
use api::{ApiError, Code, kv::Consistency, request::Caller};
use identity::PublicKey;
use ledger::Ledger;
use protocol::{
    catalog::Name,
    kv::{Prefixes, Selection},
    printable,
};

/// How often a request looks its keys up again, because their prefixes have changed meanwhile.
pub(crate) const ROUTE_ATTEMPTS: usize = 3;

/// Where some keys live, by one state of the ledger.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub(crate) owner: PublicKey,
    pub(crate) consistency: Consistency,
    /// See [`ledger::KvTable::routes`].
    pub(crate) routes: u64,
    /// Without the owner.
    pub(crate) keys: Selection,
}

impl Kv {
    /// The route of one key of any owner, or of the keys that begin with a text. An unknown prefix may be
    /// new, so this asks for a block before it gives up, unless the request `is_local`.
    pub(crate) async fn route(
        &self,
        text: &str,
        is_exact: bool,
        is_local: bool,
    ) -> Result<Route, ApiError> {
        let me = self.owner()?;
        let mut route = find(&self.home().chain.ledger(), me, text, is_exact)?;
        if route.is_none() && !is_local {
            let ledger = self.fresh_ledger().await?;
            route = find(&ledger, me, text, is_exact)?;
        }
        let route = route.ok_or_else(|| {
            let ledger = self.home().chain.ledger();
            missing_slash(&ledger, me, text).unwrap_or_else(|| no_prefix(&ledger, text))
        })?;
        if is_exact {
            parse_key(&route.keys.start)?;
        }
        Ok(route)
    }

    /// The route of a key of this node's owner.
    pub(crate) async fn own_route(&self, key: &Name) -> Result<Route, ApiError> {
        let route = self.route(key.as_str(), true, false).await?;
        if route.keys.start == key.as_str() {
            return Ok(route);
        }
        let message = format!("{key} begins with an owner, and a node writes only its own keys");
        Err(ApiError::new(Code::Refused, message)
            .next("write it without the owner, on a node of that owner"))
    }

    /// Whether a text still leads to the same table in this state of the ledger.
    pub(crate) fn is_current(&self, route: &Route, text: &str, ledger: &Ledger) -> bool {
        let found = self.owner().and_then(|me| find(ledger, me, text, route.keys.is_exact));
        let place = |route: &Route| (route.owner, route.consistency);
        matches!(found, Ok(Some(found)) if place(&found) == place(route))
    }
}

/// Only a public key names another owner. Any member can take an unused name, and would then answer
/// for a prefix that is mistyped, removed, or not yet known here.
pub(crate) fn find(
    ledger: &Ledger,
    me: PublicKey,
    text: &str,
    is_exact: bool,
) -> Result<Option<Route>, ApiError> {
    let (owner, rest) =
        split_owner(text).map_or((me, text), |(key, rest)| (ledger.principal(&key), rest));
    match of_owner(ledger, owner, rest, is_exact) {
        Some(route) if route.consistency == Consistency::Cluster && owner != me => {
            let message = format!("{} is in the cluster of another owner", printable(text, 300));
            Err(ApiError::new(Code::Refused, message)
                .next("ask that owner for a grant, and read it on one of their nodes"))
        }
        found => Ok(found),
    }
}

/// The public key with which a text begins, and the rest.
pub(crate) fn split_owner(text: &str) -> Option<(PublicKey, &str)> {
    let (first, rest) = text.split_once('/')?;
    Some((first.parse().ok()?, rest))
}

fn of_owner(ledger: &Ledger, owner: PublicKey, text: &str, is_exact: bool) -> Option<Route> {
    let table = ledger.kv_table(&owner);
    let route = |start: String| {
        let (_, consistency) = table.prefixes().find(&start)?;
        let keys = Selection { start, is_exact };
        Some(Route { owner, consistency, routes: table.routes(), keys })
    };
    // A listing of `run` means `run/`.
    route(text.into()).or_else(|| route(format!("{text}/")).filter(|_| !is_exact))
}

/// The owner that has this key or name, if any.
pub(crate) fn owner_called(ledger: &Ledger, text: &str) -> Result<Option<PublicKey>, ApiError> {
    if let Ok(key) = text.parse::<PublicKey>() {
        return Ok(Some(ledger.principal(&key)));
    }
    let roster = ledger.roster();
    let named = roster.owners().filter(|(key, it)| it.name == text && !roster.is_expelled(key));
    match named.map(|(key, _)| *key).collect::<Vec<_>>().as_slice() {
        [] => Ok(None),
        [owner] => Ok(Some(*owner)),
        [first, second, ..] => {
            let message = format!("several owners are called '{}'", printable(text, 80));
            Err(ApiError::new(Code::Refused, message)
                .next(format!("write the key instead of the name, such as {first} or {second}")))
        }
    }
}

pub(crate) fn parse_key(text: &str) -> Result<Name, ApiError> {
    text.parse().map_err(|_| {
        malformed(format!("'{}' cannot be a key or a prefix", printable(text, 80))).next(
            "use up to 255 bytes, such as run/limit: no space, @ or control character, no dash at \
             the start, and no empty part",
        )
    })
}

/// A key that the caller may write. Below a built-in prefix it needs the right to the name that follows.
pub(crate) fn writable_key(caller: &Caller, text: &str) -> Result<Name, ApiError> {
    let key = parse_key(text)?;
    let mut built_in = Prefixes::BUILT_IN.iter();
    match built_in.find_map(|(prefix, _)| text.strip_prefix(*prefix)) {
        Some(name) => caller.check_write(&parse_key(name)?)?,
        None => caller.check_write(&key)?,
    }
    Ok(key)
}

/// The error for a text without a route, if it only lacks the slash of a prefix.
pub(crate) fn missing_slash(ledger: &Ledger, me: PublicKey, text: &str) -> Option<ApiError> {
    find(ledger, me, text, false).ok().flatten().map(|_| {
        let shown = printable(text, 300);
        ApiError::new(Code::NotFound, format!("'{shown}' is not a key, but {shown}/ is a prefix"))
            .next(format!("write {shown}/ for the prefix, or {shown}/NAME for a key"))
    })
}

pub(crate) fn no_prefix(ledger: &Ledger, text: &str) -> ApiError {
    let shown = printable(text, 300);
    let error = ApiError::new(Code::NotFound, format!("no key prefix exists for '{shown}'"));
    if let Some((first, rest)) = text.split_once('/')
        && split_owner(text).is_none()
        && let Ok(Some(owner)) = owner_called(ledger, first)
    {
        let (name, rest) = (printable(first, 80), printable(rest, 300));
        return error.next(format!("if you mean the owner called '{name}', write: {owner}/{rest}"));
    }
    error.next("create one first, for example: polity kv create run/ --consistency cluster")
}
