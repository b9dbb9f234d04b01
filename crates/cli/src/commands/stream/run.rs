//! `polity stream run`: starts a flow from a flow file, and watches it.

use super::{
    control, describe,
    output::{self, LinePrinter},
    select, start,
    watch::{FlowDisplay, FlowProgress},
};
use crate::{
    context::Context,
    diagnosis::flow_summary,
    local_node::connect,
    terminal::{interruption::Interruption, pipes::stdout_closed},
};
use api::{Client, FlowInfo, FlowState};
use client::{
    connect::Tcp,
    data::DataDir,
    exit::Exit,
    failure::Failure,
    flow::{FlowFile, FlowHandle, is_same_but_for_release},
    text,
};
use protocol::flow::{FlowSpec, SinkAddress};
use serde_json::json;
use std::{
    future::pending,
    io::{self, BufRead, IsTerminal},
    path::{Path, PathBuf},
};

const AFTER: &str = "\
A flow file names sources, stages and sinks. Its paths are relative to the file:

  [source.trades]
  from = \"data/*.csv\"

  [stage.minute]
  run = \"minute.py\"
  in = \"trades\"

  [sink.files]
  in = \"minute\"
  to = \"out/{date}.txt\"

The flow keeps running when this command ends, and after a restart of the node.
The same command shows it again, and continues it if it was paused or stopped.
The file may then have different limits, times and verification, and more sinks.
To change the code of a running flow, see 'polity stream swap --help'.

Exit codes:
  0    the flow has finished, or it runs and --detach was given
  1    it has finished with dead lines that no stage or sink reads
  121  another flow has this name, or somebody stopped the flow
  125  the command line or a file is wrong
  126  a part of the flow cannot continue
  130  interrupted with Ctrl-C; the flow keeps running

Examples:
  polity stream run flow.toml
  polity stream run flow.toml --dry-run
  polity stream run flow.toml --detach --name trades
  polity stream run flow.toml --restart";

/// `polity stream run`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The flow file
    #[arg(value_name = "FLOW.toml")]
    file: PathBuf,
    /// Start the flow, print its name, and do not wait
    #[arg(long)]
    detach: bool,
    /// The name of the flow. Default: the key 'name', else the name of the file, or for flow.toml
    /// that of its directory
    #[arg(long, value_name = "NAME", value_parser = select::name)]
    name: Option<String>,
    /// First remove the flow that has this name, with its streams and states
    #[arg(long)]
    restart: bool,
    /// For --restart: do not ask for confirmation
    #[arg(long, requires = "restart")]
    yes: bool,
    /// Check the file and its programs, but start nothing
    #[arg(long = "dry-run", alias = "check", conflicts_with_all = ["detach", "restart"])]
    check: bool,
}

/// The source and the sink that this command serves itself.
struct StandardStreams {
    stdin: Option<String>,
    stdout: Option<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let FlowFile { name, draft, stdin, stdout } = FlowFile::read(&args.file)?;
    let served = StandardStreams { stdin, stdout };
    let file = text::path(&args.file);
    let name = args.name.or(name).ok_or_else(|| {
        Failure::usage(format!("{file}: a flow cannot have the name of this file"))
            .next("give it one: --name NAME")
    })?;
    let prepared = start::prepare(draft, context)
        .map_err(|failure| Failure { message: format!("{file}: {failure}"), ..failure })?;
    let data = context.data()?;
    check_secrets(&prepared.spec, &data)?;
    print_csv_notes(&prepared.spec, context);
    if args.check {
        let flow = json!({ "name": name, "spec": prepared.spec });
        context
            .out
            .data(&flow, || format!("The flow {name} is valid: {}.", parts(&prepared.spec)))?;
        return Ok(Exit::Success);
    }
    let node = connect::node(&data)?;
    let mut spec = start::upload(&node, prepared, context).await?;
    let mut earlier = select::find(&node, &name).await?;
    if let Some(earlier) = earlier.take_if(|_| args.restart)
        && !control::remove_if_confirmed(&node, &earlier, args.yes, context).await?
    {
        return Ok(Exit::Success);
    }
    if let Some(earlier) = &earlier {
        keep_programs(&mut spec, earlier, context);
    }
    let info = start::flow(&node, &name, spec, context).await?;
    let has_ended =
        |source: &String| flow_summary::stream(&info, source).is_some_and(|it| it.ended);
    if earlier.is_some() && served.stdin.as_ref().is_some_and(has_ended) && has_input()? {
        let message =
            format!("the flow {name} has read its stdin to the end, and takes no more lines");
        return Err(Failure::new(Exit::Refused, message).next("start it over with --restart"));
    }
    let began = match &earlier {
        None => "has started",
        Some(earlier) if earlier.state == FlowState::Finished => {
            "had finished before; --restart runs it again"
        }
        Some(_) => "is running",
    };
    let mut interruption = Interruption::listen()?;
    context.out.print_message(format!("The flow {name} {began}."));
    print_surprises(&info, args.restart, context);
    if args.detach {
        context.out.data(&info, || name.clone())?;
        print_next_steps(&name, &served, context);
        return Ok(Exit::Success);
    }
    let (finished, exit) = tokio::select! {
        finished = watch(&node, &info, &served, context) => (finished?, Exit::Success),
        () = interruption.wait() => (None, Exit::Interrupted),
    };
    match finished {
        Some(info) => print_result(&info, &served, context),
        None => {
            print_next_steps(&name, &served, context);
            Ok(exit)
        }
    }
}

