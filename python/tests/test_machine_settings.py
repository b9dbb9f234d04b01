"""Real nodes on a machine whose clock was wrong, or whose host names do not come from DNS."""

import contextlib
import json
import os
import re

import pytest
from private_chain import Namespace
from waiting import until

CONFIG = "[network]\nmap_ports = false\nsearch_locally = false\n[catalog]\nreconcile_ms = 200\n"
# (module (memory (export "memory") 1) (func (export "_start")))
EMPTY_PROGRAM = (
    b"\0asm\1\0\0\0\1\4\1\x60\0\0\3\2\1\0\5\3\1\0\1\7\x13\2\6memory\2\0\6_start\0\0\n\4\1\2\0\x0b"
)


@pytest.fixture
def namespace(tmp_path):
    with contextlib.ExitStack() as stack:
        namespace = Namespace(stack, tmp_path)
        # faketime names its files there by process id, and leaves them if it is killed.
        namespace.ok("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")
        yield namespace


class Machine:
    """A node and its commands, with a clock of their own."""

    def __init__(self, namespace, name):
        self.namespace = namespace
        self.name = name
        self.clock = namespace.directory / f"{name}.clock"
        self.set_clock("+0")
        # The variable FAKETIME would override the file.
        self.prefix = ["faketime", "-m", "--exclude-monotonic", "-f", "+0", "env", "-u", "FAKETIME"]
        self.prefix += [f"FAKETIME_TIMESTAMP_FILE={self.clock}", "FAKETIME_NO_CACHE=1"]
        self.prefix += [os.environ["POLITY"], "--data", name]

    def set_clock(self, offset):
        draft = self.clock.with_suffix(".new")
        draft.write_text(offset)
        draft.replace(self.clock)

    def run(self, line):
        return self.namespace.run(*self.prefix, *line.split())

    def ok(self, line):
        return self.namespace.ok(*self.prefix, *line.split())

    def start(self, log, line):
        self.namespace.start(log, *self.prefix, *line.split())
        return self.namespace.processes[-1]


def found(namespace, names, host="/ip4/127.0.0.1"):
    """Starts a machine for each owner. The first one is the validator."""
    machines = [Machine(namespace, name) for name in names]
    lines = []
    for port, machine in enumerate(machines, 4870):
        addresses = f"--listen=/ip4/127.0.0.1/tcp/{port} --address={host}/tcp/{port}"
        lines.append(machine.ok(f"key show --name {machine.name} {addresses}"))
    namespace.polity("--data", names[0], "found", "--validators=1", *lines)
    for machine in machines:
        (namespace.directory / machine.name / "config.toml").write_text(CONFIG)
        machine.start(f"{machine.name}.log", "up --genesis=genesis.polity")
    logs = [namespace.directory / f"{name}.log" for name in names]
    until(lambda: all("the node is ready" in log.read_text() for log in logs), logs[0].read_text)
    until(lambda: json.loads(machines[-1].ok("node describe --json"))["parties"] == len(names))
    (namespace.directory / "empty.wasm").write_bytes(EMPTY_PROGRAM)
    return machines


def test_a_lone_node_replaces_what_its_fast_clock_has_dated(namespace):
    [laptop] = found(namespace, ["laptop"])
    laptop.ok("kv create seen/ --consistency eventual")
    laptop.set_clock("+365d")
    for line in ["name set x empty.wasm", "kv set seen/x old", "snapshot create s empty.wasm"]:
        laptop.ok(line)
    laptop.set_clock("+0")
    for line in ["name set x genesis.polity", "name remove x", "kv set seen/x new"]:
        laptop.ok(line)
    assert laptop.ok("kv get seen/x") == "new"
    refusal = laptop.run("snapshot create s empty.wasm").stderr
    laptop.ok(re.search(r"snapshot\s+remove\s+\S+", refusal)[0])
    laptop.ok("snapshot create s empty.wasm")


def test_names_spread_and_jobs_end_once_a_fast_clock_is_corrected(namespace):
    def jobs():
        return json.loads(fast.ok("job list --json"))

    other, fast = found(namespace, ["other", "fast"])
    fast.set_clock("+3h")
    fast.ok("name set x empty.wasm")
    orders = [
        f"run empty.wasm --verify 2of2 --placement {placement} --arg {placement} -o {placement}.out"
        for placement in ["fast", "sealed"]
    ]
    runs = [fast.start(f"run{at}.log", order) for at, order in enumerate(orders)]
    until(lambda: len(jobs()) == 2, jobs)
    fast.set_clock("+0")
    until(lambda: other.run("name describe fast/x").returncode == 0)
    until(lambda: all(run.poll() for run in runs), jobs)
    for job in jobs():
        assert "a clock was ahead" in " ".join(fast.ok(f"job explain {job['job']}").split())
    for order in orders:
        fast.ok(order)


def test_peers_connect_by_a_name_that_only_the_system_resolves(namespace):
    (namespace.directory / "resolv.conf").write_text("")
    namespace.ok("mount", "--bind", "resolv.conf", "/etc/resolv.conf")
    # Like a name from Avahi, this one is neither in DNS nor in /etc/hosts.
    _, second = found(namespace, ["first", "second"], host="/dns4/0x7f000001")
    second.ok("run empty.wasm --verify 2of2")
