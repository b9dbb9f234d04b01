//! `polity stream pipe`: a flow of one stage between stdin and stdout.

use super::{
    code_options::CodeOptions,
    output::{self, LinePrinter},
    select, start,
    watch::{FlowDisplay, FlowProgress},
};
use crate::{
    context::Context,
    diagnosis::flow_summary,
    local_node::connect,
    ordering::job::limit_options,
    terminal::{interruption::Interruption, out::Out, pipes::stdout_closed},
};
use api::{
    Client, Code, StreamPage,
    request::{call, list::RemoveFlow},
};
use client::{
    connect::Tcp,
    exit::Exit,
    failure::Failure,
    flow::{DeadLine, FlowDraft, FlowHandle, StageDraft, default_output_bytes, parse_format},
    machine, text,
};
use futures::future::{try_join, try_join_all};
use protocol::{
    Limits, Verification,
    flow::{
        DEAD, FlowSpec, Format, LATE, OTHER_COLUMNS, Retention, SinkAddress, SinkSpec,
        SourceAddress, SourceSpec, StageInput, Wait, side_name,
    },
};
use serde_json::json;
use std::{
    cell::Cell,
    io::{self, IsTerminal},
    path::Path,
    time::Duration,
};

/// The names of the parts.
const SOURCE: &str = "stdin";
const STAGE: &str = "pipe";
const SINK: &str = "stdout";
/// The sinks for stderr, with the part and the ending of their streams.
const SIDE_SINKS: [(&str, &str, &str); 3] =
    [("unreadable", SOURCE, DEAD), ("dead", STAGE, DEAD), ("late", STAGE, LATE)];
/// Characters of a dead or late line that a message shows.
const SHOWN_CHARS: usize = 1_000;
/// How long the node may take to remove the flow.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

const AFTER: &str = "\
The program runs once for each batch of lines. It keeps what it needs for the
next batch in the file 'state'. The ready-made programs are window, aggregate,
dedup, rules and select.

A line that makes the program fail is dead. Dead lines and lines that came too
late are printed on stderr, and processing continues.

Exit codes:
  0    every line was processed, or nobody reads stdout any longer
  1    some lines were dead
  121  the program refuses its arguments
  125  the command line or a file is wrong
  126  the stage cannot continue
  130  interrupted with Ctrl-C

Examples:
  cat trades.csv | polity stream pipe minute.py
  tail -f events.jsonl | polity stream pipe dedup --key id --with last=1000
  polity stream pipe count.py --format csv --key origin --shards 4 < flights.csv
  polity stream pipe rules --rules alarms.txt --with time=at < events.jsonl";

