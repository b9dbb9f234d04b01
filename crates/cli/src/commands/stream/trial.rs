//! `polity stream try`, `diff` and `swap`: changes the code of a running stage.

use super::{
    code_options::CodeOptions,
    select::{self, SelectedFlow, StageArgs},
    start, watch,
};
use crate::{context::Context, diagnosis::flow_summary};
use api::{
    ApiError, FlowChange, FlowInfo, FlowState, NoticeLevel, StageInfo, TrialComparison,
    request::{
        call,
        list::{CompareTrial, GetFlow},
    },
};
use client::{
    exit::Exit,
    failure::Failure,
    flow::{CodeBuilder, FlowHandle},
    text,
};
use protocol::{
    Time,
    flow::{StageCode, TRIAL, side_name},
};
use serde_json::json;
use std::path::Path;

const AFTER_TRY: &str = "\
The trial gets the same batches as the stage, and writes the stream STAGE.trial.
It keeps the arguments, variables, files and rules of the stage. --arg replaces
all arguments; --with, --env and --input replace those of the same name.

Examples:
  polity stream try trades --stage minute --run new.py --since 1h
  polity stream try trades --stage minute --with size=5m --fresh
  polity stream diff trades --stage minute
  polity stream swap trades --stage minute
  polity stream try trades --stage minute --remove";

const AFTER_SWAP: &str = "\
Without further options the stage gets the code and the state of its trial, once
that has caught up. With --run or another option it gets this code from its next
step on, and keeps its own state. No line is lost or processed twice.

New code keeps the arguments, variables, files and rules of the stage. --arg
replaces all arguments; --with, --env and --input replace those of the same
name.

Examples:
  polity stream swap trades --stage minute
  polity stream swap trades --stage minute --run new.py";

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
struct NewCode {
    /// The new script, WebAssembly file, CID or ready-made program. Default: the stage's
    #[arg(long, value_name = "PROGRAM")]
    run: Option<String>,
    #[command(flatten)]
    options: CodeOptions,
}

/// `polity stream try`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_TRY)]
pub(in crate::commands) struct TryArgs {
    #[command(flatten)]
    stage: StageArgs,
    #[command(flatten)]
    code: NewCode,
    /// Start with the step at this time: 30m, 2h, 2026-11-22T08:00+01:00. Default: with the next
    /// step
    #[arg(long, value_name = "T", value_parser = select::since)]
    since: Option<Time>,
    /// Start with an empty state instead of the stage's
    #[arg(long)]
    fresh: bool,
    /// End the trial, and keep the stage as it is
    #[arg(long = "remove", alias = "drop", conflicts_with_all = ["run", "CodeOptions", "since", "fresh"])]
    drop: bool,
}

/// `polity stream swap`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_SWAP)]
pub(in crate::commands) struct SwapArgs {
    #[command(flatten)]
    stage: StageArgs,
    #[command(flatten)]
    code: NewCode,
}

impl NewCode {
    fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Builds the code for a stage, and sends the files that the node lacks.
    async fn upload(
        self,
        flow: &SelectedFlow,
        stage: &StageInfo,
        context: &Context<'_>,
    ) -> Result<StageCode, Failure> {
        let draft = self.options.draft(self.run.as_deref())?;
        let open = |path: &Path| start::open(path, context);
        let mut builder = CodeBuilder::new(&open);
        let inputs = &flow.info.spec.stages[&stage.name].inputs;
        let code = builder.build(draft, inputs, Some(&stage.code))?;
        start::store(builder.into_contents(), &flow.node, context).await?;
        Ok(code)
    }
}

pub(super) async fn start(args: TryArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    if !args.drop && !args.code.is_given() {
        return Err(Failure::usage("the trial would run the same code as the stage")
            .next("name other code, such as with: --run new.py"));
    }
    let (flow, running) = args.stage.open(context).await?;
    let (name, stage) = (&flow.info.name, running.name.clone());
    let (change, text) = if args.drop {
        let text = format!("The trial beside the stage {stage} has ended.");
        (FlowChange::DropTrial { stage }, text)
    } else {
        let code = args.code.upload(&flow, &running, context).await?;
        let text = format!(
            "{} runs beside the stage {stage}.\n\
             See the differences with: polity stream diff {name} --stage {stage}\n\
             Let it take over with: polity stream swap {name} --stage {stage}",
            text::escape(&code.label)
        );
        (FlowChange::Try { stage, code, since: args.since, fresh: args.fresh }, text)
    };
    flow.change_code(change, context).await?;
    let whole = json!({ "flow": name, "stage": running.name, "trial": !args.drop });
    context.out.data(&whole, String::new)?;
    context.out.print_message(context.advice(&text));
    Ok(Exit::Success)
}

