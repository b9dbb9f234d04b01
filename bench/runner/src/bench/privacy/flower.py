"""Runs `flower_app.py` on a SuperLink and SuperNodes on loopback, and prints each round's seconds.

Arguments: an empty directory, and the numbers of sites, parameters and rounds.
"""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

HOST = "127.0.0.1"
PROJECT = """
[project]
name = "bench"
version = "1.0.0"
[tool.flwr.app]
publisher = "polity"
components = {{ serverapp = "flower_app:server", clientapp = "flower_app:client" }}
config = {{ result = "{}", sites = {}, parameters = {}, rounds = {} }}
"""


def start(stack: contextlib.ExitStack, *command: str) -> str:
    """Starts a server, and returns its address once it listens."""
    with socket.create_server((HOST, 0)) as probe:
        port = probe.getsockname()[1]
    args = [*command, "--insecure", f"--host={HOST}", f"--port={port}"]
    process = stack.enter_context(subprocess.Popen(args, stdout=sys.stderr, start_new_session=True))
    stack.callback(os.killpg, process.pid, signal.SIGTERM)
    while process.poll() is None:
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((HOST, port)):
            return f"{HOST}:{port}"
        time.sleep(0.2)
    sys.exit(f"{command[0]} ended with {process.returncode}")


def main(home: Path, sites: int, parameters: int, rounds: int) -> None:
    """Nothing here contacts another machine."""
    os.environ.update(
        FLWR_HOME=str(home),
        FLWR_TELEMETRY_ENABLED="0",
        FLWR_DISABLE_UPDATE_CHECK="1",
        FLWR_DISABLE_RUNTIME_DEPENDENCY_INSTALLATION="1",
        no_proxy=HOST,
        PATH=f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    )
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    app, result = home / "bench", home / "result.json"
    app.mkdir()
    shutil.copy(Path(__file__).with_name("flower_app.py"), app)
    (app / "pyproject.toml").write_text(PROJECT.format(result, sites, parameters, rounds))
    with contextlib.ExitStack() as stack:
        link = start(stack, "flower-superlink")
        for _ in range(sites):
            start(stack, "flower-supernode", f"--superlink={link}")
        connection = f'bench = {{ address = "{link}", insecure = true }}'
        (home / "config.toml").write_text(f'[superlink]\ndefault = "bench"\n{connection}\n')
        run = ["flwr", "run", str(app), "bench", "--stream"]
        subprocess.run(run, stdout=sys.stderr, check=True, timeout=900)
    print(result.read_text())


if __name__ == "__main__":
    main(Path(sys.argv[1]), *map(int, sys.argv[2:]))
