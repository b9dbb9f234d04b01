//! Finds the flow, the stage and the stream that a user names.

use crate::{context::Context, local_node::connect};
use api::{
    ApiError, Client, Code, FlowChange, FlowInfo, StageInfo, StreamInfo,
    request::{
        call,
        list::{ChangeFlow, GetFlow},
    },
};
use client::{connect::Tcp, failure::Failure, job::deadline::Deadline, machine, text};
use protocol::{Time, flow::check_name};

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct FlowArg {
    /// The flow
    #[arg(value_name = "NAME", value_parser = name)]
    pub(super) flow: String,
}

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct StageArgs {
    #[command(flatten)]
    pub(super) flow: FlowArg,
    /// The stage. Default: the only one
    #[arg(long, value_name = "STAGE")]
    pub(super) stage: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(super) struct StreamArgs {
    /// The flow, optionally followed by a slash and the stream
    #[arg(value_name = "NAME[/STREAM]")]
    flow: String,
    /// The stream: a source, a stage, STAGE.late, STAGE.dead, SOURCE.dead or STAGE.trial. Default:
    /// the one that no stage reads
    #[arg(long, value_name = "STREAM")]
    stream: Option<String>,
}

/// A flow, and the node that described it.
pub(super) struct SelectedFlow {
    pub(super) node: Client<Tcp>,
    pub(super) info: FlowInfo,
}

/// Parses the name of a flow.
pub(super) fn name(text: &str) -> Result<String, String> {
    match check_name(text) {
        Ok(()) => Ok(text.into()),
        Err(_) if text.ends_with(".toml") => {
            Err("this is a file; see the names of flows with: polity stream list".into())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Parses `--since`: a duration before now, or a time.
pub(super) fn since(typed: &str) -> Result<Time, String> {
    match typed.parse() {
        Ok(Deadline::In(ago)) => Ok(Time(machine::now().0.saturating_sub(text::as_ms(ago)))),
        Ok(Deadline::At(time)) => Ok(time),
        Err(_) => Err("write 30m, 2h, 7d, or a time such as 2026-11-22T08:00+01:00".into()),
    }
}

/// Describes a flow; `None` if there is none of this name.
pub(super) async fn find(node: &Client<Tcp>, name: &str) -> Result<Option<FlowInfo>, Failure> {
    match call(node, GetFlow { flow: name.into() }).await {
        Err(ApiError { code: Code::NotFound, .. }) => Ok(None),
        info => Ok(Some(info?)),
    }
}

impl FlowArg {
    pub(super) async fn open(&self, context: &Context<'_>) -> Result<SelectedFlow, Failure> {
        let node = connect::node(&context.data()?)?;
        let info = call(&node, GetFlow { flow: self.flow.clone() }).await?;
        Ok(SelectedFlow { node, info })
    }
}

impl StageArgs {
    pub(super) async fn open(
        &self,
        context: &Context<'_>,
    ) -> Result<(SelectedFlow, StageInfo), Failure> {
        let flow = self.flow.open(context).await?;
        let stages: Vec<_> = flow.info.spec.stages.keys().map(String::as_str).collect();
        let name = one_of(&flow.info, "stage", self.stage.as_deref(), &stages)?;
        let stage = flow.info.stages.iter().find(|stage| stage.name == name).cloned();
        Ok((flow, stage.ok_or_else(|| Failure::internal("the node left out a stage"))?))
    }
}

impl StreamArgs {
    pub(super) async fn open(
        &self,
        context: &Context<'_>,
    ) -> Result<(SelectedFlow, StreamInfo), Failure> {
        let (flow, typed) = match (self.flow.split_once('/'), self.stream.as_deref()) {
            (Some(_), Some(_)) => {
                return Err(Failure::usage("the stream is named twice; leave out --stream"));
            }
            (Some((flow, stream)), None) => (flow, Some(stream)),
            (None, stream) => (self.flow.as_str(), stream),
        };
        let flow = FlowArg { flow: name(flow).map_err(Failure::usage)? }.open(context).await?;
        let info = &flow.info;
        let candidates = match typed {
            Some(_) => info.streams.iter().map(|stream| stream.name.as_str()).collect(),
            None => last_streams(info),
        };
        let name = one_of(info, "stream", typed, &candidates)?;
        let stream = info.streams.iter().find(|stream| stream.name == name).cloned();
        Ok((flow, stream.ok_or_else(|| Failure::internal("the node left out a stream"))?))
    }
}

impl SelectedFlow {
    pub(super) async fn change(&self, change: FlowChange) -> Result<(), Failure> {
        Ok(call(&self.node, ChangeFlow { flow: self.info.name.clone(), change }).await?)
    }

    /// Like [`Self::change`], for a change with a program that the node may have to compile.
    pub(super) async fn change_code(
        &self,
        change: FlowChange,
        context: &Context<'_>,
    ) -> Result<(), Failure> {
        let print = |line: &str| context.out.print_message(line);
        client::job::compilation::report_during(&self.node, self.change(change), print).await
    }
}

/// The sources and stages that no stage reads.
fn last_streams(info: &FlowInfo) -> Vec<&str> {
    let inputs = || info.spec.stages.values().flat_map(|stage| &stage.inputs);
    let parts = info.spec.sources.keys().chain(info.spec.stages.keys());
    parts.filter(|part| inputs().all(|input| input.stream != **part)).map(String::as_str).collect()
}

/// The candidate that the user typed, or the only one. `kind` is also the name of its option.
pub(super) fn one_of(
    info: &FlowInfo,
    kind: &str,
    typed: Option<&str>,
    candidates: &[&str],
) -> Result<String, Failure> {
    let flow = &info.name;
    let problem = match (typed, candidates) {
        (Some(name), _) if candidates.contains(&name) => return Ok(name.into()),
        (None, [only]) => return Ok(only.to_string()),
        (_, []) => return Err(Failure::usage(format!("the flow {flow} has no {kind}"))),
        (Some(name), _) => format!("the flow {flow} has no {kind} '{}'", text::escape(name)),
        (None, _) => format!("the flow {flow} has several {kind}s"),
    };
    Err(Failure::usage(problem).next(format!("name one with --{kind}: {}", candidates.join(", "))))
}