pub(super) async fn compare(args: StageArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let (flow, stage) = args.open(context).await?;
    check_trial(&flow.info, &stage.name)?;
    let request = CompareTrial { flow: flow.info.name.clone(), stage: stage.name };
    let comparison = call(&flow.node, request).await?;
    context.out.data(&comparison, || comparison_text(&comparison))?;
    Ok(Exit::Success)
}

fn comparison_text(comparison: &TrialComparison) -> String {
    let TrialComparison { steps, differing_steps, behind_lines, differences } = comparison;
    let [all, differing] = [*steps, *differing_steps].map(text::format_number);
    let mut text = match (steps, differing_steps) {
        (0, _) => "The trial has not run a step yet.\n".to_string(),
        (_, 0) => format!("The outputs are the same. Compared steps: {all}.\n"),
        _ => format!("The outputs differ in {differing} of {all} steps (- stage, + trial).\n"),
    };
    if *behind_lines > 0 {
        text.push_str(&format!("The trial is {} behind.\n", flow_summary::lines(*behind_lines)));
    }
    for difference in differences {
        text.push_str(&format!("\nstep {}\n", difference.step));
        for (sign, lines) in [('-', &difference.only_running), ('+', &difference.only_trial)] {
            text.extend(lines.iter().map(|line| format!("{sign} {}\n", text::escape(line))));
        }
        if difference.only_running.is_empty() && difference.only_trial.is_empty() {
            text.push_str("  the same lines in a different order\n");
        }
    }
    text
}

pub(super) async fn swap(args: SwapArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let (flow, running) = args.stage.open(context).await?;
    let stage = running.name.clone();
    if args.code.is_given() {
        let code = args.code.upload(&flow, &running, context).await?;
        flow.change_code(FlowChange::SetCode { stage, code }, context).await?;
    } else {
        flow.change(FlowChange::Swap { stage }).await?;
        wait_for_swap(&flow, &running, context).await?;
    }
    print_version(&flow, &running.name, "has the new code", context).await
}

/// Waits as long as the trial works to catch up.
async fn wait_for_swap(
    selected: &SelectedFlow,
    before: &StageInfo,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let on_repeat = |error: &ApiError| context.out.print_message(watch::repeat_text(error));
    let name = &selected.info.name;
    let flow = FlowHandle { node: &selected.node, name, on_repeat: &on_repeat };
    let (trial, mut is_reported) = (side_name(&before.name, TRIAL), false);
    loop {
        let info = flow.info().await?;
        let stage = |name: &str| info.stages.iter().find(|stage| stage.name == name);
        let Some(trial) = stage(&trial) else {
            let is_swapped = stage(&before.name).is_some_and(|now| now.version > before.version);
            let dropped =
                || Failure::new(Exit::Refused, "somebody ended the trial before the swap");
            return is_swapped.then_some(()).ok_or_else(dropped);
        };
        check_trial(&info, &before.name)?;
        if matches!(info.state, FlowState::Paused | FlowState::Stopped) {
            let message =
                format!("the swap waits, because the flow is {}", flow_summary::state(&info));
            return Err(Failure::new(Exit::Refused, message)
                .next(format!("continue it with: polity stream resume {name}")));
        }
        if trial.lag_lines > 0 && !std::mem::replace(&mut is_reported, true) {
            context.out.print_message(format!(
                "The trial first has to read {}. The swap also happens if you press Ctrl-C.",
                flow_summary::lines(trial.lag_lines)
            ));
        }
        tokio::time::sleep(watch::INTERVAL).await;
    }
}

/// Fails if the trial of a stage has failed.
fn check_trial(info: &FlowInfo, stage: &str) -> Result<(), Failure> {
    let trial = Some(side_name(stage, TRIAL));
    let mut notices = info.notices.iter().filter(|notice| notice.part == trial);
    let Some(failed) = notices.find(|notice| notice.level == NoticeLevel::Failed) else {
        return Ok(());
    };
    let (message, next) = (flow_summary::full_text(failed), failed.next.clone());
    Err(Failure { exit: Exit::Stopped, message, next, code: None })
}

/// Tells the user which version a stage has after a change.
pub(super) async fn print_version(
    flow: &SelectedFlow,
    stage: &str,
    change: &str,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let info = call(&flow.node, GetFlow { flow: flow.info.name.clone() }).await?;
    let now = info.stages.iter().find(|now| now.name == stage);
    let now = now.ok_or_else(|| Failure::internal("the node left out a stage"))?;
    context.out.data(now, String::new)?;
    let (label, version) = (text::escape(&now.code.label), now.version);
    context.out.print_message(format!("The stage {stage} {change}: {label}, version {version}."));
    Ok(Exit::Success)
}
