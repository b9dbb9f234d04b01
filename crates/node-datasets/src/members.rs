//! Finds owners and nodes by what users type, and names them in messages.

use api::{ApiError, Code, datasets::NamedKey};
use identity::PublicKey;
use protocol::{Roster, printable};
use std::collections::BTreeSet;

const NAME_CHARS: usize = 64;

pub(crate) fn owner_of(roster: &Roster, node: &PublicKey) -> Option<PublicKey> {
    roster.node(node).map(|record| record.owner)
}

/// The name of an owner, or of a node's owner. If another owner has the same name, it is the end of
/// the key. [`find_owner`] accepts both.
pub(crate) fn name(roster: &Roster, key: &PublicKey) -> String {
    let owner = roster.node(key).or(roster.removed_node(key)).map_or(*key, |node| node.owner);
    let name = roster.owner(&owner).map(|record| printable(&record.name, NAME_CHARS));
    name.filter(|name| find_owner(roster, name) == Ok(owner)).unwrap_or_else(|| owner.short())
}

/// The name as an argument of a command.
pub(crate) fn quoted(roster: &Roster, key: &PublicKey) -> String {
    client::text::shell_quote(&name(roster, key))
}

pub(crate) fn named(roster: &Roster, key: &PublicKey) -> NamedKey {
    NamedKey { key: *key, name: name(roster, key) }
}

/// Owners choose their names, so keys go first, and an ambiguous name is refused.
pub(crate) fn find_owner(roster: &Roster, text: &str) -> Result<PublicKey, ApiError> {
    let mut found: Vec<_> = roster.owners().filter(|(key, _)| is_key(key, text)).collect();
    if found.is_empty() {
        found.extend(
            roster.owners().filter(|(key, it)| it.name == text && !roster.is_expelled(key)),
        );
    }
    let text = printable(text, NAME_CHARS);
    match found[..] {
        [(owner, _)] => Ok(*owner),
        [] => Err(ApiError::new(Code::NotFound, format!("no owner is called '{text}'"))
            .next("see the owners with: polity node list")),
        _ => {
            let keys: Vec<_> = found.iter().map(|(key, _)| key.to_string()).collect();
            Err(ApiError::new(Code::Refused, format!("{} owners are called '{text}'", keys.len()))
                .next(format!("write the key instead of the name: {}", keys.join(" or "))))
        }
    }
}

/// The node with this key, or all nodes of this owner: at least one.
pub(crate) fn find_nodes(roster: &Roster, text: &str) -> Result<BTreeSet<PublicKey>, ApiError> {
    let mut all = roster.nodes().chain(roster.removed_nodes());
    if let Some((node, _)) = all.find(|(node, _)| is_key(node, text)) {
        return Ok([*node].into());
    }
    let owner = find_owner(roster, text)?;
    let nodes = roster.nodes().filter(|(_, record)| record.owner == owner);
    let nodes: BTreeSet<_> = nodes.map(|(node, _)| *node).collect();
    if nodes.is_empty() {
        return Err(ApiError::new(Code::NotFound, format!("{} has no node", name(roster, &owner)))
            .next("see the nodes with: polity node list"));
    }
    Ok(nodes)
}

fn is_key(key: &PublicKey, text: &str) -> bool {
    key.short() == text.trim_start_matches('…') || text.parse() == Ok(*key)
}
