//! `polity key show`: prints the user's keys and founding line, and creates the keys if necessary.

use crate::{
    context::Context,
    membership::founding_advice::{FOUNDING_LINE, LOCAL_ONLY, NO_LEDGER, NOT_REACHABLE},
    options::addresses::{self, AddressScope},
    terminal::out,
};
use api::{
    FoundingLine, NodeApi,
    request::{call, list::GetOwnerKeys},
};
use client::{
    data::DataDir, exit::Exit, failure::Failure, machine, owner_key::MISSING_ADVICE, text,
};
use identity::{NetworkId, PublicKey, Signed};
use protocol::{Founder, Genesis};
use std::time::Duration;

/// How long a running node may take to name the owner of a key.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

const AFTER: &str = "\
The command saves --listen, --address and --name in the data directory, where
'polity up' finds them.

Examples:
  polity key show
  polity key show --name 'Lab A' --listen 4870
  polity key show --listen 4870 --address 198.51.100.7";

/// `polity key show`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// Your name in the network; nobody checks it
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Port or address that your node listens on, such as 4870 or /ip4/0.0.0.0/udp/4870/quic-v1.
    /// Default: 4870
    #[arg(long, value_name = "PORT|ADDR")]
    listen: Vec<String>,
    /// IP address at which others reach your node. Default: detected
    #[arg(long, value_name = "IP|ADDR")]
    address: Vec<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.own_data()?;
    let before = data.settings()?;
    let mut settings = before.clone();
    if args.name.is_some() {
        settings.name = args.name;
    }
    if !args.listen.is_empty() {
        settings.listen.clear();
        for text in &args.listen {
            settings.listen.extend(addresses::parse_listen(text)?);
        }
    }
    let given = if args.address.is_empty() { &settings.announce } else { &args.address };
    let is_found_out = given.is_empty();
    let addresses =
        addresses::announced_addresses(&settings.listen, given, &addresses::own_addresses())?;
    if !args.address.is_empty() {
        settings.announce.clone_from(&addresses);
    }
    // In a network, a new key would only look like the missing one.
    let owner = match data.genesis()? {
        Some(_) => data.owner_key()?,
        None => Some(data.owner_key_or_new(machine::entropy()?)?),
    };
    let node = data.node_key_or_new(machine::entropy()?)?;
    if settings != before {
        data.set_settings(&settings)?;
    }
    let name = settings.owner_name();
    let Some(owner) = owner else {
        let (node, owner) = (node.public(), owner_of_node(&data).await);
        let report = serde_json::json!({
            "owner": owner, "node": node, "name": name, "addresses": addresses,
            "founding_line": null, "owner_key": null,
        });
        let owner = owner.map_or("unknown".into(), |owner| owner.to_string());
        context
            .out
            .data(&report, || out::fields(&[("owner", owner), ("node", node.to_string())]))?;
        context.out.print_message(format!("This machine has no owner.key: {MISSING_ADVICE}"));
        return Ok(Exit::Success);
    };
    let founder = Founder { node: node.public(), name: name.clone(), addresses };
    let addresses = founder.addresses.clone();
    let line = FoundingLine(Signed::new(founder, NetworkId::FOUNDING, &owner)).to_string();
    let (key, node) = (owner.public(), node.public());
    let known = owner_of(key, &data).await;
    let is_founder = |genesis: &Genesis| genesis.founders.iter().any(|founder| founder.by == key);
    if known.is_none() && data.genesis()?.is_some_and(|genesis| !is_founder(&genesis)) {
        context.out.print_message(text::wrap_sentences(NO_LEDGER).trim_end());
    }
    let owner = known.unwrap_or(key);
    let report = serde_json::json!({
        "owner": owner, "node": node, "name": name, "addresses": addresses, "founding_line": line,
        "owner_key": key,
    });
    context.out.data(&report, || {
        let mut text = out::fields(&[
            (
                "owner",
                if key == owner { owner.to_string() } else { format!("{owner}\nsigns as {key}") },
            ),
            ("node", node.to_string()),
            ("name", name.clone()),
            ("reached at", addresses.join("\n")),
        ]);
        text.push_str(&format!("\n{line}\n"));
        text
    })?;
    context.out.print_message(text::wrap_sentences(FOUNDING_LINE).trim_end());
    let widest = addresses.iter().map(|address| addresses::reachability(address)).max();
    match widest {
        // With fixed listen addresses the user knows where the node can be reached.
        _ if !is_found_out || addresses == settings.listen => {}
        Some(AddressScope::Machine) | None => {
            context.out.print_message(text::wrap_sentences(NOT_REACHABLE).trim_end())
        }
        Some(AddressScope::Local) => {
            context.out.print_message(text::wrap_sentences(LOCAL_ONLY).trim_end())
        }
        Some(AddressScope::Anywhere) => {}
    }
    Ok(Exit::Success)
}

/// The id of the owner, which differs from its key once that was replaced. Only a running node
/// knows.
async fn owner_of(key: PublicKey, data: &DataDir) -> Option<PublicKey> {
    let node = client::connect::running(data).ok()?;
    let keys = tokio::time::timeout(ANSWER_TIMEOUT, call(&node, GetOwnerKeys { key })).await;
    Some(keys.ok()?.ok()?.owner)
}

/// The owner of the node, if that runs and is a member.
async fn owner_of_node(data: &DataDir) -> Option<PublicKey> {
    let node = client::connect::running(data).ok()?;
    let status = tokio::time::timeout(ANSWER_TIMEOUT, node.status()).await.ok()?.ok()?;
    status.admitted.then_some(status.owner)
}
