//! Watches a flow until it ends: as a table on a terminal, or as occasional lines.

use super::{describe, explain};
use crate::{context::Context, diagnosis::flow_summary};
use api::{ApiError, Code, FlowInfo, FlowNotice, FlowState, NodeApi, NoticeLevel};
use client::{exit::Exit, failure::Failure, flow::FlowHandle};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// The polling interval. Polling also keeps a temporary flow alive.
pub(super) const INTERVAL: Duration = Duration::from_millis(200);
/// The minimum time between two lines about the progress.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// How much a command shows of the progress. Problems are always shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FlowProgress {
    None,
    Lines,
    Table,
}

/// The level, the part and the advice of a notice.
type ProblemKey = (NoticeLevel, Option<String>, Option<String>);

pub(super) struct FlowDisplay<'a> {
    context: &'a Context<'a>,
    progress: FlowProgress,
    table: Option<ProgressBar>,
    /// When the last line about the progress was printed, and the input lines at that time.
    last_line: Cell<(Instant, u64)>,
    /// The problems that were printed and still exist. Their texts may change, as counts in them
    /// do.
    reported: RefCell<BTreeSet<ProblemKey>>,
    /// Whether the user knows that the node is away.
    is_away: Cell<bool>,
}

impl<'a> FlowDisplay<'a> {
    pub(super) fn new(context: &'a Context<'a>, progress: FlowProgress) -> Self {
        let table = (progress == FlowProgress::Table).then(|| {
            let style = ProgressStyle::with_template("{msg}").expect("the template is right");
            ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_style(style)
        });
        let (reported, is_away) = Default::default();
        let last_line = Cell::new((Instant::now(), 0));
        Self { context, progress, table, last_line, reported, is_away }
    }

    /// Asks about a flow until it is finished.
    ///
    /// # Errors
    /// If a part fails, or somebody stops or removes the flow.
    pub(super) async fn until_finished<N: NodeApi>(
        &self,
        flow: &FlowHandle<'_, N>,
    ) -> Result<FlowInfo, Failure> {
        loop {
            let info = flow.info().await?;
            self.is_away.set(false);
            let name = &info.name;
            match (info.state, flow_summary::failure(&info)) {
                (FlowState::Finished, _) => {
                    // The warnings of parts can be about the results.
                    let warnings =
                        info.notices.iter().filter(|it| it.level == NoticeLevel::Warning);
                    self.report(warnings.filter(|notice| notice.part.is_some()));
                    return Ok(info);
                }
                (FlowState::Stopped, _) => {
                    return Err(Failure::new(
                        Exit::Refused,
                        format!("the flow {name} was stopped"),
                    )
                    .next(format!("continue it with: polity stream resume {name}")));
                }
                (_, Some(notice)) => {
                    let (message, next) = (flow_summary::full_text(notice), notice.next.clone());
                    return Err(Failure { exit: Exit::Stopped, message, next, code: None });
                }
                (FlowState::Running | FlowState::Paused, None) => self.show(&info),
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Tells the user that the node is away. A full buffer is not worth reporting.
    pub(super) fn on_repeat(&self, error: &ApiError) {
        if error.code != Code::Busy && !self.is_away.replace(true) {
            self.message(&repeat_text(error));
        }
    }

    fn report<'n>(&self, notices: impl Iterator<Item = &'n FlowNotice>) {
        let mut problems = BTreeSet::new();
        for notice in notices {
            let key = (notice.level, notice.part.clone(), notice.next.clone());
            if !self.reported.borrow().contains(&key) {
                self.message(explain::notice_text(notice, self.context).trim_end());
            }
            problems.insert(key);
        }
        self.reported.replace(problems);
    }

    fn show(&self, info: &FlowInfo) {
        self.report(flow_summary::problems(info));
        if let Some(table) = &self.table {
            table.set_message(format!("{}\n{}", progress_text(info), describe::live_table(info)));
        }
        let ((printed, before), (lines, _)) = (self.last_line.get(), flow_summary::input(info));
        if self.progress == FlowProgress::Lines
            && lines != before
            && printed.elapsed() >= LINE_INTERVAL
        {
            self.last_line.set((Instant::now(), lines));
            self.message(&progress_text(info));
        }
    }

    /// Prints a text without disturbing the table.
    fn message(&self, text: &str) {
        match &self.table {
            Some(table) => table.suspend(|| self.context.out.print_message(text)),
            None => self.context.out.print_message(text),
        }
    }
}

impl Drop for FlowDisplay<'_> {
    fn drop(&mut self) {
        if let Some(table) = &self.table {
            table.finish_and_clear();
        }
    }
}

/// Why a request is sent again.
pub(super) fn repeat_text(error: &ApiError) -> String {
    format!("trying again: {}", error.message)
}

fn progress_text(info: &FlowInfo) -> String {
    let (lines, rate) = flow_summary::input(info);
    let (lines, rate) = (flow_summary::lines(lines), flow_summary::rate(rate));
    let (state, lag) = (flow_summary::state(info), flow_summary::longest_lag(info));
    format!("{}: {state}, {lines} read, {rate}, lag {lag}", info.name)
}
