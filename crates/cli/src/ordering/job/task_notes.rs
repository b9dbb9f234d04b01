//! Gathers the notes that tasks print for their user: lines on stderr that begin with `polity: `.
//! The Python package does the same, in `_notes.py`.

use client::text;
use std::{
    collections::BTreeSet,
    io::{self, BufRead, Read},
};

const MARK: &str = "polity: ";
/// The maximum number of kinds of notes that are shown, and of notes of one kind. Thousands of
/// notes that differ in a file name must not hide one that says something else.
const KINDS: usize = 16;
const OF_ONE_KIND: usize = 3;
const NOTE_CHARS: usize = 700;
/// A longer line is read in parts.
const LINE_BYTES: u64 = 1 << 20;

/// The distinct notes of many tasks, in the order in which they were first read.
#[derive(Debug, Default)]
pub(crate) struct TaskNotes {
    shown: Vec<Note>,
    /// The number of printed lines with other notes.
    others: usize,
}

#[derive(Debug)]
struct Note {
    text: String,
    kind: String,
    first_task: String,
    tasks: usize,
}

impl TaskNotes {
    /// Reads what `tasks` tasks printed alike. `name` is that of the first one.
    pub(crate) fn add(
        &mut self,
        mut stderr: impl BufRead,
        name: &str,
        tasks: usize,
    ) -> io::Result<()> {
        let mut counted = BTreeSet::new();
        let mut line = Vec::new();
        while (&mut stderr).take(LINE_BYTES).read_until(b'\n', &mut line)? > 0 {
            if let Some(text) = note_in(&String::from_utf8_lossy(&line)) {
                match self.place_of(text, name) {
                    Some(at) if counted.insert(at) => self.shown[at].tasks += tasks,
                    Some(_) => {}
                    None => self.others += tasks,
                }
            }
            line.clear();
        }
        Ok(())
    }

    /// The index of a note among those that are shown. `None` if there is no room for it.
    fn place_of(&mut self, text: String, task: &str) -> Option<usize> {
        if let Some(at) = self.shown.iter().position(|note| note.text == text) {
            return Some(at);
        }
        let kind = kind_of(&text);
        let kinds: BTreeSet<_> = self.shown.iter().map(|note| &note.kind).collect();
        let alike = self.shown.iter().filter(|note| note.kind == kind).count();
        let exceeds_max_kinds = alike == 0 && kinds.len() == KINDS;
        if alike == OF_ONE_KIND || exceeds_max_kinds {
            return None;
        }
        self.shown.push(Note { text, kind, first_task: task.into(), tasks: 0 });
        Some(self.shown.len() - 1)
    }

    /// One line for each note. Any program can print a note, so each line says who did. `dir` has
    /// all that the tasks printed.
    pub(crate) fn lines(&self, dir: &str) -> Vec<String> {
        let line = |note: &Note| {
            let who = match note.tasks {
                1 => text::escape(&note.first_task).into_owned(),
                tasks => text::plural(tasks, "task"),
            };
            format!("Note from {who}: {}", text::escape(&note.text))
        };
        let others = (self.others > 0)
            .then(|| format!("See {} in {dir}", text::plural(self.others, "more note")));
        self.shown.iter().map(line).chain(others).collect()
    }
}

/// The note in a line. A progress bar, which begins with a carriage return, leaves its line open.
fn note_in(line: &str) -> Option<String> {
    let (before, note) = line.split_once(MARK)?;
    let is_note = (before.is_empty() || before.contains('\r')) && !note.trim().is_empty();
    is_note.then(|| text::truncate(note.trim(), NOTE_CHARS))
}

/// The first plain words of a note, without names of files and numbers.
fn kind_of(note: &str) -> String {
    let words = note.split(' ').filter(|word| word.chars().all(char::is_alphabetic));
    words.take(4).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_note_is_shown_once_with_the_number_of_its_tasks() {
        let mut notes = TaskNotes::default();
        let printed = "a warning\npolity: saved a.png\npolity: saved a.png\nsee polity: no note\n";
        notes.add(printed.as_bytes(), "a.csv", 2).unwrap();
        notes.add(&b"\r 50%|polity: saved a.png\npolity: \x1b[2Jx\rOK"[..], "b\n.csv", 1).unwrap();
        assert_eq!(
            notes.lines("out"),
            ["Note from 3 tasks: saved a.png", r"Note from b\n.csv: \u{1b}[2Jx\rOK"]
        );
        assert_eq!(TaskNotes::default().lines("out"), [""; 0]);
    }

    #[test]
    fn many_notes_of_one_kind_do_not_hide_another() {
        let mut notes = TaskNotes::default();
        for task in 0..5000 {
            notes.add(format!("polity: saved {task}.png\n").as_bytes(), "a", 1).unwrap();
        }
        notes.add(&b"polity: tmp/a.csv is not a result\n"[..], "z", 1).unwrap();
        let lines = notes.lines("out");
        assert_eq!(
            lines[OF_ONE_KIND..],
            ["Note from z: tmp/a.csv is not a result", "See 4,997 more notes in out"]
        );
        for length in 1..1000 {
            notes
                .add(format!("polity: {}\n", "é".repeat(1000 - length)).as_bytes(), "a", 1)
                .unwrap();
        }
        let lines = notes.lines("out");
        assert!(lines.len() <= KINDS * OF_ONE_KIND + 1);
        let longest = lines.iter().map(|line| line.chars().count()).max();
        assert_eq!(longest, Some("Note from 300 tasks: ".len() + NOTE_CHARS));
    }
}
