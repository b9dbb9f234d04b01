"""Calls a trivial function through an executor, and prints the times as a JSON list of seconds."""

import argparse
import json
import os
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

WARM_UP_CALLS = 20


@dataclass
class Pool:
    """The two ways to call `invert`."""

    call: Callable[[bytes], bytes]
    map: Callable[[list[bytes]], list[bytes]]
    # Runs before each measured map.
    settle: Callable[[], None] = lambda: None


def _invert(data: bytes) -> bytes:
    return bytes(byte ^ 255 for byte in data)


def _invert_all(group: list[bytes]) -> list[bytes]:
    return [_invert(data) for data in group]


@contextmanager
def _standard(executor: Executor, group: int | None) -> Iterator[Pool]:
    options = {"chunksize": group} if group else {}
    with executor:
        yield Pool(
            lambda data: executor.submit(_invert, data).result(),
            lambda inputs: list(executor.map(_invert, inputs, timeout=None, **options)),
        )


@contextmanager
def _dask(group: int) -> Iterator[Pool]:
    from distributed import Client, LocalCluster

    def map_in_groups(inputs: list[bytes]) -> list[bytes]:
        groups = [inputs[start : start + group] for start in range(0, len(inputs), group)]
        # A pure task would be named by a hash of its arguments, which takes time.
        futures = client.map(_invert_all, groups, pure=False)
        return [result for results in client.gather(futures) for result in results]

    def wait_until_results_are_released() -> None:
        while client.who_has():
            time.sleep(0.05)

    cluster = LocalCluster(n_workers=os.cpu_count(), threads_per_worker=1, dashboard_address=None)
    with cluster, Client(cluster) as client:
        yield Pool(
            lambda data: client.submit(_invert, data, pure=False).result(),
            map_in_groups,
            wait_until_results_are_released,
        )


def _seconds(pool: Pool, calls: int) -> float:
    inputs = [os.urandom(1024) for _ in range(calls)]
    if calls > 1:
        pool.settle()
    start = time.perf_counter()
    results = pool.map(inputs) if calls > 1 else [pool.call(inputs[0])]
    seconds = time.perf_counter() - start
    if results != _invert_all(inputs):
        sys.exit("the results are wrong")
    return seconds


def _main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executor", help="dask, processes, or how polity.Executor verifies")
    parser.add_argument("calls", type=int, help="1 for submit, more for map")
    parser.add_argument("times", type=int)
    parser.add_argument("--group", type=int, help="calls in a task; without it Polity chooses")
    args = parser.parse_args()
    if args.executor == "dask":
        opened = _dask(args.group or 1)
    elif args.executor == "processes":
        opened = _standard(ProcessPoolExecutor(), args.group)
    else:
        import polity

        opened = _standard(polity.Executor(verify=args.executor), args.group)
    with opened as pool:
        # Afterwards every worker has the interpreter and the function.
        for _ in range(WARM_UP_CALLS):
            _seconds(pool, 1)
        if args.times > 1:
            # Python's own pool starts its other processes only when calls wait.
            _seconds(pool, args.calls)
        print(json.dumps([_seconds(pool, args.calls) for _ in range(args.times)]))


if __name__ == "__main__":
    _main()
