//! `polity dataset stats`, and the asking that it shares with `table1` and `survival`.

use super::{
    dataset_name, question::QuestionOptions, show::names, site_options::SiteOptions, table,
};
use crate::{context::Context, local_node::connect, options::local_path, terminal::out};
use api::{
    datasets::{Participants, SiteChoice, StatisticsAnswer},
    request::{call, list::AskStatistics},
};
use client::{exit::Exit, failure::Failure, job::layout::RECEIPT, text};
use protocol::datasets::{
    question::{Decimal, Query, Statistic},
    receipt::QuestionReceipt,
};
use statistics::{
    CLIPPED_NOTE, Estimate, Estimates, Layout, RESULT_FILE, UNGROUPED_NOTE,
    training::{COEFFICIENTS_FILE, model_file::MODEL_FILE},
    warning_of,
};
use std::{
    fs,
    io::Read,
    path::{Path, PathBuf},
};

const AFTER: &str = "\
Every site spends the question's epsilon from its budget. If one site refuses,
none spends anything. Your node keeps an answer with noise, and repeats it at no
cost when you ask the same again. Exact questions are asked anew.

With --epsilon, each number gets its own noise. So the n of a mean can be larger
than the count of the same group.

Examples:
  polity dataset stats patients --mean age:0..110 --epsilon 0.5 --dry-run
  polity dataset stats patients --histogram stage=I,II,III --epsilon 0.5 -o out
  polity dataset stats patients --count --where 'age>=65' --epsilon 0.1
  polity dataset stats patients --count --by sex=F,M --epsilon 0.1 --checked";

/// Begins the warnings that this command adds to the notes of an answer.
const WARNING: &str = "Warning: ";
const MARK_BYTES: u64 = 512;
pub(super) const FIT_RECEIPT: &str = "fit-receipt.polity";
/// All that questions and fits write. They are kept together, since a receipt needs its table.
pub(super) const SAVED_FILES: [&str; 5] =
    [RESULT_FILE, COEFFICIENTS_FILE, MODEL_FILE, RECEIPT, FIT_RECEIPT];
const OLDER_NODES: &str = "if that node runs version 0.2, it may need an update for this question";

type Answered = (Layout, StatisticsAnswer);

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    ask: AskOptions,
    /// Ask the sites again, at full cost, even if your node has kept an answer
    #[arg(long)]
    fresh: bool,
    #[command(flatten)]
    question: QuestionOptions,
}

/// The options of all commands that ask for statistics.
#[derive(Debug, clap::Args)]
pub(super) struct AskOptions {
    /// The name of the dataset
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
    /// Write the table and its receipt into this directory
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// Show the sites and the expected noise, and spend nothing
    #[arg(long)]
    dry_run: bool,
    /// Compute the total under encryption, so that 'polity verify' can check it; slower
    #[arg(long)]
    checked: bool,
    #[command(flatten)]
    sites: SiteOptions,
    /// Continue without sites that refuse or are offline
    #[arg(long, help_heading = "Sites")]
    partial: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let query = args.question.query()?;
    let (layout, answer) = args.answer(query, context).await?;
    args.ask.report(&layout, &answer, table::render, context)?;
    Ok(Exit::Success)
}

impl Args {
    async fn answer(&self, mut query: Query, context: &Context<'_>) -> Result<Answered, Failure> {
        let Self { ask, fresh, .. } = self;
        ask.check_output()?;
        let released = query.clone();
        for statistic in &mut query.statistics {
            if let Statistic::Survival { time, .. } = statistic {
                *time = time.clone().with_step_at_start();
            }
        }
        if query.epsilon.is_some() {
            // A curve that version 0.2 paid for stays free. The real question repeats any refusal.
            if !fresh
                && query != released
                && let Ok((layout, mut kept)) = ask.send(released, false, true, context).await
                && kept.repeated
            {
                kept.notes.push(format!("{WARNING}this kept curve has no step at its lower bound"));
                return Ok((layout, kept));
            }
            return ask.send(query, *fresh, ask.dry_run, context).await;
        }
        let (layout, mut answer) = ask.send(query.clone(), *fresh, ask.dry_run, context).await?;
        // Exact answers are free, and a kept one would hide that a site has corrected its file.
        if answer.repeated {
            match ask.send(query.clone(), true, ask.dry_run, context).await {
                Ok((_, new)) => answer = new,
                Err(Failure { message, .. }) => {
                    answer.notes.push(format!("{WARNING}this is an earlier answer: {message}"));
                }
            }
        }
        if !answer.repeated && answer.notes.iter().any(|note| note.ends_with(CLIPPED_NOTE)) {
            let counts = self.count_clipped(query, context).await.unwrap_or_else(|failure| {
                vec![format!("the clipped values were not counted: {}", failure.message)]
            });
            answer.notes.extend(counts.iter().map(|count| format!("{WARNING}{count}")));
        }
        Ok((layout, answer))
    }

