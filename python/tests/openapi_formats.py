"""Tells schemathesis the formats of the OpenAPI document, whose bounds no short pattern holds."""

import schemathesis
from hypothesis import strategies

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def base58(data):
    number, zeros = int.from_bytes(data, "big"), len(data) - len(data.lstrip(b"\0"))
    digits = "".join(BASE58[number // 58**place % 58] for place in reversed(range(2 * len(data))))
    return "1" * zeros + digits.lstrip("1")


COUNTS = range(1, 65)
FORMATS = {
    "base58-signature": strategies.binary(min_size=64, max_size=64).map(base58),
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
