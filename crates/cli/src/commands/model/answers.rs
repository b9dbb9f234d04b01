//! Prints the answers of `polity model run`.

use crate::terminal::out::{self, Out};
use client::{failure::Failure, model::Model, text};
use inference::AnswerFile;
use model_format::{Answer, Finish};
use serde::Serialize;
use std::path::Path;

/// Characters of an answer in a table.
const SUMMARY_WIDTH: usize = 60;

#[derive(Serialize)]
struct AnswerReport<'a> {
    model: String,
    dir: &'a Path,
    answers: Vec<AnswerRow<'a>>,
}

#[derive(Serialize)]
struct AnswerRow<'a> {
    input: &'a str,
    file: Option<&'a Path>,
    #[serde(flatten)]
    answer: Answer,
}

pub(super) fn print(
    model: &Model,
    dir: &Path,
    files: &[AnswerFile],
    out: Out,
) -> Result<(), Failure> {
    let answers = files.iter().map(AnswerRow::read).collect::<Result<Vec<_>, _>>()?;
    print_warnings(&answers, out);
    let report = AnswerReport { model: model.reference(), dir, answers };
    match &report.answers[..] {
        [AnswerRow { answer: Answer::Text { text, reasoning, .. }, .. }] if !out.json => {
            if !reasoning.is_empty() {
                out.print_message(format!("Reasoning: {}", text::escape_lines(reasoning)));
            }
            out.program_output(format!("{text}\n").as_bytes())
        }
        // The job has printed the cause.
        [AnswerRow { answer: Answer::Failed { .. }, .. }] if !out.json => Ok(()),
        rows => out.data(&report, || {
            out::table(&["FILE", "ANSWER"], &rows.iter().map(AnswerRow::cells).collect::<Vec<_>>())
        }),
    }
}

fn print_warnings(rows: &[AnswerRow<'_>], out: Out) {
    let (mut long_inputs, mut long_answers) = (0, 0);
    for row in rows {
        match row.answer {
            Answer::Embedding { truncated: true, .. } | Answer::Labels { truncated: true, .. } => {
                long_inputs += 1
            }
            Answer::Text { finish: Finish::Length, .. } => long_answers += 1,
            _ => {}
        }
    }
    if long_inputs > 0 {
        let texts = text::plural(long_inputs, "long text");
        out.print_message(format!("The model read only the beginning of {texts}."));
    }
    if rows.iter().any(|row| matches!(row.answer, Answer::Text { reasoning_truncated: true, .. })) {
        out.print_message("The model had to stop reasoning early; raise --max-tokens for more.");
    }
    if long_answers > 0 {
        let answers = text::plural(long_answers, "answer");
        out.print_message(format!("{answers} reached --max-tokens or the end of the context."));
    }
}

impl<'a> AnswerRow<'a> {
    fn read(file: &'a AnswerFile) -> Result<Self, Failure> {
        let (path, answer) = match file.read()? {
            Some(answer) => (Some(file.path.as_path()), answer),
            None => (None, Answer::Failed { error: "its task failed".into() }),
        };
        Ok(Self { input: &file.item, file: path, answer })
    }

    fn cells(&self) -> Vec<String> {
        let file = self.file.map_or_else(|| self.input.into(), text::path);
        let summary = match &self.answer {
            Answer::Text { text, .. } => text.split_whitespace().collect::<Vec<_>>().join(" "),
            Answer::Perplexity { perplexity, .. } => format!("perplexity {perplexity:.3}"),
            Answer::Embedding { embedding, .. } => text::plural(embedding.len(), "dimension"),
            Answer::Labels { labels, .. } => labels
                .iter()
                .take(1)
                .map(|best| format!("{:.3} {}", best.score, best.label))
                .collect(),
            Answer::Tensors { tensors } => tensors.join(", "),
            Answer::Failed { error } => return vec![file, format!("failed: {error}")],
        };
        vec![file, text::truncate(&summary, SUMMARY_WIDTH)]
    }
}
