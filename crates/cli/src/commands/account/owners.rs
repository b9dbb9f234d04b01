//! Finds the other owner of an account by its name or key.

use crate::{
    id_lookup::{ItemNames, find_id},
    pasted,
};
use api::{
    NodeApi,
    request::{RequestHandler, call, list::ListAccounts},
};
use client::{failure::Failure, text};
use identity::PublicKey;
use std::collections::BTreeMap;

const OWNERS: ItemNames =
    ItemNames { singular: "owner", plural: "owners", list_command: "polity trust list" };

/// Owners choose their own names, so an ambiguous name is refused.
pub(super) async fn find(
    node: &(impl NodeApi + RequestHandler),
    text: &str,
) -> Result<PublicKey, Failure> {
    let text = pasted::visible(text);
    let text = text.trim();
    if let Ok(key) = text.parse() {
        return Ok(key);
    }
    let members = node.nodes().await?.into_iter().map(|it| (it.owner, it.owner_name));
    // An owner that has left the network can still have a debt.
    let known =
        call(node, ListAccounts {}).await?.into_iter().map(|it| (it.account.owner, it.name));
    let names: BTreeMap<_, _> = known.chain(members).collect();
    let by_key = find_id(text, &OWNERS, names.keys().copied()).ok();
    let fits = |key: &&PublicKey| names[*key] == text || Some(**key) == by_key;
    let shown = text::escape(text);
    match names.keys().filter(fits).collect::<Vec<_>>().as_slice() {
        [owner] => Ok(**owner),
        [] => Err(Failure::usage(format!("no owner is called '{shown}'"))
            .next(format!("see the names and keys with: {}", OWNERS.list_command))),
        several => {
            let keys: Vec<_> = several.iter().map(ToString::to_string).collect();
            Err(Failure::usage(format!("'{shown}' matches more than one owner"))
                .next(format!("give one of these keys: {}", keys.join(", "))))
        }
    }
}
