//! Finds files whose names look like the typed one but consist of other characters: é is one
//! character (Unicode NFC), or e and an accent (NFD, as macOS writes names for other systems).

use icu_normalizer::ComposingNormalizerBorrowed;
use std::{
    borrow::Cow,
    fs,
    path::{Path, PathBuf},
};

/// The text with each accent in one character with its letter (Unicode NFC).
pub fn composed(text: &str) -> Cow<'_, str> {
    ComposingNormalizerBorrowed::new_nfc().normalize(text)
}

/// An existing path that looks like `path`, which does not exist.
pub fn look_alike(path: &Path) -> Option<PathBuf> {
    if path.as_os_str().is_ascii() {
        return None;
    }
    let mut found = PathBuf::new();
    for part in path.components() {
        let next = found.join(part);
        if next.symlink_metadata().is_ok() {
            found = next;
            continue;
        }
        let wanted = composed(part.as_os_str().to_str()?);
        let dir = if found.as_os_str().is_empty() { Path::new(".") } else { &found };
        let names = fs::read_dir(dir).ok()?.filter_map(|entry| Some(entry.ok()?.file_name()));
        let looks_so = |name: &str| composed(name) == wanted;
        let name = names.into_iter().find(|name| name.to_str().is_some_and(looks_so))?;
        found.push(name);
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_unicode_forms_are_found_in_every_part_of_a_path() {
        let dir = tempfile::tempdir().unwrap();
        let there = dir.path().join("re\u{301}sultats/caf\u{e9}.csv");
        fs::create_dir(there.parent().unwrap()).unwrap();
        fs::write(&there, "1").unwrap();
        let typed = dir.path().join("r\u{e9}sultats/cafe\u{301}.csv");
        assert_eq!(look_alike(&typed), Some(there));
        assert_eq!(look_alike(&dir.path().join("r\u{e9}sultats/caf\u{e8}.csv")), None);
        assert_eq!(look_alike(&dir.path().join("cafe.csv")), None);
    }
}
