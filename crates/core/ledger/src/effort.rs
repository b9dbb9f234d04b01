//! The cost of checking transactions. It limits the work for a block, in addition to its size.

use protocol::{
    Agreements, Dispute, Tx,
    fleet::{Command, FleetTx},
    kv::{KvTx, Operation},
};

/// Maximum total cost of the transactions of a block: about 200 ms of one core if none was checked
/// before.
pub(crate) const OF_BLOCK: u64 = 20_000;

// In units of about 10 µs. A single signature takes 50 µs.
const SIGNATURE: u64 = 5;
/// The draw of a settled task.
const TASK: u64 = 5;
/// Leaves of a batch that cost one unit.
const LEAVES: u64 = 4;
/// Bytes of an attested request that cost one unit.
const HASHED_BYTES: usize = 2_048;
/// A change of the roster, which is copied and hashed again.
const ROSTER: u64 = 50;
/// A pass over all commands on the ledger.
const COMMAND: u64 = 100;
/// A key in a write: its path in the trie is hashed again.
const KEY: u64 = 2;
/// A pass over all keys of an owner.
const ALL_KEYS: u64 = 200;

/// The cost of a transaction.
pub(crate) fn of(tx: &Tx) -> u64 {
    match tx {
        Tx::Order(order) => SIGNATURE + order.payload.command.as_deref().map_or(0, commanded),
        Tx::Fleet(tx) => match tx.as_ref() {
            FleetTx::Revoke(signed) => (1 + count(signed.payload.chain.grants().len())) * SIGNATURE,
            // The grants of the order are looked up again.
            _ => 2 * SIGNATURE,
        },
        Tx::Audit(_) | Tx::Validators(_) | Tx::Recover(_) | Tx::Withdraw(_) => SIGNATURE,
        Tx::Attest(signed) => SIGNATURE + count(signed.payload.payload.len() / HASHED_BYTES),
        Tx::Kv(signed) => SIGNATURE + keyed(&signed.payload),
        Tx::Admit(_) => 3 * SIGNATURE + ROSTER,
        Tx::Key(_) => 2 * SIGNATURE + ROSTER,
        Tx::Second(_) | Tx::Remove(_) | Tx::Expel(_) => SIGNATURE + ROSTER,
        Tx::Rules(adoption) => count(adoption.votes.len()) * SIGNATURE,
        Tx::Agree(agreements) => agreed(agreements),
        Tx::Dispute(dispute) => disputed(&dispute.payload),
        Tx::Verdict(verdicts) => SIGNATURE + count(verdicts.payload.rulings.len()),
        // Two statements, each perhaps with a proof of inclusion, and the accusation itself.
        Tx::Accuse(_) => 4 * SIGNATURE,
    }
}

/// The cost of a transaction that fits into a block.
pub(crate) fn within_block(tx: &Tx) -> Result<u64, protocol::Error> {
    let effort = of(tx);
    if effort > OF_BLOCK {
        let reason = format!("it costs {effort} to check, a block {OF_BLOCK} at most");
        return Err(protocol::Error::Invalid { noun: "transaction", reason });
    }
    Ok(effort)
}

fn count(len: usize) -> u64 {
    len as u64
}

fn keyed(tx: &KvTx) -> u64 {
    let KvTx::Write(write) = tx else { return 0 };
    let work = match &write.operation {
        Operation::RemovePrefix { .. } => ALL_KEYS,
        operation => KEY * count(operation.keys().len().max(1)),
    };
    work + count(write.acknowledged.len()).div_ceil(LEAVES)
}

fn commanded(command: &Command) -> u64 {
    let grants: usize = command.grants.iter().map(|chain| chain.grants().len()).sum();
    COMMAND + count(grants) * SIGNATURE + count(command.devices.len())
}

fn agreed(agreements: &Agreements) -> u64 {
    let Agreements { commits, reveals, tasks, home, .. } = agreements;
    let committed = commits.iter().map(|batch| batch.leaves.len());
    let leaves: usize = committed.chain(reveals.iter().map(|batch| batch.leaves.len())).sum();
    let signatures = 1 + u64::from(home.is_some()) + count(commits.len() + reveals.len());
    signatures * SIGNATURE + count(leaves).div_ceil(LEAVES) + count(tasks.len()) * TASK
}

fn disputed(dispute: &Dispute) -> u64 {
    // The signatures of the dispute and of the order, and up to three for each claim.
    let signatures = 2 + 3 * count(dispute.claims.len()) + count(dispute.audits.len());
    signatures * SIGNATURE
}
