"""The program of a task with calls: gives each call its own random numbers, and runs it.

Every task compiles this file, which takes longer than a small call. Keep it short.
"""

import binascii
import hashlib
import os
import posix
import random
import sys
from typing import Any

# The interpreter has the modules that run calls, unless it is of another version.
if getattr(sys.modules.get("_polity_call"), "VERSION", None) != sys.argv[1]:
    exec(open("_polity_code", "rb").read(), {})  # noqa: PTH123, SIM115
call: Any = sys.modules["_polity_call"]
# The seed of the next call, and the counter from which the running call gets random bytes.
seed, counter = int(os.environ["TASK"], 16), 0


def _urandom(size: int, of_task: Any = os.urandom) -> Any:
    global counter
    # Imports and `tempfile` draw once in a task, which must not shift the numbers of one call.
    frame: Any = sys._getframe()
    while frame and frame.f_globals.get("__name__") not in ("importlib._bootstrap", "tempfile"):
        frame = frame.f_back
    if frame or not counter:
        return of_task(size)
    counter += 1
    return hashlib.shake_128(b"%x" % counter).digest(size)


def _seed(self: Any, a: Any = None, version: int = 2, original: Any = random.Random.seed) -> None:
    original(self, _urandom(16) if a is None else a, version)


def _answer(*parts: Any, original: Any = call.answer) -> Any:
    global counter
    counter = seed
    random.seed(seed)
    if numpy := sys.modules.get("numpy"):
        # The other byte order, because equal keys give both generators the same numbers.
        numpy.random.seed(numpy.frombuffer(seed.to_bytes(16, "big"), "u4"))
    return original(*parts)


def _answers(messages: list[bytes], notes: Any, original: Any = call._answers) -> Any:
    if messages[1][:1] == b"=":
        messages[1] = binascii.a2b_base64(messages[1][1:])
    if messages[1][:1] == b"[":
        return original(messages, notes)
    return __import__("_polity_group").Group(globals()).run(original, messages, notes)


os.urandom = posix.urandom = random._urandom = _urandom  # type: ignore[attr-defined]
random.Random.seed = _seed  # type: ignore[method-assign]
random.seed = random._inst.seed
call.answer, call._answers = _answer, _answers
# The first task of an executor has no calls.
if seed:
    call.main()
