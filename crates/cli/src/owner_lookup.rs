//! Finds the owner that the user means by a name, a key, or either end of a key.

use crate::{
    id_lookup::{ItemNames, find_id},
    pasted,
};
use api::NodeInfo;
use client::{failure::Failure, text};
use identity::PublicKey;
use std::collections::BTreeMap;

const OWNERS: ItemNames =
    ItemNames { singular: "owner", plural: "owners", list_command: "polity node list --json" };

/// What a text means if it is the name of one owner and a part of the key of another. Owners choose
/// their names and can search for keys, so only `Refuse` is safe; f90a517 accepts such a text.
#[derive(Clone, Copy)]
pub(crate) enum OnClash {
    Refuse,
    Key,
    /// Unless the text is as long as the short keys that commands print.
    Name,
}

pub(crate) fn names(nodes: &[NodeInfo]) -> BTreeMap<PublicKey, String> {
    nodes.iter().map(|info| (info.owner, info.owner_name.clone())).collect()
}

/// A complete key is accepted even if no known owner has it.
pub(crate) fn find(
    text: &str,
    names: &BTreeMap<PublicKey, String>,
    on_clash: OnClash,
) -> Result<PublicKey, Failure> {
    if let Ok(key) = pasted::visible(text).trim().parse() {
        return Ok(key);
    }
    let shown = text::escape(text);
    match matching(text, names, on_clash).as_slice() {
        [only] => Ok(*only),
        [] => Err(Failure::usage(format!("no owner is called '{shown}'")).next(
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

/// The known owners that `text` can mean.
pub(crate) fn matching(
    text: &str,
    names: &BTreeMap<PublicKey, String>,
    on_clash: OnClash,
) -> Vec<PublicKey> {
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
    let Some(key) = by_key else { return found };
    match on_clash {
        OnClash::Name if clean.len() < key.short().len() => {}
        OnClash::Name | OnClash::Key => found = vec![key],
        OnClash::Refuse if found.contains(&key) => {}
        OnClash::Refuse => found.push(key),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_never_stands_for_a_key_as_commands_print_it() {
        let [lab, other] = [1, 2].map(|n| identity::SecretKey::from_seed([n; 32]).public());
        let found = |text: &str, other_name: &str| {
            let names = BTreeMap::from([(lab, "Lab B".into()), (other, other_name.into())]);
            [OnClash::Refuse, OnClash::Key, OnClash::Name].map(|it| find(text, &names, it).ok())
        };
        let (whole, short) = (lab.to_string(), lab.short());
        for text in ["Lab B", " Lab B\u{200b}", whole.as_str(), short.as_str()] {
            assert_eq!(found(text, "other"), [Some(lab); 3], "{text}");
        }
        assert_eq!(found(&whole, &whole), [Some(lab); 3]);
        assert_eq!(found(&short, &short), [None, Some(lab), Some(lab)]);
        let end = &whole[whole.len() - 4..];
        assert_eq!(found(end, end), [None, Some(lab), Some(other)]);
        assert_eq!([found("Lab B", "Lab B"), found("nobody", "other")], [[None; 3]; 2]);
    }
}
