"""Litecoin Core and Polity in a network namespace that has only loopback."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from subprocess import PIPE
from typing import Any

from waiting import until

EXAMPLES = Path(__file__).parents[2] / "examples"


class Programs:
    """Runs programs, with their logs in a directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.processes: list[subprocess.Popen[bytes]] = []
        self.prefix: list[str] = []

    def start(self, log: str, *command: str) -> None:
        with (self.directory / log).open("w") as file:
            process = subprocess.Popen([*self.prefix, *command], stdout=file, stderr=file)
        self.processes.append(process)

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.prefix, *command], capture_output=True, text=True, timeout=300)

    def ok(self, *command: str) -> str:
        done = self.run(*command)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def polity(self, *args: str) -> str:
        return self.ok(os.environ["POLITY"], *args)


class Namespace(Programs):
    """Its processes end with `stack`, or with this process."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        super().__init__(directory)
        unshare = ["unshare", "--user", "--map-root-user", "--net", "--pid", "--fork"]
        # The shell stays, to reap orphans.
        script = "ip link set lo up && echo up && cat; exit"
        stack.callback(lambda: [process.wait() for process in self.processes])
        command = [*unshare, "--mount-proc", "sh", "-c", script]
        holder = stack.enter_context(subprocess.Popen(command, stdin=PIPE, stdout=PIPE))
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"up\n"
        self.prefix = ["nsenter", f"--target={holder.pid}", "--user", "--net", "--mount"]
        self.prefix += [f"--pid=/proc/{holder.pid}/ns/pid_for_children", "--preserve-credentials"]
        self.prefix += ["env", f"--chdir={directory}", "--unset=POLITY_DATA"]
        self.prefix += [f"XDG_DATA_HOME={directory}"]


class Litecoin:
    """A node of a private chain, with a wallet. A call is a command of `litecoin-cli`."""

    def __init__(self, programs: Programs, port: int, *settings: str) -> None:
        self.programs = programs
        self.port = port
        data = programs.directory / f"litecoin-{port}"
        data.mkdir()
        self.url = f"http://127.0.0.1:{port + 1}"
        self.cookie = data / "regtest/.cookie"
        options = ["-regtest", f"-datadir={data}", f"-rpcport={port + 1}"]
        self.client = ["litecoin-cli", *options]
        options += [f"-bind=127.0.0.1:{port}", "-listenonion=0", "-dnsseed=0", "-connect=0"]
        options += ["-whitelist=127.0.0.1", "-keypool=1", "-fallbackfee=0.001"]
        programs.start(f"{data.name}.log", "litecoind", *options, *settings)
        until(lambda: programs.run(*self.client, "uptime").returncode == 0)
        self("createwallet", "wallet")
        self.address = self("getnewaddress")

    def __call__(self, *args: object) -> Any:
        answer = self.programs.ok(*self.client, *map(str, args))
        return json.loads(answer, parse_float=Decimal) if answer[:1] in ("{", "[") else answer

    def mine(self, count: int) -> Any:
        return self("generatetoaddress", count, self.address)

    def meet(self, other: "Litecoin") -> None:
        """Connects two nodes until they have the same chain, and separates them again."""
        self("addnode", f"127.0.0.1:{other.port}", "onetry")
        until(lambda: self("getbestblockhash") == other("getbestblockhash"))
        self("disconnectnode", f"127.0.0.1:{other.port}")
        until(lambda: self("getconnectioncount") == other("getconnectioncount") == "0")


def start_index(programs: Programs, node: Litecoin, start: int) -> Path:
    """Starts the example's flow on the blocks from `start` on, and returns its index."""
    example = EXAMPLES / "streams/blocks"
    flow = (example / "live.toml").read_text()
    for old, new in [
        ("python3", sys.executable),
        ("--coin=zcash", "--coin=litecoin"),
        ("http://127.0.0.1:8232", node.url),
        ("~/.cache/zebra/.cookie", str(node.cookie)),
        ('"--network=main"', '"--network=regtest", "--poll=0.05"'),
        ("--start=0", f"--start={start}"),
    ]:
        assert old in flow
        flow = flow.replace(old, new)
    (programs.directory / "live.toml").write_text(flow)
    for name in ["follow.py", "transactions.py"]:
        shutil.copy(example / name, programs.directory)
    programs.polity("stream", "run", "--detach", "live.toml")
    return programs.directory / "out/live/transactions.jsonl"
