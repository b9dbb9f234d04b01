//! Prints the lines of streams. A reader that is slow delays only the stream, not the whole
//! command.

use crate::terminal::{out::Out, pipes::write_in_thread};
use api::{CsvError, CsvTable, NodeApi, StreamLines, StreamPage, request::list::ReadStream};
use client::{
    exit::Exit,
    failure::Failure,
    flow::{FlowHandle, StreamReader},
    text,
};
use protocol::flow::SinkSpec;
use serde_json::json;
use std::io;

/// Prints pages of one stream on stdout.
pub(super) struct LinePrinter {
    out: Out,
    /// Whether each line comes after its number and a tab.
    numbered: bool,
    /// Whether the user has been told that lines are unverified.
    unverified: bool,
    table: Option<CsvTable>,
}

impl LinePrinter {
    pub(super) fn new(out: Out, numbered: bool) -> Self {
        Self { out, numbered, unverified: false, table: None }
    }

    /// Prints in the format of a sink, unless the user asks for JSON.
    pub(super) fn for_sink(out: Out, sink: &SinkSpec) -> Self {
        let columns = sink.csv_columns.as_ref().filter(|_| !out.json);
        Self {
            table: columns.map(|columns| CsvTable::new(columns, Vec::new())),
            ..Self::new(out, false)
        }
    }

    /// Returns false if nobody reads stdout.
    pub(super) async fn print(&mut self, page: StreamPage) -> Result<bool, Failure> {
        let mut text = String::new();
        match page.kept_lines {
            Some(kept) if self.out.json => text = format!("{}\n", json!({ "kept_lines": kept })),
            Some(kept) => self.out.print_message(format!(
                "The lines after line {kept} were taken back. The next lines replace them."
            )),
            None => {}
        }
        let first_line = page.batches.first().map_or(0, |batch| batch.first_line);
        for batch in page.batches {
            if batch.unverified && !self.unverified && !self.out.json {
                self.out.print_message(format!(
                    "From line {} on, lines are unverified at first, and may be taken back.",
                    batch.first_line
                ));
                self.unverified = true;
            }
            self.append(&batch, &mut text);
        }
        let mut refusal = None;
        if let Some(table) = &mut self.table {
            let rows = table.rows(&text);
            refusal = rows.error.map(|error| no_row(first_line + rows.lines, &error));
            text = rows.text;
        }
        let text = self.out.for_stdout(text);
        match write_in_thread(io::stdout(), text).await {
            Ok(()) => refusal.map_or(Ok(true), Err),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(Failure::internal(format!("stdout: {error}"))),
        }
    }

    fn append(&self, batch: &StreamLines, output: &mut String) {
        let StreamLines { first_line, time, unverified, text } = batch;
        let lines = (*first_line..).zip(text.split_terminator('\n'));
        if self.out.json {
            output.extend(lines.map(|(line, text)| {
                let line =
                    json!({ "line": line, "time": time, "unverified": unverified, "text": text });
                format!("{line}\n")
            }));
        } else if self.numbered {
            output.extend(lines.map(|(line, text)| format!("{line}\t{text}\n")));
        } else {
            output.push_str(text);
        }
    }
}

fn no_row(line: u64, error: &CsvError) -> Failure {
    Failure::new(Exit::Stopped, format!("line {line} of the output cannot be CSV: {error}"))
        .next("give all lines the same fields, as the stage select does, or do not ask for CSV")
}

/// Gives the pages of a sink to `take`, from the line after `after` on, and tells the node how far
/// it is. Returns true at the end of the stream, and false as soon as `take` does.
pub(super) async fn drain<N: NodeApi>(
    flow: &FlowHandle<'_, N>,
    name: &str,
    sink: &SinkSpec,
    mut after: u64,
    mut take: impl AsyncFnMut(StreamPage) -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    let request = ReadStream {
        stream: sink.input.clone(),
        after: Some(after),
        agreed: sink.wait.agreed,
        depth: Some(sink.wait.depth).filter(|depth| *depth > 0),
        ..ReadStream::default()
    };
    let mut reader = StreamReader::new(flow, request, true);
    loop {
        let page = reader.next_page().await?;
        let (is_last, corrections) = (page.ended, page.corrections);
        let has_moved = page.after != after || page.kept_lines.is_some();
        after = page.after;
        if has_moved {
            if !take(page).await? {
                return Ok(false);
            }
            flow.acknowledge(name, after, corrections).await?;
        }
        if is_last {
            return Ok(true);
        }
    }
}

/// Prints whole lines on stderr.
pub(super) async fn print_on_stderr(lines: &str) {
    // Stderr may be closed; then the text is lost on purpose.
    let _ = write_in_thread(io::stderr(), text::escape_controls(lines).into_owned()).await;
}
