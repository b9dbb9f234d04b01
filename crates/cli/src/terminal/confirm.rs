//! Asks for confirmation, before changes that no command can undo and before large downloads.

use super::out::Out;
use client::failure::Failure;
use std::io::{self, BufRead, IsTerminal, Read};

/// The maximum number of bytes of an answer that are read.
const ANSWER_BYTES: u64 = 64;

/// Whether the user confirms: with `--yes`, or by answering the question.
///
/// # Errors
/// Without a terminal there is no one to ask.
pub(crate) fn confirmed(yes: bool, question: &str, out: Out) -> Result<bool, Failure> {
    if yes {
        return Ok(true);
    }
    if !io::stdin().is_terminal() {
        return Err(Failure::usage("nothing was changed, because there is no terminal to ask you")
            .next("read the text above; if you want this, add --yes"));
    }
    out.print_message(format!("{question} Type yes:"));
    let mut answer = String::new();
    let read = io::stdin().lock().take(ANSWER_BYTES).read_line(&mut answer);
    read.map_err(|error| Failure::file("stdin".as_ref(), &error))?;
    if !matches!(answer.trim(), "yes" | "no" | "n" | "") {
        out.print_message("That counts as no. Only the whole word 'yes' agrees.");
    }
    Ok(answer.trim() == "yes")
}
