"""Threads and processes that run at once draw different numbers, and each draws its own again."""

import multiprocessing
import os
import subprocess
import threading
from pathlib import Path


def draw(name: str) -> None:
    # This child gets no variables, and its process id varies.
    drawn = subprocess.check_output(["/bin/head", "-c8", "/dev/urandom"], env={})
    Path(f"{name}.txt").write_text(f"{os.urandom(8).hex()} {drawn.hex()}")


if __name__ == "__main__":
    kinds = {
        way: multiprocessing.get_context(way).Process for way in ["fork", "forkserver", "spawn"]
    }
    workers = [
        kind(target=draw, args=[f"{name}-{index}"])
        for name, kind in [*kinds.items(), ("thread", threading.Thread)]
        for index in range(2)
    ]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    draws = {word for path in Path().glob("*.txt") for word in path.read_text().split()}
    assert len(draws) == 2 * len(workers)
