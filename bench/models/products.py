"""Repeats an operation on a float64 matrix, and prints a checksum and the seconds as JSON.

    python3 products.py product|solve|svd REPEATS [SIZE]

A task's clock counts fuel, not time. So time a task from outside, and subtract a run with 0
repeats. For one native thread, set OPENBLAS_NUM_THREADS=1.
"""

import argparse
import json
import time

import numpy as np


def main() -> None:
    """Runs the program."""
    parser = argparse.ArgumentParser()
    parser.add_argument("operation", choices=["product", "solve", "svd"])
    parser.add_argument("repeats", type=int)
    parser.add_argument("size", type=int, nargs="?", default=1000)
    args = parser.parse_args()
    a, b = np.random.default_rng(0).random((2, args.size, args.size)) - 0.5
    result = np.zeros(1)
    began = time.process_time()
    for _ in range(args.repeats):
        if args.operation == "product":
            result = a @ b
        elif args.operation == "solve":
            result = np.linalg.solve(a, b[0])
        else:
            result = np.linalg.svd(a).S
    seconds = time.process_time() - began
    print(json.dumps({**vars(args), "checksum": f"{np.abs(result).sum():.6e}", "seconds": seconds}))


main()
