//! Counts the calls and bytes of licences.
//!
//! A node durably takes a small reserve before it serves from it, and returns the rest when the holder
//! pauses. So most calls write nothing, and no crash or second node lets a holder exceed its licence.

use crate::Services;
use api::{ApiError, Code};
use concurrency::lock;
use identity::{Digest, PublicKey, canonical};
use node_core::errors::{internal, refused, unavailable};
use protocol::{Time, accounts::ACCOUNT_RULES, fleet::Grant};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::sync::Notify;
use work::{Input, service::CountInput};

/// A reserve is at most this fraction of what the licence has left.
const RESERVE_DIVISOR: u64 = 100;
/// A reserve goes back after one to two such periods without a call.
const IDLE_MS: u64 = 5_000;
/// How often a change is repeated because another node's came first.
const ATTEMPTS: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Unit {
    name: &'static str,
    max_reserve: u64,
}

/// One limit of one licence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Counter {
    id: Digest,
    unit: Unit,
    /// For an offline licence, this node's share.
    limit: u64,
    until: Time,
    is_offline: bool,
}

#[derive(Default)]
pub(super) struct Reserves {
    all: Mutex<BTreeMap<Counter, Arc<tokio::sync::Mutex<Reserve>>>>,
    added: Notify,
}

#[derive(Default)]
struct Reserve {
    held: u64,
    /// What no node had taken when this one last looked.
    untaken: u64,
    is_idle: bool,
}

impl Unit {
    const CALLS: Self = Self { name: "calls", max_reserve: 1_024 };
    pub(super) const ALL: [Self; 2] = [Self::CALLS, Self { name: "bytes", max_reserve: 64 << 20 }];
}

impl Counter {
    pub(super) fn of(grant: &Grant, unit: Unit, me: &PublicKey) -> Option<Self> {
        let limits = &grant.limits;
        let total = if unit == Unit::CALLS { limits.calls } else { limits.bytes }?;
        Some(Self {
            id: Digest::of(
                "polity licence count",
                &[unit.name.as_bytes(), &canonical::encode(grant)],
            ),
            unit,
            limit: if limits.offline { limits.share_of(me, total) } else { total },
            until: grant.until,
            is_offline: limits.offline,
        })
    }

    /// The count after taking `needed` or a whole reserve, as far as the limit allows.
    fn after_taking(&self, count: u64, needed: u64) -> u64 {
        let left = self.limit.saturating_sub(count);
        count + (left / RESERVE_DIVISOR).min(self.unit.max_reserve).max(needed).min(left)
    }

    fn used_up(&self) -> ApiError {
        let (limit, unit) = (self.limit, self.unit.name);
        let place = if self.is_offline { " on this node" } else { "" };
        refused(format!("the licence is used up: it allows {limit} {unit}{place}"))
            .next("get another one from the service's owner")
    }
}

impl Services {
    /// Spends `amount`, and returns what is left. An amount of 0 only checks that something is left.
    ///
    /// # Errors
    /// [`Code::Refused`] if too little is left. That rest is then spent.
    pub(super) async fn spend(&self, counter: &Counter, amount: u64) -> Result<u64, ApiError> {
        let Reserves { all, added } = &self.licences.reserves;
        let new = || {
            added.notify_one();
            Arc::default()
        };
        let shared = lock(all).entry(*counter).or_insert_with(new).clone();
        let mut reserve = shared.lock_owned().await;
        let needed = amount.max(1);
        if reserve.held < needed {
            let (services, counter, missing) = (self.clone(), *counter, needed - reserve.held);
            // This finishes even if the caller leaves, who would otherwise lose what was taken.
            let refill = tokio::spawn(async move {
                let take = |count| counter.after_taking(count, missing);
                let (from, to) = services.change_count(&counter, &take).await?;
                reserve.held += to - from;
                reserve.untaken = counter.limit.saturating_sub(to);
                Ok::<_, ApiError>(reserve)
            });
            reserve = refill.await.map_err(internal)??;
        }
        let is_enough = reserve.held >= needed;
        (reserve.held, reserve.is_idle) = (reserve.held.saturating_sub(amount), false);
        if is_enough { Ok(reserve.held + reserve.untaken) } else { Err(counter.used_up()) }
    }

