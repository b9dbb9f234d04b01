"""Tells schemathesis the formats of the OpenAPI document, whose bounds no short pattern holds."""

import schemathesis
from hypothesis import strategies

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def multikey(key):
    number = int.from_bytes(b"\xed\x01" + key, "big")
    return "z" + "".join(BASE58[number // 58**place % 58] for place in reversed(range(47)))


COUNTS = range(1, 65)
FORMATS = {
    "ed25519-multikey": strategies.binary(min_size=32, max_size=32).map(multikey),
    "durability": strategies.sampled_from(
        [f"x{copies}" for copies in range(2, 129)]
        + [f"{data}+{parity}" for data in COUNTS for parity in range(1, 129 - data)]
    ),
    "k-of-n": strategies.sampled_from(
        ["single"] + [f"{k}of{n}" for n in COUNTS for k in range(1, n + 1)]
    ),
}
for name, strategy in FORMATS.items():
    schemathesis.openapi.format(name, strategy)
