//! Finds what a source in Python imports, and whether it changes where Python searches.

use super::roles::split_last;
use std::collections::BTreeSet;

const SEARCH_PATH_NAMES: [&str; 4] = ["sys.path", "addsitedir", "zipimporter", "__path__"];
const MODULE_LOADERS: [&str; 2] = ["import_module", "__import__"];
const FILE_LOADERS: [&str; 4] = ["exec", "run_path", "spec_from_file_location", "SourceFileLoader"];

#[derive(Debug, Default)]
pub(super) struct Imports<'a> {
    /// The first parts of the names of imported modules.
    pub(super) top_names: BTreeSet<&'a str>,
    /// The modules of `import a.b` and `from a import b`, as pairs of package and name.
    pub(super) members: BTreeSet<(&'a str, &'a str)>,
    /// The names of files that it may run without an import.
    pub(super) files: BTreeSet<&'a str>,
    pub(super) changes_path: bool,
    /// The parts of the paths in statements that change Python's path, and in their variables.
    pub(super) searched: BTreeSet<&'a str>,
}

impl<'a> Imports<'a> {
    pub(super) fn of(name: &'a str, text: &'a str) -> Self {
        let tokens = tokens(text);
        let statements = || tokens.split(|token| matches!(*token, "\n" | ";"));
        let (directory, _) = split_last(name);
        let mut imports = Self::default();
        for statement in statements() {
            imports.add_statement(statement, split_last(directory).1);
        }
        if tokens.iter().any(|token| FILE_LOADERS.contains(&last_name(token))) {
            let paths = tokens.iter().copied().filter_map(literal);
            imports.files.extend(paths.map(|path| split_last(path).1));
        }
        let runs = text.lines().filter_map(|line| line.trim_start().strip_prefix("%run "));
        let paths = runs.filter_map(|rest| rest.split_whitespace().find(|word| *word != "-i"));
        imports.files.extend(paths.map(|path| split_last(path.trim_matches(['"', '\''])).1));

        let is_renamed = tokens.windows(2).any(|pair| pair == ["sys", "as"])
            || ["path", "*"].iter().any(|name| imports.members.contains(&("sys", *name)));
        let is_path = |token: &&str| {
            SEARCH_PATH_NAMES.iter().any(|name| token.contains(name))
                || (is_renamed && token.split('.').any(|name| name == "path"))
        };
        let mut used = BTreeSet::<&str>::new();
        for statement in statements().rev() {
            let sets_used =
                matches!(statement, [name, "=", ..] | ["for", name, ..] if used.contains(name));
            if sets_used || statement.iter().any(is_path) {
                used.extend(statement);
            }
        }
        imports.changes_path = !used.is_empty();
        if used.contains("__file__") {
            imports.searched.extend(directory.split('/'));
        }
        imports
            .searched
            .extend(used.into_iter().filter_map(literal).flat_map(|path| path.split('/')));
        imports
    }

    fn add_statement(&mut self, statement: &[&'a str], own_package: &'a str) {
        for call in statement.windows(3) {
            if MODULE_LOADERS.contains(&last_name(call[0]))
                && let Some(module) = literal(call[2])
            {
                self.add_module(module, own_package);
            }
        }
        let Some(at) = statement.iter().position(|token| *token == "import") else { return };
        let items = statement[at + 1..].split(|token| matches!(*token, "," | "("));
        let names = items.filter_map(|item| item.first().copied());
        if let [.., "from", module] = statement[..at] {
            let package = self.add_module(module, own_package);
            self.members.extend(names.map(|name| (package, name)));
        } else {
            for module in names {
                self.add_module(module, own_package);
            }
        }
    }

    /// Returns the last part of the module's name.
    fn add_module(&mut self, module: &'a str, own_package: &'a str) -> &'a str {
        let mut package = own_package;
        for (at, name) in module.split('.').enumerate().filter(|(_, name)| !name.is_empty()) {
            if at == 0 {
                self.top_names.insert(name);
            } else {
                self.members.insert((package, name));
            }
            package = name;
        }
        package
    }
}

fn last_name(dotted: &str) -> &str {
    dotted.rsplit('.').next().unwrap_or_default()
}

fn literal(token: &str) -> Option<&str> {
    token.starts_with(['"', '\'']).then(|| token.trim_matches(['"', '\'']))
}

/// Dotted names, strings with their quotes, punctuation, and the line ends outside of brackets.
fn tokens(mut text: &str) -> Vec<&str> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || !c.is_ascii() || c == '_' || c == '.';
    let mut tokens = Vec::new();
    let mut depth = 0_usize;
    text = text.trim_start_matches('\u{feff}');
    while let Some(first) = text.chars().next() {
        let end = match first {
            '#' => text.find(['\r', '\n']),
            '\\' => text.find('\n').map(|at| at + 1),
            '"' | '\'' => string_end(text.as_bytes()),
            _ if is_name(first) => text.find(|c| !is_name(c)),
            _ => Some(1),
        };
        let (token, rest) = text.split_at(end.unwrap_or(text.len()));
        text = rest;
        match first {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            '\n' if depth == 0 => {}
            '#' | '\\' | ' ' | '\t' | '\x0c' | '\r' | '\n' => continue,
            _ => {}
        }
        tokens.push(token);
    }
    tokens
}

/// An unclosed quote, as in a notebook's magic, ends with its line.
fn string_end(text: &[u8]) -> Option<usize> {
    let quote = &text[..if text.starts_with(&[text[0]; 3]) { 3 } else { 1 }];
    let mut at = quote.len();
    loop {
        at += match text.get(at..)? {
            rest if rest.starts_with(quote) => return Some(at + quote.len()),
            [b'\n', ..] if quote.len() == 1 => return Some(at),
            [b'\\', b'\r', b'\n', ..] => 3,
            [b'\\', ..] => 2,
            _ => 1,
        };
    }
}
