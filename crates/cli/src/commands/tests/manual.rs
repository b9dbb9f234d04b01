//! Every `polity` command in a code block of the manual parses, even if no test can run it.

use crate::commands::Cli;
use clap::error::{ContextKind, ErrorKind};
use std::{env, fs, mem, path::PathBuf};

#[test]
fn every_command_in_the_manual_parses() {
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../..");
    let mut pages = vec![root.join("README.md"), root.join("SECURITY.md")];
    for directory in ["start", "concepts", "guides", "operate", "reference", "dev"] {
        let entries = fs::read_dir(root.join("docs").join(directory)).unwrap();
        pages.extend(entries.map(|entry| entry.unwrap().path()));
    }
    // The reference is generated, and has usage lines instead of commands.
    pages.retain(|page| page.extension().is_some_and(|it| it == "md"));
    pages.retain(|page| !page.ends_with("commands.md"));
    let (mut count, mut invalid) = (0, Vec::new());
    for page in pages {
        for line in shell_lines(&fs::read_to_string(&page).unwrap()) {
            for words in polity_commands(&line) {
                count += 1;
                if let Some(error) = Cli::parse_words(&words).err().filter(is_mistake) {
                    invalid.push(format!("{}: {line}\n{error}", page.display()));
                }
            }
        }
    }
    assert!(invalid.is_empty(), "{}", invalid.join("\n"));
    assert!(count > 200, "the manual has only {count} commands");
}

#[test]
fn commands_are_found_in_sessions_pipes_and_substitutions() {
    let page = "polity prose\n```console\nlab-a$ A=$(polity a 'b c') polity \\\n  d 2> e # f\n\
                polity output\n```\n    cat | polity g $(date) h   a description\n";
    let found: Vec<_> = shell_lines(page).iter().flat_map(|line| polity_commands(line)).collect();
    let found: Vec<_> = found.iter().map(|words| words.join(",")).collect();
    assert_eq!(found, ["polity,a,b c", "polity,d", "polity,g,$,h"]);
}

/// Whether the error is more than a request for help, or a placeholder such as `KEY`, `$cid` or
/// `z6Mk…` in the place of a value.
fn is_mistake(error: &clap::Error) -> bool {
    let value = error.get(ContextKind::InvalidValue).map(ToString::to_string).unwrap_or_default();
    let is_capitals = !value.is_empty() && value.chars().all(|c| c.is_ascii_uppercase());
    let is_placeholder = is_capitals || value.contains(['$', '…']);
    let is_help = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
    !(is_help || is_placeholder)
}

/// The lines after a prompt in `console` blocks, and all lines of shell and indented blocks.
fn shell_lines(page: &str) -> Vec<String> {
    let joined: Vec<_> = page.split("\\\n").map(str::trim).collect();
    let mut language = None;
    let mut lines = Vec::new();
    let joined = joined.join(" ");
    for line in joined.lines() {
        let text = line.trim_start();
        if let Some(info) = text.strip_prefix("```") {
            language = if language.is_some() { None } else { info.split(' ').next() };
            continue;
        }
        let is_machine = |name: &str| name.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        let typed = text.split_once("$ ").filter(|(name, _)| is_machine(name)).map(|(_, it)| it);
        let command = match language {
            Some("console") => typed,
            Some("" | "sh" | "bash") => typed.or(Some(text)),
            // A second column is a description.
            None if line.starts_with("    ") => typed.unwrap_or(text).split("  ").next(),
            _ => None,
        };
        lines.extend(command.filter(|it| !it.starts_with('"')).map(String::from));
    }
    lines
}

/// The words of each `polity` command in a line of shell. `$(…)` leaves a `$` in its command.
fn polity_commands(line: &str) -> Vec<Vec<String>> {
    let mut commands: Vec<Vec<String>> = Vec::new();
    let mut enclosing: Vec<(Vec<String>, String)> = Vec::new();
    let (mut words, mut word, mut quote) = (Vec::<String>::new(), String::new(), None);
    for c in line.chars().chain([' ']) {
        match c {
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => word.push(c),
            '\'' | '"' => quote = Some(c),
            '#' if word.is_empty() => break,
            '(' => enclosing.push((mem::take(&mut words), mem::take(&mut word))),
            ' ' | '|' | ';' | '&' | '<' | '>' | ')' => {
                let ended = mem::take(&mut word);
                let is_stderr = c == '>' && ended == "2";
                if !(ended.is_empty() || is_stderr) {
                    words.push(ended);
                }
                if c != ' ' {
                    commands.push(mem::take(&mut words));
                }
                if c == ')' {
                    (words, word) = enclosing.pop().unwrap_or_default();
                }
            }
            _ => word.push(c),
        }
    }
    commands.push(words);
    let is_prefix = |word: &String| {
        word.contains('=') || ["do", "then", "if", "until", "while", "!"].contains(&word.as_str())
    };
    commands
        .into_iter()
        .map(|words| words.into_iter().skip_while(is_prefix).collect::<Vec<_>>())
        .filter(|words| words.first().is_some_and(|program| program == "polity"))
        .collect()
}
