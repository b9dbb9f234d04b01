"""One line that shows how far a job is, in a terminal and in a notebook."""

from __future__ import annotations

import shutil
import sys
import time

_WIDTH = 24
_SECONDS_BETWEEN = 0.1


class Progress:
    """Writes the line to stderr. Notebooks understand a carriage return as terminals do."""

    def __init__(self, label: str, *, shown: bool) -> None:
        self._label = label
        self._shown = shown
        # The stream of a notebook is not a terminal.
        self._moves = shown and (sys.stderr.isatty() or "ipykernel" in type(sys.stderr).__module__)
        self._drawn = 0
        self._last = 0.0

    def update(self, done: int, total: int, running: int) -> None:
        """Draws the line, at most ten times a second."""
        now = time.monotonic()
        if not self._moves or (now - self._last < _SECONDS_BETWEEN and done < total):
            return
        self._last = now
        filled = _WIDTH * done // max(total, 1)
        line = f"{self._label} {'█' * filled}{'░' * (_WIDTH - filled)} {done} of {total}"
        if running:
            line += f", {running} running"
        self._write(line[: shutil.get_terminal_size().columns - 1])

    def note(self, text: str) -> None:
        """Prints lines that stay."""
        if self._shown:
            self._write("")
            print(text, file=sys.stderr, flush=True)

    def warn(self, lines: list[str]) -> None:
        """Prints lines that the user must see, even if no progress is shown."""
        for line in lines:
            self._write("")
            print(line, file=sys.stderr, flush=True)

    def _write(self, line: str) -> None:
        if self._moves and (line or self._drawn):
            # Spaces cover the rest of a longer line.
            padding = " " * (self._drawn - len(line))
            end = "" if line else "\r"
            sys.stderr.write(f"\r{line}{padding}{end}")
            sys.stderr.flush()
            self._drawn = len(line)
