"""The source of `examples/streams/blocks` that follows a chain, against a stand-in for its node.

The stand-in speaks as Zcash's nodes do, and fails or forks between any two requests.
`test_private_chain.py` runs the whole flow against real nodes.
"""

import contextlib
import json
import os
import runpy
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from chain_node import ChainNode, extend, hash_of

EXAMPLE = Path(__file__).parents[2] / "examples/streams/blocks"
WARMING_UP = (500, b'{"result":null,"error":{"code":-28,"message":"Loading block index..."}}')
BUSY = (500, b"Work queue depth exceeded")
both_nodes = pytest.mark.parametrize("server", ["zcashd", "zebra"], indirect=True)


@pytest.fixture(scope="module")
def blocks(tmp_path_factory):
    """The public test blocks by network and height."""
    directory = tmp_path_factory.mktemp("blocks")
    subprocess.run([sys.executable, EXAMPLE / "fetch.py"], cwd=directory, check=True)
    rows = map(json.loads, (directory / "data/blocks.jsonl").read_text().splitlines())
    return {(row["network"], row["height"]): bytes.fromhex(row["hex"]) for row in rows}


@pytest.fixture
def real(blocks):
    """The first eleven blocks of the test network."""
    return [blocks["test", height] for height in range(11)]


@pytest.fixture
def fork(blocks, real):
    """Makes a chain of the real blocks up to `shared`, and `count` others."""
    heights = [1842421, 1842432, 925483, 914678, 207501, 2259, 1842462, 1842467]
    others = [blocks["test", height] for height in heights]
    return lambda shared, count: extend(real[: shared + 1], others[:count])


@pytest.fixture
def server(request, tmp_path, real):
    with ChainNode(getattr(request, "param", "zebra"), tmp_path / "cookie") as server:
        server.chain = real
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


class Source:
    """A run of the source. A block counts as its bytes, and an undo as its line."""

    def __init__(self, process, server):
        self.process = process
        self.server = server

    def read(self, count):
        lines = [self.process.stdout.readline() for _ in range(count)]
        assert all(lines), self.process.stderr.read()
        return [
            line.strip() if line.startswith("UNDO") else bytes.fromhex(json.loads(line)["hex"])
            for line in lines
        ]

    def prints(self, lines):
        assert self.read(len(lines)) == lines

    def kill(self):
        self.process.kill()
        self.process.wait()

    def prints_only(self, lines):
        self.prints(lines)
        self.server.wait_for_a_whole_poll()
        self.kill()
        assert self.process.stdout.read() == ""

    def failure(self):
        assert self.process.stdout.read() == ""
        message = self.process.stderr.read()
        assert self.process.wait() > 0
        assert "Traceback" not in message
        assert "secret-" not in message
        # A flow shows only so much of stderr.
        assert len(message) <= 480
        return message


@pytest.fixture
def start(server, tmp_path):
    """Starts the source as a flow does that has accepted some lines."""

    def start(*options, accepted=0):
        # With -S it finds only the standard library.
        command = [sys.executable, "-S", EXAMPLE / "follow.py", f"--url={server.url}"]
        command += ["--credentials=cookie", "--network=test", "--poll=0.01", *options]
        env = os.environ | {"POLITY_FLOW": "live", "POLITY_PART": "blocks"}
        if accepted is not None:
            env["POLITY_ACCEPTED_LINES"] = str(accepted)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        process = stack.enter_context(subprocess.Popen(command, cwd=tmp_path, env=env, **pipes))
        stack.callback(process.kill)
        # Ends the reads of a test that fails.
        watchdog = threading.Timer(60, process.kill)
        watchdog.start()
        stack.callback(watchdog.cancel)
        return Source(process, server)

    with contextlib.ExitStack() as stack:
        yield start


def test_reorganisations_take_back_exactly_the_orphaned_blocks(server, start, real, fork):
    server.chain = real[:4]
    source = start()
    source.prints(real[:4])
    server.chain = fork(3, 3)
    source.prints(server.chain[4:])
    longer, as_long, shorter = real, fork(8, 2), fork(5, 1)
    for chain, undone, shared in [(longer, 3, 3), (as_long, 2, 8), (shorter, 5, 5)]:
        server.chain = chain
        source.prints([f"UNDO {undone}", *chain[shared + 1 :]])
    source.prints_only([])


def test_a_litecoin_block_with_the_largest_extension_fits_a_line(server, start):
    stage = runpy.run_path(str(EXAMPLE / "transactions.py"))
    version, body, lock_time = bytes(4), b"\1" + bytes(41) + b"\1" + bytes(9), bytes(4)
    txid = stage["sha256d"](version + body + lock_time)
    header = bytes(36) + txid + bytes(12)
    block = header + b"\1" + version + b"\0\x08" + body + b"\0" + lock_time + bytes(26_000_000)
    results = [{"chain": "test", "blocks": 0}, "its hash", block.hex()]
    server.faults = [(200, json.dumps({"result": result}).encode()) for result in results]
    line = start("--coin=litecoin").process.stdout.readline()
    assert 0 < len(line) < 16 << 20
    assert [row["txid"] for row in stage["check"](json.loads(line), {})] == [txid[::-1].hex()]


def test_a_reorganisation_below_the_start_takes_back_only_what_was_printed(
    server, start, real, fork
):
    source = start("--start=8")
    source.prints(real[8:])
    server.chain = fork(4, 5)
    source.prints_only(["UNDO 3", *server.chain[8:]])


