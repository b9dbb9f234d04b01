"""Times whole commands on a background node of its own, and prints milliseconds as JSON.

Usage: commands.py POLITY DIRECTORY [--rounds N]
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

PRODUCTS = str(Path(__file__).with_name("products.py"))
REPEATS = {"product": 20, "solve": 10, "svd": 1}
ONCE = ["--verify", "single", "--fresh"]
OUT_OF_FUEL = 126


def timed(*command: str, exit_code: int = 0) -> tuple[float, str]:
    """The milliseconds and the output of a command."""
    began = time.perf_counter()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != exit_code:
        sys.exit(f"{command} ended with {done.returncode}: {done.stderr}")
    return (time.perf_counter() - began) * 1000, done.stdout


def linear_algebra(polity: str, operation: str, rounds: int) -> dict[str, float]:
    """The best time of one operation on each side, without that of an empty task."""
    repeats = REPEATS[operation]
    task = [polity, "run", PRODUCTS, *ONCE, "-o", operation, f"--arg={operation}"]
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


def warm_start(polity: str, rounds: int) -> float:
    """A task with one unit of fuel ends as it begins, so its command's time is an upper bound."""
    source = "HuggingFaceTB/SmolLM2-135M-Instruct"
    timed(polity, "model", "add", "smol@1.0.0", source, "--quantize=int8")
    run = [polity, "model", "run", "smol", "--prompt=Why is the sky blue?", *ONCE, "--fuel=1"]
    times = [timed(*run, f"-o{index}", exit_code=OUT_OF_FUEL)[0] for index in range(1 + 4 * rounds)]
    return statistics.median(times[1:])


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
        print(json.dumps({**results, "start": warm_start(args.polity, args.rounds)}))
    finally:
        timed(args.polity, "down", "--force")


main()
