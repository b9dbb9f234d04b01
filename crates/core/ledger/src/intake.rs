//! Decides which submitted transactions may wait for a block. Each validator decides that for
//! itself, so none of this is a rule of the ledger.

use crate::{CheckedTx, Ledger, Refusal, effort};
use identity::PublicKey;
use protocol::{
    Cohort, PROOF_RULES, Time, Tx, TxTicket,
    fleet::{FleetTx, GrantChain},
};

/// The extra cost of a transaction that is not refundable: every node applies and stores it. A peer
/// can send a validator about 80 at once, and then four a second.
const ADMINISTRATIVE_COST: u64 = 400;
/// Every device must process every block, so a command for more devices waits longer to fill one.
const PATIENCE_MS_PER_DEVICE: u32 = 2;
const MAX_PATIENCE_MS: u32 = 500;
/// Validators that cannot follow these rules would time out a leader that waits for a cohort.
const COHORT_RULES: u32 = 11;

/// The conditions under which a node checks the transaction of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Screening {
    /// The sender's cost, in units of about 10 µs.
    pub cost: u64,
    /// Whether it must apply now. Strangers cannot park transactions, and a node that does not vote
    /// passes transactions on at its own expense.
    pub must_apply_now: bool,
    /// Whether the sender gets the cost back if the transaction is useful. Changes of members, keys
    /// and devices are rare and stay in the state, so even valid ones come at a limited rate.
    pub is_refundable: bool,
}

impl Ledger {
    /// Looks at a transaction that `peer` sends to `receiver`. This checks no signature, so the
    /// peer can be charged first.
    ///
    /// # Errors
    /// If the transaction is not worth a check: it is too large, or a peer outside the roster sends
    /// something other than an admission or a change of keys.
    pub fn screen(
        &self,
        peer: &PublicKey,
        receiver: &PublicKey,
        tx: &Tx,
    ) -> Result<Screening, Refusal> {
        let is_stranger = self.roster().node(peer).is_none();
        if is_stranger && !matches!(tx, Tx::Admit(_) | Tx::Key(_)) {
            return Err(Refusal::NotANode(*peer));
        }
        check_size_of_grants(tx)?;
        let must_apply_now = is_stranger || !self.validators().contains(receiver);
        let is_refundable = !is_administrative(tx);
        let cost = effort::within_block(tx)? + if is_refundable { 0 } else { ADMINISTRATIVE_COST };
        Ok(Screening { cost, must_apply_now, is_refundable })
    }

    /// How a transaction may wait for a block.
    ///
    /// # Errors
    /// If it can never apply.
    pub fn ticket(&self, tx: &CheckedTx, now: Time) -> Result<TxTicket, Refusal> {
        let is_parked = match self.check_tx_now(tx, now) {
            Ok(()) => false,
            Err(refusal) if refusal.is_temporary() => true,
            Err(refusal) => return Err(refusal),
        };
        Ok(TxTicket {
            party: signer(tx.tx(), self.rules_of_next_block())
                .and_then(|key| self.party_of_signer(&key)),
            is_parked,
            cohort: if is_parked { None } else { self.cohort_of(tx.tx()) },
        })
    }

    /// Each device that has no record yet sends one statement, and then waits for its block.
    fn cohort_of(&self, tx: &Tx) -> Option<Cohort> {
        if self.rules() < COHORT_RULES {
            return None;
        }
        let Tx::Fleet(tx) = tx else { return None };
        let (FleetTx::Start(_) | FleetTx::Record(_)) = tx.as_ref() else { return None };
        let record = self.command(&tx.job()?)?;
        let devices = record.command().devices_in(record.rollout.open_waves);
        Some(Cohort {
            size: devices.saturating_sub(record.rollout.recorded),
            patience_ms: devices.saturating_mul(PATIENCE_MS_PER_DEVICE).min(MAX_PATIENCE_MS),
        })
    }

    /// Checks that a transaction needs no other block before its own.
    fn check_tx_now(&self, tx: &CheckedTx, now: Time) -> Result<(), Refusal> {
        match self.check_tx(tx, now) {
            // The last block of an idle ledger is older than a new statement.
            Err(Refusal::Early { .. }) if self.check_tx_at(tx, now).is_ok() => Ok(()),
            checked => checked,
        }
    }

    fn party_of_signer(&self, key: &PublicKey) -> Option<PublicKey> {
        let roster = self.roster();
        let of_owner = |key| self.owner_of_key(key).map(|owner| roster.party(&owner));
        let of_edge_device = || roster.party_of_node(&self.edge_voucher(key)?.payload.node?);
        roster.party_of_node(key).or_else(|| of_owner(key)).or_else(of_edge_device)
    }
}

fn is_administrative(tx: &Tx) -> bool {
    match tx {
        Tx::Admit(_) | Tx::Second(_) | Tx::Remove(_) | Tx::Key(_) | Tx::Withdraw(_) => true,
        Tx::Fleet(tx) => tx.job().is_none(),
        _ => false,
    }
}

fn check_size_of_grants(tx: &Tx) -> Result<(), protocol::Error> {
    match tx {
        Tx::Order(order) => {
            let mut chains = order.payload.command.iter().flat_map(|command| &command.grants);
            chains.try_for_each(GrantChain::check_size)
        }
        Tx::Fleet(tx) => match tx.as_ref() {
            FleetTx::Revoke(signed) => signed.payload.chain.check_size(),
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// The key whose party a transaction counts for.
fn signer(tx: &Tx, rules: u32) -> Option<PublicKey> {
    Some(match tx {
        Tx::Admit(admission) => admission.payload.invitation.by,
        Tx::Second(signed) => signed.by,
        // Anybody can enclose another owner's order, but older agreements name no other sender.
        Tx::Agree(agreements) if rules < PROOF_RULES => agreements.order.by,
        Tx::Agree(agreements) => agreements.home?.by,
        Tx::Order(order) => order.by,
        Tx::Dispute(signed) => signed.by,
        Tx::Verdict(signed) => signed.by,
        Tx::Accuse(signed) => signed.by,
        Tx::Audit(signed) => signed.by,
        Tx::Rules(adoption) => adoption.votes.first()?.by,
        Tx::Remove(signed) => signed.by,
        Tx::Validators(signed) => signed.by,
        Tx::Key(signed) => signed.by,
        Tx::Fleet(tx) => tx.signer(),
        Tx::Attest(signed) => signed.by,
        Tx::Expel(signed) => signed.by,
        Tx::Withdraw(signed) => signed.by,
        Tx::Kv(signed) => signed.by,
        Tx::Recover(_) => return None,
    })
}
