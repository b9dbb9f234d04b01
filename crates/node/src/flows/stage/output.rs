//! Collects what the tasks of a step have written, and copies it to the cluster.

use super::tasks::TaskResult;
use crate::flows::{Fault, FlowHandle, content::blocking};
use bytes::Bytes;
use dataflow::{DeadLine, count_lines, decode_message};
use futures::future::try_join_all;
use protocol::{
    End,
    flow::{DEAD, Format, LATE, StepTask, WATERMARK_FILE},
};
use work::flow::Content;

/// Lines of stderr that explain a failure.
const REASON_LINES: usize = 12;
/// Their characters.
const REASON_CHARS: usize = 1_500;

pub(super) struct StepOutput {
    pub(super) tasks: Vec<StepTask>,
    /// What the tasks printed, their late lines, and their dead ones.
    pub(super) streams: [Content; 3],
    pub(super) watermarks: Vec<(u16, i64)>,
    pub(super) fuel: u64,
}

/// The files of one task.
struct TaskFiles {
    /// As in [`StepOutput::streams`].
    streams: [Bytes; 3],
    watermark: Option<i64>,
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
        let dead = DeadLine::encode_all(dead);
        let (texts, counts) = blocking(move || join(&files, dead)).await?;
        let streams = self.flows.store_lines(texts.map(Bytes::from)).await?;

        let tasks = results.iter().zip(counts);
        let tasks: Vec<_> =
            tasks.map(|(result, lines)| StepTask { lines, ..result.task.clone() }).collect();
        let states = tasks.iter().filter_map(|task| Some(task.state_after?.cid));
        let kept: Vec<_> = streams.iter().map(|content| content.cid).chain(states).collect();
        self.flows.replicate(&kept).await?;
        let fuel = results.iter().fold(0u64, |sum, result| sum.saturating_add(result.outcome.fuel));
        Ok(StepOutput { tasks, streams, watermarks, fuel })
    }

    async fn task_files(
        &self,
        TaskResult { task, outcome }: &TaskResult,
    ) -> Result<TaskFiles, Fault> {
        let written = async |path: &str| match outcome.outputs.iter().find(|file| file.path == path)
        {
            Some(file) => self.flows.load(file.cid, &task.signers).await,
            None => Ok(Bytes::new()),
        };
        let state = async {
            let Some(state) = task.state_after else { return Ok(()) };
            // Executors refuse an input whose size is not the stated one.
            match self.flows.fetch(state.cid, &task.signers).await? == state.size_bytes {
                true => Ok(()),
                false => Err(Fault::retrying("a node has stated a wrong size for a state")),
            }
        };
        let stdout = self.flows.load(outcome.stdout, &task.signers);
        let (stdout, late, dead, watermark, ()) =
            tokio::try_join!(stdout, written(LATE), written(DEAD), written(WATERMARK_FILE), state)?;
        let watermark =
            std::str::from_utf8(&watermark).ok().and_then(|text| text.trim().parse().ok());
        Ok(TaskFiles { streams: [stdout, late, dead], watermark })
    }
}

/// The texts of the three streams, and how many lines each task has printed.
fn join(files: &[TaskFiles], dead: Vec<u8>) -> ([Vec<u8>; 3], Vec<u64>) {
    let (mut texts, mut counts) = ([Vec::new(), Vec::new(), dead], Vec::new());
    for task in files {
        for (at, written) in task.streams.iter().enumerate() {
            let decoded = decode_message(written, Format::Lines, &mut None);
            if at == 0 {
                counts.push(count_lines(&decoded.lines));
            }
            texts[at].extend(decoded.lines);
            texts[2].extend(DeadLine::encode_all(&decoded.dead));
        }
    }
    (texts, counts)
}

/// How a program ended, and below that the last lines of its stderr.
pub(in crate::flows) fn failure_text(end: End, stderr: &[u8]) -> String {
    let stderr = String::from_utf8_lossy(stderr);
    let lines: Vec<_> = stderr.trim_end().lines().collect();
    let tail = lines[lines.len().saturating_sub(REASON_LINES)..].join("\n");
    let tail: String =
        tail.chars().skip(tail.chars().count().saturating_sub(REASON_CHARS)).collect();
    if tail.is_empty() { end.to_string() } else { format!("{end}\n{tail}") }
}
