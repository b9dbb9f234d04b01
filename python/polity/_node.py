"""Finds a node as the command `polity` does, starts one if none runs, and sends it requests."""

from __future__ import annotations

import contextlib
import http.client
import importlib.metadata
import json
import os
import re
import shutil
import socket
import ssl
import stat
import subprocess
import sys
import threading
import time
import weakref
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

from ._errors import NodeError, UsageError

# The pause before a request is sent again to a node that does not answer.
_PAUSE_SECONDS = 0.5
# How long the node may be silent before an answer. It may wait for other validators.
_TIMEOUT_SECONDS = 120
# That timeout covers a whole write to a socket, so a large body is written in pieces.
_PIECE_BYTES = 256 << 10
# The node waits for a job's outputs through up to 16 outages of five minutes each.
_FILE_TIMEOUT_SECONDS = 16 * 300 + _TIMEOUT_SECONDS
_IDLE_CONNECTIONS = 8
# Begins the line with which a command says where the results are that it replaced.
KEPT_COPY = "Kept a copy of "


def program() -> str:
    """The program `polity`: `$POLITY`, the one that came with this package, or that on the path."""
    named = os.environ.get("POLITY")
    if named:
        return named
    try:
        files = importlib.metadata.files("polity") or []
    except importlib.metadata.PackageNotFoundError:
        files = []
    packed = (file.locate() for file in files if file.parts[-2:] == ("bin", "polity"))
    found = next((str(path) for path in packed if Path(str(path)).is_file()), None)
    found = found or shutil.which("polity")
    if found is None:
        raise UsageError(
            "the program polity is not installed",
            "install the package for Linux on x86-64, or set POLITY to the program's path",
        )
    return found


