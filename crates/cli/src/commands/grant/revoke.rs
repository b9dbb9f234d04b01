//! `polity grant revoke`: ends grants on this node and on the ledger.

use crate::{
    context::Context,
    local_node::connect,
    membership::grants::{find, own_key, read},
};
use api::request::{call, list::RevokeGrant};
use client::{data::DataDir, exit::Exit, failure::Failure, text};
use futures::{StreamExt, stream};
use identity::{PublicKey, Signed};
use protocol::fleet::{GrantChain, Revocation};
use serde_json::json;

/// Fewer than the requests that the holder of a grant can have under way.
const CONCURRENT_REQUESTS: usize = 24;

const AFTER: &str = "\
Your node refuses the grant at once, and closes its streams and connections. If
the ledger is stalled, the node submits the revocation when it continues.

Once the revocation is on the ledger, no device starts a command that needs the
grant, even one that was ordered earlier. Running programs are not stopped.

Examples:
  polity grant revoke 4fzxk2ua
  polity grant revoke z6Mk…          all grants that you gave to this key
  polity grant revoke @ana.grant     on another machine of yours";

/// `polity grant revoke`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Either end of the grant's id, the key of its holder, or a file with its line
    #[arg(value_name = "GRANT|KEY|@FILE")]
    grant: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let (chains, key) = (named(&args.grant, &data)?, own_key(&data)?);
    let node = connect::node(&data)?;
    // A grant that only calls services cannot read the node's status.
    let network = match data.genesis()? {
        Some(genesis) => genesis.network(),
        None => api::NodeApi::status(&node).await?.network,
    };
    let revoke = async |chain: &GrantChain| {
        let revocation = Signed::new(Revocation { chain: chain.clone() }, network, &key);
        call(&node, RevokeGrant { revocation }).await?;
        context.out.print_message(format!("Grant {} is revoked.", text::short_id(chain.id())));
        Ok::<_, Failure>(())
    };
    // The node must get every revocation, also while the first one waits for the ledger.
    let requests = stream::iter(&chains).map(&revoke).buffered(CONCURRENT_REQUESTS);
    requests.collect::<Vec<_>>().await.into_iter().collect::<Result<(), _>>()?;
    let ids: Vec<_> = chains.iter().map(GrantChain::id).collect();
    context.out.data(&json!({ "revoked": ids }), String::new)?;
    Ok(Exit::Success)
}

fn named(text: &str, data: &DataDir) -> Result<Vec<GrantChain>, Failure> {
    if text.starts_with('@') {
        return Ok(vec![read(text)?.chain]);
    }
    let mut chains = data.grants()?;
    let Ok(holder) = text.parse::<PublicKey>() else { return Ok(vec![find(text, &chains)?]) };
    chains.retain(|chain| chain.last().payload.holder == holder);
    if chains.is_empty() {
        return Err(Failure::usage(format!("this directory has no grant to {holder}"))
            .next("revoke it where you gave it, or name the file with its line: @FILE"));
    }
    Ok(chains)
}
