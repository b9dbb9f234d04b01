//! `docs/reference/commands.md` lists every command with its options, as the program's own help describes
//! them. `UPDATE_REFERENCE=1` writes the page.

use crate::commands::Cli;
use clap::{Arg, Command, CommandFactory};
use std::{env, fmt::Write, fs, path::PathBuf};

const HEAD: &str = "\
# Commands

This page is generated. `polity COMMAND --help` shows the same text with examples. The options of \
`polity` itself can follow any command.
";

#[test]
fn the_reference_page_is_the_help_of_this_version() {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    let mut page = HEAD.to_string();
    describe(&root, "polity", &[], &mut page);
    let crate_dir = env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets the crate's directory");
    let path = PathBuf::from(crate_dir).join("../../docs/reference/commands.md");
    if env::var_os("UPDATE_REFERENCE").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "regenerate docs/reference/commands.md with UPDATE_REFERENCE=1");
}

/// Adds a command and everything below it.
fn describe(command: &Command, path: &str, inherited: &[&str], page: &mut String) {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    write!(page, "\n## {path}\n{}\n", sentence(&about)).unwrap();
    let arguments: Vec<&Arg> = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set())
        .filter(|argument| !inherited.contains(&argument.get_id().as_str()))
        .filter(|argument| !matches!(argument.get_id().as_str(), "help" | "version"))
        .collect();
    if !arguments.is_empty() {
        page.push_str("\n| argument | meaning |\n| --- | --- |\n");
    }
    for argument in arguments {
        let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
        writeln!(page, "| `{}` | {} |", spelling(argument), cell(&sentence(&help))).unwrap();
    }
    let mut inherited = inherited.to_vec();
    inherited
        .extend(command.get_arguments().filter(|a| a.is_global_set()).map(|a| a.get_id().as_str()));
    for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
        describe(below, &format!("{path} {}", below.get_name()), &inherited, page);
    }
}

/// How an argument is typed.
fn spelling(argument: &Arg) -> String {
    let takes_value = argument.get_num_args().is_some_and(|values| values.takes_values());
    let values = argument.get_value_names().unwrap_or_default().join(" ");
    let name = argument.get_long().map(|long| format!("--{long}"));
    let short = argument.get_short().map(|short| format!("-{short}"));
    let names: Vec<_> = short.into_iter().chain(name).collect();
    let spelled = match (names.is_empty(), takes_value) {
        (true, _) => values,
        (false, true) => format!("{} {values}", names.join(", ")),
        (false, false) => names.join(", "),
    };
    cell(&spelled)
}

fn sentence(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if text.is_empty() || text.ends_with('.') { text } else { text + "." }
}

/// Escapes a text for a cell of a table.
fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}
