"""Sends requests about keys to a node, each write at most once."""

from __future__ import annotations

import http.client
import json
import os
import select
import socket
import sys
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from ._errors import NodeError, UsageError
from ._kv_errors import NO_LIVE_KEYS, NOT_IN_TASKS, OutcomeUnknownError, specific
from ._node import Node

# The host name of every box.
_BOX_HOST = "box"


class KeysNode(Node):
    """In the box of a service it uses the node's API for boxes."""

    def __init__(self, network: str | None) -> None:
        if _is_in_task():
            raise UsageError(NO_LIVE_KEYS, NOT_IN_TASKS)
        super().__init__(network=network)

    def read(self, path: str, **fields: Any) -> Any:
        """Sends a request that changes nothing, again if an idle connection was closed."""
        try:
            return self.request("GET", _with_query(path, fields))
        except NodeError as error:
            raise specific(error) from None

    def write(self, method: str, path: str, **fields: Any) -> Any:
        """Sends a request once. Fields that are `None` are left out."""
        given = {name: value for name, value in fields.items() if value is not None}
        body = json.dumps(given).encode() if method == "POST" else None
        path = _with_query(path, {} if body else given)
        self._prepare_connection()
        try:
            connection, response = self._exchange(method, path, body, "application/json")
            try:
                content = response.read()
                answer = json.loads(content) if content else None
            except BaseException:
                connection.close()
                raise
        except NodeError as error:
            # An answer without a code comes from a proxy, which may have passed the request on.
            if error.code in ("cut", "unknown"):
                raise _outcome_unknown(error.message) from None
            raise specific(error) from None
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            raise _outcome_unknown(f"the node stopped answering: {error}") from error
        self._keep(connection)
        return answer

    def _prepare_connection(self) -> None:
        """Leaves an open connection idle. If this fails, the write was surely not sent."""
        with self._lock:
            for closed in [it for it in self._idle if _is_closed(it)]:
                self._idle.remove(closed)
                closed.close()
        try:
            self._keep(self._connection())
        except OSError:
            # The node may have started again at another address.
            self._forget()
            try:
                self._keep(self._connection())
            except OSError as error:
                message = f"the node does not answer: {error}"
                raise NodeError("unreachable", message, "see: polity status") from error

    def _find(self) -> None:
        if not _is_in_service():
            super()._find()
            return
        self._address = os.environ["POLITY_API"].removeprefix("http://")
        self._token = os.environ["POLITY_TOKEN"]


def _with_query(path: str, fields: dict[str, Any]) -> str:
    given = {
        name: "true" if value is True else value
        for name, value in fields.items()
        if value is not None and value is not False
    }
    return f"/v1/kv/{path}?{urlencode(given, quote_via=quote)}".removesuffix("?")


def _is_closed(connection: http.client.HTTPConnection) -> bool:
    """An idle connection becomes readable when the node closes it."""
    poll = select.poll()
    poll.register(connection.sock, select.POLLIN)
    return bool(poll.poll(0))


def _outcome_unknown(cause: str) -> OutcomeUnknownError:
    return OutcomeUnknownError(
        "outcome_unknown",
        f"{cause}; the write may or may not take effect",
        "read the key, or repeat the write with its version as if_version",
    )


def _is_in_service() -> bool:
    return socket.gethostname() == _BOX_HOST and {"POLITY_API", "POLITY_TOKEN"} <= os.environ.keys()


def _is_in_task() -> bool:
    """In the box of a task, the package would start a node of its own, with no keys."""
    if sys.platform.startswith("wasi"):
        return True
    return socket.gethostname() == _BOX_HOST and Path("/out").is_dir() and not _is_in_service()
