"""Tells the user's code from that of libraries, so that notes concern only the former."""

import sys


def called_by_script() -> bool:
    """Whether the user's own code has called the function that asks."""
    file = sys._getframe(2).f_code.co_filename
    return not (file.startswith(("/usr/local/lib/", "<frozen ")) or ".whl/" in file)