    /// This is a second question, so that sites and verifiers of version 0.2 can read the first.
    async fn count_clipped(
        &self,
        query: Query,
        context: &Context<'_>,
    ) -> Result<Vec<String>, Failure> {
        let mut statistics = Vec::new();
        for statistic in &query.statistics {
            if let Statistic::Sum(of) | Statistic::Mean(of) | Statistic::Variance(of) = statistic
                && !statistics.contains(&Statistic::Clipped(of.clone()))
            {
                statistics.push(Statistic::Clipped(of.clone()));
            }
        }
        if statistics.is_empty() {
            return Ok(Vec::new());
        }
        let (layout, answer) =
            self.ask.send(Query { statistics, ..query }, true, false, context).await?;
        let sentence = |Estimate { column, group, cell, value, .. }| {
            let place = if group.is_empty() { group } else { format!(" in the group {group}") };
            let count = format!("{cell} {}", value.unwrap_or(0.0));
            format!("clipped values of '{column}'{place}: {}", count.trim())
        };
        Ok(estimate(&layout, &answer)?.rows.into_iter().map(sentence).collect())
    }
}

impl AskOptions {
    /// Asks anew, prints and saves. Returns the rows of the answer, unless this is a dry run.
    pub(super) async fn ask(
        &self,
        query: Query,
        render: impl Fn(&[Estimate]) -> String,
        context: &Context<'_>,
    ) -> Result<Option<Vec<Estimate>>, Failure> {
        self.check_output()?;
        let (layout, mut answer) = self.send(query.clone(), true, self.dry_run, context).await?;
        if answer.notes.iter().any(|note| note.contains(UNGROUPED_NOTE)) {
            let count = self.count_ungrouped(query, context).await.unwrap_or_else(|failure| {
                format!("the rows in no group were not counted: {}", failure.message)
            });
            answer.notes.push(format!("{WARNING}{count}"));
        }
        self.report(&layout, &answer, render, context)
    }

    /// Compares two totals, because a site must not tell its own count.
    async fn count_ungrouped(
        &self,
        query: Query,
        context: &Context<'_>,
    ) -> Result<String, Failure> {
        let mut counts = [0.0; 2];
        for (count, group) in counts.iter_mut().zip([None, query.group.clone()]) {
            let query = Query { statistics: vec![Statistic::Count], group, ..query.clone() };
            let (layout, answer) = self.send(query, true, false, context).await?;
            *count =
                estimate(&layout, &answer)?.rows.iter().filter_map(|row| row.value).sum::<f64>();
        }
        let [all, grouped] = counts;
        let count = match query.min_total {
            Some(min) if all - grouped < f64::from(min) => format!("fewer than {min}"),
            _ => format!("{} of {all}", all - grouped),
        };
        Ok(format!("rows in no group, which this answer leaves out: {count}"))
    }

    fn report(
        &self,
        layout: &Layout,
        answer: &StatisticsAnswer,
        render: impl Fn(&[Estimate]) -> String,
        context: &Context<'_>,
    ) -> Result<Option<Vec<Estimate>>, Failure> {
        let dry_run = self.dry_run;
        let epsilon = layout.epsilon();
        let Participants { sites, aggregators, left_out } = &answer.participants;
        let mut fields = vec![("sites", names(sites)), ("aggregators", names(aggregators))];
        fields.extend(
            left_out.iter().map(|it| ("left out", format!("{}: {}", it.site.name, it.cause))),
        );
        fields.push(("cost", cost(answer, epsilon, dry_run)));
        let mut whole = serde_json::json!({
            "sites": sites, "aggregators": aggregators, "left_out": left_out, "notes": answer.notes,
            "epsilon": epsilon, "epsilon_left": answer.epsilon_left, "repeated": answer.repeated,
            "time": answer.time,
        });
        if dry_run {
            let notes: Vec<_> =
                answer.notes.iter().flat_map(|it| text::wrap_words(it, text::COLUMNS)).collect();
            context
                .out
                .data(&whole, || format!("{}\n{}", out::fields(&fields), notes.join("\n")))?;
            return Ok(None);
        }
        let estimates = estimate(layout, answer)?;
        let is_warning = |note: &&String| {
            note.starts_with(WARNING)
                || sites.iter().any(|site| warning_of(&site.name, note).is_some())
        };
        let (warnings, notes): (Vec<_>, Vec<_>) = answer.notes.iter().partition(is_warning);
        let warnings: Vec<_> =
            warnings.iter().map(|note| note.trim_start_matches(WARNING)).collect();
        whole["rows"] = serde_json::json!(estimates.rows);
        whole["warnings"] = serde_json::json!(warnings);
        let warnings = warnings.iter().map(|warning| format!("{WARNING}{warning}"));
        let notes = warnings.chain(notes.into_iter().cloned());
        let notes: String =
            notes.map(|note| format!("{}\n", text::wrap_message(&text::escape(&note)))).collect();
        let gap = if notes.is_empty() { "" } else { "\n" };
        context.out.data(&whole, || format!("{}{gap}{notes}", render(&estimates.rows)))?;
        if let Some(dir) = &self.output {
            let (result, receipt) = (dir.join(RESULT_FILE), dir.join(RECEIPT));
            if fs::read(&receipt).is_ok_and(|earlier| earlier[..] != answer.receipt.0[..])
                && let Some(copy) = client::job::kept::files(dir, &SAVED_FILES)?
            {
                context.out.print_message(copy.message());
            }
            let is_of_fit = |bytes: Vec<u8>| {
                QuestionReceipt::decode(&bytes).is_ok_and(|earlier| earlier.fit.is_some())
            };
            if fs::read(&receipt).is_ok_and(is_of_fit) {
                let moved = dir.join(FIT_RECEIPT);
                fs::rename(&receipt, &moved).map_err(|error| Failure::file(&moved, &error))?;
                fields.push(("fit's receipt", format!("moved to {}", text::path(&moved))));
            }
            table::write_file(&result, &estimates.to_csv())?;
            fs::write(&receipt, &answer.receipt.0)
                .map_err(|error| Failure::file(&receipt, &error))?;
            fields.extend([("table", text::path(&result)), ("receipt", text::path(&receipt))]);
        }
        context.out.print_lines(&format!("\n{}", out::fields(&fields).trim_end()));
        Ok(Some(estimates.rows))
    }

