"""Copies 1 KiB in each task of HyperQueue and prints the measured times, a JSON list of seconds.

Arguments: MODE (single: one task after the other; many: all at once), COUNT, DIRECTORY.
"""

import json
import multiprocessing
import os
import sys
import time
from multiprocessing.connection import Connection
from pathlib import Path

from hyperqueue import Client, Job
from hyperqueue.cluster import LocalCluster, WorkerConfig

SIZE = 1024


def serve(directory: Path, pipe: Connection, other_end: Connection) -> None:
    """Runs a server and a worker with all cores until the client closes the pipe."""
    other_end.close()
    # As for xargs: long search paths and a locale would slow the start of each task.
    os.environ.clear()
    os.environ["PATH"] = "/usr/bin:/bin"
    # The server prints a table, and standard output is for the times.
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    with LocalCluster(str(directory), WorkerConfig()) as cluster:
        pipe.send(cluster.cluster.server_dir)
        pipe.poll(None)


def run_job(client: Client, directory: Path, count: int) -> float:
    """Runs one job, checks its outputs, and returns its seconds."""
    job = Job()
    tasks = [directory / str(number) for number in range(count)]
    for task in tasks:
        task.mkdir(parents=True)
        (task / "in").write_bytes(os.urandom(SIZE))
        job.program(["cp", "in", "out"], cwd=task, stdout=None, stderr=None)
    start = time.time()
    client.wait_for_jobs([client.submit(job)])
    for task in tasks:
        if (task / "out").read_bytes() != (task / "in").read_bytes():
            sys.exit(f"wrong output in {task}")
    # The client learns of the end late, so the clock stops when the last output was written.
    return max((task / "out").stat().st_mtime for task in tasks) - start


def main() -> None:
    """Measures after a first job has warmed up the worker."""
    mode, count, directory = sys.argv[1], int(sys.argv[2]), Path(sys.argv[3])
    ours, theirs = multiprocessing.Pipe()
    # The worker forks for each task, which the memory of the client would slow down.
    context = multiprocessing.get_context("fork")
    context.Process(target=serve, args=(directory, theirs, ours)).start()
    theirs.close()
    with ours:
        client = Client(ours.recv())
        run_job(client, directory / "warm-up", 100)
        sizes = [1] * count if mode == "single" else [count]
        times = [run_job(client, directory / f"job-{n}", size) for n, size in enumerate(sizes)]
    print(json.dumps(times))


if __name__ == "__main__":
    main()
