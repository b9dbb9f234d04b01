//! Checks names from foreign content before they are written to a disk.

use crate::Error;
use std::collections::HashMap;

/// The longest name that common file systems accept, in bytes.
pub const NAME_BYTES: usize = 255;

/// Checks that a name can be written to a disk unchanged, as one component of a path: UTF-8 of 1 to
/// [`NAME_BYTES`] bytes, not `.` or `..`, without `/` and zero bytes. Other control characters are
/// allowed, as in the `Icon\r` of macOS. A caller that prints the name has to escape them, or use
/// [`safe_name`], which refuses them. Names that only some systems refuse are allowed, too (`CON`,
/// a colon, a backslash).
///
/// # Errors
/// [`Error::Name`] with the reason.
pub fn file_name(name: &[u8]) -> Result<&str, Error> {
    let bad = |reason| Err(Error::name(&String::from_utf8_lossy(name), reason));
    let Ok(text) = std::str::from_utf8(name) else { return bad("it is not UTF-8") };
    match text {
        "" => bad("a name cannot be empty"),
        "." | ".." => bad("it is a reserved name"),
        _ if text.contains('/') => bad("a name cannot contain a slash"),
        _ if text.contains('\0') => bad("a zero byte"),
        _ if text.len() > NAME_BYTES => bad("it is longer than 255 bytes"),
        _ => Ok(text),
    }
}

/// As [`file_name`], but the name can also be printed unchanged: it has no control characters,
/// which could move the cursor of a terminal.
///
/// # Errors
/// [`Error::Name`] with the reason.
pub fn safe_name(name: &[u8]) -> Result<&str, Error> {
    let text = file_name(name)?;
    match text.chars().any(char::is_control) {
        true => Err(Error::name(text, "a control character")),
        false => Ok(text),
    }
}

/// Finds names in one directory that differ only in case, which many disks treat as the same name.
/// It uses the case of Unicode. It does not compare different compositions of the same letter as
/// equal.
#[derive(Clone, Debug, Default)]
pub struct CaseClashes(HashMap<String, String>);

impl CaseClashes {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a name, and returns the earlier name with which it clashes.
    pub fn add(&mut self, name: &str) -> Option<&str> {
        let lower = name.to_lowercase();
        match self.0.entry(lower) {
            std::collections::hash_map::Entry::Occupied(before) => Some(before.into_mut()),
            std::collections::hash_map::Entry::Vacant(free) => {
                free.insert(name.to_string());
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_names_pass_as_they_are() {
        let long = "x".repeat(NAME_BYTES);
        for name in ["a", "...", ".hidden", "a b", "é", "-rf", "a\\b", "C:", &long] {
            assert_eq!(safe_name(name.as_bytes()), Ok(name));
        }
    }

    #[test]
    fn unsafe_and_invalid_names_are_refused() {
        let long = [b'x'; NAME_BYTES + 1];
        let two = "é".repeat(128);
        for name in [
            &b""[..],
            b".",
            b"..",
            b"/",
            b"a/b",
            b"../a",
            b"a\0",
            b"a\nb",
            b"\x1b[2J",
            b"\x7f",
            b"\xff",
            b"\xc2\x85",
            &long,
            two.as_bytes(),
        ] {
            assert!(matches!(safe_name(name), Err(Error::Name { .. })), "{name:x?}");
        }
    }

    #[test]
    fn file_names_may_contain_control_characters_but_no_path() {
        for name in ["Icon\r", "a\tb", "a\nb", "\x1b[2J", "\x7f", "\u{85}", "a"] {
            assert_eq!(file_name(name.as_bytes()), Ok(name));
        }
        let long = [b'x'; NAME_BYTES + 1];
        for name in [&b""[..], b".", b"..", b"/", b"a/b", b"a\0", b"\xff", &long] {
            assert!(matches!(file_name(name), Err(Error::Name { .. })), "{name:x?}");
        }
    }

    #[test]
    fn names_that_differ_in_case_only_clash() {
        let mut clashes = CaseClashes::new();
        assert_eq!(clashes.add("Read.me"), None);
        assert_eq!(clashes.add("ÉTÉ"), None);
        assert_eq!(clashes.add("other"), None);
        assert_eq!(clashes.add("READ.ME"), Some("Read.me"));
        assert_eq!(clashes.add("été"), Some("ÉTÉ"));
        assert_eq!(clashes.add("été"), Some("ÉTÉ"));
    }
}
