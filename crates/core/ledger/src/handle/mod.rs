//! The handlers of the transactions, one file for each kind.

mod accuse;
mod admit;
mod adopt_rules;
mod agree;
mod audit;
mod change_key;
mod dispute;
mod elect;
mod endorse;
mod expel;
mod majority;
pub(crate) mod order;
mod remove;
pub(crate) mod verdict;
mod withdraw;

use crate::{CheckedTx, Effect, Ledger, Refusal, checked::CheckResult, fleet, tx_stamp::TxStamp};
use protocol::{Height, Time, Tx};

/// Applies one transaction of the block at `height`. If it is refused, the state is unchanged.
pub(crate) fn tx(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    checked: &CheckedTx,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let at = TxStamp { tx: checked.digest(), height, time };
    match (checked.tx(), checked.result()) {
        (Tx::Admit(admission), _) => admit::apply(ledger, height, time, admission, effects),
        (Tx::Second(endorsement), _) => endorse::apply(ledger, height, time, endorsement, effects),
        (Tx::Remove(removal), _) => remove::apply(ledger, height, time, removal, effects),
        (Tx::Expel(vote), _) => expel::apply(ledger, height, time, vote, effects),
        (Tx::Withdraw(withdrawal), _) => withdraw::apply(ledger, time, withdrawal),
        (Tx::Order(order), CheckResult::Ordered(id)) => match &order.payload.command {
            Some(command) => fleet::apply_order(ledger, height, time, id, order, command),
            None => order::apply(ledger, height, time, id, order, effects),
        },
        (Tx::Fleet(tx), _) => fleet::apply(ledger, height, time, tx),
        (Tx::Attest(signed), _) => ledger.attest(height, time, signed, checked),
        (Tx::Kv(signed), _) => ledger.apply_kv(height, time, signed),
        (Tx::Key(change), _) => change_key::apply(ledger, height, time, change),
        (Tx::Recover(_), _) => Err(Refusal::RecoveryInOrdinaryBlock),
        (Tx::Audit(audit), _) => audit::apply(ledger, audit, effects),
        (Tx::Rules(adoption), _) => adopt_rules::apply(ledger, height, time, adoption, effects),
        (Tx::Validators(vote), _) => elect::apply(ledger, height, time, vote, effects),
        (Tx::Verdict(verdicts), _) => verdict::apply(ledger, at, verdicts, effects),
        (Tx::Agree(agreements), CheckResult::Settled(id, settled, fair_draw)) => {
            let is_checked = fair_draw.holds(ledger, agreements);
            let draw = if is_checked { agree::Draw::Certified } else { agree::Draw::Unchecked };
            agree::apply(ledger, at, id, agreements, settled, draw, effects)?;
            fair_draw.record(ledger, agreements);
            Ok(())
        }
        (Tx::Agree(agreements), CheckResult::Certified(id, settled)) => {
            agree::apply(ledger, at, id, agreements, settled, agree::Draw::Certified, effects)
        }
        (Tx::Dispute(dispute), CheckResult::Claimed(claimed)) => {
            dispute::apply(ledger, at, dispute, claimed, effects)
        }
        (Tx::Accuse(accusation), CheckResult::Proven(proven)) => {
            accuse::apply(ledger, at, accusation, proven.as_ref(), effects)
        }
        (Tx::Order(_) | Tx::Agree(_) | Tx::Dispute(_) | Tx::Accuse(_), _) => {
            Err(Refusal::Unchecked)
        }
    }
}
