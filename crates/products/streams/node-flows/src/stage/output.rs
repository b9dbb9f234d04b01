//! Collects what the tasks of a step have written, and copies it to the cluster.

use super::tasks::TaskResult;
use crate::{Fault, FlowHandle};
use bytes::Bytes;
use concurrency::blocking;
use dataflow::{DeadLine, count_lines, decode_message};
use futures::future::try_join_all;
use protocol::{
    End,
    flow::{
        DEAD, Format, LATE, MISSING_FIELDS_FILE, STATE_FILE, StateFile, StepTask, WARNING_FILE,
        WATERMARK_FILE,
    },
};
use work::flow::{Content, Remarks};

/// Lines of stderr that explain a failure.
const REASON_LINES: usize = 12;
/// Their characters.
const REASON_CHARS: usize = 1_500;

/// Dead lines that one file of a task can cause. Further lines that are not text are only counted.
const DEAD_LINES: usize = 10_000;
/// Bytes of such a file that are decoded at once.
const SLICE_BYTES: usize = 256 << 10;

/// Bytes of a file of remarks that enter the cluster's log.
const REMARK_BYTES: usize = 2 << 10;

pub(super) struct StepOutput {
    pub(super) tasks: Vec<StepTask>,
    pub(super) streams: Outputs<Content>,
    pub(super) watermarks: Vec<(u16, i64)>,
    pub(super) fuel: u64,
    pub(super) ignored_file: Option<String>,
    pub(super) remarks: Remarks,
}

/// One value for each of the streams of a stage.
#[derive(Default)]
pub(super) struct Outputs<T> {
    pub(super) output: T,
    pub(super) late: T,
    pub(super) dead: T,
}

/// The files of one task.
struct TaskFiles {
    streams: Outputs<Bytes>,
    watermark: Option<i64>,
    remarks: Remarks,
}

impl FlowHandle {
    /// `dead` has the lines that no task has read.
    pub(super) async fn step_output(
        &self,
        results: &[TaskResult],
        dead: &[DeadLine],
    ) -> Result<StepOutput, Fault> {
        let files = try_join_all(results.iter().map(|result| self.task_files(result))).await?;
        let reported = results.iter().zip(&files);
        let watermarks =
            reported.filter_map(|(result, files)| Some((result.task.shard, files.watermark?)));
        let watermarks = watermarks.collect();
        let remarks = files.iter().map(|files| files.remarks.clone()).reduce(Remarks::merged);
        let remarks =
            remarks.filter(|it| !it.is_empty() && self.flows.members_read_csv_and_remarks());
        let dead = DeadLine::encode_all(dead);
        let (texts, counts) = blocking(move || join(&files, dead)).await?;
        let texts = [texts.output, texts.late, texts.dead].map(Bytes::from);
        let [output, late, dead] = self.flows.store_lines(texts).await?;

        let tasks = results.iter().zip(counts);
        let tasks: Vec<_> =
            tasks.map(|(result, lines)| StepTask { lines, ..result.task.clone() }).collect();
        let states = tasks.iter().filter_map(|task| Some(task.state_after?.cid));
        let kept: Vec<_> = [output.cid, late.cid, dead.cid].into_iter().chain(states).collect();
        self.flows.replicate(&kept).await?;
        let fuel = results.iter().fold(0u64, |sum, result| sum.saturating_add(result.outcome.fuel));
        let mut paths =
            results.iter().flat_map(|result| &result.outcome.outputs).map(|file| &file.path);
        let ignored_file = paths.find(|path| is_ignored(path)).cloned();
        Ok(StepOutput {
            tasks,
            streams: Outputs { output, late, dead },
            watermarks,
            fuel,
            ignored_file,
            remarks: remarks.unwrap_or_default(),
        })
    }

    async fn task_files(&self, result: &TaskResult) -> Result<TaskFiles, Fault> {
        let TaskResult { task, outcome, .. } = result;
        let written = async |path: &str| match outcome.outputs.iter().find(|file| file.path == path)
        {
            Some(file) => result.load(&self.flows, file.cid).await,
            None => Ok(Bytes::new()),
        };
        let state = async {
            let Some(StateFile { cid, size_bytes }) = task.state_after else { return Ok(()) };
            // Executors refuse an input whose size is not the stated one.
            match self.flows.fetch_from(cid, &task.signers, size_bytes).await? == size_bytes {
                true => Ok(()),
                false => Err(Fault::retrying("a node has stated a wrong size for a state")),
            }
        };
        let stdout = result.load(&self.flows, outcome.stdout);
        let (output, late, dead, watermark, warning, missing, ()) = tokio::try_join!(
            stdout,
            written(LATE),
            written(DEAD),
            written(WATERMARK_FILE),
            written(WARNING_FILE),
            written(MISSING_FIELDS_FILE),
            state
        )?;
        let watermark =
            std::str::from_utf8(&watermark).ok().and_then(|text| text.trim().parse().ok());
        Ok(TaskFiles {
            streams: Outputs { output, late, dead },
            watermark,
            remarks: remarks(&warning, &missing),
        })
    }
}

