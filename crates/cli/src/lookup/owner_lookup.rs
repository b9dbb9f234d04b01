//! Finds the owner that the user means by a name, a key, or either end of a key.

use super::id_lookup::{ItemNames, find_id};
use crate::terminal::pasted;
use api::{NodeApi, NodeInfo};
use client::{failure::Failure, text};
use identity::PublicKey;
use std::collections::BTreeMap;

const OWNERS: ItemNames =
    ItemNames { singular: "owner", plural: "owners", list_command: "polity node list --json" };

pub(crate) fn names(nodes: &[NodeInfo]) -> BTreeMap<PublicKey, String> {
    nodes.iter().map(|info| (info.owner, info.owner_name.clone())).collect()
}

/// A complete key is accepted even if no known owner has it.
pub(crate) fn find(text: &str, names: &BTreeMap<PublicKey, String>) -> Result<PublicKey, Failure> {
    if let Ok(key) = pasted::visible(text).trim().parse() {
        return Ok(key);
    }
    let shown = text::escape(text);
    match matching(text, names).as_slice() {
        [only] => Ok(*only),
        [] => Err(Failure::usage(format!("no owner is called '{shown}'")).with_code(api::Code::NotFound).next(
            "give a name, or enough of either end of a key to identify it; list them with: polity \
             node list",
        )),
        several => {
            let keys: Vec<_> = several.iter().map(ToString::to_string).collect();
            Err(Failure::usage(format!("'{shown}' matches more than one owner"))
                .next(format!("give the key of one of these: {}", keys.join(", "))))
        }
    }
}

/// The known owners that `text` can mean. Owners choose their names and can search for keys, so
/// neither a name nor a part of a key wins over the other.
pub(crate) fn matching(text: &str, names: &BTreeMap<PublicKey, String>) -> Vec<PublicKey> {
    let called = |wanted: &str| -> Vec<PublicKey> {
        names.iter().filter(|(_, name)| name.as_str() == wanted).map(|(key, _)| *key).collect()
    };
    let visible = pasted::visible(text);
    let clean = visible.trim();
    let by_key = find_id(clean, &OWNERS, names.keys().copied()).ok();
    let mut found = called(text);
    if found.is_empty() {
        found = called(clean);
    }
    if found.is_empty() || clean.parse::<PublicKey>().is_ok() {
        return by_key.into_iter().collect();
    }
    if let Some(key) = by_key.filter(|key| !found.contains(key)) {
        found.push(key);
    }
    found
}

/// The name of an owner for a message, with the end of its key because names need not be unique.
pub(crate) fn describe(owner: PublicKey, nodes: &[NodeInfo]) -> String {
    match nodes.iter().find(|info| info.owner == owner && !info.owner_name.is_empty()) {
        Some(info) => format!("{} (…{})", text::escape(&info.owner_name), owner.short()),
        None => format!("…{}", owner.short()),
    }
}

/// [`find`] among the owners that a node knows.
pub(crate) async fn find_on(node: &impl NodeApi, text: &str) -> Result<PublicKey, Failure> {
    find(text, &names(&node.nodes().await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_never_stands_for_the_key_of_another_owner() {
        let [lab, other] = [1, 2].map(|n| identity::SecretKey::from_seed([n; 32]).public());
        let found = |text: &str, other_name: &str| {
            find(text, &BTreeMap::from([(lab, "Lab B".into()), (other, other_name.into())])).ok()
        };
        let (whole, short) = (lab.to_string(), lab.short());
        for text in ["Lab B", " Lab B\u{200b}", whole.as_str(), short.as_str()] {
            assert_eq!(found(text, "other"), Some(lab), "{text}");
        }
        assert_eq!(found(&whole, &whole), Some(lab));
        for text in [short.as_str(), &whole[whole.len() - 4..], "Lab B"] {
            assert_eq!(found(text, text), None, "{text}");
        }
        assert_eq!(found("nobody", "other"), None);
    }
}
