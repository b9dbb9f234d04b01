"""An exception for each code with which a node refuses a request about keys."""

from __future__ import annotations

from ._errors import NodeError

NO_LIVE_KEYS = "a task cannot use live keys, because its result must follow from its inputs"
NOT_IN_TASKS = (
    "read the key before you start the job, and pass the value as an input or an argument"
)


class StaleVersionError(NodeError):
    """The key does not have the version that the write demands."""


class HeldError(NodeError):
    """Somebody else has locked the key, or an undecided commit holds it."""


class LockLostError(NodeError):
    """The lease has ended, so somebody else may have the lock."""


class CursorExpiredError(NodeError):
    """A watch has missed changes. Discard what you know, and watch again without a cursor."""


class OutcomeUnknownError(NodeError):
    """The write may have taken effect, or may still do so. After any other error it has not."""


class NotFoundError(NodeError):
    """The prefix does not exist. An absent key is not an error."""


class DuplicateError(NodeError):
    """The prefix has another consistency, or overlaps another prefix."""


class TooLargeError(NodeError):
    """A value or a commit is too large, or there is no room for it."""


class MalformedError(NodeError):
    """A key, a cursor or a lease is not valid."""


class RefusedError(NodeError):
    """The request does not suit the key's value or consistency."""


class UnauthorizedError(NodeError):
    """The caller lacks the right."""


class BusyError(NodeError):
    """There are too many requests or locks. Try again later."""


class UnavailableError(NodeError):
    """The cluster or the ledger has no quorum."""


_BY_CODE: dict[str, type[NodeError]] = {
    "stale_version": StaleVersionError,
    "held": HeldError,
    "lock_lost": LockLostError,
    "cursor_expired": CursorExpiredError,
    "outcome_unknown": OutcomeUnknownError,
    "not_found": NotFoundError,
    "duplicate": DuplicateError,
    "too_large": TooLargeError,
    "malformed": MalformedError,
    "refused": RefusedError,
    "unauthorized": UnauthorizedError,
    "busy": BusyError,
    "unavailable": UnavailableError,
}


def specific(error: NodeError) -> NodeError:
    """The same error in the class of its code."""
    return _BY_CODE.get(error.code, NodeError)(error.code, error.message, error.next)
