"""The verifier's answers: a verdict, or an exception at the first broken requirement."""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import IntEnum


class Verdict(IntEnum):
    """Who computed a result, from the weakest to the strongest."""

    AUTHOR_ONLY = 1
    AGREED = 2
    CONFIRMED = 3
    WITNESSED = 4


class RefusalError(Exception):
    """A broken requirement. Messages quote names with `!r`, which escapes control characters."""

    answer = "failed"
    exit_code = 123


class UnreadableError(RefusalError):
    """The zip file or its index is invalid."""

    exit_code = 125


class UnknownKindError(RefusalError):
    """The publication may be valid, but this verifier cannot tell."""

    answer = "unknown"
    exit_code = 125


class UnpinnedError(RefusalError):
    """The publication is intact, but the verdict needs the network's hash."""

    answer = "unpinned"
    exit_code = 1


def require(condition: object, problem: str) -> None:
    """Fails the publication unless the condition holds."""
    if not condition:
        raise RefusalError(problem)


def unknown_if(condition: object, kind: str) -> None:
    """Refuses a kind of content that the verifier cannot check."""
    if condition:
        raise UnknownKindError(f"this verifier does not know {kind}")


@contextmanager
def checking(subject: str) -> Iterator[None]:
    """Names the subject in any refusal."""
    try:
        yield
    except RefusalError as refusal:
        raise type(refusal)(f"{subject!r}: {refusal}") from None
