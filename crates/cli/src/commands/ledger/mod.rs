//! `polity ledger …`: shows blocks, transactions, disputes, sanctions and evidence.

pub(super) mod block;
pub(super) mod disputes;
pub(super) mod evidence;
mod head;
pub(super) mod sanctions;
mod tx;

use super::{Context, fleet::label_text};
use client::{exit::Exit, failure::Failure};
use protocol::{
    Header, KeyPurpose, Tx, ValidatorChange,
    fleet::{Action, FleetTx},
};

const AFTER: &str = "\
Examples:
  polity ledger head
  polity ledger block 17
  polity ledger disputes                 different results, and who was right
  polity ledger sanctions                who is punished, and until when
  polity ledger evidence 4fzxk2ua -o lie.polity";

/// `polity ledger`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Show the last block
    Head,
    /// Show a block with its transactions
    Block(block::Args),
    /// Show a transaction
    Tx(tx::Args),
    /// List tasks with different results, and what the validators found
    Disputes,
    /// List owners that are punished for lies, and until when
    Sanctions,
    /// List proven lies of nodes, or save the evidence of one
    Evidence(evidence::Args),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Head => head::run(context).await,
        Command::Block(args) => block::run(args, context).await,
        Command::Tx(args) => tx::run(args, context).await,
        Command::Disputes => disputes::run(context).await,
        Command::Sanctions => sanctions::run(context).await,
        Command::Evidence(args) => evidence::run(args, context).await,
    }
}

fn header_fields(header: &Header) -> Vec<(&'static str, String)> {
    let proposer = header.proposer.map_or_else(|| "none".into(), |key| key.to_string());
    vec![
        ("height", header.height.to_string()),
        ("time", header.time.to_string()),
        ("network", header.network.to_string()),
        ("digest", header.digest().to_string()),
        ("parent", header.parent.to_string()),
        ("proposer", proposer),
        ("beacon", header.beacon.to_string()),
        ("tx root", header.tx_root.to_string()),
        ("state", header.state_root.to_string()),
    ]
}

/// A one-line description of a transaction.
fn describe_tx(tx: &Tx) -> String {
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
            let validators = client::text::plural(validators.len(), "validator");
            format!("the ledger lost its quorum, and continues with {validators}")
        }
        Tx::Agree(agreements) => {
            let job = client::text::short_id(agreements.order.payload.id());
            let tasks = client::text::plural(agreements.tasks.len(), "task");
            format!("nodes agree on {tasks} of job {job}")
        }
        Tx::Order(order) => {
            let job = client::text::short_id(order.payload.id());
            match &order.payload.command {
                Some(command) => {
                    let devices = client::text::plural(command.devices.len(), "device");
                    format!("…{} gives command {job} to {devices}", order.by.short())
                }
                None => format!("job {job}, whose nodes the next block chooses by lot"),
            }
        }
        Tx::Fleet(tx) => format!("…{} {}", tx.signer().short(), describe_fleet_tx(tx)),
        Tx::Attest(signed) => {
            format!("…{} attests a request for {}", signed.by.short(), signed.payload.request_type)
        }
        Tx::Dispute(dispute) => {
            let job = client::text::short_id(dispute.payload.order.payload.id());
            let (by, task) = (dispute.by.short(), dispute.payload.task);
            format!("…{by} reports different results of task {task} of job {job}")
        }
        Tx::Verdict(verdicts) => {
            let count = client::text::plural(verdicts.payload.rulings.len(), "disputed task");
            format!("…{} ran {count} again", verdicts.by.short())
        }
        Tx::Accuse(accusation) => {
            let (by, against) = (accusation.by.short(), accusation.payload.against.short());
            format!("…{by} reports that …{against} contradicts itself")
        }
        Tx::Audit(audit) => {
            let (job, task) = (client::text::short_id(audit.payload.job), audit.payload.task);
            format!("…{} audited task {task} of job {job}", audit.by.short())
        }
        Tx::Validators(vote) => {
            let ValidatorChange { add, remove } = &vote.payload.change;
            let (by, add, remove) = (vote.by.short(), add.len(), remove.len());
            format!("…{by} votes to add {add} and remove {remove} validators")
        }
        Tx::Rules(adoption) => {
            let votes = client::text::plural(adoption.votes.len(), "validator");
            let blocks = protocol::ADOPTION_BLOCKS;
            format!("{votes} adopt version {} of the rules, in {blocks} blocks", adoption.rules())
        }
    }
}

/// What the signer of a transaction about fleets does.
fn describe_fleet_tx(tx: &FleetTx) -> String {
    let job = tx.job().map(client::text::short_id).unwrap_or_default();
    match tx {
        FleetTx::Start(_) => format!("begins command {job}"),
        FleetTx::Record(record) => format!("ends command {job}: {}", record.payload.end),
        FleetTx::Control(control) => match control.payload.action {
            Action::OpenNextWave => format!("opens the next wave of command {job}"),
            Action::Pause(_) => format!("pauses command {job}"),
            Action::Resume => format!("resumes command {job}"),
            Action::Cancel => format!("cancels command {job}"),
        },
        FleetTx::Labels(labels) => {
            format!("has the labels: {}", label_text(&labels.payload.labels))
        }
        FleetTx::Edge(voucher) => {
            let verb = if voucher.payload.node.is_some() { "vouches for" } else { "removes" };
            format!("{verb} edge device …{}", voucher.payload.device.short())
        }
        FleetTx::Revoke(revocation) => {
            format!("revokes grant {}", client::text::short_id(revocation.payload.chain.id()))
        }
    }
}