def command(*args: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
    """Runs the program `polity` to its end."""
    path = program()
    try:
        done = subprocess.run(
            [path, *args], input=stdin, capture_output=True, text=True, errors="replace"
        )
    except OSError as error:
        raise UsageError(f"{path} cannot be run: {error.strerror}", "check $POLITY") from error
    for line in done.stderr.splitlines():
        if line.startswith(KEPT_COPY):
            sys.stderr.write(f"{line}\n")
    return done


def report(name: str, *args: str, stdin: str | None = None) -> Any:
    """The JSON of a command that only reads local files."""
    done = command(name, "--json", *args, stdin=stdin)
    if done.returncode:
        try:
            error = json.loads(done.stderr)["error"]
            message, advice = error["message"], error["next"]
        except (ValueError, KeyError):
            message, advice = failure(done), None
        raise UsageError(message, advice)
    return json.loads(done.stdout)


def failure(done: subprocess.CompletedProcess[str]) -> str:
    """What a command printed about its failure."""
    return done.stderr.strip().removeprefix("error: ") or f"polity ended with {done.returncode}"


def data_directory(network: str | None = None) -> Path:
    """The directory of the node: see `DataDir::select` in crates/data-dir/src/data."""
    named = os.environ.get("POLITY_DATA")
    if named and network is None:
        return Path(named)
    home = os.environ.get("XDG_DATA_HOME", "")
    if not home.startswith("/"):
        home = str(Path.home() / ".local/share")
    if network is not None:
        added = Path(home) / "polity-networks" / network
        if not (added / "genesis.polity").exists():
            raise UsageError(f"you have added no network {network!r}", "see: polity network list")
        return added
    own = Path(home) / "polity"
    return own if (own / "genesis.polity").exists() else Path(home) / "polity-embedded"


class Node:
    """A client for the API of a node. Threads may share it."""

    def __init__(self, *, retry_seconds: float = 0, network: str | None = None) -> None:
        """`retry_seconds`: how long requests wait for a node that has stopped meanwhile."""
        self._retry_seconds = retry_seconds
        self.network = (os.environ.get("POLITY_NETWORK") or None) if network is None else network
        self._tls: ssl.SSLContext | None = None
        # A private job has paths of its own, so it needs a client of its own.
        self.upload_path = self.files_path = "/v1/files"
        self._lost_at: float | None = None
        self._lock = threading.Lock()
        self._idle: list[http.client.HTTPConnection] = []
        self._token = ""
        self._address = ""
        # In a cycle of references, `__del__` could run after the sockets' own, which warn.
        weakref.finalize(self, _close_all, self._idle).atexit = False  # type: ignore[misc]

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Sends a request, and returns its answer: JSON, or else bytes.

        `body` is a value for JSON, bytes, or an open file. The request is sent again if the
        connection breaks, so a repetition must not do more than the first one.
        """
        connection, response = self._send(method, path, body)
        try:
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise _cut(error) from error
        self._keep(connection)
        if response.getheader("content-type", "").startswith("application/json"):
            return json.loads(content) if content else None
        return content

    def is_foreign(self) -> bool:
        """Whether requests go to somebody else's node, with a grant."""
        directory = data_directory(self.network)
        return (directory / "api-authority.pem").exists() and not (directory / "store").exists()

    def command(self, *args: str) -> subprocess.CompletedProcess[str]:
        """Runs a command about this node."""
        return command(*args, *([f"--network={self.network}"] if self.network else []))

    def store(self, content: bytes | IO[bytes]) -> str:
        """Stores a file, and returns its CID."""
        return str(self.request("POST", self.upload_path, content)["cid"])

    def stream(self, path: str) -> LineStream:
        """Opens a stream of lines with one JSON value each."""
        connection, response = self._send("GET", path)
        # An event may take as long as a task runs.
        connection.sock.settimeout(None)
        return LineStream(connection, response)

    def copy(self, path: str, into: IO[bytes]) -> None:
        """Writes the content of a file, whatever its size."""
        connection, response = self._send("GET", path)
        try:
            shutil.copyfileobj(response, into, 1 << 20)
            if response.length:
                raise http.client.IncompleteRead(b"", response.length)
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise _cut(error) from error
        self._keep(connection)

    def _send(
        self, method: str, path: str, body: Any = None
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
        if body is None or isinstance(body, bytes) or hasattr(body, "read"):
            kind = "application/octet-stream"
        else:
            body, kind = json.dumps(body).encode(), "application/json"
        is_first = True
        while True:
            try:
                answer = self._exchange(method, path, body, kind)
                self._lost_at = None
                return answer
            except NodeError as error:
                if error.code != "unreachable" or not self._waits():
                    raise
            except (OSError, http.client.HTTPException) as error:
                # At first, the node may only have closed a connection that was idle.
                if not is_first and not self._waits():
                    raise _cut(error) from error
            is_first = False
            self._forget()
            if hasattr(body, "seek"):
                body.seek(0)

    def _waits(self) -> bool:
        """Waits a moment for a node that was there before, unless that has taken too long."""
        now = time.monotonic()
        self._lost_at = self._lost_at or now
        if not self._token or now - self._lost_at >= self._retry_seconds:
            return False
        time.sleep(_PAUSE_SECONDS)
        return True

    def _exchange(
        self, method: str, path: str, body: Any, kind: str
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
        connection = self._connection()
        try:
            reads_file = method == "GET" and path.startswith(f"{self.files_path}/")
            connection.sock.settimeout(_FILE_TIMEOUT_SECONDS if reads_file else _TIMEOUT_SECONDS)
            headers = {"authorization": f"Bearer {self._token}", "content-type": kind}
            if isinstance(body, bytes):
                headers["content-length"] = str(len(body))
                whole = memoryview(body)
                body = (whole[at : at + _PIECE_BYTES] for at in range(0, len(whole), _PIECE_BYTES))
            # A node that refuses an upload answers before it has read the rest.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                connection.request(method, path, body, headers)
            response = connection.getresponse()
        except BaseException:
            connection.close()
            raise
        if response.status < 400:
            return connection, response
        content = response.read()
        # The node may not have read the whole body.
        connection.close()
        raise refusal(content, response.status)

    def _connection(self) -> http.client.HTTPConnection:
        with self._lock:
            if self._idle:
                return self._idle.pop()
            if not self._address:
                self._find()
            host, _, port = self._address.rpartition(":")
        connection = http.client.HTTPConnection(
            host.strip("[]"), int(port), timeout=_TIMEOUT_SECONDS
        )
        # A connection that opened itself again would lack TLS.
        connection.auto_open = 0
        connection.connect()
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls is not None:
            try:
                connection.sock = self._tls.wrap_socket(
                    connection.sock, server_hostname=connection.host
                )
            except ssl.SSLCertVerificationError as error:
                message = f"the node's certificate is refused: {error.verify_message}"
                raise NodeError("unreachable", message, "ask its owner for a new grant") from error
        return connection

    def _forget(self) -> None:
        with self._lock:
            while self._idle:
                self._idle.pop().close()
            self._address = ""

    def _keep(self, connection: http.client.HTTPConnection) -> None:
        with self._lock:
            if connection.sock is not None and len(self._idle) < _IDLE_CONNECTIONS:
                self._idle.append(connection)
                return
        connection.close()

    def _find(self) -> None:
        """Reads the address of the node. If none runs, a command starts it or says why not."""
        directory = data_directory(self.network)
        authority = directory / "api-authority.pem"
        is_foreign = self.is_foreign()
        if self._token and not (directory / "api.json").exists():
            # A node that was killed leaves the file. Somebody has stopped this one on purpose.
            raise NodeError("unreachable", "the node was stopped", "start it with: polity job list")
        if not is_foreign and not _is_running(directory):
            # It changes nothing, but needs a node.
            done = self.command("job", "list", "--json")
            if done.returncode != 0:
                raise NodeError("unreachable", failure(done))
            # It says that it has started one.
            print(done.stderr, end="", file=sys.stderr, flush=True)
        try:
            api = json.loads((directory / "api.json").read_text())
            token = directory / "api.token"
            if token.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO):
                message = f"{token} holds a secret, and other users can read it"
                raise UsageError(message, f"protect it with: chmod 600 {token}")
            self._tls = None
            if is_foreign and authority.stat().st_size:
                self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                self._tls.load_verify_locations(authority)
            if "host" in api:
                api["addr"] = f"{api['host']}:{api['addr'].rpartition(':')[2]}"
            self._token, self._address = token.read_text(), api["addr"]
        except (OSError, ValueError, KeyError) as error:
            if isinstance(error, UsageError):
                raise
            message = f"the node in {directory} cannot be found: {error}"
            raise NodeError("unreachable", message, "see: polity status") from error


class LineStream:
    """Lines of an answer that goes on for as long as a job runs."""

    def __init__(
        self, connection: http.client.HTTPConnection, response: http.client.HTTPResponse
    ) -> None:
        self._connection = connection
        self._response = response
        self._socket: socket.socket = connection.sock

    def __iter__(self) -> Iterator[dict[str, Any]]:
        try:
            while True:
                try:
                    line = self._response.readline()
                except (OSError, http.client.HTTPException) as error:
                    raise _cut(error) from error
                if not line.endswith(b"\n"):
                    return
                event = json.loads(line)
                if "error" in event:
                    raise refusal(json.dumps(event["error"]).encode(), 0)
                yield event
        finally:
            self._connection.close()

    def close(self) -> None:
        """Ends the stream. Another thread that waits for a line goes on at once."""
        # The node may have closed it already, and so may the iteration.
        with contextlib.suppress(OSError):
            # The method of a TLS socket would give the waiting thread encrypted bytes.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)


def refusal(content: bytes, status: int) -> NodeError:
    """The error that a node sent."""
    try:
        error = json.loads(content)
        # Users do not see the JSON that this package sends.
        message = re.sub(r" at line \d+ column \d+$", "", error["message"])
        return NodeError(error["code"], message, error.get("next"))
    except (ValueError, KeyError, TypeError):
        return NodeError("unknown", f"the node answered with status {status}")


def _close_all(connections: list[http.client.HTTPConnection]) -> None:
    for connection in connections:
        connection.close()


def _cut(error: Exception) -> NodeError:
    reason = str(error) or type(error).__name__
    return NodeError("cut", f"the node stopped answering: {reason}", "see: polity status")


def _is_running(directory: Path) -> bool:
    """Whether the process that wrote the address exists, and is the same as then."""
    try:
        process = json.loads((directory / "api.json").read_text())["run"]["process"]
        fields = Path(f"/proc/{process['pid']}/stat").read_text().rpartition(")")[2].split()
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        return fields[0] not in "ZX" and process["began"] == f"{boot}/{fields[19]}"
    except (OSError, ValueError, KeyError, TypeError):
        return False
