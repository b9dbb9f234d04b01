//! Collects the founding lines from arguments and files. Any text that might be a damaged founding
//! line is refused, because a genesis cannot be changed later.

use crate::{membership::founding_advice::ADVICE, options::addresses, terminal::pasted};
use api::{FoundingLine, LineError};
use client::{failure::Failure, text, whole_file};
use identity::{PublicKey, Signed};
use protocol::{Founder, limits};
use std::{io, path::Path};

/// The advice for a damaged or missing founding line.
const ASK_OWNER: &str = "ask this founder for the line that 'polity key show --listen 4870' prints";
/// The advice for a row that is neither a founding line nor a comment.
const COMMENT: &str = "if this line is not a founding line, delete it, or put a # before it";
/// The command that founders run.
const SHOW_COMMAND: &str = "polity key show";
/// The maximum number of rows that one error message lists.
const LISTED: usize = 8;
/// The maximum number of characters of a row that a message shows.
const SHOWN_CHARS: usize = 40;
/// A word of at least this length can only be a piece of a founding line.
const PIECE_CHARS: usize = 24;

/// The founders in their order, and notes for the user.
///
/// # Errors
/// All rows that could not be interpreted, and founders that occur twice.
pub(crate) fn read(args: &[String]) -> Result<(Vec<Signed<Founder>>, Vec<String>), Failure> {
    let mut lines = FoundingLines::default();
    for (arg, number) in args.iter().zip(1..) {
        let path = Path::new(arg);
        if let Ok(metadata) = path.metadata() {
            if metadata.is_dir() {
                let error = io::Error::from(io::ErrorKind::IsADirectory);
                return Err(
                    Failure::file(path, &error).next("name the file that contains the lines")
                );
            }
            let bytes = whole_file::read_bounded(path, limits::GENESIS_BYTES as u64)
                .map_err(|error| Failure::file(path, &error))?;
            let content = pasted::text(&bytes);
            if is_empty(&content) {
                lines.notes.push(format!("{} is empty, and adds no founder", text::path(path)));
            }
            lines.add_text(&content, |row| format!("{}, line {row}", path.display()));
        } else if pasted::contains(arg, pasted::FOUNDING) {
            lines.add_text(arg, |row| match row {
                1 => format!("argument {number}"),
                row => format!("argument {number}, line {row}"),
            });
        } else if arg.parse::<PublicKey>().is_ok() {
            return Err(Failure::usage(format!(
                "{arg} is only a key; a founding line also names the node and its address"
            ))
            .next(ASK_OWNER));
        } else {
            let shown = text::truncate(arg, SHOWN_CHARS * 2);
            return Err(Failure::usage(format!(
                "{shown} is neither a file nor a founding line, which begins with {}",
                pasted::FOUNDING
            ))
            .next(format!("check the name of the file, or {ASK_OWNER}")));
        }
    }
    lines.finish()
}

#[derive(Default)]
struct FoundingLines {
    /// The founders, with the position of their lines.
    founders: Vec<(Signed<Founder>, String)>,
    /// Owners that the output of `polity key show` names above their founding lines, with the
    /// position.
    named: Vec<(PublicKey, String)>,
    notes: Vec<String>,
    /// Problems, each with its position.
    wrong: Vec<String>,
    /// The advice for these problems.
    next: Vec<&'static str>,
}

impl FoundingLines {
    /// Adds the rows of a text. `place` formats the position of a row.
    fn add_text(&mut self, text: &str, place: impl Fn(usize) -> String) {
        let rows = pasted::rows::<FoundingLine>(text, pasted::FOUNDING);
        let mut is_damaged = false;
        for (at, row) in rows.iter().enumerate() {
            let place = place(row.number);
            if row.lines.is_empty() {
                // After a damaged line, a long word is the rest of that line.
                let is_piece = row.text.len() >= PIECE_CHARS && !row.text.contains(' ');
                let has_label = || {
                    let below = rows[at + 1..].iter().find(|row| !is_empty(&row.text));
                    row.text.ends_with(':') && below.is_some_and(|row| !row.lines.is_empty())
                };
                let is_harmless = row.continues || (is_damaged && is_piece) || has_label();
                if !is_harmless {
                    self.check_other_row(&row.text, place);
                }
                continue;
            }
            if is_comment(&row.text) {
                self.notes.push(format!("{place} is a comment, so its founder is left out."));
                continue;
            }
            for line in &row.lines {
                is_damaged = line.is_err();
                match line {
                    Ok(line) => self.founders.push((line.0.clone(), place.clone())),
                    Err(error) => self.refuse(format!("{place}: {error}"), ASK_OWNER),
                }
            }
        }
    }

