//! `polity secret …`: keeps the passwords and tokens that flows name.

use crate::context::Context;
use client::{data::SECRET_BYTES, exit::Exit, failure::Failure, text_file};
use protocol::flow::check_name;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::json;
use std::io::{self, BufRead, IsTerminal, Read};
use zeroize::Zeroizing;

const AFTER: &str = "\
A flow file names a secret, as in password = \"secret:pg\", so that no order, log
or receipt holds its value. Secrets are files in the data directory that only
you can read. They never leave this machine: in a cluster, set them on each one.

Examples:
  polity secret set pg                  asks for the value
  polity secret set pg < password.txt
  polity secret list
  polity secret remove pg";

/// `polity secret`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Store a secret, which you type or pass on stdin
    Set {
        /// The name by which flows, services and tiers refer to it
        #[arg(value_name = "NAME")]
        name: String,
        /// Exists only so that the error does not echo the secret.
        #[arg(hide = true)]
        value: Vec<String>,
    },
    /// List the names of the secrets
    List,
    /// Delete a secret
    Remove {
        /// Its name
        #[arg(value_name = "NAME")]
        name: String,
    },
}

pub(super) fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let (data, out) = (context.data()?, context.out);
    match command {
        Command::Set { name, value } => {
            if !value.is_empty() || name.contains('=') {
                return Err(Failure::usage(
                    "a secret cannot be an argument, because other users can see those",
                )
                .next("run this, and then type the value: polity secret set NAME"));
            }
            check_name(&name).map_err(|error| Failure::usage(error.to_string()))?;
            data.set_secret(&name, &read_value(&name, context)?)?;
            out.data(&json!({ "secret": name }), String::new)?;
            out.print_message(format!("The secret {name} is stored."));
        }
        Command::List => {
            let names = data.secret_names()?;
            out.data(&names, || names.join("\n"))?;
        }
        Command::Remove { name } => {
            if !data.remove_secret(&name)? {
                return Err(Failure::usage(format!("there is no secret {name}"))
                    .next("see the names with: polity secret list"));
            }
            out.data(&json!({ "secret": name }), String::new)?;
            out.print_message(format!("The secret {name} is deleted."));
        }
    }
    Ok(Exit::Success)
}

/// Reads a typed line, or all of stdin. Line ends at the end are not part of the value.
fn read_value(name: &str, context: &Context<'_>) -> Result<Zeroizing<String>, Failure> {
    // With enough capacity the vector leaves no copy of its content behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(2 * SECRET_BYTES));
    let mut stdin = io::stdin().lock().take(SECRET_BYTES as u64 + 1);
    let read = match io::stdin().is_terminal() {
        true => without_echo(|| {
            context.out.print_message(format!("Type the value of {name}; it is not shown:"));
            stdin.read_until(b'\n', &mut bytes)
        }),
        false => stdin.read_to_end(&mut bytes),
    };
    if read.map_err(|error| Failure::file("stdin".as_ref(), &error))? > SECRET_BYTES {
        return Err(Failure::usage(format!("a secret has {} KiB at most", SECRET_BYTES >> 10)));
    }
    let text = text_file::decode(std::mem::take(&mut bytes));
    let mut text = Zeroizing::new(text.map_err(|why| Failure::usage(format!("stdin: {why}")))?);
    let length = text.trim_end_matches(['\r', '\n']).len();
    text.truncate(length);
    if text.is_empty() {
        return Err(Failure::usage("the value is empty, so nothing was stored")
            .next("type the value, or pass it on stdin"));
    }
    Ok(text)
}

fn without_echo<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let before = tcgetattr(io::stdin())?;
    let mut hidden = before.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
    let result = read();
    tcsetattr(io::stdin(), OptionalActions::Now, &before)?;
    result
}
