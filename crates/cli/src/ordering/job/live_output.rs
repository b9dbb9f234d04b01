//! Prints the lines of running tasks, and knows which part of the agreed output is left to print.

use crate::terminal::out::{Out, with_prefix};
use api::{Code, NodeApi, OutputPiece, RunInfo, request::list::GetLiveOutput};
use client::{
    failure::Failure,
    job::{runs, task_report::TaskReport},
};
use indicatif::ProgressBar;
use protocol::{JobId, TaskIndex};
use sha2::{Digest, Sha256};
use std::{
    convert::Infallible,
    io::{self, BufRead, BufReader, Read, Seek},
    time::Duration,
};
use tokio::time::sleep;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// `polity run` prints the output of a shorter task only at the end.
const LONG_RUN_MS: u64 = 3_000;
/// A preview shows this many of the lines that one request brings.
const PREVIEW_LINES: usize = 10;
/// Agreed output is printed in pieces of this size, plus the rest of a line of up to this size.
const PIECE_BYTES: u64 = 16 << 20;

/// Where the lines of a stream go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Stdout,
    Stderr,
    /// The latest lines go to stderr, and do not count as printed.
    Preview,
    Nowhere,
}

pub(crate) struct LiveTask {
    pub(crate) stdout: LiveStream,
    pub(crate) stderr: LiveStream,
    /// The prefix of each line.
    name: Option<String>,
    /// Only lines of the segment after this many checkpoints are printed.
    pub(crate) checkpoints: u32,
}

pub(crate) struct LiveStream {
    target: Target,
    /// The offset of the next line.
    next: u64,
    printed_bytes: usize,
    printed: Sha256,
}

impl LiveTask {
    pub(crate) fn new(stdout: Target, stderr: Target, name: Option<String>) -> Self {
        Self {
            stdout: LiveStream::new(stdout),
            stderr: LiveStream::new(stderr),
            name,
            checkpoints: 0,
        }
    }

    /// For the only task of a run. A stdout that is separate from stderr is data, and gets only
    /// what the nodes have agreed on.
    pub(crate) fn of_run() -> Self {
        let file = |stat: rustix::fs::Stat| (stat.st_dev, stat.st_ino);
        let is_log =
            rustix::fs::fstat(io::stdout()).map(file) == rustix::fs::fstat(io::stderr()).map(file);
        Self::new(if is_log { Target::Stdout } else { Target::Preview }, Target::Stderr, None)
    }

    /// Prints the lines of a job's first task above `bar`, until the future is dropped.
    pub(crate) async fn follow(
        &mut self,
        node: &dyn NodeApi,
        job: Option<JobId>,
        bar: ProgressBar,
        out: Out,
    ) -> Result<Infallible, Failure> {
        if let Some(job) = job {
            let is_short = |runs: Vec<RunInfo>| runs.iter().all(|run| run.elapsed_ms < LONG_RUN_MS);
            sleep(Duration::from_millis(LONG_RUN_MS)).await;
            // The progress display reports an error of this request.
            while runs::list(node, Some(job)).await.is_ok_and(is_short) {
                sleep(2 * POLL_INTERVAL).await;
            }
            let error = loop {
                match runs::output(node, self.request(job, TaskIndex(0))).await {
                    // The last lines of the previous segment are missing here.
                    Ok(Some(output)) if output.checkpoints != self.checkpoints => {
                        self.checkpoints = output.checkpoints;
                        for stream in [&mut self.stdout, &mut self.stderr] {
                            stream.target = Target::Preview;
                            stream.next = 0;
                        }
                    }
                    Ok(Some(output)) => bar.suspend(|| self.print(output, out))?,
                    Ok(None) => {}
                    Err(error) => break error,
                }
                sleep(POLL_INTERVAL).await;
            };
            // Guests and jobs among several owners never have live output.
            if !matches!(error.code, Code::Refused | Code::Unauthorized) {
                bar.suspend(|| out.print_message(format!("No live output: {}.", error.message)));
            }
        }
        std::future::pending().await
    }

    pub(crate) fn request(&self, job: JobId, task: TaskIndex) -> GetLiveOutput {
        GetLiveOutput { job, task, stdout: self.stdout.next, stderr: self.stderr.next }
    }

    pub(crate) fn print(&mut self, mut output: api::LiveOutput, out: Out) -> Result<(), Failure> {
        if output.checkpoints != self.checkpoints {
            return Ok(());
        }
        let stderr = &mut output.stderr.bytes.0;
        let without_report = TaskReport::split(stderr).0.len();
        stderr.truncate(without_report);
        for (stream, piece) in
            [(&mut self.stdout, output.stdout), (&mut self.stderr, output.stderr)]
        {
            let lines = with_prefix(self.name.as_deref(), &stream.advance(&piece));
            let Some(without_end) = lines.strip_suffix(b"\n") else { continue };
            match stream.target {
                Target::Stdout => out.program_output(&lines)?,
                Target::Stderr | Target::Preview => {
                    out.print_lines(&String::from_utf8_lossy(without_end))
                }
                Target::Nowhere => {}
            }
        }
        Ok(())
    }
}

