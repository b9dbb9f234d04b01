//! The facts that the README, the RO-Crate and the TRACE declaration share. They come from the
//! verified draft, so that none of the three claims more than a reviewer can check.

use super::{PublishOptions, PublishPlan, plan::commands_of};
use crate::{
    machine, text,
    verify::study::{Step, Study},
};
use objects::Cid;
use protocol::Time;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

pub(super) struct Description<'a> {
    pub(super) study: &'a Study,
    pub(super) plan: &'a PublishPlan,
    pub(super) options: &'a PublishOptions,
    pub(super) published: Time,
    by_content: BTreeMap<Cid, &'a String>,
    /// The files that each step made.
    made: Vec<Vec<usize>>,
}

impl<'a> Description<'a> {
    pub(super) fn new(
        study: &'a Study,
        plan: &'a PublishPlan,
        options: &'a PublishOptions,
    ) -> Self {
        let by_content =
            plan.files.iter().filter_map(|(path, file)| Some((file.cid?, path))).collect();
        let mut made = vec![Vec::new(); study.steps.len()];
        for (at, file) in study.files.iter().enumerate() {
            if let Some(step) = file.step {
                made[step].push(at);
            }
        }
        Self { study, plan, options, published: machine::now(), by_content, made }
    }

    /// Sources first, each with its position in the study.
    pub(super) fn steps(&self) -> impl Iterator<Item = (usize, &'a Step)> {
        self.study.order.iter().map(|at| (*at, &self.study.steps[*at]))
    }

    pub(super) fn name(&self, path: &Path) -> String {
        path.strip_prefix(&self.study.root).unwrap_or(path).to_string_lossy().into_owned()
    }

    /// The paths in the plan of some of the study's files.
    pub(super) fn paths<'f>(
        &self,
        files: impl IntoIterator<Item = &'f usize>,
    ) -> BTreeSet<&'a String> {
        let paths = files.into_iter().filter_map(|at| {
            let file = &self.study.files[*at];
            let planned = self.plan.files.get_key_value(&self.name(&file.path));
            planned.map(|(path, _)| path).or_else(|| self.by_content.get(&file.cid).copied())
        });
        paths.collect()
    }

    pub(super) fn read_by(&self, step: usize) -> BTreeSet<&'a String> {
        self.paths(self.study.steps[step].inputs.iter().map(|input| &input.file))
    }

    pub(super) fn made_by(&self, step: usize) -> BTreeSet<&'a String> {
        self.paths(&self.made[step])
    }

    pub(super) fn summary(&self) -> String {
        let steps = text::plural(self.study.steps.len(), "step");
        format!(
            "The data, scripts, results and signed receipts of a computation in {steps}. This \
             description is not signed; 'polity verify' checks the receipts."
        )
    }

    pub(super) fn step_summary(&self, step: &Step) -> String {
        let command = commands_of(step).pop_first().unwrap_or_else(|| step.title.clone());
        format!(
            "{} ({}, {}): {command}",
            self.name(&step.dir),
            task_counts(step),
            step.verdict.label()
        )
    }
}

pub(super) fn task_counts(step: &Step) -> String {
    let all = text::plural(step.tasks.len(), "task");
    match step.tasks.iter().filter(|task| !task.has_succeeded).count() {
        0 => all,
        failed => format!("{all}, of which {failed} failed"),
    }
}

/// The Process Run Crate's validator accepts an offset, but no `Z`.
pub(super) fn timestamp(time: Time) -> String {
    text::format_time(time).replace('Z', "+00:00")
}

/// When a step was ordered and when the ledger recorded it. Only the receipts of jobs say so.
pub(super) fn period(step: &Step) -> Option<[String; 2]> {
    (step.recorded != Time(0))
        .then(|| [step.started.min(step.recorded), step.recorded].map(timestamp))
}

pub(super) fn media_type(path: &str) -> &'static str {
    match path.rsplit_once('.').unwrap_or_default().1.to_ascii_lowercase().as_str() {
        "csv" => "text/csv",
        "tsv" => "text/tab-separated-values",
        "txt" => "text/plain",
        "md" => "text/markdown",
        "html" => "text/html",
        "py" => "text/x-python",
        "js" | "mjs" => "text/javascript",
        "json" | "ipynb" => "application/json",
        "jsonld" => "application/ld+json",
        "pdf" => "application/pdf",
        "wasm" => "application/wasm",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "svg" => "image/svg+xml",
        _ => "application/octet-stream",
    }
}