/// Lets the stages of a flow keep what an earlier release gave them, so that an unchanged file
/// describes the same flow.
fn keep_programs(spec: &mut FlowSpec, earlier: &FlowInfo, context: &Context<'_>) {
    for running in &earlier.stages {
        let (flow, name) = (&earlier.name, &running.name);
        let (Some(stage), Some(started)) =
            (spec.stages.get_mut(name), earlier.spec.stages.get(name))
        else {
            continue;
        };
        let mut known = [&running.code, &started.code].into_iter();
        let Some(kept) = known.find(|old| is_same_but_for_release(&stage.code, old)) else {
            continue;
        };
        if *kept == running.code
            && kept.program != stage.code.program
            && earlier.state != FlowState::Finished
        {
            context.out.print_message(context.advice(&format!(
                "The stage {name} keeps the program that it has. To update it and keep its state: \
                 polity stream swap {flow} --stage {name} --run {}",
                text::shell_quote(&kept.label)
            )));
        }
        stage.code = kept.clone();
    }
}

/// Mentions files whose names promise a table, although the sink passes its lines on unchanged.
fn print_csv_notes(spec: &FlowSpec, context: &Context<'_>) {
    for (name, sink) in spec.sinks.iter().filter(|(_, sink)| sink.csv_columns.is_none()) {
        if matches!(&sink.to, SinkAddress::Files { path } if path.to_lowercase().ends_with(".csv"))
        {
            context.out.print_message(format!(
                "The sink {name} writes its lines as they are, although its file ends in .csv. To \
                 turn JSON lines into a table, add: format = \"csv\""
            ));
        }
    }
}

/// Whether stdin has bytes. A terminal is not asked.
fn has_input() -> Result<bool, Failure> {
    let mut stdin = io::stdin().lock();
    let failed = |error| Failure::file(Path::new("stdin"), &error);
    Ok(!stdin.is_terminal() && !stdin.fill_buf().map_err(failed)?.is_empty())
}

/// Reports behaviour that the flow file does not show.
fn print_surprises(info: &FlowInfo, is_restart: bool, context: &Context<'_>) {
    for stage in &info.stages {
        if info.spec.stages.get(&stage.name).is_some_and(|spec| spec.code != stage.code) {
            let (name, label) = (&stage.name, text::escape(&stage.code.label));
            context.out.print_message(format!(
                "The stage {name} runs code that it was given after its start ({label}, \
                 version {}), not what the file names. 'polity stream swap' changes that.",
                stage.version
            ));
        }
    }
    if is_restart && info.spec.sinks.values().any(|sink| sink.to.is_exactly_once()) {
        context.out.print_message(
            "Its sources are read from their start. Files and tables keep what they had, and get these \
             lines again.",
        );
    }
}

