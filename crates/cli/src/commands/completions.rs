//! `polity completions`: prints the completion script for a shell.

use super::Cli;
use crate::context::Context;
use clap::{Command, CommandFactory};
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
The Debian package installs the completions. Otherwise save them for your shell:

Examples:
  polity completions bash > ~/.local/share/bash-completion/completions/polity
  polity completions zsh > ~/.zfunc/_polity          a directory in $fpath
  polity completions fish > ~/.config/fish/completions/polity.fish";

/// `polity completions`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// The shell
    #[arg(value_name = "SHELL")]
    shell: Shell,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

pub(super) fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let script = script(args.shell)?;
    context.out.data(&script, || script.clone())?;
    Ok(Exit::Success)
}

fn script(shell: Shell) -> Result<String, Failure> {
    let shell = match shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };
    let mut command = Cli::command();
    let mut bytes = Vec::new();
    clap_complete::generate(shell, &mut command, "polity", &mut bytes);
    let mut script = String::from_utf8(bytes).map_err(Failure::internal)?;
    // The scripts for bash and zsh also offer hidden options, within a list of words or on a line
    // of their own.
    for option in hidden(&command) {
        script = script.replace(&format!(" --{option} "), " ");
        let line = format!("'--{option}[");
        script = script.split_inclusive('\n').filter(|at| !at.starts_with(&line)).collect();
    }
    Ok(script)
}

/// The hidden options of a command and all its subcommands.
fn hidden(command: &Command) -> Vec<String> {
    let own = command.get_arguments().filter(|arg| arg.is_hide_set());
    let own = own.filter_map(|arg| arg.get_long().map(str::to_string));
    own.chain(command.get_subcommands().flat_map(hidden)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ValueEnum;
    use std::{io::Write, process::Stdio};

    #[test]
    fn every_shell_completes_all_commands() {
        let mut paths = vec![(String::new(), Cli::command())];
        let mut names = Vec::new();
        while let Some((path, command)) = paths.pop() {
            for sub in command.get_subcommands() {
                names.push(sub.get_name().to_string());
                paths.push((format!("{path} {}", sub.get_name()), sub.clone()));
            }
        }
        for shell in Shell::value_variants() {
            let script = script(*shell).unwrap();
            for name in &names {
                assert!(script.contains(name), "{shell:?} does not know {name}");
            }
            for option in ["placement", "genesis", "json"] {
                assert!(script.contains(option), "{shell:?} does not know --{option}");
            }
            for option in hidden(&Cli::command()) {
                assert!(!script.contains(&format!("--{option}")), "{shell:?} shows --{option}");
            }
        }
    }

    #[test]
    fn bash_can_parse_its_script() {
        let mut bash = std::process::Command::new("bash")
            .args(["--norc", "-n"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        bash.stdin.take().unwrap().write_all(script(Shell::Bash).unwrap().as_bytes()).unwrap();
        assert!(bash.wait().unwrap().success());
    }
}
