//! `polity account …`: shows who used whose machines, and sets credits and records payments.

mod owners;
mod statement;

use crate::{
    context::Context,
    local_node::connect,
    terminal::{confirm::confirmed, out},
};
use api::{
    accounts::{AccountChange, AccountInfo},
    request::{
        call,
        list::{ChangeAccount, ListAccounts},
    },
};
use client::{exit::Exit, failure::Failure, text, verify::statement::usage_text};
use protocol::accounts::{Amount, Sum, Turnover};
use std::io::{IsTerminal, stdin};

const AFTER: &str = "\
You have an account with every owner whose machines you used, or who used yours.
There is no coin: amounts are in a unit that the two of you agree on, and you
pay each other however you like. Work without a price is counted, and costs
nothing.

Examples:
  polity account list
  polity account credit 'Lab B' 5000
  polity account settle 'Lab B' 1200 --reference INV-7
  polity account statement 'Lab B' --month 2027-01 -o january
  polity account diff january january-of-lab-b";

const CREDIT_AFTER: &str = "\
Your machines work for this owner until its debt reaches the credit. Work that
it has received and not acknowledged counts too; setting the credit again writes
that work off. With a credit, a node that has a price declines this owner's
orders without one. A node without a price in its config.toml still runs them,
and they use no credit.

Examples:
  polity account credit 'Lab B' 5000
  polity account credit 'Lab B' 0       no further tasks
  polity account credit 'Lab B' none    no limit (the default)";

const SETTLE_AFTER: &str = "\
Your node signs that you were paid, and you cannot take that back. Repeating the
command with the same amount and reference changes nothing. On a terminal, it
asks before it signs for more than the owner owes. If you are the one who has
paid, use 'polity account paid'.

Examples:
  polity account settle 'Lab B' 1200 --reference INV-7";

const PAID_AFTER: &str = "\
The other owner's node asks its payment program, and settles the payment if that
confirms it. An owner without such a program uses 'polity account settle'.

Examples:
  polity account paid 'Lab A' 1200 --reference INV-7";

/// `polity account`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Show who used whose machines, and who owes whom
    List,
    /// Limit how much an owner may owe you
    #[command(after_help = CREDIT_AFTER)]
    Credit(CreditArgs),
    /// Record that an owner has paid you
    #[command(after_help = SETTLE_AFTER)]
    Settle {
        #[command(flatten)]
        payment: PaymentArgs,
        /// Sign even if the owner owes you nothing, for an advance or a correction
        #[arg(long)]
        advance: bool,
    },
    /// Report that you have paid an owner
    #[command(after_help = PAID_AFTER)]
    Paid(PaymentArgs),
    /// Write a verifiable statement, with CSV and journal exports
    Statement(statement::WriteArgs),
    /// Show the tasks and payments in which two statements differ
    #[command(alias = "compare")]
    Diff(statement::CompareArgs),
}

/// `polity account credit`
#[derive(Debug, clap::Args)]
pub(super) struct CreditArgs {
    /// The other owner, by name or key
    owner: String,
    /// The maximum debt, or 'none' for no limit
    #[arg(value_name = "AMOUNT|none", allow_negative_numbers = true)]
    limit: String,
}

/// `polity account settle` and `polity account paid`
#[derive(Debug, clap::Args)]
pub(super) struct PaymentArgs {
    /// The other owner, by name or key
    owner: String,
    /// The amount that was paid, such as 1200 or 19.99
    #[arg(allow_negative_numbers = true)]
    amount: Amount,
    /// The payment's number at a bank, on an invoice, or in another ledger
    #[arg(long, value_name = "TEXT")]
    reference: String,
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let (owner, change) = match command {
        Command::List => return list(context).await,
        Command::Statement(args) => return statement::write(args, context).await,
        Command::Diff(args) => return statement::compare(&args, context),
        Command::Credit(CreditArgs { owner, limit }) => {
            let limit = (limit != "none").then(|| limit.parse::<Amount>()).transpose();
            let limit = limit.map_err(|error| Failure::usage(error.to_string()))?;
            (owner, AccountChange::Credit { limit })
        }
        Command::Settle { payment: PaymentArgs { owner, amount, reference }, advance } => {
            (owner, AccountChange::Settle { amount, reference: reference.trim().into(), advance })
        }
        Command::Paid(PaymentArgs { owner, amount, reference }) => {
            (owner, AccountChange::Paid { amount, reference: reference.trim().into() })
        }
    };
    let node = connect::node(&context.data()?)?;
    let owner = owners::find(&node, &owner).await?;
    // Scripts are not asked, so that they can repeat a settlement that has cleared the debt.
    if let AccountChange::Settle { amount, advance: false, .. } = change
        && stdin().is_terminal()
    {
        let accounts = call(&node, ListAccounts { local: false }).await?;
        let found = accounts.iter().find(|it| it.account.owner == owner);
        let debt = found.map_or(Sum::ZERO, |it| it.account.balance.max(Sum::ZERO));
        let question = format!("This owner owes you {debt}. Sign that you received {amount}?");
        if !confirmed(debt >= amount.into(), &question, context.out)? {
            return Err(Failure::usage("nothing was settled"));
        }
    }
    let info = call(&node, ChangeAccount { owner, change }).await?;
    context.out.data(&info, || describe(&info))?;
    Ok(Exit::Success)
}

async fn list(context: &Context<'_>) -> Result<Exit, Failure> {
    let mut accounts =
        call(&connect::node(&context.data()?)?, ListAccounts { local: false }).await?;
    accounts.sort_by(|one, other| one.name.cmp(&other.name));
    context.out.data(&accounts, || accounts.iter().map(describe).collect::<Vec<_>>().join("\n"))?;
    if accounts.is_empty() {
        context.out.print_message("You have used nobody's machines yet, and nobody has used yours");
    }
    Ok(Exit::Success)
}

fn describe(info: &AccountInfo) -> String {
    let account = &info.account;
    let name = format!("{} (…{})", text::escape(&info.name), account.owner.short());
    let headline = match account.balance.0 {
        0 => format!("{name}: nothing is owed"),
        1.. => format!("{name} owes you {}", account.balance),
        _ => format!("{name}: you owe {}", -account.balance),
    };
    let turnover = |it: &Turnover| match (it.charged, it.paid) {
        (Sum::ZERO, Sum::ZERO) => usage_text(it),
        (charged, paid) => format!("{}; charged {charged}, paid {paid}", usage_text(it)),
    };
    let mut fields =
        vec![("  They used", turnover(&account.provided)), ("  You used", turnover(&account.used))];
    if [&account.provided, &account.used]
        .iter()
        .any(|it| it.calls > 0 || it.bytes > 0 || it.minutes > 0)
    {
        fields.push(("  Licences", "count in full when bought, even if unused".into()));
    }
    fields.extend(account.credit_given.map(|limit| ("  Their credit", limit.to_string())));
    fields.extend(account.credit_received.map(|limit| ("  Your credit", limit.to_string())));
    if account.unacknowledged != Sum::ZERO {
        let text = format!("{}, which counts against their credit", account.unacknowledged);
        fields.push(("  Not acknowledged", text));
    }
    if info.unbilled_tasks > 0 {
        let tasks = text::plural(info.unbilled_tasks as usize, "task");
        fields.push(("  Not billed yet", format!("{tasks} of yours, for {}", info.unbilled)));
    }
    format!("{headline}\n{}", out::fields(&fields))
}
