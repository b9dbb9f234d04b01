//! `polity stream send`: sends the lines of a file or of stdin to a source.

use super::{
    select::{self, FlowArg},
    watch,
};
use crate::{context::Context, diagnosis::flow_summary};
use api::ApiError;
use client::{exit::Exit, failure::Failure, flow::FlowHandle, job::content::open_file};
use protocol::flow::SourceAddress;
use std::{
    io::{self, Read},
    path::{Path, PathBuf},
};

const AFTER: &str = "\
The source must have from = \"http\" or \"stdin\". The command ends when the cluster
has all lines. It waits while the flow is paused or its buffer is full.

Examples:
  polity stream send trades monday.csv
  tail -f app.log | polity stream send logs --source app
  polity stream send trades --end < /dev/null";

/// `polity stream send`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    flow: FlowArg,
    /// The file with the lines. Default: stdin
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// The source. Default: the only one that takes lines
    #[arg(long, value_name = "SOURCE")]
    source: Option<String>,
    /// End the source after these lines, so that the flow can finish
    #[arg(long)]
    end: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let input: (&Path, Box<dyn Read + Send>) = match args.file.as_deref() {
        Some(path) if path != Path::new("-") => {
            (path, Box::new(open_file(path).map_err(|error| Failure::file(path, &error))?))
        }
        _ => (Path::new("stdin"), Box::new(io::stdin())),
    };
    let selected = args.flow.open(context).await?;
    let (name, sources) = (&selected.info.name, &selected.info.spec.sources);
    let open = sources.iter().filter(|(_, source)| source.from == SourceAddress::Api {});
    let open: Vec<_> = open.map(|(name, _)| name.as_str()).collect();
    if open.is_empty() {
        return Err(Failure::usage(format!("no source of the flow {name} takes lines"))
            .next("such a source has the line: from = \"http\""));
    }
    let source = select::one_of(&selected.info, "source", args.source.as_deref(), &open)?;
    let on_repeat = |error: &ApiError| context.out.print_message(watch::repeat_text(error));
    let flow = FlowHandle { node: &selected.node, name, on_repeat: &on_repeat };
    let appended = flow.feed((&source, sources[&source].format), input, args.end).await?;
    context.out.data(&appended, String::new)?;
    let (lines, end) =
        (flow_summary::lines(appended.lines), if args.end { "and has ended" } else { "now" });
    context.out.print_message(format!("The source {source} has {lines} {end}."));
    Ok(Exit::Success)
}