fn remarks(warning: &[u8], missing_fields: &[u8]) -> Remarks {
    let [warning, fields] = [warning, missing_fields]
        .map(|file| String::from_utf8_lossy(&file[..file.len().min(REMARK_BYTES)]));
    Remarks {
        warning: Some(warning.trim().to_string()).filter(|text| !text.is_empty()),
        missing_fields: fields.lines().map(String::from).collect(),
    }
}

/// Whether the owner may miss this file of a task. Nobody misses what Python caches.
fn is_ignored(path: &str) -> bool {
    ![STATE_FILE, LATE, DEAD, WATERMARK_FILE, WARNING_FILE, MISSING_FIELDS_FILE].contains(&path)
        && !path.ends_with(".pyc")
}

/// The texts of the streams, and how many lines each task has printed.
fn join(files: &[TaskFiles], dead: Vec<u8>) -> (Outputs<Vec<u8>>, Vec<u64>) {
    let (mut texts, mut counts) = (Outputs { dead, ..Outputs::default() }, Vec::new());
    for TaskFiles { streams, .. } in files {
        let mut not_text = Vec::new();
        let before = texts.output.len();
        append_lines(&streams.output, &mut texts.output, &mut not_text);
        counts.push(count_lines(&texts.output[before..]));
        append_lines(&streams.late, &mut texts.late, &mut not_text);
        append_lines(&streams.dead, &mut texts.dead, &mut not_text);
        texts.dead.extend(DeadLine::encode_all(&not_text));
    }
    (texts, counts)
}

/// Appends the lines of a file that are text to `lines`, and the first others to `dead`.
fn append_lines(mut file: &[u8], lines: &mut Vec<u8>, dead: &mut Vec<DeadLine>) {
    let (mut room, mut left_out) = (DEAD_LINES, 0);
    while !file.is_empty() {
        // The decoder would take such a character at the start of a slice for a byte order mark.
        let ends_slice =
            |at: &usize| file[at - 1] == b'\n' && !file[*at..].starts_with("\u{feff}".as_bytes());
        let (slice, rest) =
            file.split_at((SLICE_BYTES..file.len()).find(ends_slice).unwrap_or(file.len()));
        let decoded = decode_message(slice, Format::Lines, &mut None);
        let kept = decoded.dead.len().min(room);
        (room, left_out) = (room - kept, left_out + decoded.dead.len() - kept);
        lines.extend(decoded.lines);
        dead.extend(decoded.dead.into_iter().take(kept));
        file = rest;
    }
    if left_out > 0 {
        dead.push(DeadLine::new(
            b"",
            format!("the step wrote {left_out} further lines that are no text"),
        ));
    }
}

/// How a program ended, and below that the last lines of its stderr.
pub(crate) fn failure_text(end: End, stderr: &[u8]) -> String {
    let (stderr, _) = data_dir::job::task_report::TaskReport::split(stderr);
    let stderr = String::from_utf8_lossy(stderr);
    let lines: Vec<_> = stderr.trim_end().lines().collect();
    let tail = lines[lines.len().saturating_sub(REASON_LINES)..].join("\n");
    let tail: String =
        tail.chars().skip(tail.chars().count().saturating_sub(REASON_CHARS)).collect();
    if tail.is_empty() { end.to_string() } else { format!("{end}\n{tail}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_binary_lines_is_counted_and_the_text_between_them_stays() {
        let file = b"\xff\n\xef\xbb\xbfa\n".repeat(100_000);
        let (mut lines, mut dead) = (Vec::new(), Vec::new());
        append_lines(&file, &mut lines, &mut dead);
        assert!(lines == "\u{feff}a\n".repeat(100_000).as_bytes());
        assert_eq!(dead.len(), DEAD_LINES + 1);
        assert!(dead[DEAD_LINES].reason.contains("90000 further lines"));
    }
}
