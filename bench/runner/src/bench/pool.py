"""Calls trivial functions through an executor and prints the measured times, a JSON list of seconds.

Arguments: EXECUTOR (processes, or how `polity.Executor` verifies), MODE (single: one call after the
other; many: `map` with defaults; ungrouped: `map` with `chunksize=1`), CALLS (of a map), TIMES.
"""

import json
import os
import sys
import time
from concurrent.futures import Executor, ProcessPoolExecutor


def invert(data: bytes) -> bytes:
    return bytes(byte ^ 255 for byte in data)


def single(pool: Executor, count: int) -> list[float]:
    times = []
    for _ in range(count + 5):
        data = os.urandom(1024)
        start = time.perf_counter()
        pool.submit(invert, data).result()
        times.append(time.perf_counter() - start)
    return times[5:]


def many(pool: Executor, count: int, **options: int) -> float:
    # Afterwards every machine has the interpreter and the function.
    list(pool.map(invert, [os.urandom(1024) for _ in range(20)]))
    inputs = [os.urandom(1024) for _ in range(count)]
    start = time.perf_counter()
    results = list(pool.map(invert, inputs, **options))
    seconds = time.perf_counter() - start
    if results != [invert(data) for data in inputs]:
        sys.exit("the results are wrong")
    return seconds


def open_executor(name: str) -> Executor:
    if name == "processes":
        return ProcessPoolExecutor()
    import polity

    return polity.Executor(verify=name)


if __name__ == "__main__":
    name, mode, count, times = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
    with open_executor(name) as pool:
        if mode == "single":
            print(json.dumps(single(pool, times)))
        else:
            options = {"chunksize": 1} if mode == "ungrouped" else {}
            print(json.dumps([many(pool, count, **options) for _ in range(times)]))
