//! `polity samples`: prints the tasks of a sample sheet, for the Python package.

use crate::{context::Context, ordering::input_options::InputOptions};
use client::{
    exit::Exit,
    failure::Failure,
    job::{earlier_results::EarlierResults, inputs::TaskDraft, samples},
};
use serde_json::json;
use std::path::{Path, PathBuf};

/// `polity samples`
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  polity samples SampleSheet.csv")]
pub(super) struct Args {
    /// A sheet as for 'polity run --samples'
    #[arg(value_name = "FILE.csv")]
    file: PathBuf,
    #[command(flatten)]
    earlier: InputOptions,
}

pub(super) fn run(args: &Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let mut earlier = EarlierResults::new(args.earlier.policy(None));
    let mut inputs = samples::read(&args.file, Path::new(""), &mut earlier)?;
    inputs.notes.extend(earlier.into_notes());
    let task = |task: &TaskDraft| {
        let path = |at: usize| inputs.contents[at].path().map(Path::to_string_lossy);
        let files: Vec<_> = task.inputs.iter().map(|(name, at)| (name, path(*at))).collect();
        json!({ "name": task.name, "files": files, "params": task.params })
    };
    let tasks: Vec<_> = inputs.tasks.iter().map(task).collect();
    let report = json!({ "tasks": tasks, "notes": inputs.notes });
    context.out.data(&report, || format!("{report:#}\n"))?;
    Ok(Exit::Success)
}