/// `polity stream pipe`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// A script in Python (.py) or JavaScript (.js), a WebAssembly file, the CID of one, or the
    /// name of a ready-made program
    #[arg(value_name = "PROGRAM")]
    program: String,
    #[command(flatten)]
    code: CodeOptions,
    /// lines: the program gets each line as it is. csv: it gets each row after the header as a JSON
    /// object. Default: lines
    #[arg(long, value_name = "lines|csv", value_parser = parse_format)]
    format: Option<Format>,
    /// csv: print results that are JSON objects as a table with a header. Default: lines
    #[arg(long, value_name = "lines|csv", value_parser = parse_format)]
    output_format: Option<Format>,
    /// The field of a JSON object, or the number of a column, that is the key of a line
    #[arg(long, value_name = "FIELD")]
    key: Option<String>,
    /// Split the keys among this many shards, which run in parallel. Default: 1
    #[arg(long, value_name = "N")]
    shards: Option<u16>,
    /// How many owners must get the same result. Default: as for 'polity run'
    #[arg(long, value_name = "single|KofN")]
    verify: Option<Verification>,
    /// Print the result of one node at once, before the others have confirmed it
    #[arg(long)]
    early: bool,
    /// Keep the flow under this name, for 'polity stream trace' and 'polity stream receipts'
    #[arg(long, value_name = "NAME", value_parser = select::name)]
    name: Option<String>,
    /// Maximum state size per shard. Default: 32M
    #[arg(long, value_name = "B", value_parser = text::parse_size)]
    state: Option<u64>,
    /// Maximum work per step. Default: 1T
    #[arg(long, value_name = "N", value_parser = text::parse_count)]
    fuel: Option<u64>,
    /// Maximum memory per step. Default: 512M
    #[arg(long, value_name = "M", value_parser = text::parse_size)]
    memory: Option<u64>,
    /// Maximum size of everything that a step writes and prints. Default: 64M more than the state
    #[arg(long, value_name = "B", value_parser = text::parse_size)]
    output_limit: Option<u64>,
    /// How long a step may run on one node. Default: 10m
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    wall: Option<Duration>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    limit_options::warn_of_tiny_memory(args.memory, context.out);
    let kept = args.name.clone();
    let prepared = start::prepare(draft(args)?, context)?;
    let node = connect::node(&context.data()?)?;
    if let Some(name) = &kept
        && select::find(&node, name).await?.is_some()
    {
        return Err(Failure::new(Exit::Refused, format!("a flow named {name} already exists"))
            .next(format!("choose another name, or run: polity stream remove {name}")));
    }
    let name = match &kept {
        Some(name) => name.clone(),
        None => format!("pipe-{}", text::short_id(machine::nonce()?)),
    };
    let spec = start::upload(&node, prepared, context).await?;
    let mut interruption = Interruption::listen()?;
    let start = start::flow(&node, &name, spec, context);
    let started = tokio::select! {
        info = start => Some(info?),
        () = interruption.wait() => None,
    };
    let Some(info) = started else {
        remove(&node, name, context).await;
        return Ok(Exit::Interrupted);
    };
    if io::stdin().is_terminal() {
        context.out.print_message("Type lines, and end them with Ctrl-D.");
    }
    let ended = tokio::select! {
        ended = serve(&node, &name, &info.spec, context) => ended,
        () = interruption.wait() => Ok(Exit::Interrupted),
    };
    match kept {
        None => remove(&node, name, context).await,
        Some(_) => context.out.print_message(
            context.advice(&format!("The flow stays; see it with: polity stream describe {name}")),
        ),
    }
    // The advice of the node is about flow files, and about a flow that still exists.
    ended.map_err(|failure| match failure.exit {
        Exit::Stopped => {
            failure.next("correct the program, or see the options for its limits, packages and format: polity stream pipe --help")
        }
        _ => failure,
    })
}

fn draft(args: Args) -> Result<FlowDraft, Failure> {
    let temporary = args.name.is_none();
    // Nobody can read a temporary flow later, so its lines need not fill the disk.
    let usual = Retention::default();
    let retention = if temporary { Retention { keep_ms: 0, ..usual } } else { usual };
    let input = StageInput { stream: SOURCE.into(), key: args.key };
    let mut stage = StageDraft::of(args.code.draft(Some(&args.program))?, vec![input]);
    let spec = &mut stage.spec;
    spec.shards = args.shards.unwrap_or(spec.shards);
    spec.state_bytes = args.state.unwrap_or(spec.state_bytes);
    (spec.verify, spec.early, spec.retention) = (args.verify, args.early, retention);
    spec.limits = Limits {
        fuel: args.fuel.unwrap_or(spec.limits.fuel),
        memory_bytes: args.memory.unwrap_or(spec.limits.memory_bytes),
        output_bytes: args.output_limit.unwrap_or(default_output_bytes(spec.state_bytes)),
        wall_ms: args.wall.map_or(spec.limits.wall_ms, text::as_ms),
    };
    // Steps have the same maximums as in a flow file.
    client::job::caps::check_limits(
        &spec.limits,
        &Limits::max_for(protocol::Kind::Standing, false),
    )?;
    let format = args.format.unwrap_or_default();
    let source = SourceSpec { format, retention, ..SourceSpec::of(SourceAddress::Api {}) };
    let sink = |name: &str, input, agreed| {
        let wait = Wait { agreed, ..Wait::default() };
        let is_csv = name == SINK && args.output_format == Some(Format::Csv);
        let csv_columns = is_csv.then(|| vec![OTHER_COLUMNS.into()]);
        (
            name.to_string(),
            SinkSpec { wait, csv_columns, ..SinkSpec::of(input, SinkAddress::Api {}) },
        )
    };
    let sides = SIDE_SINKS.map(|(name, part, ending)| sink(name, side_name(part, ending), true));
    let spec = FlowSpec {
        sources: [(SOURCE.into(), source)].into(),
        sinks: sides.into_iter().chain([sink(SINK, STAGE.into(), false)]).collect(),
        temporary,
        ..FlowSpec::default()
    };
    Ok(FlowDraft { spec, stages: [(STAGE.into(), stage)].into() })
}

