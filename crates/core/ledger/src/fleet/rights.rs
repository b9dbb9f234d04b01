//! Who may give commands to which devices: owners to their own, and the holders of their grants.

use crate::{Ledger, Quota, Refusal, quota::PARTY_RULES};
use identity::{PublicKey, Signed};
use protocol::{
    Job, Time,
    fleet::{Grant, GrantChain, Labels, Permission, Revocation, has_labels},
};

static ALL_DEVICES: Labels = Labels::new();

/// The devices that an order may name: those of each of these owners that have these labels.
#[derive(Default)]
pub(super) struct Authority<'a>(Vec<(PublicKey, &'a Labels)>);

impl Authority<'_> {
    pub(super) fn covers(&self, owner: &PublicKey, labels: &Labels) -> bool {
        self.0.iter().any(|(of, wanted)| of == owner && has_labels(labels, wanted))
    }

    pub(super) fn comes_from(&self, owner: &PublicKey) -> bool {
        self.0.iter().any(|(of, _)| of == owner)
    }
}

impl Ledger {
    /// The owner that has a key, or had it. Any other key stands for itself.
    pub fn principal(&self, key: &PublicKey) -> PublicKey {
        self.owner_of_key(key).unwrap_or(*key)
    }

    /// The principal for which a key signed at `issued`.
    ///
    /// # Errors
    /// If an owner had replaced the key by then, or has revoked it since.
    pub fn check_signer(&self, key: &PublicKey, issued: Time) -> Result<PublicKey, Refusal> {
        match self.owner_of_key(key) {
            Some(owner) => self.check_key_at(&owner, key, issued).map(|()| owner),
            None => Ok(*key),
        }
    }

    /// Checks that a chain holds at `time`, and returns the owner from whom it comes. The caller
    /// has checked its signatures.
    ///
    /// # Errors
    /// The first grant that does not hold.
    pub fn check_grants(&self, chain: &GrantChain, time: Time) -> Result<PublicKey, Refusal> {
        if self.rules() >= PARTY_RULES {
            chain.check_size()?;
        }
        let root = chain.root_key();
        let owner = self.owner_of_key(&root).ok_or(Refusal::GrantOfStranger(root))?;
        let mut holder = owner;
        for grant in chain.grants() {
            let id = Grant::id(grant);
            if self.check_signer(&grant.by, grant.payload.issued)? != holder {
                return Err(Refusal::NotTheHolder(grant.by));
            }
            if grant.payload.until < time {
                return Err(Refusal::GrantExpired { grant: id, until: grant.payload.until });
            }
            if self.fleet.revoked.get(&id).is_some() {
                return Err(Refusal::GrantRevoked(id));
            }
            holder = self.principal(&grant.payload.holder);
        }
        Ok(owner)
    }

    /// The owner whose devices a chain opens to the submitter of an order.
    pub(super) fn check_may_run(
        &self,
        order: &Signed<Job>,
        chain: &GrantChain,
        time: Time,
    ) -> Result<PublicKey, Refusal> {
        let (owner, grant) = (self.check_grants(chain, time)?, &chain.last().payload);
        if self.principal(&grant.holder) != Job::submitter(order) {
            return Err(Refusal::NotTheHolder(order.by));
        }
        if !grant.allows(&Permission::Run) {
            return Err(Refusal::GrantDoesNotAllow(chain.id(), Permission::Run));
        }
        Ok(owner)
    }

    /// Checks that the key of an order still signs for its submitter, and that its home is there.
    pub(super) fn check_submitter(&self, order: &Signed<Job>) -> Result<(), Refusal> {
        if self.check_signer(&order.by, order.payload.issued)? != Job::submitter(order) {
            return Err(Refusal::NotAnOwner(order.by));
        }
        match self.roster.removed_node(&order.payload.home) {
            Some(_) => Err(Refusal::Removed(order.payload.home)),
            None => Ok(()),
        }
    }

    /// The rights of an order at `time`.
    pub(super) fn authority<'a>(&self, order: &'a Signed<Job>, time: Time) -> Authority<'a> {
        if self.check_submitter(order).is_err() {
            return Authority::default();
        }
        let chains = order.payload.command.iter().flat_map(|command| &command.grants);
        let granted = chains.filter_map(|chain| {
            Some((self.check_may_run(order, chain, time).ok()?, &chain.last().payload.labels))
        });
        Authority(granted.chain([(Job::submitter(order), &ALL_DEVICES)]).collect())
    }

    pub(super) fn revoke(
        &mut self,
        signed: &Signed<Revocation>,
        time: Time,
    ) -> Result<(), Refusal> {
        let chain = &signed.payload.chain;
        self.check_rules_of(chain)?;
        chain.check_revocable()?;
        let owner = self.check_grants(chain, time)?;
        let by = self.check_signer(&signed.by, Time(u64::MAX))?;
        if !chain.grants().iter().any(|grant| self.principal(&grant.by) == by) {
            return Err(Refusal::NotTheIssuer(signed.by));
        }
        self.charge(self.account_on_behalf(&by, &owner), &[(Quota::Revocations, 1)], time)?;
        self.fleet.revoked.insert(chain.id(), chain.last().payload.until);
        Ok(())
    }
}
