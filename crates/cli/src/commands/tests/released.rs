//! Checks that every command, option and value of a released version still exists, because users'
//! scripts may contain them.

use super::super::Cli;
use clap::{Arg, Command, CommandFactory};
use std::collections::BTreeSet;

/// One line for each command, argument, option and value of each release, as its help showed them.
const RELEASED: &str = concat!(
    include_str!("released_d399c3e.txt"),
    include_str!("released_f90a517.txt"),
    include_str!("released_74de154.txt"),
    include_str!("released_7dd813f.txt"),
    include_str!("released_118a127.txt")
);

#[test]
fn every_released_command_option_and_value_is_still_there() {
    let mut root = Cli::command();
    root.build();
    let mut today = BTreeSet::new();
    collect_interface(&root, "polity", &mut today);
    let gone: Vec<_> = RELEASED.lines().filter(|line| !today.contains(*line)).collect();
    assert!(gone.is_empty(), "people's scripts use these: {gone:#?}");
}

/// Adds the options, values and subcommands of a command, and of everything below it.
fn collect_interface(command: &Command, path: &str, into: &mut BTreeSet<String>) {
    for argument in command.get_arguments() {
        into.extend(spellings(argument).map(|spelling| format!("{path}\t{spelling}")));
        for value in argument.get_possible_values() {
            into.insert(format!("{path}\tvalue {}", value.get_name()));
        }
    }
    for below in command.get_subcommands() {
        for name in below.get_all_aliases().chain([below.get_name()]) {
            into.insert(format!("{path}\tcommand {name}"));
            let path = if path == "polity" { name.to_string() } else { format!("{path} {name}") };
            collect_interface(below, &path, into);
        }
    }
}

fn spellings(argument: &Arg) -> impl Iterator<Item = String> {
    let long =
        argument.get_all_aliases().unwrap_or_default().into_iter().chain(argument.get_long());
    let short = argument.get_short_and_visible_aliases().unwrap_or_default();
    let positional = argument.is_positional().then(|| "argument".to_string());
    let long = long.map(|name| format!("--{name}"));
    long.chain(short.into_iter().map(|name| format!("-{name}"))).chain(positional)
}
