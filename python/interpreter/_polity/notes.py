"""Tells the user where a run differs from one on their own machine."""

import contextlib
import os

_MAX_NAMES = 5

_printed: set[str] = set()


def note(text: str) -> None:
    """Prints one line, once in a run. `polity run` recognises it by its beginning."""
    if text not in _printed:
        _printed.add(text)
        # A script may have closed the stream, and a note must not change how it ends.
        with contextlib.suppress(OSError):
            os.write(2, f"polity: {text}\n".encode(errors="backslashreplace"))


def list_names(names: list[str]) -> str:
    """Names the first few files, and counts the others."""
    shown = ", ".join(names[:_MAX_NAMES])
    return shown if len(names) <= _MAX_NAMES else f"{shown} and {len(names) - _MAX_NAMES} more"
