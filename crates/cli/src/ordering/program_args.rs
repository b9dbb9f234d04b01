//! The options `--arg` and `--arg-raw`, whose values keep the order in which the user typed them.

use super::job::job_file::RAW;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use client::job::argument::Argument;
use toml::{Table, Value};

pub(crate) const TEMPLATE: &str = "arg";
pub(crate) const LITERAL: &str = "arg-raw";

/// The program's arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProgramArgs(pub(crate) Vec<Argument>);

impl ProgramArgs {
    /// The options that stand for these arguments, each with its value.
    pub(crate) fn options(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|arg| match arg {
            Argument::Template(text) => (TEMPLATE, text.as_str()),
            Argument::Literal(text) => (LITERAL, text.as_str()),
        })
    }

    /// The arguments in a job file: `arg = ["a", { raw = "{}" }]`.
    pub(crate) fn to_toml(&self) -> Value {
        let value = |(option, text): (_, &str)| match option {
            TEMPLATE => Value::from(text),
            _ => Value::Table(Table::from_iter([(RAW.to_string(), text.into())])),
        };
        Value::Array(self.options().map(value).collect())
    }
}

impl FromArgMatches for ProgramArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let typed = |id: &str, of: fn(String) -> Argument| {
            let values = matches.get_many::<String>(id).into_iter().flatten().cloned().map(of);
            matches.indices_of(id).into_iter().flatten().zip(values).collect::<Vec<_>>()
        };
        let mut all = typed(TEMPLATE, Argument::Template);
        all.extend(typed(LITERAL, Argument::Literal));
        all.sort_by_key(|(at, _)| *at);
        Ok(Self(all.into_iter().map(|(_, arg)| arg).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for ProgramArgs {
    fn augment_args(command: Command) -> Command {
        let option = |id: &'static str, value: &'static str, help: &'static str| {
            let option = Arg::new(id).long(id).value_name(value).help(help);
            option.action(ArgAction::Append).allow_hyphen_values(true)
        };
        command
            .arg(option(TEMPLATE, "A", "An argument for the program; repeat the option for more"))
            .arg(option(
                LITERAL,
                "TEXT",
                "An argument that the program gets unchanged, even if it contains {}",
            ))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
