//! Matches path patterns as the shell does (POSIX.1-2024, Shell Command Language, 2.14): `*`, `?`,
//! `[a-z]`, `[!a-z]`, `[[:digit:]]`, and `\` before a literal character. `**` stands for any number
//! of directories.

use crate::failure::Failure;
use std::{
    ffi::OsString,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The maximum length of an untrusted pattern.
const UNTRUSTED_BYTES: usize = 1024;

/// One component of a pattern.
#[derive(Debug)]
enum Segment {
    Name(String),
    /// All names that match.
    Glob(Vec<Token>),
    /// `**`: this directory and all below it.
    Recursive,
}

#[derive(Debug)]
enum Token {
    Literal(char),
    AnyChar,
    AnyText,
    Set { not: bool, of: Vec<SetMember> },
}

/// An element of a bracket expression.
#[derive(Debug)]
enum SetMember {
    Range(char, char),
    Class(IsMember),
}

type IsMember = fn(char) -> bool;

const CLASSES: [(&str, IsMember); 12] = [
    ("[:alnum:]", char::is_alphanumeric),
    ("[:alpha:]", char::is_alphabetic),
    ("[:blank:]", |c| matches!(c, ' ' | '\t')),
    ("[:cntrl:]", char::is_control),
    ("[:digit:]", |c| c.is_ascii_digit()),
    ("[:graph:]", |c| !c.is_control() && !c.is_whitespace()),
    ("[:lower:]", char::is_lowercase),
    ("[:print:]", |c| !c.is_control()),
    ("[:punct:]", |c| c.is_ascii_punctuation()),
    ("[:space:]", char::is_whitespace),
    ("[:upper:]", char::is_uppercase),
    ("[:xdigit:]", |c| c.is_ascii_hexdigit()),
];

/// Whether a pattern has no special characters, so that it matches only itself.
pub fn is_plain(text: &str) -> bool {
    !text.contains(['*', '?', '[', '\\'])
}

/// All matching paths, sorted. Relative patterns start in `dir`, or else in the working directory.
/// Invalid UTF-8 in a name counts as one unusual character.
pub fn matches(pattern: &str, dir: Option<&Path>) -> Result<Vec<PathBuf>, Failure> {
    let start = match dir {
        _ if pattern.starts_with('/') => PathBuf::from("/"),
        Some(dir) => dir.into(),
        None => PathBuf::new(),
    };
    let parts = pattern.split('/').filter(|part| !part.is_empty() && *part != ".");
    let mut parts: Vec<_> = parts.map(Segment::of).collect();
    parts.dedup_by(|one, other| matches!((one, other), (Segment::Recursive, Segment::Recursive)));
    let mut found = Vec::new();
    expand(start, &parts, &mut found)?;
    if pattern.ends_with('/') {
        found.retain(|path| path.is_dir());
    }
    found.sort_unstable();
    found.dedup();
    Ok(found)
}

/// How many components of each match come before the first wildcard, if there is one.
pub(super) fn fixed_depth(pattern: &str, dir: Option<&Path>) -> Option<usize> {
    let start = if pattern.starts_with('/') { Some(Path::new("/")) } else { dir };
    let mut parts = pattern.split('/').filter(|part| !part.is_empty() && *part != ".");
    let fixed = parts.position(|part| match Segment::of(part) {
        Segment::Name(_) => false,
        Segment::Glob(tokens) => tokens.iter().any(|token| !matches!(token, Token::Literal(_))),
        Segment::Recursive => true,
    })?;
    Some(start.map_or(0, |start| start.components().count()) + fixed)
}

/// The pattern that matches only this text.
pub fn escape(text: &str) -> String {
    let escaped =
        |c: char| matches!(c, '*' | '?' | '[' | '\\').then_some('\\').into_iter().chain([c]);
    text.chars().flat_map(escaped).collect()
}

/// The first wanted match below `dir` of a pattern that is not trusted. The search passes over
/// hidden names and unreadable directories, and ends when it has used up `steps`.
pub fn first_visible(
    pattern: &str,
    dir: &Path,
    is_wanted: &dyn Fn(&Path) -> bool,
    steps: &mut usize,
) -> Option<PathBuf> {
    let is_valid = pattern.len() <= UNTRUSTED_BYTES && !pattern.split('/').any(str::is_empty);
    let parts = is_valid.then(|| PathPattern::new(pattern).0)?;
    let mut open = vec![(dir.to_path_buf(), parts.as_slice())];
    while let Some((at, parts)) = open.pop() {
        *steps = steps.checked_sub(1)?;
        let (part, rest) = match parts.split_first() {
            None if is_wanted(&at) => return Some(at),
            None => continue,
            Some((Segment::Name(name), rest)) => {
                open.extend((!is_hidden(name)).then(|| (at.join(name), rest)));
                continue;
            }
            Some(split) => split,
        };
        let entries = fs::read_dir(or_current(&at)).into_iter().flatten().flatten();
        let mut entries: Vec<_> = entries.take(*steps).collect();
        *steps -= entries.len();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.file_name()));
        for entry in entries {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
            match part {
                _ if is_hidden(&name) => {}
                Segment::Glob(tokens) if is_match(tokens, &name) => {
                    open.push((at.join(name), rest))
                }
                Segment::Recursive if is_dir => open.push((at.join(name), parts)),
                Segment::Recursive if rest.is_empty() => open.push((at.join(name), rest)),
                _ => {}
            }
        }
        if matches!(part, Segment::Recursive) && !rest.is_empty() {
            open.push((at, rest));
        }
    }
    None
}

