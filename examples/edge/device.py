"""An edge device for Linux: runs the Python scripts that its node relays.

See docs/reference/edge.md.
"""

import argparse
import ctypes
import fcntl
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from base64 import b32decode, b32encode
from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from hashlib import sha256
from http.client import HTTPException
from pathlib import Path
from signal import SIGINT, SIGKILL, SIGTERM
from threading import Event
from typing import Any, NoReturn, cast
from urllib.parse import unquote, urlsplit
from urllib.request import urlopen

import cbor2
import paho.mqtt.client as mqtt
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
TAIL_BYTES, BLOCK_BYTES, JOURNAL_ENTRIES, FETCH_TRIES = 60 << 10, 4 << 20, 256, 4
PAYLOAD, SIGNATURE = slice(46, -76), slice(-64, None)  # Their places in a signed message.
PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
MARK = "POLITY_EDGE_WORK"  # The variable by which a later client recognises a script's processes.
Map = dict[str, Any]


def _public_key(secret: Ed25519PrivateKey) -> bytes:
    return secret.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)


def _key_text(key: bytes) -> str:
    number = int.from_bytes(b"\xed\x01" + key, "big")
    return "z" + "".join(BASE58[number // 58**place % 58] for place in range(46, -1, -1))


def _key(text: str) -> bytes:
    number: int = sum(BASE58.find(char) * 58**place for place, char in enumerate(text[:0:-1]))
    key = (number % 2**256).to_bytes(32, "big")
    return key if _key_text(key) == text else sys.exit(f"{text!r} is not a key like z6Mk…")


def _cid(block: bytes) -> cbor2.CBORTag:
    return cbor2.CBORTag(42, b"\0\x01\x55\x12\x20" + sha256(block).digest())


def _cid_text(cid: cbor2.CBORTag) -> str:
    return "b" + b32encode(cid.value[1:]).decode().lower().rstrip("=")


def _save(path: Path, content: bytes) -> None:
    """Replaces a private file in one step, durably."""
    (draft := path.with_suffix(".new")).touch(0o600)
    with draft.open("wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path)
    os.fsync(directory := os.open(path.parent, os.O_RDONLY))
    os.close(directory)


def _tail(path: Path, max_bytes: int) -> bytes:
    with path.open("rb") as file:
        return os.pread(file.fileno(), max_bytes, max(0, path.stat().st_size - max_bytes))


def _fetch(script: Map, work: Path) -> None:
    for parent, names, _ in os.walk(work):  # The last script may have left read-only directories.
        for path in (Path(parent, name) for name in names):
            if not path.is_symlink():
                path.chmod(0o700)
    if work.exists():
        shutil.rmtree(work)
    (work / "in").mkdir(parents=True)
    files = {f"in/{name}": cids for name, cids in script["files"].items()}
    for name, cids in {**files, "stdin": script["stdin"]}.items():
        if ".." in name.split("/") or not script["url"].startswith(("http://", "https://")):
            raise ValueError("a path or URL is not allowed")
        (work / name).parent.mkdir(parents=True, exist_ok=True)
        with (work / name).open("xb") as file:
            for cid in cids:
                with urlopen(script["url"] + _cid_text(cid), timeout=60) as answer:
                    if _cid(block := answer.read(BLOCK_BYTES)) != cid:
                        raise ValueError("a block does not match its CID")
                file.write(block)


def _processes(file: str, text: str) -> set[int]:
    """The processes that have `text` in this file of /proc."""
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended, or belongs to another user.
            if os.fsencode(text) in (process / file).read_bytes():
                found.add(int(process.name))
    return found


def _children() -> set[int]:
    return _processes("status", f"\nPPid:\t{os.getpid()}\n")


def _kill(pid: int) -> bool:
    try:
        os.kill(pid, SIGKILL)
    except (ProcessLookupError, PermissionError):  # A script may have used sudo.
        return False
    return True


def _kill_descendants(spared: Collection[int] = ()) -> None:
    """As a subreaper, this process inherits the children of each child that it kills."""
    while killed := [pid for pid in _children() if pid not in spared and _kill(pid)]:
        for pid in killed:
            os.waitpid(pid, 0)


def _stop(number: int, _frame: object = None, spared: Collection[int] = ()) -> NoReturn:
    _kill_descendants(spared)
    signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)
    os._exit(128 + number)  # The first process of a container survives its own signal.


def _fork_under_guard(work: Path) -> None:
    """Returns in a child. When either process ends, the other kills all that scripts started.

    Both hold the lock of the directory, so the next client begins only after that.
    """
    prctl, guard, inherited = ctypes.CDLL(None).prctl, os.getpid(), _children()
    # These are left if both processes were killed at once.
    while [pid for pid in _processes("environ", f"{MARK}={work}\0") - {guard} if _kill(pid)]:
        time.sleep(0.02)
    prctl(PR_SET_CHILD_SUBREAPER, 1)
    if child := os.fork():
        for number in (SIGINT, SIGTERM):
            signal.signal(number, lambda number, _: _stop(number, spared=inherited))
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        _kill_descendants(inherited)
        sys.exit(code if code >= 0 else 128 - code)
    os.setsid()  # A signal to the guard's process group must not kill both.
    signal.signal(SIGTERM, _stop)
    prctl(PR_SET_CHILD_SUBREAPER, 1)
    prctl(PR_SET_PDEATHSIG, SIGTERM)
    if os.getppid() != guard:
        _stop(SIGTERM)


def _poll(process: subprocess.Popen[bytes]) -> int | None:
    """Also reaps the orphans of the script that have ended."""
    flags = os.WEXITED | os.WNOHANG | os.WNOWAIT
    while (ended := os.waitid(os.P_ALL, 0, flags)) and ended.si_pid != process.pid:
        os.waitpid(ended.si_pid, 0)
    return process.poll()


def _run(script: Map, work: Path, device: str) -> tuple[Any, str, bytes, bytes]:
    """Returns how the script ended, its last line, and the ends of stdout and stderr."""
    prctl, deadline = ctypes.CDLL(None).prctl, time.monotonic() + script["wall_ms"] / 1000
    out, err, end = work / "stdout", work / "stderr", cast(Any, None)
    env = {"PATH": os.environ.get("PATH", os.defpath), **script["env"], "POLITY_DEVICE": device}
    env[MARK] = str(work)
    with (work / "stdin").open() as stdin, out.open("w") as stdout, err.open("w") as stderr:
        process = subprocess.Popen(
            [sys.executable, "-u", f"./{script['name']}", *script["args"]],
            stdin=stdin, stdout=stdout, stderr=stderr, cwd=work / "in", start_new_session=True,
            env=env, preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, SIGKILL),
        )  # fmt: skip
    try:
        while not end:
            time.sleep(0.02)
            if (code := _poll(process)) is not None:
                end = {"ended": {"exit": code if code >= 0 else 128 - code}}
            elif time.monotonic() > deadline:
                end = "timed_out"
            if out.stat().st_size + err.stat().st_size > script["output_bytes"]:
                end = {"ended": "output_limit"}
    finally:
        _kill(-process.pid)
        process.wait()
        _kill_descendants()
    errors = _tail(err, min(TAIL_BYTES, script["output_bytes"]))
    output = _tail(out, min(TAIL_BYTES, script["output_bytes"] - len(errors)))
    text = (output or errors) if code == 0 else (errors or output)
    return end, text.decode(errors="replace").strip().rpartition("\n")[2], output, errors


class _Device:
    def __init__(self, args: argparse.Namespace, secret: Ed25519PrivateKey) -> None:
        self.args, self.secret, self.me = args, secret, _public_key(secret)
        self.network, self.session = b32decode(args.network + "====", True), os.urandom(32)
        self.topics = f"{args.broker.path.strip('/') or 'polity'}/{_key_text(args.node)}"
        self.outbox = f"{self.topics}/from/{_key_text(self.me)}"
        self.latest: Map = {}
        self.has_command, self.failures = Event(), Counter[Path]()

    def _signing_bytes(self, domain: bytes, payload: bytes) -> bytes:
        return b"polity" + bytes([len(domain)]) + domain + b"\x01" + self.network + payload

    def _sign(self, domain: bytes, payload: Map) -> Map:
        signed = self._signing_bytes(domain, cbor2.dumps(payload, canonical=True))
        return {"by": self.me, "payload": payload, "signature": self.secret.sign(signed)}

    def _presence(self, online: bool) -> bytes:
        presence = {"node": self.args.node, "session": self.session, "online": online}
        return cbor2.dumps({"presence": self._sign(b"edge presence", presence)}, canonical=True)

    def _report(self, job: Any, end: Any, line: str, out: bytes = b"", err: bytes = b"") -> Map:
        """Writes a report into the journal, and returns it."""
        outputs = {"stdout": out, "stderr": err}
        record = {"job": job, "end": end, "line": "".join(filter(str.isprintable, line))[:200]}
        record |= {name: _cid(content) for name, content in outputs.items() if content}
        report = {"report": {"record": self._sign(b"command record", record), **outputs}}
        _save(self.args.dir / _cid_text(job), cbor2.dumps(report))
        return report

    def _refusal(self, command: Map) -> str | None:
        script = (command["program"] or {}).get("script", {"name": ""})
        if self.args.submitter and command["submitter"] not in self.args.submitter:
            return f"this device takes no commands from {_key_text(command['submitter'])}"
        if command["wants_access"]:
            return "an edge device grants no access to paths or variables"
        if command["program"] and not script["name"].endswith(".py"):
            return "this device runs only Python scripts"
        return None

    def _answer(self, command: Map) -> Map | None:
        """Follows the table "What a device does" of docs/reference/edge.md."""
        job, started = command["job"], command["started"]
        path = self.args.dir / _cid_text(job)
        entry: Map = cbor2.loads(path.read_bytes()) if path.exists() else {}
        if started and "report" in entry:
            return entry
        if started and entry.get("asked") == started["nonce"]:
            if reason := command["stop"] or self._refusal(command):
                return self._report(
                    job, "refused" if started["attempt"] == 1 else "unknown", reason
                )
            return self._execute(command, path) if command["program"] else None
        if command["next"] == "now":
            if not entry or (started and "asked" not in entry):
                entries = self.args.dir.glob("baf*")  # Every CID begins like this.
                for old in sorted(entries, key=os.path.getmtime)[:-JOURNAL_ENTRIES]:
                    old.unlink()
                _save(path, cbor2.dumps(entry := {"asked": os.urandom(32)}))
            attempt = started["attempt"] + 1 if started else 1
            start = {"job": job, "attempt": attempt, "nonce": entry.get("asked", self.session)}
            return {"start": self._sign(b"command start", start)}
        if command["next"] == "later":
            return None
        lost = "the device has begun this command, and has lost its journal since"
        stopped = "the device stopped while the program ran"
        return self._report(job, "unknown", stopped if "running" in entry else lost)

    def _execute(self, command: Map, path: Path) -> Map | None:
        script, work, has_begun = command["program"]["script"], self.args.dir / "work", False
        try:
            _fetch(script, work)
            _save(path, cbor2.dumps({"running": (has_begun := True)}))
            result = _run(script, work, _key_text(self.me))
        except (OSError, ValueError, HTTPException) as error:
            print(reason := f"the device cannot fetch or start the script: {error}", flush=True)
            self.failures[path] += 1
            if not has_begun and self.failures[path] < FETCH_TRIES:
                return None
            result = ("failed", reason, b"", b"")
        return self._report(command["job"], *result)

    def _on_connect(self, client: mqtt.Client, _data: Any, _flags: Any, *answer: Any) -> None:
        text = mqtt.connack_string(answer[0]) if isinstance(answer[0], int) else answer[0]
        print(f"the broker answers: {text}", flush=True)
        client.subscribe(f"{self.topics}/to/{_key_text(self.me)}")
        client.publish(self.outbox, self._presence(True))

    def _on_message(self, client: mqtt.Client, _data: Any, message: mqtt.MQTTMessage) -> None:
        payload = bytes(message.payload[PAYLOAD])
        try:
            signed = self._signing_bytes(b"edge instruction", payload)
            node = Ed25519PublicKey.from_public_bytes(self.args.node)
            node.verify(message.payload[SIGNATURE], signed)
        except InvalidSignature:
            print("ignored a message that is not from this node and network", flush=True)
            return
        instruction = cbor2.loads(payload)
        if instruction["device"] == self.me and instruction["session"] != self.session:
            client.publish(self.outbox, self._presence(True))
        elif instruction["device"] == self.me and instruction["command"]:
            self.latest = instruction["command"]
            self.has_command.set()

    def serve(self) -> None:
        """Answers the instructions of the node for ever."""
        url, password_file = self.args.broker, self.args.password_file
        options: Map = {"client_id": _key_text(self.me)[-23:]}
        if versions := getattr(mqtt, "CallbackAPIVersion", None):  # New in paho-mqtt 2.
            options["callback_api_version"] = versions.VERSION2
        client = mqtt.Client(**options)
        password = password_file.read_text().rstrip("\r\n") if password_file else None
        client.username_pw_set(url.username and unquote(url.username), password)
        if url.scheme == "mqtts":
            try:
                client.tls_set(self.args.cafile, self.args.certfile, self.args.keyfile)
            except OSError as error:
                sys.exit(f"check the files of --cafile, --certfile and --keyfile: {error}")
        client.will_set(self.outbox, self._presence(False))
        client.on_connect, client.on_message = self._on_connect, self._on_message
        client.on_connect_fail = lambda *_: print(
            f"cannot reach the broker; trying again: {sys.exc_info()[1]}", flush=True
        )
        client.reconnect_delay_set(1, 8)
        client.connect_async(
            url.hostname, url.port or (8883 if url.scheme == "mqtts" else 1883), 30
        )
        client.loop_start()
        while self.has_command.wait():
            self.has_command.clear()
            if reply := self._answer(self.latest):
                client.publish(self.outbox, cbor2.dumps(reply, canonical=True))


def _main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    option = parser.add_argument
    option("action", choices=["key", "run"], help="print this device's key, or serve")
    option("--dir", type=Path, default=Path.home() / ".polity-edge", help="for key and journal")
    option("--broker", type=urlsplit, help="mqtt://USER@HOST:PORT/TOPIC, or mqtts://")
    option("--password-file", type=Path, help="a file with the user's password")
    option("--cafile", help="the certificates to trust in place of the system's roots")
    option("--certfile", help="this device's certificate, if the broker asks for one")
    option("--keyfile", help="the key of that certificate")
    option("--node", type=_key, help="the key of the node that relays")
    option("--network", default="", help="the id of the network, 52 characters")
    option("--submitter", type=_key, action="append", help="obey only these keys")
    args = parser.parse_args()
    args.dir = args.dir.resolve()
    args.dir.mkdir(0o700, parents=True, exist_ok=True)
    if not (args.dir / "key").exists():
        _save(args.dir / "key", os.urandom(32))
    secret, url = Ed25519PrivateKey.from_private_bytes((args.dir / "key").read_bytes()), args.broker
    print(_key_text(_public_key(secret)), flush=True)
    if args.action == "key":
        return
    if not (args.node and url and url.hostname and re.fullmatch("[a-z2-7]{52}", args.network)):
        parser.error("run needs --broker mqtt://HOST, --node KEY and --network with the whole id")
    if url.scheme not in ("mqtt", "mqtts") or url.password:
        parser.error("--broker starts with mqtt:// or mqtts://; a password needs --password-file")
    if url.scheme == "mqtt" and (args.cafile or args.certfile or args.keyfile):
        parser.error("certificates need --broker mqtts://HOST")
    if args.keyfile and not args.certfile:  # paho would ignore the key.
        parser.error("--keyfile needs --certfile")
    fcntl.flock(os.open(args.dir, os.O_RDONLY), fcntl.LOCK_EX)  # A second client waits here.
    _fork_under_guard(args.dir / "work")
    _Device(args, secret).serve()


if __name__ == "__main__":
    _main()
