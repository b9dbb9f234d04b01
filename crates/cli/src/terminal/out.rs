//! Prints data on stdout and everything else on stderr, as text or JSON, in tables that fit 80
//! columns.

use super::{advice, secret_line};
use client::{
    failure::Failure,
    job::follow::Observer,
    text::{self, COLUMNS},
};
use serde::Serialize;
use std::{
    ffi::OsString,
    io::{IsTerminal, Write},
    path::Path,
};

/// Spaces between two columns.
const GAP: usize = 2;
/// The minimum width of a table's last column, if its cells are that wide.
const LAST: usize = 24;

/// How a command prints: as text or JSON, with or without colours.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Out {
    /// Whether data is printed as JSON.
    pub(crate) json: bool,
    /// Whether stderr has colours.
    colour: bool,
    /// Whether stdout has colours.
    colour_data: bool,
    /// Whether stdout is a terminal.
    terminal_data: bool,
    /// Whether stderr is a terminal on which lines can be redrawn, for progress bars.
    pub(crate) terminal: bool,
    /// The directory of `--data` or `--network`, which suggested commands name again.
    named_dir: Option<&'static Path>,
    /// Whether [`Self::print_message`] prints nothing. Progress bars stay.
    is_muted: bool,
}

/// The meaning of a word, which decides its colour.
#[derive(Clone, Copy)]
pub(crate) enum Tone {
    Good,
    Warn,
    Bad,
    Dim,
}

impl Tone {
    fn paint(self, word: &str) -> String {
        let code = match self {
            Self::Good => "32",
            Self::Warn => "33",
            Self::Bad => "31;1",
            Self::Dim => "2",
        };
        format!("\x1b[{code}m{word}\x1b[0m")
    }
}

impl Out {
    pub(crate) fn new(json: bool) -> Self {
        let of = |terminal| Self::of(json, terminal, |name| std::env::var_os(name));
        let terminal_data = std::io::stdout().is_terminal();
        let colour_data = of(terminal_data).colour;
        Self { colour_data, terminal_data, ..of(std::io::stderr().is_terminal()) }
    }

    /// Like [`Self::new`], for a given stream and environment.
    fn of(json: bool, terminal: bool, env: impl Fn(&str) -> Option<OsString>) -> Self {
        // https://no-color.org: set, to anything but the empty string.
        let no_colour = env("NO_COLOR").is_some_and(|value| !value.is_empty());
        // `dumb` is the name, in terminfo(5), of a terminal that cannot move its cursor.
        let terminal = terminal && env("TERM").is_none_or(|name| name != "dumb");
        let colour = terminal && !no_colour;
        Self {
            json,
            colour,
            colour_data: false,
            terminal_data: false,
            terminal,
            named_dir: None,
            is_muted: false,
        }
    }

    pub(crate) fn muted(self) -> Self {
        Self { is_muted: true, ..self }
    }

    /// Leaks a copy of the path, once for each command line, so that this type stays `Copy`.
    pub(crate) fn with_named_dir(self, dir: Option<&Path>) -> Self {
        Self { named_dir: dir.map(|dir| &*Box::leak(Box::<Path>::from(dir))), ..self }
    }

    /// Adds `--data` to the commands in `text`, if the user gave it.
    pub(crate) fn advice(&self, text: &str) -> String {
        advice::with_data_dir(self.named_dir, text)
    }

    /// Prints a message that suggests commands.
    pub(crate) fn print_advice(&self, text: impl AsRef<str>) {
        self.print_message(self.advice(text.as_ref()));
    }

    /// Prints a message on stderr. On a terminal, long lines are wrapped.
    pub(crate) fn print_message(&self, text: impl AsRef<str>) {
        if self.is_muted {
            return;
        }
        let text = text.as_ref();
        self.print_lines(&if self.terminal { text::wrap_message(text) } else { text.into() });
    }

    /// Prints a message from another thread, in place of a progress bar. The bar draws itself
    /// again.
    pub(crate) fn interject(&self, text: &str) {
        let mut stderr = std::io::stderr().lock();
        if self.terminal {
            // Erases the line. Stderr may be closed; then the text is lost on purpose.
            let _ = write!(stderr, "\r\x1b[2K");
        }
        self.print_message(text);
    }

    /// Prints text on stderr whose lines must stay as they are: JSON, or what a program printed.
    pub(crate) fn print_lines(&self, text: &str) {
        // Stderr may be closed; then the text is lost on purpose.
        let _ = writeln!(std::io::stderr(), "{}", text::escape_controls(text));
    }

