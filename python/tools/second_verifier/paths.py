"""Relative paths with `/` between their components. The empty path is the top."""

import re
import unicodedata


def is_plain_name(name: str) -> bool:
    """Whether a name is safe as one component of a path."""
    if any(unicodedata.category(character) == "Cc" for character in name):
        return False
    return 1 <= len(name.encode()) <= 255 and "/" not in name and name not in (".", "..")


def is_plain_path(path: str) -> bool:
    """Whether all components are plain names."""
    return all(is_plain_name(name) for name in path.split("/"))


def is_within(path: str, directory: str) -> bool:
    """Whether a path is at or below a directory."""
    return directory in ("", path) or path.startswith(directory + "/")


def project_root(directory: str) -> str | None:
    """The root of a recorded step's project, or None if no recorded step can have this path."""
    match = re.fullmatch(r"(.*/)?\.polity/steps/[^/]+", directory, re.S)
    return (match[1] or "").removesuffix("/") if match else None


def directories_above(path: str) -> list[str]:
    """The directories that hold a path, from the nearest to the top."""
    directories = []
    while path:
        path = path.rpartition("/")[0]
        directories.append(path)
    return directories
