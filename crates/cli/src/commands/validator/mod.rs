//! `polity validator …`: shows the validators, and votes for others.

mod expel;
mod recover;

use crate::{
    context::Context,
    local_node::connect,
    lookup::{
        device_names::DeviceNames,
        id_lookup::{ItemNames, find_id},
    },
    terminal::out,
};
use api::{
    NodeApi, NodeInfo, ValidatorInfo, ValidatorsInfo,
    request::{
        RequestHandler, call,
        list::{ElectValidators, GetValidators},
    },
};
use client::{exit::Exit, failure::Failure, text};
use identity::{Digest, PublicKey};
use protocol::{Certificate, HAND_OVER_BLOCKS, ValidatorChange};
use std::{collections::BTreeSet, time::Duration};

/// How often, and after which pause, a node is asked again for a proposal that it does not know.
const ATTEMPTS: u32 = 20;
const PAUSE: Duration = Duration::from_millis(250);

const AFTER: &str = "\
The validators order everything on the ledger. They change when enough of them
vote for the same change, each by its owner. If the machine of a validator is
gone for good, replace it with another node.

Examples:
  polity validator list                           the validators and proposals
  polity validator propose --add 7hTqK2Lm --remove 9fBcD3Xy
  polity validator approve 3k2mzq                 on each of the others
  polity validator recover                        when too many are gone";

/// `polity validator`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// List the validators, and the proposals to change them
    List,
    /// Propose a change of validators, and vote for it with this node
    Propose(ProposeArgs),
    /// Vote for a proposal with this node
    Approve(ApproveArgs),
    /// Vote to expel an owner from the network
    Expel(expel::Args),
    /// Continue the ledger when too many validators are gone for good
    Recover(recover::Args),
}

/// `polity validator propose`
#[derive(Debug, clap::Args)]
pub(super) struct ProposeArgs {
    /// A node to add as a validator: its name, its key, or either end of the key
    #[arg(long, value_name = "NODE", required_unless_present = "remove")]
    add: Vec<String>,
    /// A validator to remove
    #[arg(long, value_name = "NODE")]
    remove: Vec<String>,
}

/// `polity validator approve`
#[derive(Debug, clap::Args)]
pub(super) struct ApproveArgs {
    /// The id of the proposal, or the beginning or end of it
    #[arg(value_name = "ID")]
    id: String,
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let info = call(&node, GetValidators {}).await?;
    match command {
        Command::List => {
            context.out.data(&info, || context.advice(&describe(&info)))?;
            Ok(Exit::Success)
        }
        Command::Propose(args) => {
            let (nodes, names) = (node.nodes().await?, DeviceNames::fetch(&node).await?);
            let change = ValidatorChange {
                add: find_nodes(&args.add, &nodes, &names)?,
                remove: find_nodes(&args.remove, &nodes, &names)?,
            };
            vote(&node, change, &info, context).await
        }
        Command::Expel(args) => expel::run(args, &node, info.quorum, context).await,
        Command::Recover(args) => recover::run(args, &node, &info, context).await,
        Command::Approve(args) => {
            const PROPOSALS: ItemNames = ItemNames {
                singular: "proposal",
                plural: "proposals",
                list_command: "polity validator list",
            };
            let info = match args.id.parse() {
                Ok(id) => wait_for_proposal(&node, info, id).await?,
                Err(_) => info,
            };
            let id = find_id(&args.id, &PROPOSALS, info.proposals.iter().map(|known| known.id))?;
            let found = info.proposals.iter().find(|proposal| proposal.id == id);
            let change = found.map(|proposal| proposal.change.clone()).unwrap_or_default();
            vote(&node, change, &info, context).await
        }
    }
}

/// The keys of the nodes that a user means, sorted.
fn find_nodes(
    texts: &[String],
    among: &[NodeInfo],
    names: &DeviceNames,
) -> Result<Vec<PublicKey>, Failure> {
    let keys = texts.iter().map(|text| names.find_node(text, among));
    Ok(keys.collect::<Result<BTreeSet<_>, _>>()?.into_iter().collect())
}

/// The nodes with their owners, each on a new line.
fn names<'a>(keys: impl IntoIterator<Item = &'a PublicKey>, nodes: &[NodeInfo]) -> String {
    let name = |key: &PublicKey| match nodes.iter().find(|info| info.node == *key) {
        Some(info) => format!("\n  {} of {}", text::short_id(key), text::escape(&info.owner_name)),
        None => format!("\n  {}", text::short_id(key)),
    };
    keys.into_iter().map(name).collect()
}