impl LiveStream {
    fn new(target: Target) -> Self {
        Self { target, next: 0, printed_bytes: 0, printed: Sha256::new() }
    }

    /// Moves past the whole lines of a piece, and returns the text to show for them.
    fn advance(&mut self, piece: &OutputPiece) -> Vec<u8> {
        let bytes = &piece.bytes.0;
        let Some(last) = bytes.iter().rposition(|byte| *byte == b'\n') else { return Vec::new() };
        let whole = &bytes[..=last];
        let has_gap = piece.from != self.next;
        self.next = piece.from.saturating_add(whole.len() as u64);
        if has_gap && self.target != Target::Nowhere {
            self.target = Target::Preview;
        }
        if self.target != Target::Preview {
            self.printed.update(whole);
            self.printed_bytes += whole.len();
            return whole.to_vec();
        }
        let text = String::from_utf8_lossy(whole);
        let skipped = text.lines().count().saturating_sub(PREVIEW_LINES).max(has_gap.into());
        let lines = (skipped > 0).then_some("…").into_iter().chain(text.lines().skip(skipped));
        let marked = |line| format!("| {}\n", client::text::truncate(line, 200)).into_bytes();
        lines.flat_map(marked).collect()
    }

    /// Passes the part of the agreed output that has not been printed to `print`, a piece at a time.
    /// `print` also learns whether a piece is the last one.
    pub(crate) fn print_rest(
        &self,
        agreed: impl Read + Seek,
        out: Out,
        mut print: impl FnMut(&[u8], bool) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed =
            |error: io::Error| Failure::internal(format!("cannot read the task's output: {error}"));
        let mut agreed = BufReader::new(agreed);
        self.skip_printed(&mut agreed, out).map_err(failed)?;
        let mut piece = Vec::new();
        while agreed.by_ref().take(PIECE_BYTES).read_to_end(&mut piece).map_err(failed)? > 0 {
            agreed.by_ref().take(PIECE_BYTES).read_until(b'\n', &mut piece).map_err(failed)?;
            print(&piece, agreed.fill_buf().map_err(failed)?.is_empty())?;
            piece.clear();
        }
        Ok(())
    }

    fn skip_printed(&self, agreed: &mut (impl Read + Seek), out: Out) -> io::Result<()> {
        let mut start = agreed.by_ref().take(self.printed_bytes as u64);
        let mut digest = Sha256::new();
        let mut buffer = [0; 8192];
        while let count @ 1.. = start.read(&mut buffer)? {
            digest.update(&buffer[..count]);
        }
        if digest.finalize() != self.printed.clone().finalize() && agreed.stream_position()? > 0 {
            out.print_message("The agreed output differs from the lines above. It is:");
            agreed.rewind()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advance(stream: &mut LiveStream, from: u64, text: &'static str) -> String {
        let piece = OutputPiece { from, bytes: api::datasets::Base64(text.into()) };
        String::from_utf8(stream.advance(&piece)).unwrap()
    }

    fn rest(stream: &LiveStream, agreed: &[u8]) -> Vec<u8> {
        let mut printed = Vec::new();
        let print = |piece: &[u8], is_last: bool| {
            assert!(is_last || piece.ends_with(b"\n"));
            printed.extend_from_slice(piece);
            Ok(())
        };
        stream.print_rest(io::Cursor::new(agreed), Out::new(false), print).unwrap();
        printed
    }

    #[test]
    fn a_long_output_is_printed_whole() {
        let agreed = b"a line\n".repeat(3_000_000);
        assert!(rest(&LiveStream::new(Target::Stdout), &agreed) == agreed);
    }

    #[test]
    fn each_line_is_printed_once_unless_the_nodes_agree_on_others() {
        let mut stream = LiveStream::new(Target::Stdout);
        assert_eq!(advance(&mut stream, 0, "one\ntw"), "one\n");
        assert_eq!(advance(&mut stream, 4, "two\n"), "two\n");
        assert_eq!(rest(&stream, b"one\ntwo\nend"), b"end");
        assert_eq!(rest(&stream, b"one\nsix\nend"), b"one\nsix\nend");
    }

    #[test]
    fn after_a_gap_the_lines_are_only_a_preview() {
        let mut stream = LiveStream::new(Target::Stdout);
        advance(&mut stream, 0, "one\n");
        assert_eq!(advance(&mut stream, 6, "o\nend\n"), "| …\n| end\n");
        assert_eq!(stream.target, Target::Preview);
        assert_eq!(rest(&stream, b"one\ntwo\nend\n"), b"two\nend\n");
    }
}
