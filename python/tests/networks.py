"""Networks of real nodes on this machine, each of its own owner."""

import contextlib
import json
import os
import socket
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Site:
    name: str
    data: Path
    file: Path
    process: subprocess.Popen | None = None

    def command(self, *args):
        return [os.environ["POLITY"], "--data", self.data, *args]

    def run(self, *args):
        done = subprocess.run(self.command("--json", *args), capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def founding_line(self, port):
        listen = f"--listen=/ip4/127.0.0.1/udp/{port}/quic-v1"
        shown = self.run("key", "show", "--name", self.name, "--address=127.0.0.1", listen)
        return shown["founding_line"]

    def wait_for_parties(self, parties):
        deadline = time.monotonic() + 120
        is_up = (self.data / "api.json").exists
        while not is_up() or self.run("node", "describe")["parties"] < parties:
            assert self.process.poll() is None
            assert time.monotonic() < deadline
            time.sleep(0.1)


def stop_background_node(program, data: Path, env=None):
    """Fails if the node is gone, unless a long test has left it idle until it stopped by itself."""
    done = subprocess.run([program, "down", "--force"], env=env, capture_output=True, text=True)
    if done.returncode != 0:
        last_lines = (data / "node.log").read_text().splitlines()[-3:]
        assert any("idle_exit_ms" in line for line in last_lines), done.stderr


def reserve_port(stack):
    """A free UDP port, reserved as `free_port` of the Rust tests does, until the stack closes."""
    for port in range(10_000, 15_000):
        with (
            socket.socket(type=socket.SOCK_DGRAM) as reservation,
            socket.socket(type=socket.SOCK_DGRAM) as probe,
        ):
            try:
                reservation.bind(("127.0.0.1", port + 5_000))
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            stack.enter_context(reservation.dup())
            return port
    raise AssertionError("no port is free")


@contextlib.contextmanager
def founded(sites: list[Site], home, *, capture=False):
    with contextlib.ExitStack() as stack:
        lines = [site.founding_line(reserve_port(stack)) for site in sites]
        (home / "lines").write_text("\n".join(lines))
        sites[0].run("found", home / "lines", "--demonstration", "-o", home / "genesis")
        for site in sites:
            if capture:
                (site.data / "captured-messages").mkdir()
            up = site.command("up", "--exit-with-stdin", "--genesis", home / "genesis")
            log = stack.enter_context((site.data / "log").open("w"))
            process = subprocess.Popen(up, stdin=subprocess.PIPE, stdout=log, stderr=log)
            site.process = stack.enter_context(process)
            stack.callback(process.kill)
        for site in sites:
            site.wait_for_parties(len(sites))
        yield sites
