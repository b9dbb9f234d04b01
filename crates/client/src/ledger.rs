//! Describes blocks and transactions for people.

use crate::{fleet::label_text, text};
use api::BlockSummary;
use protocol::{
    Block, KeyPurpose, Tx, ValidatorChange,
    fleet::{Action, FleetTx},
};

pub fn summary(Block { header, txs }: &Block) -> BlockSummary {
    BlockSummary {
        height: header.height,
        time: header.time,
        proposer: header.proposer,
        transactions: u32::try_from(txs.len()).unwrap_or(u32::MAX),
        descriptions: txs.iter().take(BlockSummary::MAX_DESCRIPTIONS).map(describe_tx).collect(),
    }
}

/// A one-line description of a transaction.
pub fn describe_tx(tx: &Tx) -> String {
    match tx {
        Tx::Admit(admission) => {
            let voucher = &admission.payload.voucher.payload;
            format!(
                "admit …{} of {} (…{})",
                voucher.node.short(),
                voucher.name,
                voucher.owner.short()
            )
        }
        Tx::Second(second) => {
            format!("…{} vouches for …{}", second.by.short(), second.payload.owner.short())
        }
        Tx::Remove(removal) => {
            format!("…{} removes node …{}", removal.by.short(), removal.payload.node.short())
        }
        Tx::Expel(vote) => {
            format!("…{} votes to expel owner …{}", vote.by.short(), vote.payload.owner.short())
        }
        Tx::Withdraw(signed) => {
            format!("…{} withdraws invitation …{}", signed.by.short(), signed.payload.key.short())
        }
        Tx::Key(change) => {
            let (owner, key) = (change.payload.owner().short(), change.payload.key().short());
            match change.payload.purpose() {
                KeyPurpose::Rotation => format!("owner …{owner} now signs with …{key}"),
                KeyPurpose::Revocation => {
                    format!("owner …{owner} now signs with …{key}, and revokes its earlier keys")
                }
                KeyPurpose::Recovery => format!("owner …{owner} gets the recovery key …{key}"),
            }
        }
        Tx::Recover(validators) => {
            let validators = text::plural(validators.len(), "validator");
            format!("the ledger lost its quorum, and continues with {validators}")
        }
        Tx::Agree(agreements) => {
            let job = text::short_id(agreements.order.payload.id());
            let tasks = text::plural(agreements.tasks.len(), "task");
            format!("nodes agree on {tasks} of job {job}")
        }
        Tx::Order(order) => {
            let job = text::short_id(order.payload.id());
            match &order.payload.command {
                Some(command) => {
                    let devices = text::plural(command.devices.len(), "device");
                    format!("…{} gives command {job} to {devices}", order.by.short())
                }
                None => format!("job {job}, whose nodes are drawn at random with the next block"),
            }
        }
        Tx::Fleet(tx) => format!("…{} {}", tx.signer().short(), describe_fleet_tx(tx)),
        Tx::Attest(signed) => {
            format!("…{} attests a request for {}", signed.by.short(), signed.payload.request_type)
        }
        Tx::Kv(signed) => {
            use protocol::kv::{KvTx, Operation};
            let what: String = match &signed.payload {
                KvTx::Refresh(_) => "asks for a block, to read the newest keys".into(),
                KvTx::Write(write) => match &write.operation {
                    Operation::Write(changes) => {
                        format!("asks to write {}", text::plural(changes.len(), "key"))
                    }
                    Operation::Acquire { key, .. } => format!("asks for the lock {key}"),
                    Operation::Renew { key, .. } => format!("asks to renew the lock {key}"),
                    Operation::Release { key, .. } => format!("asks to release the lock {key}"),
                    Operation::CreatePrefix { prefix, .. } => format!("asks to create {prefix}/"),
                    Operation::RemovePrefix { prefix, .. } => format!("asks to remove {prefix}/"),
                },
            };
            format!("…{} {what}", signed.by.short())
        }
        Tx::Dispute(dispute) => {
            let job = text::short_id(dispute.payload.order.payload.id());
            let (by, task) = (dispute.by.short(), dispute.payload.task);
            format!("…{by} reports different results of task {task} of job {job}")
        }
        Tx::Verdict(verdicts) => {
            let count = text::plural(verdicts.payload.rulings.len(), "disputed task");
            format!("…{} ran {count} again", verdicts.by.short())
        }
        Tx::Accuse(accusation) => {
            let (by, against) = (accusation.by.short(), accusation.payload.against.short());
            format!("…{by} reports that …{against} contradicts itself")
        }
        Tx::Audit(audit) => {
            let (job, task) = (text::short_id(audit.payload.job), audit.payload.task);
            format!("…{} audited task {task} of job {job}", audit.by.short())
        }
        Tx::Validators(vote) => {
            let ValidatorChange { add, remove } = &vote.payload.change;
            let (by, add, remove) = (vote.by.short(), add.len(), remove.len());
            format!("…{by} votes to add {add} and remove {remove} validators")
        }
        Tx::Rules(adoption) => {
            let votes = text::plural(adoption.votes.len(), "validator");
            let blocks = protocol::ADOPTION_BLOCKS;
            format!("{votes} adopt version {} of the rules, in {blocks} blocks", adoption.rules())
        }
    }
}

/// What the signer of a transaction about fleets does.
fn describe_fleet_tx(tx: &FleetTx) -> String {
    let job = tx.job().map(text::short_id).unwrap_or_default();
    match tx {
        FleetTx::Start(_) => format!("begins command {job}"),
        FleetTx::Record(record) => format!("ends command {job}: {}", record.payload.end),
        FleetTx::Control(control) => match control.payload.action {
            Action::OpenNextWave => format!("opens the next wave of command {job}"),
            Action::Pause(_) => format!("pauses command {job}"),
            Action::Resume => format!("resumes command {job}"),
            Action::Cancel => format!("cancels command {job}"),
            Action::CancelOnOwnDevices => format!("cancels command {job} on its own devices"),
        },
        FleetTx::Labels(labels) => {
            format!("has the labels: {}", label_text(&labels.payload.labels))
        }
        FleetTx::Edge(voucher) => {
            let verb = if voucher.payload.node.is_some() { "vouches for" } else { "removes" };
            format!("{verb} edge device …{}", voucher.payload.device.short())
        }
        FleetTx::Revoke(revocation) => {
            format!("revokes grant {}", text::short_id(revocation.payload.chain.id()))
        }
    }
}
