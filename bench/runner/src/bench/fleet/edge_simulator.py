"""Many edge devices in one process, each with its own key, MQTT connection and HTTP requests.

They check and sign what a real device does, but keep their journals in memory and run no script.
Arguments: the broker's port, the node's key, the network's id, the number of devices, and a file
that receives their keys when all are connected.
"""

import asyncio
import os
import resource
import sys
from base64 import b32decode, b32encode
from hashlib import sha256
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import cbor2
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
CONNECT, PUBLISH, SUBSCRIBE = 0x10, 0x30, 0x82
PORT, NODE_TEXT, NETWORK_TEXT, COUNT, KEYS_FILE = sys.argv[1:]
NODE_NUMBER = sum(BASE58.index(char) * 58**place for place, char in enumerate(NODE_TEXT[:0:-1]))
NODE = NODE_NUMBER.to_bytes(34, "big")[2:]
NODE_KEY = Ed25519PublicKey.from_public_bytes(NODE)
NETWORK = b32decode(NETWORK_TEXT + "====", casefold=True)
Map = dict[str, Any]


def _signing_bytes(domain: bytes, payload: bytes) -> bytes:
    return b"polity" + bytes([len(domain)]) + domain + b"\x01" + NETWORK + payload


def _cid(block: bytes) -> cbor2.CBORTag:
    return cbor2.CBORTag(42, b"\0\x01\x55\x12\x20" + sha256(block).digest())


def _string(text: str) -> bytes:
    return len(text).to_bytes(2, "big") + text.encode()


def _packet(kind: int, body: bytes) -> bytes:
    head, size = [kind], len(body)
    while size >= 128:
        head.append(size % 128 + 128)
        size //= 128
    return bytes([*head, size]) + body


async def _read_packet(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    (kind, byte), shift = await reader.readexactly(2), 0
    size = byte % 128
    while byte >= 128:
        byte, shift = (await reader.readexactly(1))[0], shift + 7
        size += (byte % 128) << shift
    return kind, await reader.readexactly(size)


async def _fetch(base: str, cid: cbor2.CBORTag) -> None:
    url = urlsplit(base + "b" + b32encode(cid.value[1:]).decode().lower().rstrip("="))
    reader, writer = await asyncio.open_connection(url.hostname, url.port)
    writer.write(f"GET {url.path} HTTP/1.0\r\n\r\n".encode())
    answer = await reader.read()
    writer.close()
    if _cid(answer.partition(b"\r\n\r\n")[2]) != cid:
        raise ValueError(f"a block does not match its CID: {answer[:80]!r}")


class _Device:
    def __init__(self) -> None:
        self.secret, self.session = Ed25519PrivateKey.generate(), os.urandom(32)
        self.key = self.secret.public_key().public_bytes_raw()
        number = int.from_bytes(b"\xed\x01" + self.key, "big")
        self.name = "z" + "".join(BASE58[number // 58**place % 58] for place in range(46, -1, -1))
        self.nonces: dict[bytes, bytes] = {}
        self.reports: dict[bytes, Map] = {}

    async def connect(self) -> None:
        self.reader, self.writer = await asyncio.open_connection("127.0.0.1", int(PORT))
        # MQTT 3.1.1, a clean session, no pings.
        hello = _string("MQTT") + b"\x04\x02\0\0" + _string(self.name[-23:])
        inbox = b"\0\x01" + _string(f"polity/{NODE_TEXT}/to/{self.name}") + b"\0"
        for packet in (_packet(CONNECT, hello), _packet(SUBSCRIBE, inbox)):
            self.writer.write(packet)
            await _read_packet(self.reader)

    async def serve(self) -> None:
        outbox = _string(f"polity/{NODE_TEXT}/from/{self.name}")
        while True:
            _, body = await _read_packet(self.reader)
            message = body[2 + int.from_bytes(body[:2], "big") :]
            NODE_KEY.verify(message[-64:], _signing_bytes(b"edge instruction", message[46:-76]))
            reply = await self.answer(cbor2.loads(message[46:-76]))
            self.writer.write(_packet(PUBLISH, outbox + cbor2.dumps(reply, canonical=True)))

    async def answer(self, instruction: Map) -> Map:
        if instruction["session"] != self.session:
            presence = {"node": NODE, "session": self.session, "online": True}
            return {"presence": self.sign(b"edge presence", presence)}
        command = instruction["command"]
        job, started = command["job"], command["started"]
        nonce = self.nonces.setdefault(job.value, os.urandom(32))
        if not started or started["nonce"] != nonce:
            return {
                "start": self.sign(b"command start", {"job": job, "attempt": 1, "nonce": nonce})
            }
        if job.value not in self.reports:
            self.reports[job.value] = await self.report(job, nonce, command["program"]["script"])
        return self.reports[job.value]

    async def report(self, job: cbor2.CBORTag, nonce: bytes, script: Map) -> Map:
        for cids in script["files"].values():
            for cid in cids:
                await _fetch(script["url"], cid)
        line = f"{self.name} has nonce {nonce.hex()}"
        stdout = f"{line}\n".encode()
        record = {"job": job, "end": {"ended": {"exit": 0}}, "line": line, "stdout": _cid(stdout)}
        signed = self.sign(b"command record", record)
        return {"report": {"record": signed, "stdout": stdout, "stderr": b""}}

    def sign(self, domain: bytes, payload: Map) -> Map:
        signature = self.secret.sign(_signing_bytes(domain, cbor2.dumps(payload, canonical=True)))
        return {"by": self.key, "payload": payload, "signature": signature}


async def _main() -> None:
    devices = [_Device() for _ in range(int(COUNT))]
    for device in devices:
        await device.connect()
    draft = Path(KEYS_FILE).with_suffix(".new")
    draft.write_text("\n".join(device.name for device in devices))
    draft.replace(KEYS_FILE)
    await asyncio.gather(*(device.serve() for device in devices))


_, MAX_FILES = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (MAX_FILES, MAX_FILES))
asyncio.run(_main())