/// A pattern for relative paths that are not on a disk.
pub(super) struct PathPattern(Vec<Segment>);

impl PathPattern {
    pub(super) fn new(pattern: &str) -> Self {
        Self(pattern.split('/').map(Segment::of).collect())
    }

    /// Whether it matches nothing in a subdirectory.
    pub(super) fn is_flat(&self) -> bool {
        matches!(self.0[..], [Segment::Name(_) | Segment::Glob(_)])
    }

    pub(super) fn matches(&self, path: &str) -> bool {
        matches_names(&self.0, &path.split('/').collect::<Vec<_>>())
    }
}

fn matches_names(parts: &[Segment], names: &[&str]) -> bool {
    let ([part, rest @ ..], [name, below @ ..]) = (parts, names) else {
        return parts.is_empty() && names.is_empty();
    };
    match part {
        Segment::Name(own) => own == name && matches_names(rest, below),
        Segment::Glob(tokens) => is_match(tokens, name) && matches_names(rest, below),
        Segment::Recursive if rest.is_empty() => !names.iter().any(|name| is_hidden(name)),
        Segment::Recursive => {
            matches_names(rest, names) || (!is_hidden(name) && matches_names(parts, below))
        }
    }
}

fn expand(at: PathBuf, parts: &[Segment], found: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let Some((part, rest)) = parts.split_first() else {
        found.push(at);
        return Ok(());
    };
    match part {
        Segment::Name(name) => {
            let path = at.join(name);
            match path.symlink_metadata() {
                Ok(_) => expand(path, rest, found),
                Err(_) => Ok(()),
            }
        }
        Segment::Glob(tokens) => {
            for name in entry_names(&at)? {
                if is_match(tokens, &name.to_string_lossy()) {
                    expand(at.join(name), rest, found)?;
                }
            }
            Ok(())
        }
        Segment::Recursive => expand_recursive(at, rest, &mut Vec::new(), found),
    }
}

/// Collects the matches in a directory and all directories below it. `above` are the directories on
/// the way here: a link back to one of them is not followed.
fn expand_recursive(
    at: PathBuf,
    rest: &[Segment],
    above: &mut Vec<(u64, u64)>,
    found: &mut Vec<PathBuf>,
) -> Result<(), Failure> {
    let Ok(metadata) = fs::metadata(or_current(&at)) else { return Ok(()) };
    let this = (metadata.dev(), metadata.ino());
    if !metadata.is_dir() || above.contains(&this) {
        return Ok(());
    }
    above.push(this);
    for name in entry_names(&at)?.into_iter().filter(|name| !is_hidden(&name.to_string_lossy())) {
        let path = at.join(name);
        if rest.is_empty() {
            found.push(path.clone());
        }
        expand_recursive(path, rest, above, found)?;
    }
    above.pop();
    if rest.is_empty() { Ok(()) } else { expand(at, rest, found) }
}

fn or_current(dir: &Path) -> &Path {
    if dir.as_os_str().is_empty() { Path::new(".") } else { dir }
}