def test_a_new_run_goes_on_after_the_lines_that_the_flow_accepted(server, start, real, fork):
    server.chain = orphaned = fork(2, 2)
    source = start()
    source.prints(orphaned)
    server.chain = real[:6]
    lines = [*orphaned, "UNDO 2", *real[3:6]]
    source.prints_only(lines[5:])
    for accepted in [9, 7, 6, 5]:
        start(accepted=accepted).prints_only(lines[accepted:])
    start(accepted=4).prints_only(["UNDO 1", *real[3:6]])
    start(accepted=0).prints_only(real[:6])


def test_a_reorganisation_while_the_source_is_down_is_noticed(server, start, real, fork):
    start().prints_only(real)
    server.chain = fork(6, 2)
    start(accepted=11).prints_only(["UNDO 4", *server.chain[7:]])
    # The flow never got that undo, and now it needs none.
    server.chain = real
    start(accepted=11).prints_only([])


@both_nodes
@pytest.mark.parametrize("count", [7, 1], ids=["longer", "shorter"])
def test_a_reorganisation_in_the_middle_of_a_fetch(server, start, real, fork, count):
    winner = server.switches["getblock", "7"] = fork(4, count)
    start().prints_only([*real[:7], "UNDO 2", *winner[5:]])


@both_nodes
def test_reorganisations_during_the_search_for_the_shared_block(server, start, real, fork):
    source = start()
    source.prints(real)
    server.switches["getblockhash", 8] = real
    server.chain = fork(6, 4)
    for _ in range(2):
        server.wait_for_a_whole_poll()
    assert not server.switches
    winner = server.switches["getblockhash", 8] = fork(3, 2)
    server.chain = fork(6, 4)
    source.prints_only(["UNDO 7", *winner[4:]])


def test_a_reorganisation_that_is_too_deep_is_refused(server, start, real, fork):
    source = start("--max-undo=3")
    source.prints(real)
    server.chain = fork(6, 5)
    message = source.failure()
    assert "replaced block 7, but the flow can undo only 3 blocks" in message
    assert "polity stream run --restart live.toml" in message
    server.chain = fork(7, 1)
    source = start("--max-undo=3", accepted=11)
    source.prints(["UNDO 3", server.chain[8]])
    # Two undos in a row reach no further than one.
    server.chain = fork(6, 1)
    assert "replaced block 7" in source.failure()


def test_a_node_that_synchronises_again_orphans_nothing(server, start, real):
    server.chain = real[:9]
    source = start()
    source.prints(real[:9])
    server.chain = real[:3]
    assert "has reached only block 2" in source.failure()
    server.chain = real
    start(accepted=9).prints_only(real[9:])


def test_short_outages_and_a_new_cookie_do_not_end_the_run(server, start, real):
    server.chain = real[:5]
    source = start()
    source.prints(real[:5])
    for faults in [[WARMING_UP, WARMING_UP], [BUSY, (200, b'{"result":')]]:
        server.faults = faults
        for _ in range(2):
            server.wait_for_a_whole_poll()
    server.write_cookie()
    server.chain = real
    source.prints_only(real[5:])


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (WARMING_UP, "is still starting: Loading block index"),
        (BUSY, "HTTP 500, b'Work queue depth exceeded'"),
        ((200, b'{"error":{"code":-1,"message":"No blocks in state"}}'), "in state (code -1)"),
        ((200, b'{"result":{"blocks":"many"}}'), "Is it a Zcash node?"),
    ],
)
def test_a_lasting_fault_ends_the_run_after_three_attempts(server, start, real, fault, message):
    source = start()
    source.prints(real)
    server.faults = [fault] * 4
    assert message in source.failure()
    assert len(server.faults) == 1


def test_a_connection_that_the_node_has_closed_is_no_failure(server, start, real):
    server.drops_connections = True
    start().prints_only(real)


def test_the_path_and_the_query_of_the_url_reach_the_node(server, start, real):
    start(f"--url={server.url}/rpc?key=a%2Fb").prints(real)
    assert server.paths == {"/rpc?key=a%2Fb"}


def test_a_run_that_starts_in_an_outage_ends_at_once(server, start):
    server.faults = [WARMING_UP]
    assert "is still starting" in start().failure()


def test_a_node_that_is_away_is_named(start):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        assert f"{address} does not answer" in start(f"--url=http://{address}").failure()


@both_nodes
def test_wrong_credentials_are_explained_and_not_shown(server, start):
    server.cookie.write_text("ann:secret-of-ann\n")
    assert "--credentials" in start().failure()
    server.secret = "ann:secret-of-ann"
    server.cookie.write_bytes(b"\xef\xbb\xbfann:secret-of-ann\r\n")
    start().prints(server.chain)


def test_mistakes_in_the_setup_are_explained(server, start, real):
    with_password = server.url.replace("//", "//ann:secret-of-ann@")
    assert "into a file" in start(f"--url={with_password}").failure()
    assert "cannot read missing" in start("--credentials=missing").failure()
    assert "is on the network 'test'" in start("--network=main").failure()
    assert "live.blocks.journal lacks line 5" in start(accepted=5).failure()
    server.chain = [real[0][:200]]
    assert "sent no Zcash block for height 0" in start().failure()


def test_only_one_run_has_the_journal_and_it_ends_with_its_reader(start, real):
    first = start()
    first.prints(real)
    assert "another run of this source" in start().failure()
    start(accepted=None).prints(real)
    first.process.stdout.close()
    assert first.process.wait() == 1
    start(accepted=11).prints_only([])


def test_the_stage_indexes_what_the_source_prints(server, start, fork):
    server.chain = fork(3, 4)
    check, tips = runpy.run_path(str(EXAMPLE / "transactions.py"))["check"], {}
    lines = start().process.stdout
    for block in server.chain:
        assert check(json.loads(lines.readline()), tips)[0]["block"] == hash_of(block)
