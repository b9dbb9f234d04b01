"""An edge device for Linux: runs the Python scripts that its node relays. See docs/edge.md."""

import argparse
import ctypes
import fcntl
import os
import re
import shutil
import subprocess
import sys
import time
from base64 import b32decode, b32encode
from collections import Counter
from hashlib import sha256
from http.client import HTTPException
from pathlib import Path
from signal import SIGKILL
from threading import Event
from typing import Any, cast
from urllib.parse import unquote, urlsplit
from urllib.request import urlopen

import cbor2
import paho.mqtt.client as mqtt
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from paho.mqtt.enums import CallbackAPIVersion

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
TAIL_BYTES, BLOCK_BYTES, JOURNAL_ENTRIES, FETCH_TRIES = 64 << 10, 4 << 20, 256, 4
Map = dict[str, Any]


def _key_text(key: bytes) -> str:
    number = int.from_bytes(b"\xed\x01" + key, "big")
    return "z" + "".join(BASE58[number // 58**place % 58] for place in range(46, -1, -1))


def _key(text: str) -> bytes:
    number: int = sum(BASE58.find(char) * 58**place for place, char in enumerate(text[:0:-1]))
    key = (number % 2**256).to_bytes(32, "big")
    return key if _key_text(key) == text else sys.exit(f"{text!r} is no key; one starts with z6Mk")


def _cid(block: bytes) -> cbor2.CBORTag:
    return cbor2.CBORTag(42, b"\0\x01\x55\x12\x20" + sha256(block).digest())


def _cid_text(cid: cbor2.CBORTag) -> str:
    return "b" + b32encode(cid.value[1:]).decode().lower().rstrip("=")


def _save(path: Path, content: bytes) -> None:  # Private, atomic and durable.
    (draft := path.with_suffix(".new")).touch(0o600)
    with draft.open("wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path)
    os.fsync(directory)


def _signing_bytes(domain: bytes, payload: bytes) -> bytes:
    return b"polity" + bytes([len(domain)]) + domain + b"\x01" + network + payload


def _sign(domain: bytes, payload: Map) -> Map:
    signature = secret.sign(_signing_bytes(domain, cbor2.dumps(payload, canonical=True)))
    return {"by": me, "payload": payload, "signature": signature}


def _presence(online: bool) -> bytes:
    signed = _sign(b"edge presence", {"node": node, "session": session, "online": online})
    return cbor2.dumps({"presence": signed}, canonical=True)


def _report(job: cbor2.CBORTag, end: Any, line: str, out: bytes = b"", err: bytes = b"") -> Map:
    outputs = {"stdout": out, "stderr": err}
    record = {"job": job, "end": end, "line": "".join(filter(str.isprintable, line))[:200]}
    record |= {name: _cid(content) for name, content in outputs.items() if content}
    return {"report": {"record": _sign(b"command record", record), **outputs}}


def _refusal(command: Map) -> str | None:
    script = (command["program"] or {}).get("script", {"name": ""})
    if args.submitter and command["submitter"] not in args.submitter:
        return f"this device takes no commands from {_key_text(command['submitter'])}"
    if command["wants_access"]:
        return "an edge device grants no access to paths or variables"
    if command["program"] and not script["name"].endswith(".py"):
        return "this device runs only Python scripts"
    return None


def _fetch(script: Map) -> None:
    shutil.rmtree(work, ignore_errors=True)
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


def _run(job: cbor2.CBORTag, script: Map) -> Map:
    prctl, deadline = ctypes.CDLL(None).prctl, time.monotonic() + script["wall_ms"] / 1000
    out, err, end = work / "stdout", work / "stderr", cast(Any, None)
    with (work / "stdin").open() as stdin, out.open("w") as stdout, err.open("w") as stderr:
        process = subprocess.Popen(
            [sys.executable, "-u", f"./{script['name']}", *script["args"]],
            stdin=stdin, stdout=stdout, stderr=stderr, cwd=work / "in", start_new_session=True,
            env={"PATH": os.environ.get("PATH", os.defpath), **script["env"]},
            preexec_fn=lambda: prctl(1, SIGKILL),  # PR_SET_PDEATHSIG: end with this client.
        )  # fmt: skip
    while not end:
        time.sleep(0.02)
        if (code := process.poll()) is not None:
            end = {"ended": {"exit": code if code >= 0 else 128 - code}}
        elif time.monotonic() > deadline:
            end = "timed_out"
        if out.stat().st_size + err.stat().st_size > script["output_bytes"]:
            end = {"ended": "output_limit"}
    if code is None:
        os.killpg(process.pid, SIGKILL)
        process.wait()
    tails = [_tail(out), _tail(err)]
    text = (tails[0] or tails[1]) if code == 0 else (tails[1] or tails[0])
    return _report(job, end, text.decode(errors="replace").strip().rpartition("\n")[2], *tails)


def _tail(path: Path) -> bytes:
    with path.open("rb") as file:
        return os.pread(file.fileno(), TAIL_BYTES, max(0, path.stat().st_size - TAIL_BYTES))


def _answer(command: Map) -> Map | None:
    job, started, path = command["job"], command["started"], args.dir / _cid_text(command["job"])
    entry: Map = cbor2.loads(path.read_bytes()) if path.exists() else {}
    if not started or ("report" not in entry and entry.get("asked") != started["nonce"]):
        if command["next"] == "later":
            return None
        if command["next"] == "now":
            if not entry or (started and "asked" not in entry):
                for old in sorted(args.dir.glob("baf*"), key=os.path.getmtime)[:-JOURNAL_ENTRIES]:
                    old.unlink()
                _save(path, cbor2.dumps(entry := {"asked": os.urandom(32)}))
            attempt, nonce = started["attempt"] + 1 if started else 1, entry.get("asked", session)
            start = {"job": job, "attempt": attempt, "nonce": nonce}
            return {"start": _sign(b"command start", start)}
        lost = "the device has begun this command, and has lost its journal since"
        stopped = "the device stopped while the program ran"
        entry = _report(job, "unknown", stopped if "running" in entry else lost)
    elif "report" in entry:
        return entry
    elif reason := command["stop"] or _refusal(command):
        entry = _report(job, "refused" if started["attempt"] == 1 else "unknown", reason)
    elif not command["program"]:
        return None
    else:
        try:
            _fetch(command["program"]["script"])
            _save(path, cbor2.dumps(entry := {"running": True}))
            entry = _run(job, command["program"]["script"])
        except (OSError, ValueError, HTTPException) as error:
            print(reason := f"the device cannot fetch or start the script: {error}", flush=True)
            failures[path] += 1
            if "asked" in entry and failures[path] < FETCH_TRIES:
                return None
            entry = _report(job, "failed", reason)
    _save(path, cbor2.dumps(entry))
    return entry


def _on_connect(_client: Any, _data: Any, _flags: Any, result: Any, _properties: Any) -> None:
    print(f"the broker answers: {result}", flush=True)
    client.subscribe(f"{topics}/to/{_key_text(me)}")
    client.publish(outbox, _presence(True))


def _on_message(_client: Any, _data: Any, message: mqtt.MQTTMessage) -> None:
    payload, signature = bytes(message.payload[46:-76]), message.payload[-64:]
    try:
        node_key.verify(signature, _signing_bytes(b"edge instruction", payload))
    except InvalidSignature:
        print("ignored a message that is not from this node and network", flush=True)
        return
    instruction = cbor2.loads(payload)
    if instruction["device"] == me and instruction["session"] != session:
        client.publish(outbox, _presence(True))
    elif instruction["device"] == me and instruction["command"]:
        latest[:] = [instruction["command"]]
        has_news.set()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("action", choices=["key", "run"], help="print this device's key, or serve")
parser.add_argument("--dir", type=Path, default=Path.home() / ".polity-edge", help="key, journal")
parser.add_argument("--broker", type=urlsplit, help="mqtt://USER@HOST:PORT/TOPIC, or mqtts://")
parser.add_argument("--password-file", type=Path, help="a file with the user's password")
parser.add_argument("--node", type=_key, help="the key of the node that relays")
parser.add_argument("--network", help="the id of the network, 52 characters")
parser.add_argument("--submitter", type=_key, action="append", help="obey only these keys")
args = parser.parse_args()
args.dir.mkdir(0o700, parents=True, exist_ok=True)
directory, work = os.open(args.dir, os.O_RDONLY), args.dir / "work"
if not (args.dir / "key").exists():
    _save(args.dir / "key", os.urandom(32))
secret = Ed25519PrivateKey.from_private_bytes((args.dir / "key").read_bytes())
me, session = secret.public_key().public_bytes_raw(), os.urandom(32)
node, url = args.node, args.broker
print(_key_text(me), flush=True)
if args.action == "key":
    sys.exit()
if not (node and url and url.hostname and re.fullmatch("[a-z2-7]{52}", args.network or "")):
    parser.error("run needs --broker mqtt://HOST, --node KEY and --network ID with the whole id")
if url.scheme not in ("mqtt", "mqtts") or url.password:
    parser.error("--broker starts with mqtt:// or mqtts://; a password goes into --password-file")
fcntl.flock(directory, fcntl.LOCK_EX)  # A second client in this directory waits here.
network, node_key = b32decode(args.network + "====", True), Ed25519PublicKey.from_public_bytes(node)
topics = f"{url.path.strip('/') or 'polity'}/{_key_text(node)}"
outbox, has_news, failures = f"{topics}/from/{_key_text(me)}", Event(), Counter[Path]()
latest: list[Map] = []
client = mqtt.Client(CallbackAPIVersion.VERSION2, _key_text(me)[-23:])
password = args.password_file.read_text().rstrip("\r\n") if args.password_file else None
client.username_pw_set(url.username and unquote(url.username), password)
if url.scheme == "mqtts":
    client.tls_set()
client.will_set(outbox, _presence(False))
client.on_connect, client.on_message = _on_connect, _on_message
client.on_connect_fail = lambda *_: print("cannot reach the broker; trying again", flush=True)
client.reconnect_delay_set(1, 8)
client.connect_async(url.hostname, url.port or (8883 if url.scheme == "mqtts" else 1883), 30)
client.loop_start()
while has_news.wait():
    has_news.clear()
    if reply := _answer(latest[0]):
        client.publish(outbox, cbor2.dumps(reply, canonical=True))