/// The names in a directory. Empty if `dir` is not a directory.
fn entry_names(dir: &Path) -> Result<Vec<OsString>, Failure> {
    let failed = |error| Failure::file(or_current(dir), &error);
    let leads_nowhere = |error: &io::Error| {
        matches!(error.kind(), io::ErrorKind::NotADirectory | io::ErrorKind::NotFound)
            || error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error())
    };
    let entries = match fs::read_dir(or_current(dir)) {
        Err(error) if leads_nowhere(&error) => return Ok(Vec::new()),
        // ext4 file systems have this directory at their top, and only root may read it.
        Err(error)
            if error.kind() == io::ErrorKind::PermissionDenied && dir.ends_with("lost+found") =>
        {
            return Ok(Vec::new());
        }
        entries => entries.map_err(failed)?,
    };
    entries.map(|entry| entry.map(|entry| entry.file_name()).map_err(failed)).collect()
}

fn is_hidden(name: &str) -> bool {
    name.starts_with('.')
}

fn is_match(tokens: &[Token], name: &str) -> bool {
    // The leading dot of a hidden name must be written in the pattern.
    if is_hidden(name) && !matches!(tokens.first(), Some(Token::Literal('.'))) {
        return false;
    }
    let name: Vec<char> = name.chars().collect();
    let mut token = 0;
    let mut at = 0;
    // Where to continue if the last `*` matches one more character.
    let mut star = None;
    while let Some(c) = name.get(at) {
        match tokens.get(token) {
            Some(Token::AnyText) => {
                token += 1;
                star = Some((token, at));
            }
            Some(one) if one.matches_char(*c) => (token, at) = (token + 1, at + 1),
            _ => {
                let Some((behind, from)) = star else { return false };
                star = Some((behind, from + 1));
                (token, at) = (behind, from + 1);
            }
        }
    }
    tokens[token..].iter().all(|token| matches!(token, Token::AnyText))
}

impl Segment {
    fn of(text: &str) -> Self {
        if text == "**" {
            return Self::Recursive;
        }
        let chars: Vec<char> = text.chars().collect();
        let mut tokens = Vec::new();
        let mut at = 0;
        while let Some(c) = chars.get(at) {
            let (token, read) = match c {
                '*' => (Token::AnyText, 1),
                '?' => (Token::AnyChar, 1),
                // A bracket without an end is a literal character.
                '[' => parse_bracket(&chars[at + 1..])
                    .map_or((Token::Literal('['), 1), |(set, n)| (set, n + 1)),
                _ => {
                    let (c, read) = unescape(&chars[at..]);
                    (Token::Literal(c), read)
                }
            };
            tokens.push(token);
            at += read;
        }
        let name = tokens.iter().map(|token| match token {
            Token::Literal(c) => Some(*c),
            _ => None,
        });
        name.collect::<Option<String>>().map_or(Self::Glob(tokens), Self::Name)
    }
}

/// The first character, which may be escaped with `\`, and how many characters it takes.
fn unescape(chars: &[char]) -> (char, usize) {
    match chars {
        ['\\', c, ..] => (*c, 2),
        [c, ..] => (*c, 1),
        [] => ('\0', 0),
    }
}

/// Parses a bracket expression after its `[`. Returns how many characters it takes, with the
/// closing bracket.
fn parse_bracket(chars: &[char]) -> Option<(Token, usize)> {
    let not = matches!(chars.first(), Some('!' | '^'));
    let start = usize::from(not);
    let mut of = Vec::new();
    let mut at = start;
    loop {
        let rest = chars.get(at..).filter(|rest| !rest.is_empty())?;
        // A bracket in the first position is a literal character.
        if rest[0] == ']' && at > start {
            return Some((Token::Set { not, of }, at + 1));
        }
        let next = |name: &str| name.chars().eq(rest.iter().copied().take(name.len()));
        if let Some((name, class)) = CLASSES.iter().find(|(name, _)| next(name)) {
            of.push(SetMember::Class(*class));
            at += name.len();
            continue;
        }
        let (first, read) = unescape(rest);
        at += read;
        let last = match &rest[read..] {
            ['-', last, ..] if *last != ']' => {
                let (last, read) = unescape(&rest[read + 1..]);
                at += read + 1;
                last
            }
            _ => first,
        };
        of.push(SetMember::Range(first, last));
    }
}

