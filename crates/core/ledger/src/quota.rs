//! Limits how much one party can make every node store.
//!
//! Each quota is a token bucket. Its state is the time at which it is full again, so it leaves the
//! ledger at that time.

use crate::{Ledger, Refusal};
use identity::{Digest, PublicKey};
use protocol::{DAY_MS, Time};
use std::fmt;

/// The first rules with quotas, and under which sanctions and limits count by party.
pub(crate) const PARTY_RULES: u32 = 8;

const HOUR_MS: u64 = 3_600_000;
const WEEK_MS: u64 = 7 * DAY_MS;
const YEAR_MS: u64 = 365 * DAY_MS;

/// What a party can add to the state. The discriminants are part of the state root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quota {
    /// Jobs, their final tasks, and sealed orders.
    JobBytes = 0,
    Nodes = 1,
    /// Owners that the party invites or vouches for.
    Owners = 2,
    KeyChanges = 3,
    /// Edge devices, and the labels of all devices.
    DeviceBytes = 4,
    /// Revoked grants and withdrawn invitations.
    Revocations = 5,
    Attestations = 6,
    Disputes = 7,
    /// Keys in writes, whose outcomes stay for a while.
    KeyWrites = 8,
    /// Disputed tasks of the party's own orders that validators began and could not finish.
    Unfinished = 9,
}

impl Quota {
    /// How much can be used at once.
    pub const fn capacity(self) -> u64 {
        match self {
            Self::JobBytes => 32_000_000,
            Self::Nodes => 4_000,
            Self::Owners => 500,
            Self::KeyChanges => 1_000,
            Self::DeviceBytes => 48_000_000,
            Self::Revocations => 100_000,
            Self::Attestations => 240_000,
            Self::Disputes => 10_000,
            Self::Unfinished => 3,
            Self::KeyWrites => 30_000,
        }
    }

    /// The block time in which an exhausted quota fills up again.
    pub const fn period_ms(self) -> u64 {
        match self {
            Self::KeyWrites => 30_000,
            Self::Attestations => HOUR_MS,
            Self::Unfinished | Self::JobBytes => DAY_MS,
            Self::Nodes | Self::Owners | Self::KeyChanges | Self::Disputes => WEEK_MS,
            Self::DeviceBytes | Self::Revocations => YEAR_MS,
        }
    }
}

impl fmt::Display for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::JobBytes => "jobs",
            Self::Nodes => "new nodes",
            Self::Owners => "new owners",
            Self::KeyChanges => "key changes",
            Self::DeviceBytes => "edge devices and labels",
            Self::Revocations => "revocations",
            Self::Attestations => "signed requests",
            Self::Disputes => "disputes",
            Self::Unfinished => "unfinished verdicts",
            Self::KeyWrites => "writes of keys",
        })
    }
}

/// A part of a party with its own quotas, so that its members cannot exhaust those of the owner
/// who let them in. The discriminants are part of the state root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    /// The owner after which the party is named.
    Head = 0,
    Invited = 1,
    /// The holders of grants from any of them.
    Holders = 2,
    TemporaryNodes = 3,
}

/// The owners or holders that share one set of quotas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account {
    party: PublicKey,
    group: Group,
}

impl Account {
    fn key(self, quota: Quota) -> Digest {
        Digest::of("polity quota", &[&self.party.0, &[self.group as u8, quota as u8]])
    }
}

impl Ledger {
    /// The party against which the faults and quotas of an owner count. Under older rules it is the
    /// owner itself.
    pub(crate) fn accountable_party(&self, owner: &PublicKey) -> PublicKey {
        if self.rules() < PARTY_RULES { *owner } else { self.roster.party(owner) }
    }

    pub(crate) fn account(&self, owner: &PublicKey) -> Account {
        let party = self.accountable_party(owner);
        Account { party, group: if party == *owner { Group::Head } else { Group::Invited } }
    }

    /// The account of `actor`, who is `owner` or holds one of its grants.
    pub(crate) fn account_on_behalf(&self, actor: &PublicKey, owner: &PublicKey) -> Account {
        let account = self.account(owner);
        if actor == owner { account } else { Account { group: Group::Holders, ..account } }
    }

    /// The account for what a node of `owner` signs.
    pub(crate) fn account_of_node(&self, node: &PublicKey, owner: &PublicKey) -> Account {
        let Account { party, group } = self.account(owner);
        let group = if self.roster.is_temporary(node) { Group::TemporaryNodes } else { group };
        Account { party, group }
    }

    /// Whether two owners share their quotas.
    pub fn share_quotas(&self, one: &PublicKey, other: &PublicKey) -> bool {
        self.account(one) == self.account(other)
    }

    /// How much of a quota `actor` can use now, as `owner` or as the holder of one of its grants.
    pub fn quota_left(&self, actor: &PublicKey, owner: &PublicKey, quota: Quota) -> u64 {
        let (account, time) = (self.account_on_behalf(actor, owner), self.tip.time);
        let refill_ms = self.full_at(&account.key(quota), quota, time).since_ms(time);
        (quota.period_ms() - refill_ms) * quota.capacity() / quota.period_ms()
    }

    /// When a quota is full again: at `time`, or at most one period later.
    fn full_at(&self, key: &Digest, quota: Quota, time: Time) -> Time {
        // Anything later was stored before the block time went back.
        let possible = time..=time.after_ms(quota.period_ms());
        self.spent.get(key).copied().filter(|at| possible.contains(at)).unwrap_or(time)
    }

    /// Takes all of `costs` from the quotas of an account, or nothing. A handler calls this after
    /// its last check, and before its first change.
    pub(crate) fn charge(
        &mut self,
        account: Account,
        costs: &[(Quota, u64)],
        time: Time,
    ) -> Result<(), Refusal> {
        for (key, full_at) in self.buckets_after(account, costs, time)? {
            self.spent.insert(key, full_at);
        }
        Ok(())
    }

    /// Checks that [`Self::charge`] would succeed.
    pub(crate) fn check_quotas(
        &self,
        account: Account,
        costs: &[(Quota, u64)],
        time: Time,
    ) -> Result<(), Refusal> {
        self.buckets_after(account, costs, time).map(drop)
    }

    /// Each affected bucket's key, and the time at which it would be full again after the charge.
    fn buckets_after(
        &self,
        account: Account,
        costs: &[(Quota, u64)],
        time: Time,
    ) -> Result<Vec<(Digest, Time)>, Refusal> {
        // The only owner of a network fills only its own machines.
        if self.rules() < PARTY_RULES || (account.group == Group::Head && self.has_one_owner()) {
            return Ok(Vec::new());
        }
        let mut buckets = Vec::new();
        for &(quota, amount) in costs.iter().filter(|(_, amount)| *amount > 0) {
            let refill_ms = amount.saturating_mul(quota.period_ms()).div_ceil(quota.capacity());
            let key = account.key(quota);
            let full_at = self.full_at(&key, quota, time).after_ms(refill_ms);
            let latest = time.after_ms(quota.period_ms());
            if full_at > latest {
                let until = time.after_ms(full_at.since_ms(latest));
                return Err(Refusal::OverQuota { party: account.party, quota, until });
            }
            buckets.push((key, full_at));
        }
        Ok(buckets)
    }
}
