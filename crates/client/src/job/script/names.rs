//! Recognises bundled modules and secret files by name, using the lists in `_names.py`.

use offline::name_lists::list;

/// Whether the interpreter for Python has a module or package.
pub(super) fn is_bundled_module(module: &str) -> bool {
    list("STANDARD").chain(list("INSTALLED")).any(|name| name == module)
}

/// Whether the name of a file, or of a directory above it, suggests a secret.
/// `python/polity/_script.py` has the same rule.
pub(super) fn may_hold_secret(path: &str) -> bool {
    if path.ends_with(".py") {
        return false;
    }
    let path = path.to_lowercase();
    let (directories, name) = path.rsplit_once('/').unwrap_or(("", path.as_str()));
    let stem = name.split_once('.').map_or(name, |(stem, _)| stem);
    let ending = name.rsplit_once('.').map(|(_, ending)| ending);
    let has_word = |word: String| {
        delimited(name).contains(&word)
            || directories.split('/').any(|directory| delimited(directory).ends_with(&word))
    };
    list("SECRET_STEMS").any(|known| known == stem)
        || list("SECRET_ENDINGS").any(|known| Some(known) == ending)
        || list("SECRET_WORDS").map(delimited).any(has_word)
}

/// A name with underscores around and between its words.
fn delimited(name: &str) -> String {
    format!("_{}_", name.replace(|character: char| !character.is_ascii_alphanumeric(), "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_modules_of_the_interpreter_are_known() {
        assert!(["abc", "secrets", "time", "yaml"].into_iter().all(is_bundled_module));
        assert!(!["src", "test", "token_counts", ""].into_iter().any(is_bundled_module));
    }

    #[test]
    fn files_that_may_hold_secrets_are_known_by_their_paths() {
        let cases = include_str!("../../../../../python/tests/secret_files.txt");
        for line in cases.lines().skip(1) {
            let (verdict, path) = line.split_once(' ').unwrap();
            assert_eq!(may_hold_secret(path), verdict == "stays", "{path}");
        }
    }
}