impl Token {
    fn matches_char(&self, c: char) -> bool {
        match self {
            Self::Literal(one) => *one == c,
            Self::AnyChar | Self::AnyText => true,
            Self::Set { not, of } => {
                let is_in = |member: &SetMember| match member {
                    SetMember::Range(first, last) => (*first..=*last).contains(&c),
                    SetMember::Class(class) => class(c),
                };
                of.iter().any(is_in) != *not
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::files::tests::dir_with;
    use std::{ffi::OsStr, os::unix::ffi::OsStrExt};

    const NAMES: [&str; 14] = [
        "a.csv",
        "B.csv",
        "b.CSV",
        "c1.csv",
        "c12.csv",
        "é.csv",
        "-x",
        "[a",
        "a]b",
        "a*b",
        ".hid",
        ".a.csv",
        "sub/a.csv",
        "sub/deep/a.csv",
    ];

    fn found(dir: &Path, pattern: &str) -> Vec<String> {
        let paths = matches(pattern, Some(dir)).unwrap();
        let below = |path: &PathBuf| path.strip_prefix(dir).unwrap().display().to_string();
        paths.iter().map(below).collect()
    }

    #[test]
    fn patterns_match_like_in_bash() {
        let dir = dir_with(&NAMES);
        // The expected results are those of bash 5 with LC_ALL=C.UTF-8.
        for (pattern, expected) in [
            ("*", "-x B.csv [a a*b a.csv a]b b.CSV c1.csv c12.csv sub é.csv"),
            ("*.csv", "B.csv a.csv c1.csv c12.csv é.csv"),
            ("*.CSV", "b.CSV"),
            ("[a-z]*.csv", "a.csv c1.csv c12.csv"),
            ("[!a-z]*.csv", "B.csv é.csv"),
            ("[^a-z]*.csv", "B.csv é.csv"),
            ("[z-a]*", ""),
            ("[[:upper:]]*", "B.csv"),
            ("c[[:digit:]]*.csv", "c1.csv c12.csv"),
            ("c[1-3]*2.csv", "c12.csv"),
            ("c*1*.csv", "c1.csv c12.csv"),
            ("c?.csv", "c1.csv"),
            ("?.csv", "B.csv a.csv é.csv"),
            ("a**v", "a.csv"),
            (".*csv", ".a.csv"),
            ("[.]*", ""),
            ("a[*]b", "a*b"),
            ("a\\*b", "a*b"),
            ("[]a]*b", "a*b a]b"),
            ("a[]]b", "a]b"),
            ("[a*", "[a"),
            ("[a-]x", "-x"),
            ("*/a.csv", "sub/a.csv"),
            ("*/*/*.csv", "sub/deep/a.csv"),
            ("s*b/../a.csv", "sub/../a.csv"),
        ] {
            assert_eq!(found(dir.path(), pattern).join(" "), expected, "{pattern}");
        }
    }

    #[test]
    fn two_stars_match_any_directories_and_link_cycles_end() {
        let dir = dir_with(&NAMES);
        std::os::unix::fs::symlink(".", dir.path().join("sub/again")).unwrap();
        let all = ["a.csv", "sub/a.csv", "sub/deep/a.csv"];
        assert_eq!(found(dir.path(), "**/a.csv"), all);
        assert_eq!(found(dir.path(), "./sub/**/a.csv"), all[1..]);
        assert_eq!(found(dir.path(), "sub/deep/**"), all[2..]);
        std::os::unix::fs::symlink("itself", dir.path().join("itself")).unwrap();
        assert_eq!(found(dir.path(), "*/*.csv"), all[1..2]);
    }

    #[test]
    fn names_that_are_not_utf_8_can_match() {
        let dir = dir_with(&["a.csv"]);
        let name = OsStr::from_bytes(b"caf\xe9");
        fs::write(dir.path().join(name), "1").unwrap();
        assert_eq!(found(dir.path(), "*.csv"), ["a.csv"]);
        assert_eq!(matches("caf?", Some(dir.path())).unwrap(), [dir.path().join(name)]);
        // Directories on the way may have invalid names too.
        fs::create_dir(dir.path().join("sub")).unwrap();
        let odd = dir.path().join("sub").join(name);
        fs::create_dir(&odd).unwrap();
        fs::write(odd.join("b.csv"), "1").unwrap();
        assert_eq!(matches("*.csv", Some(&odd)).unwrap(), [odd.join("b.csv")]);
        assert_eq!(matches("**/b.csv", Some(dir.path())).unwrap(), [odd.join("b.csv")]);
    }

    #[test]
    fn a_pattern_without_special_characters_is_plain() {
        assert!(is_plain("data/a b.csv") && !is_plain("[a]") && !is_plain("a\\b"));
    }
}
