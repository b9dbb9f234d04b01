"""Tells the user where a run differs from one on their own machine."""

import contextlib
import os

_printed: set[str] = set()


def note(text: str) -> None:
    """Prints one line, once in a run. `polity run` recognises it by its beginning."""
    if text not in _printed:
        _printed.add(text)
        # A script may have closed the stream, and a note must not change how it ends.
        with contextlib.suppress(OSError):
            os.write(2, f"polity: {text}\n".encode(errors="backslashreplace"))