    /// Colours a word for [`Self::print_message`].
    pub(crate) fn paint(&self, tone: Tone, word: &str) -> String {
        if self.colour { tone.paint(word) } else { word.to_string() }
    }

    /// Colours a word for [`Self::data`].
    pub(crate) fn paint_data(&self, tone: Tone, word: &str) -> String {
        if self.colour_data { tone.paint(word) } else { word.to_string() }
    }

    /// Prints data on stdout: `value` as JSON, or `text`.
    pub(crate) fn data<T: Serialize>(
        &self,
        value: &T,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        let mut bytes = if self.json {
            serde_json::to_vec(value).map_err(Failure::internal)?
        } else {
            text::escape_controls(&text()).into_owned().into_bytes()
        };
        if !bytes.ends_with(b"\n") && !bytes.is_empty() {
            bytes.push(b'\n');
        }
        self.bytes(&bytes)
    }

    /// As [`Self::data`], for a line with a secret that exists nowhere else. A file that receives
    /// it is for its owner only.
    pub(crate) fn secret_data(&self, value: &serde_json::Value, line: &str) -> Result<(), Failure> {
        if let Some(warning) = secret_line::protect_stdout() {
            self.print_message(warning);
        }
        let text = if self.json { format!("{value}\n") } else { format!("{line}\n") };
        secret_line::print(&text).map_err(|error| Failure::file("stdout".as_ref(), &error))
    }

    /// Prints the output of the user's program. On a terminal, control characters are escaped.
    pub(crate) fn program_output(&self, bytes: &[u8]) -> Result<(), Failure> {
        match self.terminal_data {
            true => self.bytes(text::escape_controls(&String::from_utf8_lossy(bytes)).as_bytes()),
            false => self.bytes(bytes),
        }
    }

    /// The output of the user's program as [`Self::program_output`] prints it.
    pub(crate) fn for_stdout(&self, text: String) -> String {
        if self.terminal_data { text::escape_controls(&text).into_owned() } else { text }
    }

    /// Prints bytes unchanged. A reader that closed the pipe is not a failure.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        Self::write_stdout(|stdout| stdout.write_all(bytes))
    }

    /// As [`Self::data`], for JSON that lists every task.
    pub(crate) fn lazy_data(
        &self,
        lazy: client::lazy_json::LazyJson<'_>,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        if !self.json {
            return self.data(&(), text);
        }
        Self::write_stdout(|stdout| {
            let mut buffered = std::io::BufWriter::new(stdout);
            lazy.write(&mut buffered)?;
            buffered.write_all(b"\n")?;
            buffered.flush()
        })
    }

    fn write_stdout(
        write: impl FnOnce(&mut dyn Write) -> std::io::Result<()>,
    ) -> Result<(), Failure> {
        let mut stdout = std::io::stdout().lock();
        match write(&mut stdout).and_then(|()| stdout.flush()) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
                Err(Failure::internal(format!("stdout: {error}")))
            }
            _ => Ok(()),
        }
    }

    /// Prints why a command failed.
    pub(crate) fn fail(&self, failure: &Failure) {
        if self.json {
            let Failure { exit, message, next, code } = failure;
            let error = serde_json::json!({
                "error": { "exit": exit.code(), "code": code, "message": message, "next": next }
            });
            return self.print_lines(&error.to_string());
        }
        self.print_message(self.format_failure(failure));
    }

    /// A failure as text. Only its first word is coloured.
    fn format_failure(&self, failure: &Failure) -> String {
        let message = text::escape_lines(&failure.message);
        let next = failure.next.as_ref().map(|next| format!("\n  {}", text::escape_lines(next)));
        let error = self.paint(Tone::Bad, "error:");
        format!("{error} {message}{}", next.unwrap_or_default())
    }
}

/// Prints the messages about a job before its progress is displayed.
impl Observer for Out {
    fn watches_ledger(&self) -> bool {
        true
    }

    fn message(&mut self, text: &str) {
        self.print_message(text);
    }
}