    /// Checks a row without a founding line.
    fn check_other_row(&mut self, text: &str, place: String) {
        if is_empty(text) || is_comment(text) {
            return;
        }
        let text = text.trim_start_matches(|c: char| !c.is_alphanumeric() && c != '/');
        let is_advice = text.contains(' ') && ADVICE.iter().any(|advice| advice.contains(text));
        let is_typed =
            text.starts_with(SHOW_COMMAND) || text.contains(&format!("$ {SHOW_COMMAND}"));
        let (first, rest) = text.split_once(' ').unwrap_or((text, ""));
        let key = rest.trim().parse::<PublicKey>();
        // `polity key show` prints these rows beside the founding line.
        match (first, key) {
            ("owner", Ok(owner)) => self.named.push((owner, place)),
            ("node", Ok(_)) => {}
            ("name", _) if rest.starts_with(' ') => {}
            ("reached", _) if rest.starts_with("at ") => {}
            _ if is_advice || is_typed || addresses::is_address(text) => {}
            _ => {
                let shown = text::truncate(text, SHOWN_CHARS);
                let wrong = LineError::Prefix { noun: "founding line", prefix: pasted::FOUNDING };
                self.refuse(format!("{place}, '{shown}': {wrong}"), COMMENT);
            }
        }
    }

    fn refuse(&mut self, wrong: String, next: &'static str) {
        self.wrong.push(wrong);
        if !self.next.contains(&next) {
            self.next.push(next);
        }
    }

    fn finish(mut self) -> Result<(Vec<Signed<Founder>>, Vec<String>), Failure> {
        for (owner, place) in std::mem::take(&mut self.named) {
            if !self.founders.iter().any(|(founder, _)| founder.by == owner) {
                let owner = owner.short();
                self.refuse(
                    format!("{place} names owner …{owner}, whose founding line is missing"),
                    ASK_OWNER,
                );
            }
        }
        let mut twice = Vec::new();
        for (at, (founder, place)) in self.founders.iter().enumerate() {
            if let Some((_, first)) = self.founders[..at].iter().find(|(f, _)| f.by == founder.by) {
                let (name, key) = (&founder.payload.name, founder.by.short());
                twice.push(format!("{place}: {name} (…{key}) already has a line, {first}"));
            }
        }
        for wrong in twice {
            self.refuse(
                wrong,
                "keep one line for each founder, and check that no founder is missing",
            );
        }
        if self.wrong.is_empty() {
            if self.founders.is_empty() {
                self.notes.insert(0, "the input has no founding line".into());
                return Err(Failure::usage(self.notes.join("\n  ")).next(ASK_OWNER));
            }
            return Ok((
                self.founders.into_iter().map(|(founder, _)| founder).collect(),
                self.notes,
            ));
        }
        let more = self.wrong.len().saturating_sub(LISTED);
        self.wrong.truncate(LISTED);
        if more > 0 {
            self.wrong.push(format!("and {more} more"));
        }
        Err(Failure::usage(self.wrong.join("\n  ")).next(self.next.join("\n  ")))
    }
}

/// Whether a row has no letters or digits, such as a row of dashes.
fn is_empty(text: &str) -> bool {
    !text.chars().any(char::is_alphanumeric)
}

/// Whether a row is a comment, quoted or not. `#1` is a numbered founder instead.
fn is_comment(text: &str) -> bool {
    let text = text.trim_start_matches(['>', '|', ' ']);
    text.starts_with("//")
        || text
            .strip_prefix('#')
            .is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))
}
