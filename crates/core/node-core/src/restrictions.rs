//! The effects of this owner's judgement of the others, for the parts of a node outside `work`.

use identity::PublicKey;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// How this node treats one owner or node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Treatment {
    /// It gets a quarter of the limits.
    pub is_limited: bool,
    /// It gets no services and no new shards, and this node refuses its orders, reads and grants.
    pub is_excluded: bool,
    /// It is excluded by hand. This node also refuses its accounts, and deletes its private jobs.
    pub is_blocked: bool,
    /// Of two peers, the one with the higher value comes first.
    pub preference: i64,
}

/// The treatment of all owners and nodes, by their keys. Cheap to clone.
#[derive(Clone)]
pub struct Restrictions(watch::Sender<Option<BTreeMap<PublicKey, Treatment>>>);

impl Default for Restrictions {
    /// Restricts nobody.
    fn default() -> Self {
        Self(watch::Sender::new(Some(BTreeMap::new())))
    }
}

impl Restrictions {
    /// For a node that starts, and has not read its owner's judgement yet.
    pub fn pending() -> Self {
        Self(watch::Sender::new(None))
    }

    pub fn set(&self, all: BTreeMap<PublicKey, Treatment>) {
        self.0.send_if_modified(|known| known.replace(all) != *known);
    }

    /// Waits for the first call of [`Self::set`].
    pub async fn known(&self) {
        self.0.subscribe().wait_for(Option::is_some).await.expect("this value holds the sender");
    }

    pub(crate) fn is_known(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// Restricts nobody before [`Self::known`].
    pub fn of(&self, key: &PublicKey) -> Treatment {
        self.0.borrow().as_ref().and_then(|all| all.get(key).copied()).unwrap_or_default()
    }

    pub(crate) fn excludes_anybody(&self) -> bool {
        self.0.borrow().iter().flatten().any(|(_, treatment)| treatment.is_excluded)
    }

    /// Signals every new judgement.
    pub fn watch(&self) -> watch::Receiver<Option<BTreeMap<PublicKey, Treatment>>> {
        self.0.subscribe()
    }
}
