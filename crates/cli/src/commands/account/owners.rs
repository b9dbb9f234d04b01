//! Finds the other owner of an account by its name or key.

use crate::{lookup::owner_lookup, terminal::pasted};
use api::{
    NodeApi,
    request::{RequestHandler, call, list::ListAccounts},
};
use client::failure::Failure;
use identity::PublicKey;

/// Owners choose their own names, so an ambiguous name is refused.
pub(super) async fn find(
    node: &(impl NodeApi + RequestHandler),
    text: &str,
) -> Result<PublicKey, Failure> {
    if let Ok(key) = pasted::visible(text).trim().parse() {
        return Ok(key);
    }
    let members = node.nodes().await?.into_iter().map(|it| (it.owner, it.owner_name));
    // An owner that has left the network can still have a debt.
    let known = call(node, ListAccounts { local: false })
        .await?
        .into_iter()
        .map(|it| (it.account.owner, it.name));
    owner_lookup::find(text, &known.chain(members).collect())
}
