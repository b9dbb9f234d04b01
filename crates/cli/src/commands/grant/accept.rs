//! `polity grant accept` and `polity grant token`: the commands for the holder of a grant.

use crate::{
    context::Context,
    membership::{
        grant_file::token,
        grants::{find, held, own_key},
    },
};
use client::{exit::Exit, failure::Failure};
use serde_json::json;

pub(super) const AFTER: &str = "\
If you run no node, your commands go through a node of the grant's owner.
Beyond loopback its API uses TLS, and you need the output of
'polity key authority'.

Examples:
  polity grant accept ana.grant
  polity grant accept ana.grant --api 127.0.0.1:4871
  polity grant accept ana.grant --api lab.example:8443 --authority lab.pem";

/// `polity grant token`
#[derive(Debug, clap::Args)]
pub(super) struct TokenArgs {
    /// A grant that you hold: the beginning or end of its id
    #[arg(value_name = "GRANT")]
    grant: String,
}

pub(super) fn print_token(args: &TokenArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let chain = find(&args.grant, &held(&data)?)?;
    let genesis = data.genesis()?.ok_or_else(|| Failure::usage("accept the grant again"))?;
    let token = token(chain, genesis.network(), &own_key(&data)?);
    context.out.secret_data(&json!({ "token": *token }), &token)?;
    Ok(Exit::Success)
}