/// How many of these validators may fail, with a warning if one party has more than that.
fn describe_tolerance(validators: &[PublicKey], nodes: &[NodeInfo]) -> String {
    let (all, faults) = (validators.len(), Certificate::tolerated_faults(validators.len()));
    if faults == 0 {
        return "With fewer than four validators, none may be offline or lie.".into();
    }
    let voting = || nodes.iter().filter(|info| validators.contains(&info.node));
    let of_party = |info: &NodeInfo| voting().filter(|other| other.party == info.party).count();
    let mut text = format!("{faults} of the {all} validators may then be offline or lie.");
    if let Some(info) = voting().find(|info| of_party(info) > faults) {
        let (name, count) = (text::escape(&info.owner_name), of_party(info));
        text.push_str(&format!(
            " But {count} belong to {name}, or to owners linked to it by an invitation; see: polity \
             vouch --help"
        ));
    }
    text
}

/// Asks again for a moment if there is no such proposal: it may have just been made on another
/// machine.
async fn wait_for_proposal(
    node: &impl RequestHandler,
    mut info: ValidatorsInfo,
    id: Digest,
) -> Result<ValidatorsInfo, Failure> {
    for _ in 0..ATTEMPTS {
        if info.proposals.iter().any(|proposal| proposal.id == id) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        info = call(node, GetValidators {}).await?;
    }
    Ok(info)
}

async fn vote(
    node: &impl NodeApi,
    change: ValidatorChange,
    present: &ValidatorsInfo,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let present: Vec<_> = present.validators.iter().map(|info| info.node).collect();
    // The node says why it refuses any other change.
    if let Ok(after) = change.apply(&present) {
        let nodes = node.nodes().await?;
        let (after, tolerance) = (names(&after, &nodes), describe_tolerance(&after, &nodes));
        context.out.print_message(format!("You vote for these validators:{after}\n{tolerance}"));
    }
    let ValidatorChange { add, remove } = change;
    let id = call(node, ElectValidators { add, remove }).await?;
    let info = call(node, GetValidators {}).await?;
    context.out.data(&serde_json::json!({ "id": id }), || id.to_string())?;
    context.out.print_message(progress(&info, id));
    Ok(Exit::Success)
}

/// What the others have to do after a vote.
fn progress(info: &ValidatorsInfo, id: Digest) -> String {
    let Some(proposal) = info.proposals.iter().find(|proposal| proposal.id == id) else {
        return "The validators have changed.".into();
    };
    if let Some(next) = &info.next {
        return format!(
            "Enough validators agree. The new ones take over after block {}, {HAND_OVER_BLOCKS} \
             blocks from now.",
            next.last
        );
    }
    format!(
        "{} of {} validators agree, {} are needed. Their owners approve it with:\n  polity \
         validator approve {}",
        proposal.approved_by.len(),
        info.validators.len(),
        info.quorum,
        text::short_id(id),
    )
}

pub(super) fn describe(info: &ValidatorsInfo) -> String {
    let row = |validator: &ValidatorInfo| {
        let connected = if validator.connected { "yes" } else { "no" };
        vec![text::short_id(validator.node), validator.owner_name.clone(), connected.into()]
    };
    let rows: Vec<_> = info.validators.iter().map(row).collect();
    let mut shown = out::table(&["NODE", "OWNER", "CONNECTED"], &rows).trim_end().to_string();
    let validators = info.validators.len();
    let faults = Certificate::tolerated_faults(validators);
    shown.push_str(&format!(
        "\n\n{} of {validators} make a block, so {faults} may be offline.\nThis is epoch {}.",
        info.quorum, info.epoch
    ));
    let connected = info.validators.iter().filter(|validator| validator.connected).count();
    if connected < info.quorum as usize {
        shown.push_str(&format!("\nThis node reaches only {connected}; see: polity doctor"));
    }
    for id in &info.recoveries {
        shown.push_str(&format!("\nThe ledger went through the recovery {id}."));
    }
    for proposal in &info.proposals {
        let names = |nodes: &[PublicKey]| -> String {
            nodes.iter().map(|node| format!(" {}", text::short_id(*node))).collect()
        };
        let ValidatorChange { add, remove } = &proposal.change;
        shown.push_str(&format!("\n\nProposal {}", text::short_id(proposal.id)));
        if !add.is_empty() {
            shown.push_str(&format!("\n  add:{}", names(add)));
        }
        if !remove.is_empty() {
            shown.push_str(&format!("\n  remove:{}", names(remove)));
        }
        shown.push_str(&format!("\n  approved by:{}", names(&proposal.approved_by)));
    }
    for expulsion in &info.expulsions {
        shown.push_str(&format!("\n\n{}", expel::describe(expulsion, info.quorum)));
    }
    if let Some(next) = &info.next {
        shown.push_str(&format!("\n\nOther validators take over after block {}.", next.last));
    }
    shown
}
