"""Times products.py on a background node of its own and natively. Prints milliseconds as JSON.

Usage: linear_algebra.py POLITY DIRECTORY [--rounds N]
"""

import argparse
import json
import os
import subprocess
import sys
import time
from pathlib import Path

PRODUCTS = str(Path(__file__).with_name("products.py"))
REPEATS = {"product": 20, "solve": 10, "svd": 1}
ONCE = ["--verify", "single", "--fresh"]


def timed(*command: str) -> tuple[float, str]:
    """The milliseconds and the output of a command."""
    began = time.perf_counter()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{command} ended with {done.returncode}: {done.stderr}")
    return (time.perf_counter() - began) * 1000, done.stdout


def linear_algebra(polity: str, operation: str, rounds: int) -> dict[str, float]:
    """The best time of one operation on each side, without that of an empty task."""
    repeats = REPEATS[operation]
    task = [polity, "run", PRODUCTS, *ONCE, "-o", operation, f"--arg={operation}"]
    # The first task also starts the node.
    timed(*task, "--arg=0")
    empty, ours, native = [], [], []
    for _ in range(rounds):
        empty.append(timed(*task, "--arg=0")[0])
        milliseconds, output = timed(*task, f"--arg={repeats}")
        peer = json.loads(timed(sys.executable, PRODUCTS, operation, str(repeats))[1])
        if json.loads(output)["checksum"] != peer["checksum"]:
            sys.exit(f"the results differ: {output} and {peer}")
        ours.append(milliseconds)
        native.append(peer["seconds"] * 1000)
    return {"polity": (min(ours) - min(empty)) / repeats, "numpy": min(native) / repeats}


def main() -> None:
    """Runs the program."""
    parser = argparse.ArgumentParser()
    parser.add_argument("polity")
    parser.add_argument("directory")
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    os.chdir(args.directory)
    os.environ.pop("POLITY_DATA", None)
    os.environ.update(POLITY_KERNEL_THREADS="1", OPENBLAS_NUM_THREADS="1")
    os.environ["XDG_DATA_HOME"] = str(Path.cwd())
    try:
        results = {name: linear_algebra(args.polity, name, args.rounds) for name in REPEATS}
        print(json.dumps(results))
    finally:
        timed(args.polity, "down", "--force")


main()
