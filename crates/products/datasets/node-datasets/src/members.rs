//! Finds owners and nodes by what users type, and names them in messages.

use api::{ApiError, Code, datasets::NamedKey};
use identity::PublicKey;
use protocol::{Roster, printable};
use std::collections::BTreeSet;

const NAME_CHARS: usize = 64;
/// The minimum length of a key's beginning or end.
const KEY_PART_CHARS: usize = 8;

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

/// Owners choose their names, and can search for a key that ends in a word. So only a whole key
/// takes precedence, and any other text must match exactly one owner.
pub(crate) fn find_owner(roster: &Roster, text: &str) -> Result<PublicKey, ApiError> {
    find(roster, text, roster.owners().map(|(key, _)| *key))
}

/// The node with this key, or all nodes of this owner: at least one.
pub(crate) fn find_nodes(roster: &Roster, text: &str) -> Result<BTreeSet<PublicKey>, ApiError> {
    let nodes = roster.nodes().chain(roster.removed_nodes()).map(|(key, _)| *key);
    let owner = find(roster, text, nodes.chain(roster.owners().map(|(key, _)| *key)))?;
    if roster.owner(&owner).is_none() {
        return Ok([owner].into());
    }
    let nodes = roster.nodes().filter(|(node, _)| roster.represented_owner(node) == Some(owner));
    let nodes: BTreeSet<_> = nodes.map(|(node, _)| *node).collect();
    if nodes.is_empty() {
        return Err(ApiError::new(Code::NotFound, format!("{} has no node", name(roster, &owner)))
            .next("see the nodes with: polity node list"));
    }
    Ok(nodes)
}

fn find(
    roster: &Roster,
    text: &str,
    keys: impl Iterator<Item = PublicKey>,
) -> Result<PublicKey, ApiError> {
    let (whole, part) = (text.parse::<PublicKey>().ok(), text.trim_start_matches('…'));
    let has_part = |key: String| key.starts_with(part) || key.ends_with(part);
    let matches = |key: &PublicKey| match whole {
        Some(whole) => whole == *key,
        None => {
            (roster.owner(key).is_some_and(|it| it.name == text) && !roster.is_expelled(key))
                || (part.len() >= KEY_PART_CHARS && has_part(key.to_string()))
        }
    };
    let (found, text): (Vec<_>, _) = (keys.filter(matches).collect(), printable(text, NAME_CHARS));
    match found[..] {
        [key] => Ok(key),
        [] => Err(ApiError::new(Code::NotFound, format!("no owner is called '{text}'"))
            .next("see the owners with: polity node list")),
        _ => {
            let keys: Vec<_> = found.iter().map(ToString::to_string).collect();
            Err(ApiError::new(Code::Refused, format!("several owners are called '{text}'"))
                .next(format!("give one of these keys instead: {}", keys.join(", "))))
        }
    }
}
