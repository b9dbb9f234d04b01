//! `polity snapshot diff`

use super::{
    node,
    options::{KeyOptions, NodeOption, open},
};
use crate::context::Context;
use client::{exit::Exit, failure::Failure, text};
use serde_json::json;
use snapshot::{Change, Difference};

const AFTER: &str = "\
+ is added, - is removed, M has changed content, and m only changed metadata.
Between snapshots with different keys, every file that is not empty is M.

Examples:
  polity snapshot diff thesis                     the latest and the one before
  polity snapshot diff thesis@2027-01-01 thesis";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The earlier snapshot. If it is the only argument, it is compared with the one before it
    #[arg(value_name = "A")]
    first: String,
    /// The later snapshot
    #[arg(value_name = "B")]
    second: Option<String>,
    #[command(flatten)]
    from: NodeOption,
    #[command(flatten)]
    key: KeyOptions,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let first = args.from.find(&node, &args.first, context).await?;
    let (old, new) = match &args.second {
        Some(second) => (first, args.from.find(&node, second, context).await?),
        None => {
            let mut earlier = snapshot::history(&node, &first).await?;
            earlier.truncate(earlier.iter().take_while(|it| it.version != first.version).count());
            let machine = snapshot::taken_by(&first);
            let own = earlier.iter().rfind(|it| snapshot::taken_by(it) == machine);
            let none =
                || Failure::usage(format!("{} is the first snapshot of its name", first.reference));
            (own.or(earlier.last()).ok_or_else(none)?.clone(), first)
        }
    };
    let unlock = args.key.read()?;
    let differences =
        snapshot::diff(&open(&node, &old, &unlock).await?, &open(&node, &new, &unlock).await?);
    let line = |Difference { change, path }: &Difference| {
        let sign = match change {
            Change::Added => '+',
            Change::Removed => '-',
            Change::Modified => 'M',
            Change::Metadata => 'm',
        };
        format!("{sign} {}\n", text::escape(path))
    };
    let whole = json!({ "from": old.reference, "to": new.reference, "differences": differences });
    context.out.data(&whole, || differences.iter().map(line).collect())?;
    let count = text::plural(differences.len(), "difference");
    context.out.print_message(format!("{count} from {} to {}", old.reference, new.reference));
    Ok(Exit::Success)
}
