"""Tells the user's code from that of libraries, so that notes concern only the former."""

import sys
from types import FrameType


def called_by_script() -> bool:
    """Whether the user's own code has called the function that asks."""
    return is_script(sys._getframe(2))


def is_script(frame: FrameType) -> bool:
    """Whether the frame runs the user's own code."""
    file = frame.f_code.co_filename
    return not (file.startswith(("/usr/local/lib/", "<frozen ")) or ".whl/" in file)
