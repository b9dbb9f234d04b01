//! Finds the job, node, owner or evidence that the user means by a whole id, or by the first or
//! last characters of one.

use crate::terminal::pasted;
use client::failure::Failure;
use std::fmt::Display;

/// The minimum number of characters that identify something.
const SHORTEST: usize = 4;

/// The words for the things that an id is looked up in.
pub(crate) struct ItemNames {
    pub(crate) singular: &'static str,
    pub(crate) plural: &'static str,
    /// The command that lists them.
    pub(crate) list_command: &'static str,
}

pub(crate) const NODES: ItemNames =
    ItemNames { singular: "node", plural: "nodes", list_command: "polity node list" };

/// Finds the only one of `ids` that begins or ends with `text`.
pub(crate) fn find_id<T: Display + Ord>(
    text: &str,
    kind: &ItemNames,
    ids: impl IntoIterator<Item = T>,
) -> Result<T, Failure> {
    let next = format!("list them with: {}", kind.list_command);
    let text = pasted::visible(text);
    let text = text.trim();
    let part = text.trim_matches('…');
    if part.chars().count() < SHORTEST {
        let message = format!("'{text}' is too short to identify one of the {}", kind.plural);
        return Err(Failure::usage(message).next(format!(
            "give at least {SHORTEST} characters of the beginning or the end; {next}"
        )));
    }
    let matches = |id: &T| {
        let id = id.to_string();
        let begins = !text.starts_with('…') && id.starts_with(part);
        begins || (!text.ends_with('…') && id.ends_with(part))
    };
    let mut found: Vec<_> = ids.into_iter().filter(matches).collect();
    found.sort();
    found.dedup();
    let plural = found.len() > 1;
    match found.pop() {
        Some(only) if !plural => Ok(only),
        Some(_) => {
            let message = format!("several {} begin or end with '{text}'", kind.plural);
            Err(Failure::usage(message).next(next))
        }
        None => {
            let message = format!("no {} begins or ends with '{text}'", kind.singular);
            Err(Failure::usage(message).with_code(api::Code::NotFound).next(next))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: ItemNames =
        ItemNames { singular: "word", plural: "words", list_command: "polity words" };

    fn find_id(text: &str) -> Result<&'static str, String> {
        let words = ["abcd-1234", "abcd-5678", "wxyz-1234", "wxyz-1234"];
        super::find_id(text, &WORDS, words).map_err(|failure| failure.message)
    }

    #[test]
    fn an_id_is_found_by_its_whole_its_beginning_or_its_end() {
        assert_eq!(find_id("abcd-1234"), Ok("abcd-1234"));
        assert_eq!(find_id("5678"), Ok("abcd-5678"));
        // A duplicate counts once.
        assert_eq!(find_id("wxyz"), Ok("wxyz-1234"));
        // Short forms as Polity prints them.
        assert_eq!(find_id("…5678"), Ok("abcd-5678"));
        assert_eq!(find_id("wxyz…"), Ok("wxyz-1234"));
        // Text copied from a page or a mail.
        assert_eq!(find_id("\u{200b}abcd-1234\u{a0}"), Ok("abcd-1234"));
    }

    #[test]
    fn unknown_ambiguous_and_short_ids_are_refused() {
        assert!(find_id("1234").unwrap_err().contains("several words"));
        assert!(find_id("abcd").unwrap_err().contains("several words"));
        assert!(find_id("cd-1").unwrap_err().contains("no word"));
        assert!(find_id("5678…").unwrap_err().contains("no word"));
        assert!(find_id("…wxyz").unwrap_err().contains("no word"));
        for short in ["", "…", "678", "…678"] {
            assert!(find_id(short).unwrap_err().contains("too short"), "{short}");
        }
    }
}
