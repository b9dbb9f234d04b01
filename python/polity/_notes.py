"""Gathers the notes that tasks print for their user: lines on stderr that begin with `polity: `.

`polity run` does the same, in crates/cli/src/ordering/job/task_notes.rs.
"""

from __future__ import annotations

from collections import Counter

_MARK = "polity: "
# The maximum number of kinds of notes that are shown, and of notes of one kind. Thousands of notes
# that differ in a file name must not hide one that says something else.
_KINDS, _OF_ONE_KIND = 16, 3
_NOTE_CHARS = 700


def notes_in(stderr: str) -> list[str]:
    """The distinct notes in what a task printed."""
    notes = []
    for line in stderr.split("\n"):
        before, _, note = line.partition(_MARK)
        # A progress bar, which begins with a carriage return, leaves its line open.
        if note.strip() and (not before or "\r" in before):
            notes.append(note.strip())
    return list(dict.fromkeys(notes))


class Notes:
    """The distinct notes of many tasks, in the order in which they came."""

    def __init__(self) -> None:
        self._tasks: Counter[str] = Counter()
        self._first_task: dict[str, str] = {}
        self._kinds: Counter[str] = Counter()
        self._others = 0

    def add(self, task: str, notes: list[str]) -> None:
        """Counts the notes of one task."""
        for whole in notes:
            note = shortened(whole)
            if note not in self._tasks:
                kind = " ".join([word for word in note.split(" ") if word.isalpha()][:4])
                alike = self._kinds[kind]
                if alike == _OF_ONE_KIND or (not alike and len(self._kinds) == _KINDS):
                    self._others += 1
                    continue
                self._kinds[kind] += 1
                self._first_task[note] = task
            self._tasks[note] += 1

    def lines(self) -> list[str]:
        """One line for each note. Any program can print a note, so each line says who did."""
        lines = [
            f"Note from {self._first_task[note] if tasks == 1 else f'{tasks:,} tasks'}: {note}"
            for note, tasks in self._tasks.items()
        ]
        if self._others:
            more = f"{self._others:,} more note{'s' * (self._others != 1)}"
            lines.append(f"See {more} in result.notes")
        return [escape(line) for line in lines]


def shortened(text: str) -> str:
    """The beginning of a text that is too long for a note."""
    return text if len(text) <= _NOTE_CHARS else text[: _NOTE_CHARS - 1] + "…"


def escape(text: str) -> str:
    """The text without characters that could affect a terminal."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)