/// Formats a table with lines of at most 80 characters. If the columns need more, the last one
/// continues on further lines, and the widest others lose their middle, because names differ at
/// their ends.
pub(crate) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let rows = &escape_cells(rows);
    let natural = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count());
        cells.chain([head[column].chars().count()]).max().unwrap_or(0)
    };
    let mut widths: Vec<_> = (0..head.len()).map(natural).collect();
    fit(&mut widths);
    let Some((last, others)) = widths.split_last() else { return String::new() };
    let indent = others.iter().map(|width| width + GAP).sum::<usize>();
    let mut text = String::new();
    let head: Vec<_> = head.iter().map(ToString::to_string).collect();
    for row in std::iter::once(&head).chain(rows) {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(others) {
            let cell = text::truncate_middle(cell, *width);
            line.push_str(&format!("{cell:<width$}{:GAP$}", ""));
        }
        let below = text::wrap_lines(row.last().map_or("", String::as_str), *last);
        line.push_str(&below.join(&format!("\n{:indent$}", "")));
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// As [`table`], but first shortens the cells of one column, down to the width of its heading.
/// `NAME@VERSION` loses its version first.
pub(crate) fn table_shortening(column: usize, head: &[&str], mut rows: Vec<Vec<String>>) -> String {
    let width = |at: usize| {
        rows.iter().map(|row| row[at].chars().count()).fold(head[at].len(), usize::max) + GAP
    };
    let others: usize = (0..head.len()).filter(|at| *at != column).map(width).sum();
    let room = COLUMNS.saturating_sub(others).max(head[column].len());
    for row in &mut rows {
        let cell = &row[column];
        let versioned = cell.rsplit_once('@').filter(|_| cell.chars().count() > room);
        row[column] = text::truncate_middle(versioned.map_or(cell, |(name, _)| name), room);
    }
    table(head, &rows)
}

/// A time to the minute, for narrow tables.
pub(crate) fn minute(time: protocol::Time) -> String {
    let whole = text::format_time(time);
    whole.rsplit_once(':').map_or(whole.clone(), |(minute, _)| format!("{minute}Z"))
}

/// Cells with control characters escaped, so that no content leaves its column.
fn escape_cells(rows: &[Vec<String>]) -> Vec<Vec<String>> {
    let row = |row: &Vec<String>| row.iter().map(|cell| text::escape(cell).into_owned()).collect();
    rows.iter().map(row).collect()
}

/// Formats a table whose columns are as wide as their content, for names that users copy.
pub(crate) fn list(head: &[&str], rows: &[Vec<String>]) -> String {
    let rows = &escape_cells(rows);
    let head: Vec<_> = head.iter().map(ToString::to_string).collect();
    let all = || std::iter::once(&head).chain(rows);
    let width = |column: usize| {
        all().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<_> = (0..head.len()).map(width).collect();
    let mut text = String::new();
    for row in all() {
        let cells =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}{:GAP$}", ""));
        let line: String = cells.collect();
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Narrows columns until they fit: first the last one, which can continue on further lines, then
/// repeatedly the widest other one.
fn fit(widths: &mut [usize]) {
    let Some((last, others)) = widths.split_last_mut() else { return };
    let taken = |others: &[usize]| others.iter().map(|width| width + GAP).sum::<usize>();
    let room = COLUMNS.saturating_sub(taken(others)).max(LAST).min(*last);
    *last = room;
    let mut excess = (taken(others) + room).saturating_sub(COLUMNS);
    while excess > 0
        && let Some(widest) = others.iter_mut().max()
        && *widest > 1
    {
        *widest -= 1;
        excess -= 1;
    }
}

/// Formats names and values in two columns. Values are wrapped between words. A word that is longer
/// than a line stays whole, because users copy it.
pub(crate) fn fields(pairs: &[(&str, String)]) -> String {
    let width = pairs.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    let indent = format!("\n{:width$}{:GAP$}", "", "");
    let line = |(name, value): &(&str, String)| {
        let room = COLUMNS.saturating_sub(width + GAP);
        let value = text::escape_lines(value);
        let lines: Vec<_> = value.lines().flat_map(|line| text::wrap_words(line, room)).collect();
        format!("{}\n", format!("{name:<width$}{:GAP$}{}", "", lines.join(&indent)).trim_end())
    };
    pairs.iter().map(line).collect()
}

/// Adds a name before every line, if there is one.
pub(crate) fn with_prefix(name: Option<&str>, bytes: &[u8]) -> Vec<u8> {
    let Some(name) = name else { return bytes.to_vec() };
    let mut marked = Vec::with_capacity(bytes.len() + bytes.len() / 8);
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        marked.extend_from_slice(name.as_bytes());
        marked.extend_from_slice(b": ");
        marked.extend_from_slice(line);
    }
    if !marked.is_empty() && !marked.ends_with(b"\n") {
        marked.push(b'\n');
    }
    marked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = vec![vec!["a".into(), "1".into()], vec!["bbb".into(), "22".into()]];
        assert_eq!(table(&["ID", "N"], &rows), "ID   N\na    1\nbbb  22\n");
        assert_eq!(fields(&[("a", "1".into()), ("bb", "2".into())]), "a   1\nbb  2\n");
        assert_eq!(fields(&[("a", "1\n2".into())]), "a  1\n   2\n");
    }

    #[test]
    fn advice_names_the_directory_that_the_user_named() {
        let (out, text) = (Out::new(false), "polity job resume a; polity invite revoke b");
        assert_eq!(out.advice(text), text);
        assert_eq!(
            out.with_named_dir(Some(Path::new("lab"))).advice(text),
            "polity --data lab job resume a; polity --data lab invite revoke b"
        );
    }

    #[test]
    fn lists_never_shorten_names() {
        let long = "x".repeat(100);
        let rows = vec![vec!["1 B".into(), long.clone(), "name".into()]];
        let text = list(&["SIZE", "CID", "NAME"], &rows);
        assert_eq!(text.lines().nth(1), Some(format!("1 B   {long}  name").as_str()));
    }

    #[test]
    fn control_characters_in_names_are_escaped() {
        let name = "a\n\x1b[31mb\t";
        let escaped = "a\\n\\u{1b}[31mb\\t";
        for format_failure in [table, list] {
            let text = format_failure(&["NAME", "N"], &[vec![name.into(), name.into()]]);
            assert_eq!(text.lines().nth(1), Some(format!("{escaped}  {escaped}").as_str()));
        }
        let fields = fields(&[("name", "a\x1b[31m\tb\nc".into())]);
        assert_eq!(fields, "name  a\\u{1b}[31m\\tb\n      c\n");
        let failure = Failure::file(name.as_ref(), &std::io::ErrorKind::NotFound.into());
        let failure = failure.next("type: \x1b[1mthis");
        let format_failure = Out::of(false, true, |_| None).format_failure(&failure);
        let red = "\x1b[31;1merror:\x1b[0m";
        assert_eq!(
            format_failure,
            format!("{red} {escaped}: entity not found\n  type: \\u{{1b}}[1mthis")
        );
    }

    fn widest(text: &str) -> usize {
        text.lines().map(|line| line.chars().count()).max().unwrap_or(0)
    }

    #[test]
    fn tables_fit_eighty_columns_whatever_is_in_them() {
        let long = |n: usize| format!("begin{}end{n}", "-".repeat(n));
        for n in [1, 20, 60, 255] {
            for columns in 1..8 {
                let head = ["A", "BB", "CCC", "D", "E", "F", "G", "H"];
                let row: Vec<_> = (0..columns).map(|at| long(n + at)).collect();
                let format_failure = table(&head[..columns], &[row]);
                assert!(widest(&format_failure) <= COLUMNS, "{format_failure}");
            }
        }
        let row = vec![long(100), "running".into(), "three words and more".repeat(5)];
        let format_failure = table(&["TASK", "STATE", ""], &[row]);
        let first = format_failure.lines().nth(1).unwrap();
        assert!(
            first.starts_with("begin-") && first.contains("end100  running"),
            "{format_failure}"
        );
        assert!(
            format_failure.lines().nth(2).unwrap().starts_with("          "),
            "{format_failure}"
        );
    }

    #[test]
    fn values_are_wrapped_between_words() {
        let (words, one) = ("some words ".repeat(20), "x".repeat(120));
        let format_failure = fields(&[("name", words), ("address", one.clone())]);
        let (broken, whole): (Vec<_>, Vec<_>) =
            format_failure.lines().partition(|line| line.chars().count() <= COLUMNS);
        assert_eq!(whole, [format!("address  {one}")]);
        assert!(broken[1..].iter().all(|line| line.starts_with("         ")), "{format_failure}");
    }

    #[test]
    fn colours_and_progress_bars_need_a_capable_terminal() {
        let of = |terminal, vars: &[(&str, &str)]| {
            let out = Out::of(false, terminal, |name| {
                vars.iter().find(|(var, _)| *var == name).map(|(_, value)| value.into())
            });
            (out.paint(Tone::Bad, "x") != "x", out.terminal)
        };
        assert_eq!(of(true, &[]), (true, true));
        assert_eq!(of(true, &[("NO_COLOR", ""), ("TERM", "xterm")]), (true, true));
        assert_eq!(of(true, &[("NO_COLOR", "1")]), (false, true));
        assert_eq!(of(true, &[("TERM", "dumb")]), (false, false));
        assert_eq!(of(false, &[("CLICOLOR_FORCE", "1")]), (false, false));
    }
}