    /// A table or picture may replace only an earlier one, which has `mark` near its start.
    pub(super) fn check_own_file(&self, path: Option<&Path>, mark: &str) -> Result<(), Failure> {
        let Some(path) = path else { return Ok(()) };
        let mut start = Vec::new();
        if path.is_file() {
            fs::File::open(path)
                .and_then(|file| file.take(MARK_BYTES).read_to_end(&mut start))
                .map_err(|error| Failure::file(path, &error))?;
        }
        let is_taken = path.ends_with(RESULT_FILE) || path.ends_with(RECEIPT);
        let cause = if is_taken && self.output.is_some() {
            "has the name of a file that -o writes"
        } else if !start.is_empty() && !String::from_utf8_lossy(&start).contains(mark) {
            "exists, and this command did not write it"
        } else {
            return Ok(());
        };
        Err(Failure::usage(format!("{} {cause}", text::path(path))).next("choose another name"))
    }

    async fn send(
        &self,
        query: Query,
        fresh: bool,
        dry_run: bool,
        context: &Context<'_>,
    ) -> Result<Answered, Failure> {
        let Self { checked, partial, .. } = *self;
        let layout =
            Layout::new(&query, checked).map_err(|error| Failure::usage(error.to_string()))?;
        let choice = SiteChoice { partial, ..self.sites.choice() };
        let dataset = self.dataset.clone();
        let node = connect::node(&context.data()?)?;
        let request = AskStatistics { dataset, query, choice, checked, fresh, dry_run };
        match call(&node, request).await.map_err(Failure::from) {
            Ok(answer) => Ok((layout, answer)),
            Err(failure) if may_be_older(&failure) => {
                let next = failure.next.iter().map(String::as_str).chain([OLDER_NODES]);
                let next = Vec::from_iter(next).join("; ");
                Err(failure.next(next))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Fails before any budget is spent. Only an earlier answer may be replaced.
    fn check_output(&self) -> Result<(), Failure> {
        let Some(dir) = self.output.as_deref().filter(|_| !self.dry_run) else { return Ok(()) };
        let earlier = disk::if_present(fs::read(dir.join(RECEIPT)))
            .map_err(|error| Failure::file(dir, &error))?;
        if earlier.map_or_else(
            || dir.join(RESULT_FILE).exists(),
            |bytes| !QuestionReceipt::has_magic(&bytes),
        ) {
            let message = format!("{} has other results, which would be replaced", text::path(dir));
            return Err(Failure::usage(message).next("name another directory with -o"));
        }
        Ok(())
    }
}

fn estimate(layout: &Layout, answer: &StatisticsAnswer) -> Result<Estimates, Failure> {
    let Participants { sites, aggregators, .. } = &answer.participants;
    let totals: Result<Vec<i128>, _> = answer.totals.iter().map(|total| total.parse()).collect();
    layout
        .estimate(&totals.map_err(Failure::internal)?, sites.len(), aggregators.len())
        .map_err(Failure::internal)
}

/// Version 0.2 has no error code for a question that it cannot read. A site just hangs up.
fn may_be_older(failure: &Failure) -> bool {
    ["its connection ended", "unknown variant", "unknown field"]
        .iter()
        .any(|sign| failure.message.contains(sign))
}

fn cost(answer: &StatisticsAnswer, epsilon: Option<Decimal>, dry_run: bool) -> String {
    let left = answer.epsilon_left;
    match epsilon {
        _ if answer.repeated => format!(
            "none: your node has kept the answer of {}; --fresh asks the sites again",
            text::format_time(answer.time)
        ),
        None => "none: exact answers spend no budget".into(),
        Some(epsilon) if dry_run => format!(
            "none yet; it would be epsilon {epsilon} at each site, and leave at least {left}"
        ),
        Some(epsilon) => format!("epsilon {epsilon} at each site, which leaves at least {left}"),
    }
}
