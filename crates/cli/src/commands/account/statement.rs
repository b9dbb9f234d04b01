//! `polity account statement` and `polity account diff`.

use super::owners;
use crate::{
    context::Context,
    local_node::connect,
    options::local_path,
    verifying::{report::print_headline, trusted_networks::load_pins},
};
use api::request::{call, list::GetStatement};
use client::{
    exit::Exit,
    failure::Failure,
    period, text,
    verify::{
        NetworkPins,
        statement::{Comparison, STATEMENT, StatementCheck, ValidStatement},
    },
    whole_file,
};
use protocol::{Time, accounts::Period};
use std::{
    fs,
    path::{Path, PathBuf},
};

const WRITE_AFTER: &str = "\
The directory gets statement.polity with every entry and its proof,
statement.csv for spreadsheets, and statement.journal for hledger.

Months and days are in UTC, so both owners mean the same period wherever they
are. For other boundaries, give times such as 2027-01-01T00:00:00+01:00.

Examples:
  polity account statement 'Lab B' --month 2027-01 -o january
  polity account statement 'Lab B' --since 2027-01-01 --until 2027-04-01 -o q1
  polity verify january";

const COMPARE_AFTER: &str = "\
Verifies and compares two statements of one account, without a node. The two
owners' statements must have the same entries and balances. A later period must
continue the earlier one, and bill nothing twice. The exit code is 123 if they
differ.

Examples:
  polity account diff january january-of-lab-b
  polity account diff january february";

/// `polity account statement`
#[derive(Debug, clap::Args)]
#[command(after_help = WRITE_AFTER)]
pub(in crate::commands) struct WriteArgs {
    /// The other owner, by name or key
    owner: String,
    /// The month, such as 2027-01
    #[arg(long, value_parser = period::parse_month, conflicts_with_all = ["from", "until"])]
    month: Option<Period>,
    /// The first day of the period
    #[arg(long = "since", alias = "from", value_name = "DAY|TIME", value_parser = period::parse_instant)]
    from: Option<Time>,
    /// The first day after the period
    #[arg(long, value_name = "DAY|TIME", value_parser = period::parse_instant)]
    until: Option<Time>,
    /// The directory to write to. Without it, only the totals are shown
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: Option<PathBuf>,
}

/// `polity account diff`
#[derive(Debug, clap::Args)]
#[command(after_help = COMPARE_AFTER)]
pub(in crate::commands) struct CompareArgs {
    /// A statement, or its directory
    first: PathBuf,
    /// Another statement of the same account
    second: PathBuf,
    /// The network that you trust: the hash of its genesis, or its genesis file
    #[arg(long, value_name = "HASH|FILE")]
    genesis: Option<String>,
}

pub(super) async fn write(args: WriteArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let range = args.from.zip(args.until).map(|(from, until)| Period { from, until });
    let Some(Period { from, until }) = args.month.or(range).filter(|it| it.from < it.until) else {
        return Err(Failure::usage("the statement needs a period")
            .next("give --month, or --since and a later --until"));
    };
    let node = connect::node(&context.data()?)?;
    let owner = owners::find(&node, &args.owner).await?;
    let bytes = call(&node, GetStatement { owner, from, until }).await?;
    let valid = ValidStatement::verify(&bytes, &load_pins(None, context)?).map_err(|why| {
        Failure::new(Exit::Unverified, format!("your node's statement does not verify: {why}"))
    })?;
    if let Some(dir) = &args.output {
        save(dir, &bytes, &valid)?;
    }
    context.out.data(&valid.json(), || valid.summary())?;
    for caveat in valid.caveats() {
        context.out.print_message(format!("Note: {caveat}"));
    }
    if let Some(dir) = &args.output {
        if valid.statement.has_private_outcomes {
            context.out.print_message(format!(
                "Warning: {STATEMENT} contains the names and CIDs of a private job's results. \
                 Give others only the exports."
            ));
        }
        let dir = text::shell_quote(&text::path(dir));
        let data = context.data.as_deref().map(|it| text::shell_quote(&text::path(it)));
        let data = data.map(|it| format!(" --data {it}")).unwrap_or_default();
        context.out.print_message(format!("Check it with: polity verify {dir}{data}"));
    }
    Ok(Exit::Success)
}

/// Replaces no file: a statement that was sent to somebody is a record.
fn save(dir: &Path, bytes: &[u8], valid: &ValidStatement) -> Result<(), Failure> {
    let exports = valid.exports();
    let exports = exports.iter().map(|(name, text)| (dir.join(name), text.as_bytes()));
    let files: Vec<_> = [(dir.join(STATEMENT), bytes)].into_iter().chain(exports).collect();
    // In a directory with a receipt, `polity verify` would check only that.
    let receipt = dir.join(client::job::layout::RECEIPT);
    if let Some(taken) = files.iter().map(|it| &it.0).chain([&receipt]).find(|it| it.exists()) {
        return Err(Failure::usage(format!("{} already exists", text::path(taken)))
            .next("name another directory with -o"));
    }
    fs::create_dir_all(dir).map_err(|error| Failure::file(dir, &error))?;
    files.iter().try_for_each(|(path, content)| {
        whole_file::write_new(path, content).map_err(|error| Failure::file(path, &error))
    })
}

pub(super) fn compare(args: &CompareArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let pins = load_pins(args.genesis.as_deref(), context)?;
    let (first, second) = (load(&args.first, &pins)?, load(&args.second, &pins)?);
    let comparison = Comparison::new(&first, &second)?;
    context.out.data(&comparison.json(), || comparison.text())?;
    print_headline(comparison.exit(), &comparison.caveats(), context.out);
    Ok(comparison.exit())
}

fn load(place: &Path, pins: &NetworkPins) -> Result<ValidStatement, Failure> {
    let path = if place.is_dir() { place.join(STATEMENT) } else { place.into() };
    StatementCheck::new(&path, None, pins)?.result.map_err(|reason| {
        Failure::new(Exit::Unverified, format!("{}: {}", text::path(&path), text::escape(&reason)))
    })
}
