//! Remembers that the draw of an agreement was fair. Checking it takes a hash for each task and
//! party, and a node applies an agreement when it arrives and again in each proposal.

use crate::Ledger;
use identity::Digest;
use protocol::{Agreements, Roster, draw::SkipReason};
use std::sync::{Arc, OnceLock, Weak};

/// The beacon and the roster of the first successful check. Competing proposals may have others at
/// the same height.
///
/// Rosters are compared by address. While a `Weak` exists, its address is not reused, and
/// `Arc::make_mut` moves the roster elsewhere before changing it.
#[derive(Clone, Debug, Default)]
pub(crate) struct FairDrawCache(OnceLock<(Digest, Weak<Roster>)>);

impl FairDrawCache {
    pub(crate) fn holds(&self, ledger: &Ledger, agreements: &Agreements) -> bool {
        let both = self.0.get().zip(inputs(ledger, agreements));
        both.is_some_and(|(known, (beacon, roster))| known.0 == beacon && known.1.ptr_eq(&roster))
    }

    pub(crate) fn record(&self, ledger: &Ledger, agreements: &Agreements) {
        if let Some(inputs) = inputs(ledger, agreements) {
            self.0.get_or_init(|| inputs);
        }
    }
}

/// All that the check reads from the state; `None` if it also needs the history of the roster.
fn inputs(ledger: &Ledger, agreements: &Agreements) -> Option<(Digest, Weak<Roster>)> {
    let mut skips = agreements.tasks.iter().flat_map(|task| &task.skipped);
    if agreements.drawn < ledger.roster_since()
        || skips.any(|skip| skip.reason == SkipReason::Sanctioned)
    {
        return None;
    }
    Some((*ledger.beacon_at(agreements.drawn)?, Arc::downgrade(ledger.roster())))
}

/// The cache is ignored when transactions are compared.
impl PartialEq for FairDrawCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for FairDrawCache {}
