"""Runs trivial tasks in Dask and prints the measured times, a JSON list of seconds.

Arguments: MODE (single: one task after the other; many: all at once), COUNT, DIRECTORY (for outputs).
Options after them: --in-memory writes no outputs; --repeat runs `many` five times, as a pool does.
"""

import json
import os
import sys
import time

from distributed import Client, LocalCluster

SIZE = 1024
MAPS = 5 if "--repeat" in sys.argv else 1


def invert(data):
    return bytes(byte ^ 255 for byte in data)


def write_result(output, path):
    if "--in-memory" not in sys.argv:
        with open(path, "wb") as file:
            file.write(output)


def single(client, count, directory):
    times = []
    for number in range(count + 5):
        data = os.urandom(SIZE)
        start = time.perf_counter()
        write_result(client.submit(invert, data).result(), os.path.join(directory, str(number)))
        times.append(time.perf_counter() - start)
    return times[5:]


def many(client, count, directory):
    client.gather(client.map(invert, [os.urandom(SIZE) for _ in range(100)]))
    return [time_map(client, count, directory) for _ in range(MAPS)]


def wait_until_results_are_released(client: Client) -> None:
    for _ in range(1200):
        if not client.who_has():
            return
        time.sleep(0.05)
    raise TimeoutError("Dask still holds the results of the last map after a minute")


def time_map(client: Client, count: int, directory: str) -> float:
    wait_until_results_are_released(client)
    inputs = [os.urandom(SIZE) for _ in range(count)]
    start = time.perf_counter()
    for number, output in enumerate(client.gather(client.map(invert, inputs))):
        write_result(output, os.path.join(directory, str(number)))
    return time.perf_counter() - start


if __name__ == "__main__":
    mode, count, directory = sys.argv[1], int(sys.argv[2]), sys.argv[3]
    with LocalCluster(
        n_workers=os.cpu_count(), threads_per_worker=1, dashboard_address=None,
        local_directory=directory,
    ) as cluster, Client(cluster) as client:
        print(json.dumps({"single": single, "many": many}[mode](client, count, directory)))
