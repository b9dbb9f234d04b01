//! Decides which valid entries this node accepts from another owner, and estimates their size.

use crate::deliveries::price_of;
use accounts::Accounts;
use identity::{PublicKey, canonical};
use protocol::{
    Time,
    accounts::{Entry, Item},
};

/// The memory that marks up to 64 neighbouring tasks as counted.
const RUN_BYTES: usize = 64;
/// How far a date that the other side chooses may be from this node's clock.
pub(crate) const MAX_SKEW_MS: u64 = 600_000;

/// The payee alone dates a settlement. A postdated one would lower the balance at once, and be missing
/// from the statements of both sides.
pub(crate) fn is_postdated(entry: &Entry, now: Time) -> bool {
    matches!(entry, Entry::Settlement(_)) && entry.time().since_ms(now) > MAX_SKEW_MS
}

/// A removed machine may be stolen, so the other side cannot use its signature against `owner`.
pub(crate) fn is_acceptable(
    entry: &Entry,
    owner: PublicKey,
    accounts: &Accounts,
    is_member: &dyn Fn(&PublicKey) -> bool,
) -> bool {
    let is_debtor = entry.parties().0 == owner;
    match entry {
        Entry::Bill { debtor, .. } if is_debtor => is_member(&debtor.by),
        Entry::Bill { creditor, .. } if is_member(&creditor.by) => true,
        // A task counts once. A bill without fuel would make it free in advance, and with an earlier
        // date it would replace the true bill in statements.
        Entry::Bill { bill, .. } => {
            !matches!(&bill.item, Item::Tasks { node, .. } if is_member(node))
                && !accounts.repeats_line(entry)
        }
        Entry::Settlement(signed) => is_debtor || is_member(&signed.by),
        Entry::Credit(signed) => is_debtor || is_member(&signed.by),
        // Free steps of flows are billed under another id, and would count twice.
        Entry::Recorded(work) => !price_of(&work.part.agreements.order).is_zero(),
    }
}

/// The disk and memory that entries take. Scattered tasks need far more memory than disk.
pub(crate) fn stored_bytes(entries: &[Entry]) -> usize {
    let mut bytes = 0;
    for entry in entries {
        bytes += canonical::encode(entry).len();
        if let Entry::Bill { bill, .. } = entry
            && let Item::Tasks { tasks, .. } = &bill.item
        {
            for (_, tasks) in tasks {
                let runs =
                    tasks.chunk_by(|(one, _), (next, _)| one.0 / u64::BITS == next.0 / u64::BITS);
                bytes += RUN_BYTES * runs.count();
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{Digest, NetworkId, SecretKey, Signed};
    use protocol::accounts::{Amount, Credit, Settlement};

    #[test]
    fn a_postdated_settlement_waits_for_its_date() {
        let [payee, payer] = [1, 2].map(|n| SecretKey::from_seed([n; 32]));
        let (network, time) = (NetworkId(Digest([0; 32])), Time(MAX_SKEW_MS + 1));
        let (debtor, creditor, amount) = (payer.public(), payee.public(), Amount::from_units(1));
        let settlement = Settlement { debtor, creditor, time, amount, reference: "INV-7".into() };
        let settlement = Entry::Settlement(Signed::new(settlement, network, &payee));
        assert!(is_postdated(&settlement, Time(0)));
        assert!(!is_postdated(&settlement, Time(1)));
        // Statements list no credits, and a credit must be later than the one that it replaces.
        let credit = Credit { debtor, creditor, time, limit: None };
        assert!(!is_postdated(&Entry::Credit(Signed::new(credit, network, &payee)), Time(0)));
    }
}