    /// The calls and the bytes that this node could still serve under a licence of its owner.
    pub async fn licence_left(&self, grant: &Grant) -> Result<[Option<u64>; 2], ApiError> {
        let mut all = [None; 2];
        for (left, unit) in all.iter_mut().zip(Unit::ALL) {
            let Some(counter) = Counter::of(grant, unit, &self.me()) else { continue };
            let _following = self.home().cluster.catch_up().await;
            let reserve = lock(&self.licences.reserves.all).get(&counter).cloned();
            let reserve = reserve.unwrap_or_default().lock_owned().await;
            *left = Some(counter.limit.saturating_sub(self.count(&counter).await?) + reserve.held);
        }
        Ok(all)
    }

    async fn count(&self, counter: &Counter) -> Result<u64, ApiError> {
        if counter.is_offline {
            return Ok(self.licence_file(counter.id, "count").read().await?.unwrap_or(0));
        }
        Ok(self.home().cluster.read_local(|work| work.licence_count(&counter.id)).0)
    }

    /// Changes a count durably, and returns it before and after. The caller has locked its reserve.
    async fn change_count(
        &self,
        counter: &Counter,
        change: &(dyn Fn(u64) -> u64 + Sync),
    ) -> Result<(u64, u64), ApiError> {
        for _ in 0..ATTEMPTS {
            let from = self.count(counter).await?;
            let to = change(from);
            if from == to || self.replace_count(counter, from, to).await? {
                return Ok((from, to));
            }
        }
        Err(ApiError::new(Code::Busy, "too many nodes serve this licence at once")
            .next("try again"))
    }

    /// Returns whether the count still was `from`.
    async fn replace_count(&self, counter: &Counter, from: u64, to: u64) -> Result<bool, ApiError> {
        let Counter { id, until, is_offline, .. } = *counter;
        if is_offline {
            return self
                .licence_file(id, "count")
                .write(canonical::encode(&to))
                .await
                .map(|()| true);
        }
        let home = self.home();
        // The refusal names the outdated nodes, which only the operator should see.
        home.require_rules(ACCOUNT_RULES).await.map_err(|error| {
            tracing::warn!(%error, "a licence cannot be counted");
            ApiError::new(Code::Unavailable, "the network is too old to count licences")
                .next("ask the service's owner to update its nodes, or for an offline licence")
        })?;
        let _following = home.cluster.catch_up().await;
        let (request, block_time) =
            (getrandom::u64().map_err(internal)?, home.chain.ledger().tip().time);
        let input = CountInput { request, counter: id, from, to, until, block_time };
        home.submit_input_with_timeout(Input::LicenceCount(input)).await.map_err(unavailable)?;
        Ok(home.cluster.read_local(|work| work.has_applied(request)).0)
    }

    /// Runs as long as the node does, and sleeps while no licence is in use.
    pub(crate) async fn return_idle_reserves(self) -> anyhow::Result<()> {
        let Reserves { all, added } = &self.licences.reserves;
        loop {
            while lock(all).is_empty() {
                added.notified().await;
            }
            self.home().clock.pause(IDLE_MS).await;
            let reserves = lock(all).clone();
            for (counter, shared) in reserves {
                let Ok(mut reserve) = shared.try_lock() else { continue };
                if !std::mem::replace(&mut reserve.is_idle, true) {
                    continue;
                }
                // A change that fails may still be applied, so this node must not keep the reserve.
                let held = std::mem::take(&mut reserve.held);
                let _following = self.home().cluster.catch_up().await;
                if let Err(error) = self.change_count(&counter, &|it| it.saturating_sub(held)).await
                {
                    tracing::warn!(%error, "a licence may have lost {held} {}", counter.unit.name);
                }
                let mut all = lock(all);
                // Any further reference belongs to a call that waits for the lock.
                if Arc::strong_count(&shared) == 2 {
                    all.remove(&counter);
                }
            }
        }
    }
}
