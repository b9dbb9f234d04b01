//! Prints the notes of a run's tasks, whose other output stays in the directory of the results.

use super::run_context::RunContext;
use crate::{
    ordering::job::{
        linux_advice, missing_input, task_notes::TaskNotes, task_reports::TaskReports,
    },
    terminal::out::Out,
};
use client::{
    job::{
        follow::FollowResult,
        layout,
        task_report::{REPORT_BYTES, TaskReport},
    },
    text, whole_file,
};
use objects::{Cid, Codec};
use std::{
    borrow::Cow,
    collections::{BTreeMap, HashSet},
    fs::File,
    io::{self, BufReader},
};

/// Reads one file for each distinct text on stderr, and none if the tasks printed nothing there.
/// Prints the notes if `with_notes`, and returns the advice that follows from the tasks' reports.
pub(super) fn print(
    followed: &FollowResult,
    run: &RunContext<'_>,
    with_notes: bool,
    out: Out,
) -> Vec<String> {
    let progress = &followed.job_progress;
    let empty = Cid::of(Codec::Raw, b"");
    let missing: HashSet<_> = followed.missing_results.iter().map(|(name, _)| &**name).collect();
    let new = progress.stages().filter_map(|(task, _)| {
        let stderr =
            progress.outcome(task).map(|outcome| outcome.stderr).filter(|cid| *cid != empty)?;
        Some((followed.table.name(task.0 as usize)?, stderr))
    });
    let known = run.known.iter().map(|done| (Cow::from(&done.name), done.outcome.stderr));
    // For each text: its position, the name of its first task, and the number of its tasks.
    let mut texts = BTreeMap::new();
    for (at, (name, stderr)) in known.chain(new).enumerate() {
        if stderr != empty && !missing.contains(&*name) {
            texts.entry(stderr).or_insert((at, name, 0)).2 += 1;
        }
    }
    let mut texts: Vec<_> = texts.into_values().collect();
    texts.sort();
    let mut notes = TaskNotes::default();
    let mut reports = TaskReports::default();
    let mut warned_tasks = 0;
    let mut package_advice = None;
    for (_, name, tasks) in texts {
        let path = run.results.dir().join(layout::printed_path("stderr", &name));
        let read = whole_file::read_end(&path, REPORT_BYTES as u64).and_then(|end| {
            let (printed, mut report) = TaskReport::split(&end);
            let printed = String::from_utf8_lossy(printed);
            if let Some(lock) = run.lock.filter(|_| linux_advice::has_warning(&printed)) {
                warned_tasks += tasks;
                // Without a package that a layer needs, ggplot2 only warns and leaves the layer out.
                if package_advice.is_none() {
                    package_advice =
                        linux_advice::package_advice(&printed, lock, &run.origin.script_dir);
                }
            }
            if missing_input::is_failed_write(&printed) {
                report.paths.clear();
            }
            reports.add(report, tasks);
            match with_notes {
                true => notes.add(BufReader::new(File::open(&path)?), &name, tasks),
                false => Ok(()),
            }
        });
        match read {
            // The command fetches no files of a task on which the nodes have not agreed.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                out.print_message(format!("{}: {error}", text::path(&path)));
                break;
            }
            Ok(()) => {}
        }
    }
    let dir = text::path(&run.results.dir().join(layout::OWN_DIR).join("stderr"));
    notes.lines(&dir).iter().for_each(|line| out.print_message(line));
    if with_notes && warned_tasks > 0 {
        let tasks = text::plural(warned_tasks, "task");
        out.print_message(format!("{tasks} printed warnings; read them in {dir}"));
    }
    let mut advice = reports.lines(run.table, &run.origin.script_dir, run.results.dir());
    advice.extend(package_advice);
    advice
}

/// If the tasks have only printed their results, the directory looks empty.
pub(super) fn locate_printed_results(followed: &FollowResult, run: &RunContext<'_>, out: Out) {
    let progress = &followed.job_progress;
    let has_files = run.known.iter().any(|done| !done.outcome.outputs.is_empty())
        || progress
            .stages()
            .filter_map(|(task, _)| progress.outcome(task))
            .any(|outcome| !outcome.outputs.is_empty());
    let dir = run.results.dir().join(layout::OWN_DIR).join("stdout");
    if !has_files && dir.is_dir() {
        out.print_message(format!("What the tasks printed is in {}", text::path(&dir)));
    }
}

/// Under Docker, a program writes its results wherever its user has mounted a directory.
pub(super) fn warn_of_no_results(followed: &FollowResult, out: Out) {
    let progress = &followed.job_progress;
    let mut outcomes = progress.stages().filter_map(|(task, _)| progress.outcome(task));
    let empty = Cid::of(Codec::Raw, b"");
    if outcomes.all(|outcome| outcome.outputs.is_empty() && outcome.stdout == empty) {
        out.print_message(
            "No task printed anything or wrote a file into /out. Files elsewhere are not kept.",
        );
    }
}