fn parts(spec: &FlowSpec) -> String {
    let counts =
        [(spec.sources.len(), "source"), (spec.stages.len(), "stage"), (spec.sinks.len(), "sink")];
    counts.map(|(count, part)| text::plural(count, part)).join(", ")
}

fn check_secrets(spec: &FlowSpec, data: &DataDir) -> Result<(), Failure> {
    for name in spec.secrets() {
        if data.secret(name)?.is_none() {
            return Err(Failure::usage(format!(
                "the flow needs the secret {name}, which is not set"
            ))
            .next(format!("store it with: polity secret set {name}")));
        }
    }
    Ok(())
}

/// Shows the flow and serves stdin and stdout. Returns the finished flow, or `None` if nobody reads
/// stdout.
async fn watch(
    node: &Client<Tcp>,
    info: &FlowInfo,
    served: &StandardStreams,
    context: &Context<'_>,
) -> Result<Option<FlowInfo>, Failure> {
    // A table that is drawn again and again would overwrite what is typed or printed there.
    let shares_terminal =
        (served.stdin.is_some() && io::stdin().is_terminal()) || served.stdout.is_some();
    let has_table = context.out.terminal && !context.out.json && !shares_terminal;
    let display = FlowDisplay::new(
        context,
        if has_table { FlowProgress::Table } else { FlowProgress::Lines },
    );
    let flow = FlowHandle { node, name: &info.name, on_repeat: &|error| display.on_repeat(error) };
    let feed = async {
        let is_open = |source: &&str| flow_summary::stream(info, source).is_none_or(|it| !it.ended);
        if let Some(source) = served.stdin.as_deref().filter(is_open) {
            let source = (source, info.spec.sources[source].format);
            flow.feed(source, (Path::new("stdin"), io::stdin()), true).await?;
        }
        pending::<Result<(), Failure>>().await
    };
    let print = async {
        let Some(sink) = served.stdout.as_deref() else { return pending().await };
        let after = info.sinks.iter().find(|it| it.name == sink).map_or(0, |sink| sink.lines);
        let mut printer = LinePrinter::for_sink(context.out, &info.spec.sinks[sink]);
        let print = async |page| printer.print(page).await;
        let is_read = tokio::select! {
            ended = output::drain(&flow, sink, &info.spec.sinks[sink], after, print) => ended?,
            () = stdout_closed() => false,
        };
        if is_read { pending().await } else { Ok::<_, Failure>(()) }
    };
    tokio::select! {
        finished = display.until_finished(&flow) => finished.map(Some),
        failed = feed => failed.map(|()| None),
        closed = print => closed.map(|()| None),
    }
}

fn print_result(
    info: &FlowInfo,
    served: &StandardStreams,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let name = &info.name;
    if served.stdout.is_none() {
        context.out.data(info, || describe::live_table(info))?;
    }
    let read = flow_summary::lines(flow_summary::input(info).0);
    context.out.print_message(format!("The flow {name} has finished, after {read}."));
    for stream in flow_summary::side_streams(info) {
        let (lines, stream) = (flow_summary::lines(stream.lines), &stream.name);
        let text =
            format!("{stream} has {lines}; see them with: polity stream read {name}/{stream}");
        context.out.print_message(context.advice(&text));
    }
    if let Some(advice) = flow_summary::late_advice(info) {
        context.out.print_message(advice);
    }
    let dead_lines = flow_summary::unread_dead_lines(info);
    if dead_lines == 0 {
        return Ok(Exit::Success);
    }
    context.out.print_message(format!(
        "{} could not be processed. If you expect dead lines, give their stream a sink.",
        flow_summary::lines(dead_lines)
    ));
    Ok(Exit::Program(1))
}

fn print_next_steps(name: &str, served: &StandardStreams, context: &Context<'_>) {
    let mut lines = vec![
        format!("See the flow with: polity stream describe {name}"),
        format!("It runs until you run: polity stream stop {name}"),
    ];
    lines.extend(served.stdin.iter().map(|source| {
        format!("Its source {source} waits for: polity stream send {name} --source {source}")
    }));
    lines.extend(served.stdout.iter().map(|sink| {
        format!("Its sink {sink} waits until you run the flow file again, without --detach.")
    }));
    context.out.print_message(context.advice(&lines.join("\n")));
}