/// Feeds the flow and prints what it makes, until it has finished or nobody reads stdout.
async fn serve(
    node: &Client<Tcp>,
    name: &str,
    spec: &FlowSpec,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let display = FlowDisplay::new(context, FlowProgress::None);
    let flow = &FlowHandle { node, name, on_repeat: &|error| display.on_repeat(error) };
    let dead_lines = &Cell::new(0);
    let source = (SOURCE, spec.sources[SOURCE].format);
    let feed = flow.feed(source, (Path::new(SOURCE), io::stdin()), true);
    let sides = try_join_all(SIDE_SINKS.map(|(sink, _, ending)| {
        output::drain(flow, sink, &spec.sinks[sink], 0, async move |page| {
            let lines = report(&page, ending, context.out).await;
            dead_lines.set(dead_lines.get() + if ending == DEAD { lines } else { 0 });
            Ok(true)
        })
    }));
    let mut printer = LinePrinter::for_sink(context.out, &spec.sinks[SINK]);
    let print =
        output::drain(flow, SINK, &spec.sinks[SINK], 0, async |page| printer.print(page).await);
    let print = async {
        match print.await? {
            // The other parts may have lines left.
            true => std::future::pending().await,
            false => Ok::<_, Failure>(()),
        }
    };
    tokio::select! {
            ended = try_join(try_join(feed, sides), display.until_finished(flow)) => {
    if let Some(advice) = flow_summary::late_advice(&ended?.1).filter(|_| !context.out.json) {
    context.out.print_message(advice);
    }
    }
            closed = print => closed?,
            () = stdout_closed() => {}
        }
    if dead_lines.get() == 0 {
        return Ok(Exit::Success);
    }
    let lines = flow_summary::lines(dead_lines.get());
    Err(Failure::new(Exit::Program(1), format!("{lines} could not be processed"))
        .next("the reasons are above"))
}

/// Prints dead or late lines on stderr, and returns how many they are.
async fn report(page: &StreamPage, ending: &str, out: Out) -> u64 {
    let lines = page.batches.iter().flat_map(|batch| batch.text.split_terminator('\n'));
    let reports: Vec<_> = lines.map(|line| side_text(line, ending, out.json)).collect();
    output::print_on_stderr(&reports.concat()).await;
    reports.len() as u64
}

fn side_text(record: &str, ending: &str, json: bool) -> String {
    let shown =
        |line: &str| format!("{ending}: {}\n", text::escape(&text::truncate(line, SHOWN_CHARS)));
    match ((ending == DEAD).then(|| DeadLine::parse(record)), json) {
        (None, true) => format!("{}\n", json!({ LATE: { "line": record } })),
        (None, false) => shown(record),
        (Some(dead), true) => format!("{}\n", json!({ DEAD: dead })),
        (Some(dead), false) => {
            let reason = dead.reason.lines().map(|line| format!("  {}\n", text::escape(line)));
            shown(&dead.text()) + &reason.collect::<String>()
        }
    }
}

/// Removes the flow. A failure does not change the result of the command, because the node removes
/// a temporary flow later by itself.
async fn remove(node: &Client<Tcp>, name: String, context: &Context<'_>) {
    let removal = call(node, RemoveFlow { flow: name.clone() });
    let reason = match tokio::time::timeout(REMOVAL_TIMEOUT, removal).await {
        Ok(Err(error)) if error.code != Code::NotFound => error.message,
        Ok(_) => return,
        Err(_) => "the node does not answer".into(),
    };
    context.out.print_message(format!("The flow {name} could not be removed: {reason}."));
}
