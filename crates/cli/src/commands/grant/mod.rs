//! `polity grant …`: gives rights to other keys, and lists, accepts and revokes them.

mod accept;
mod give;
mod list;
mod revoke;

use crate::{
    context::Context,
    membership::grant_file::{self, GrantFileOptions},
};
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
A grant lets another key give commands to your devices, or write some of your
names. Its holder can pass it on, but cannot widen or extend it. Giving,
passing on and accepting need no node and no network. A grant is not secret: it
works only with the holder's key, which 'polity key show' prints as 'owner'.

A right to call with --calls, --bytes, --path, --slot or --offline is a licence.
Only the service's owner gives one, and nobody can pass it on.

Examples:
  polity grant z6Mk… --may run --label site=lab1 --until 2027-01-31 > ana.grant
  polity grant z6Mk… --may write:results/ana > ana.grant
  polity grant z6Mk… --may call:predict --calls 1000 --path /v1 > ana.grant
  polity grant z6Mk… --may submit --budget 100 --api lab.example:8443 > a.grant
  polity grant accept ana.grant
  polity grant z6Mk… --may run --from 4fzxk2ua --label role=pump > ben.grant
  polity grant list
  polity grant revoke 4fzxk2ua";

/// `polity grant`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER, subcommand_negates_reqs = true)]
pub(super) struct Args {
    #[command(flatten)]
    give: Box<give::Args>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Store a grant that somebody gave you, so your commands use it
    #[command(after_help = accept::AFTER)]
    Accept(GrantFileOptions),
    /// List the grants that you gave or hold
    List,
    /// Revoke a grant that you gave, and all grants derived from it
    Revoke(revoke::Args),
    /// Print a secret token for the HTTP API, with the rights of a grant
    Token(accept::TokenArgs),
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    match args.command {
        None => give::run(*args.give, context),
        Some(_) if *args.give != give::Args::default() => Err(Failure::usage(
            "a subcommand cannot be combined with a key or the options of a new grant",
        )),
        Some(Command::Accept(args)) => {
            grant_file::keep_in(&context.own_data()?, args, context).await
        }
        Some(Command::List) => list::run(context).await,
        Some(Command::Revoke(args)) => revoke::run(args, context).await,
        Some(Command::Token(args)) => accept::print_token(&args, context),
    }
}
