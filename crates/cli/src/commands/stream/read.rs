//! `polity stream read`: prints the lines of a stream.

use super::{
    output::LinePrinter,
    select::{self, StreamArgs},
    watch,
};
use crate::{context::Context, diagnosis::flow_summary, terminal::pipes::stdout_closed};
use api::{ApiError, request::list::ReadStream};
use client::{
    exit::Exit,
    failure::Failure,
    flow::{FlowHandle, StreamReader},
};
use protocol::{Time, flow::DEPTH};

const AFTER: &str = "\
Lines of a stage with 'early' are unverified at first, and a source with 'undo'
can take lines back. The command says both on stderr. With --json each line is
an object with line, time, unverified and text, and {\"kept_lines\": N} says that
the lines after line N were taken back.

Examples:
  polity stream read trades
  polity stream read trades --since 1h --follow
  polity stream read trades/minute.dead
  polity stream read trades --stream minute --from 1200 -n";

/// `polity stream read`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    stream: StreamArgs,
    /// Start with the lines that arrived at this time: 30m, 2h, 2026-11-22T08:00+01:00. A time
    /// without a zone is in UTC. Default: all that the cluster keeps
    #[arg(long, value_name = "T", value_parser = select::since)]
    since: Option<Time>,
    /// Start at this line number, counting from 1
    #[arg(long, value_name = "LINE", conflicts_with = "since",
        value_parser = clap::value_parser!(u64).range(1..))]
    from: Option<u64>,
    /// Wait for further lines until the stream ends
    #[arg(short, long)]
    follow: bool,
    /// Print lines only once enough nodes have confirmed them
    #[arg(long)]
    agreed: bool,
    /// Leave out results that depend on the last N lines of a source that can undo
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=i64::from(DEPTH)))]
    depth: Option<u32>,
    /// Print the number of each line and a tab before it
    #[arg(short, long)]
    number: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let out = context.out;
    let (selected, stream) = args.stream.open(context).await?;
    let on_repeat = |error: &ApiError| out.print_message(watch::repeat_text(error));
    let flow =
        FlowHandle { node: &selected.node, name: &selected.info.name, on_repeat: &on_repeat };
    let request = ReadStream {
        stream: stream.name,
        after: args.from.map(|line| line - 1),
        since: args.since,
        agreed: args.agreed,
        depth: args.depth,
        ..ReadStream::default()
    };
    let mut printed = request.since.is_none().then(|| request.after.unwrap_or(0));
    let mut reader = StreamReader::new(&flow, request, args.follow);
    let mut printer = LinePrinter::new(out, args.number);
    let print = async {
        loop {
            let page = reader.next_page().await?;
            if let (Some(after), Some(first)) = (page.kept_lines.or(printed), page.batches.first())
                && first.first_line > after + 1
            {
                let (lines, line) =
                    (flow_summary::lines(first.first_line - after - 1), first.first_line);
                out.print_message(format!("The cluster does not keep {lines} before line {line}."));
            }
            if printed.is_some() || !page.batches.is_empty() {
                printed = Some(page.after);
            }
            let is_last = match args.follow {
                true => page.ended,
                // A stream that grows fast always has more.
                false => !page.more || page.after >= stream.lines,
            };
            if !printer.print(page).await? || is_last {
                return Ok(Exit::Success);
            }
        }
    };
    tokio::select! {
        ended = print => ended,
        () = stdout_closed() => Ok(Exit::Success),
    }
}
