//! `polity service buy`, and the use of a licence in `call` and `open`.

use super::Node;
use crate::{
    context::Context, lookup::owner_lookup, membership::grants, options::licence::LicenceOptions,
    terminal::out,
};
use api::{
    LICENCE_PREFIX, LicenceRequest,
    request::{call, list::BuyLicence},
};
use client::{exit::Exit, failure::Failure, text};
use protocol::{accounts::Amount, fleet::Permission, service::Cost};
use std::time::Duration;

const AFTER: &str = "\
Your signed order is the debt, whether or not you use the licence. The seller
must have given you credit. 'polity grant list' shows your licences.

Examples:
  polity service buy 'Lab B' predict --calls 1000 --dry-run
  polity service buy 'Lab B' predict --calls 1000 --for 90d --budget 50
  polity service call predict /v1 --licence 4fzxk2ua";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The seller: its name, its key, or the end of its key
    #[arg(value_name = "OWNER")]
    owner: String,
    /// The seller's service
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    licence: LicenceOptions,
    /// How long the licence lasts, rounded up to whole minutes
    #[arg(long = "for", value_name = "DURATION", default_value = "30d", value_parser = text::parse_duration)]
    duration: Duration,
    /// The maximum that you agree to owe
    #[arg(long, value_name = "AMOUNT", required_unless_present = "dry_run")]
    budget: Option<Amount>,
    /// Only show the price and the payment terms
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(args: Args, node: &Node, context: &Context<'_>) -> Result<Exit, Failure> {
    protocol::service::check_name(&args.name).map_err(|error| Failure::usage(error.to_string()))?;
    let licence = Box::new(LicenceRequest {
        seller: owner_lookup::find_on(&**node, &args.owner).await?,
        limits: args.licence.limits(),
        minutes: u32::try_from(text::as_ms(args.duration).div_ceil(60_000)).unwrap_or(u32::MAX),
        budget: args.budget.filter(|_| !args.dry_run),
    });
    let info = call(&**node, BuyLicence { service: args.name.clone(), licence }).await?;
    let mut fields = Vec::from_iter(info.grant.map(|id| ("licence", id.to_string())));
    fields.extend(cost_fields(&info.cost));
    fields.extend([("until", text::format_time(info.until)), ("total", info.amount.to_string())]);
    context.out.data(&info, || out::fields(&fields))?;
    context.out.print_advice(match info.grant.map(text::short_id) {
        Some(id) => format!("Use it with: polity service call {} --licence {id}", args.name),
        None => format!("Nothing was bought. To buy it, use: --budget {}", info.amount),
    });
    Ok(Exit::Success)
}

pub(super) fn cost_fields(cost: &Cost) -> Vec<(&'static str, String)> {
    let prices = [(cost.call, "call"), (cost.gib, "GiB"), (cost.minute, "minute")].into_iter();
    let prices = prices.filter(|(price, _)| !price.is_zero());
    let prices: Vec<_> = prices.map(|(price, unit)| format!("{price} per {unit}")).collect();
    let terms = (!cost.terms.is_empty()).then(|| ("terms", cost.terms.clone()));
    [("price", prices.join(" + "))].into_iter().chain(terms).collect()
}

/// The name under which the user's node reaches the service of a licence.
pub(super) fn licensed_name(
    name: &str,
    licence: &str,
    context: &Context<'_>,
) -> Result<String, Failure> {
    let data = context.data()?;
    if !data.has_node() {
        return Err(Failure::usage("--licence needs a node of your own")
            .next("leave it out, after: polity grant accept FILE --api HOST:PORT"));
    }
    let chain = grants::find(licence, &grants::held(&data)?)?;
    if !chain.last().payload.allows(&Permission::Call(name.into())) {
        return Err(Failure::usage(format!("this licence is not for {}", text::escape(name)))
            .next("see your licences with: polity grant list"));
    }
    Ok(format!("{LICENCE_PREFIX}{}", chain.id()))
}
