//! `polity grant KEY`: signs a grant, as an owner or as the holder of a wider one.

use crate::{
    context::Context,
    membership::{
        api_address,
        grants::{find, held, own_key},
    },
    options::licence::LicenceOptions,
    ordering::scheduling_options::{distinct_labels, label},
};
use api::GrantLine;
use client::{data::DataDir, exit::Exit, failure::Failure, job::deadline::Deadline, machine, text};
use identity::PublicKey;
use protocol::{
    DAY_MS,
    accounts::Amount,
    fleet::{Grant, GrantChain, GrantLimits, Permission},
};
use serde_json::json;

const DEFAULT_LIFETIME_MS: u64 = 30 * DAY_MS;

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
#[group(id = "new_grant")]
pub(super) struct Args {
    /// The key of the holder
    #[arg(value_name = "KEY", required = true)]
    key: Option<PublicKey>,
    /// run: give commands to devices; write:NAME: set this name and those below it; call:SERVICE:
    /// call this service; submit: run jobs at your cost, and see only those; read: only read from
    /// the API of your nodes, which run and write include
    #[arg(long, value_name = "RIGHT", required = true)]
    may: Vec<Permission>,
    /// Only for devices with this label
    #[arg(long, value_name = "NAME=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// When the grant ends: 12h, 2027-01-31, 2027-01-31T18:00+01:00. A time without a zone is in
    /// UTC. Default: 30d
    #[arg(long, value_name = "T")]
    until: Option<Deadline>,
    /// Pass on part of this grant that you hold, instead of a right over your own devices
    #[arg(long, value_name = "GRANT")]
    from: Option<String>,
    /// The maximum total cost of the jobs that the holder submits
    #[arg(long, value_name = "AMOUNT")]
    budget: Option<Amount>,
    /// Also print this address of your node's API, with its certificate, for 'polity network add'
    #[arg(long, value_name = "HOST:PORT", value_parser = api_address::parse)]
    api: Option<String>,
    #[command(flatten)]
    licence: LicenceOptions,
    /// The key of a node that counts an equal share of an offline licence's calls and bytes; repeat
    /// the option for more. Default: this node
    #[arg(long, value_name = "KEY", requires = "offline")]
    node: Vec<PublicKey>,
}

pub(super) fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let genesis = data.genesis()?.ok_or_else(|| {
        Failure::usage(format!("{} is not part of a network yet", text::path(data.root())))
            .next("start a node there, or accept a grant with: polity grant accept FILE")
    })?;
    let (key, parent, issued) = (own_key(&data)?, parent(&args, &data)?, machine::now());
    let holder = args.key.filter(|holder| *holder != key.public()).ok_or_else(|| {
        Failure::usage("this is your own key")
            .next("ask the holder for the output of: polity key show")
    })?;
    let before = parent.as_ref().map(|chain| &chain.last().payload);
    let default_end = issued.after_ms(DEFAULT_LIFETIME_MS);
    let default_end = before.map_or(default_end, |grant| grant.until.min(default_end));
    let until = args.until.map_or(default_end, |until| until.at(issued));
    if until <= issued {
        return Err(Failure::usage(format!(
            "the grant would have ended at {}",
            text::format_time(until)
        )));
    }
    let mut labels = before.map(|grant| grant.labels.clone()).unwrap_or_default();
    labels.extend(distinct_labels(&args.label)?);
    let inherited = before.filter(|_| args.may.contains(&Permission::Submit));
    let budget = args.budget.or(inherited.and_then(|grant| grant.limits.budget));
    let mut limits =
        GrantLimits { budget, nodes: args.node.into_iter().collect(), ..args.licence.limits() };
    if limits.offline && limits.is_counted() && limits.nodes.is_empty() {
        limits.nodes.extend(data.node_key()?.map(|key| key.public()));
    }
    let grant = Grant {
        holder,
        may: args.may.into_iter().collect(),
        labels,
        issued,
        until,
        parent: None,
        limits,
    };
    let chain = GrantChain::sign(parent.as_ref(), grant, genesis.network(), &key);
    let chain = chain.map_err(|error| Failure::usage(error.to_string()))?;
    let address = args.api.map(|api| api_address::write(&api, &data)).transpose()?;
    let next = match (chain.last().payload.allows(&Permission::Submit), &address) {
        (true, Some(_)) => "network add NAME FILE",
        (true, None) => "network add NAME FILE --api HOST:PORT",
        (false, Some(_)) => "grant accept FILE --api HOST:PORT",
        (false, None) => "grant accept FILE",
    };
    data.keep_grant(&chain)?;
    let (id, line) = (chain.id(), GrantLine { genesis, chain }.to_string());
    let line = address.unwrap_or_default() + &line;
    let whole = json!({ "grant": id, "holder": holder, "until": until, "line": line });
    context.out.data(&whole, || line.clone())?;
    context.out.print_message(format!(
        "Grant {} is valid until {}. Send its line to the holder, who runs: polity {next}",
        text::short_id(id),
        text::format_time(until)
    ));
    Ok(Exit::Success)
}

/// The grant to pass on. A directory without a node has no devices of its own.
fn parent(args: &Args, data: &DataDir) -> Result<Option<GrantChain>, Failure> {
    let mut held = held(data)?;
    match (&args.from, held.len()) {
        (Some(text), _) => find(text, &held).map(Some),
        (None, _) if data.has_node() => Ok(None),
        (None, 0 | 1) => Ok(held.pop()),
        (None, _) => Err(Failure::usage("you hold several grants")
            .next("name one of 'polity grant list' with: --from GRANT")),
    }
}
