"""The examples `blocks` and `payments`, against two real Litecoin nodes whose chains fork."""

import contextlib
import json
import os
import re
import runpy
import sys

import pytest
from private_chain import EXAMPLES, Litecoin, Namespace, start_index
from waiting import until

# From the next block on, a private chain has extension blocks (MWEB).
LAST_PLAIN_BLOCK = 431


@pytest.fixture
def namespace(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Namespace(stack, tmp_path)


@pytest.fixture
def nodes(namespace):
    ours, theirs = Litecoin(namespace, 20000), Litecoin(namespace, 20010)
    # A reward can be spent after 100 blocks.
    theirs.mine(105)
    ours.meet(theirs)
    return ours, theirs


def index_of(node, start):
    """The index as the chain's own node decodes the blocks."""
    heights = range(start, int(node("getblockcount")) + 1)
    blocks = [node("getblock", node("getblockhash", height), 2) for height in heights]
    return [
        {
            "txid": tx["txid"],
            "network": "regtest",
            "height": block["height"],
            "block": block["hash"],
            "index": index,
            "version": tx["version"],
            "bytes": tx["size"],
            "inputs": len(tx["vin"]),
            "outputs": len(tx["vout"]),
            "litoshis": int(sum(output["value"] for output in tx["vout"]) * 10**8),
        }
        for block in blocks
        for index, tx in enumerate(block["tx"])
    ]


def test_the_index_of_a_flow_is_that_of_the_winning_chain(namespace, nodes):
    def indexed():
        expected = "".join(json.dumps(row) + "\n" for row in index_of(ours, start))
        until(
            lambda: index.exists() and index.read_text() == expected,
            lambda: namespace.polity("stream", "explain", "live"),
        )
        return expected

    ours, theirs = nodes
    start = LAST_PLAIN_BLOCK - 3
    theirs.mine(start - 105)
    ours.meet(theirs)
    index = start_index(namespace, ours, start)
    orphans = ours.mine(2)
    assert orphans[0] in indexed()

    # A transaction has a witness unless it spends from a legacy address.
    theirs("sendtoaddress", ours("getnewaddress", "", "legacy"), 1)
    theirs.mine(3)
    theirs("sendtoaddress", theirs("getnewaddress", "", "mweb"), 1)
    theirs.mine(1)
    ours.meet(theirs)
    assert orphans[0] not in indexed()

    payment = ours("sendtoaddress", theirs.address, 0.5)
    ours.mine(1)
    assert payment in indexed()
    # A pause kills the source, so its next run must count the undo among the accepted lines.
    namespace.polity("stream", "pause", "live")
    theirs.mine(2)
    ours.meet(theirs)
    namespace.polity("stream", "resume", "live")
    assert payment not in indexed()
    assert namespace.polity("stream", "read", "live/transactions.dead") == ""


def test_coins_that_leave_mweb_count_under_one_id():
    is_received = runpy.run_path(str(EXAMPLES / "payments/litecoin.py"))["is_received"]
    assert is_received({"category": "hogex", "vout": 1})
    assert not is_received({"category": "immature", "vout": 1})
    assert not is_received({"category": "receive", "mweb_out": "0" * 64})


def run_script(namespace, client, txid):
    report = ["POLITY_DEBTOR=debtor", "POLITY_AMOUNT=1", f"POLITY_REFERENCE={txid}"]
    script = EXAMPLES / "payments/litecoin.py"
    return namespace.run(*report, sys.executable, script, "--rate=1", "--", *client)


def test_a_fork_of_13_blocks_cannot_remove_a_confirmed_payment(namespace):
    node = Litecoin(namespace, 20000)
    node.mine(101)
    txid = node("sendtoaddress", node("getnewaddress", "debtor"), 1)
    node.mine(13)
    assert "13 of 48 confirmations" in run_script(namespace, node.client, txid).stderr


def test_a_public_chain_needs_a_current_version(namespace):
    options = [f"-datadir={namespace.directory}", "-rpcport=20001"]
    client = ["litecoin-cli", *options]
    namespace.start("main.log", "litecoind", *options, "-connect=0", "-dnsseed=0", "-listen=0")
    until(lambda: namespace.run(*client, "uptime").returncode == 0)
    version = re.search(r"v([\d.]+)", namespace.ok(*client, "-version"))[1]
    is_old = [int(part) for part in version.split(".")] < [0, 21, 5, 8]
    assert ("update to" in run_script(namespace, client, "0" * 64).stderr) == is_old


def start_owners(namespace, confirm):
    """Starts the nodes of a debtor and a creditor, and returns the debtor's key."""
    program, names = os.environ["POLITY"], ["debtor", "creditor"]
    lines = [
        namespace.polity(
            "--data", name, "key", "show", "--name", name, f"--listen=/ip4/127.0.0.1/tcp/{port}"
        )
        for port, name in enumerate(names, 4870)
    ]
    namespace.polity("--data", "debtor", "found", *lines)
    config = "[network]\nmap_ports = false\nsearch_locally = false\n"
    config += f"[accounts]\nconfirm_payment = {json.dumps(confirm)}\n"
    for name in names:
        (namespace.directory / name / "config.toml").write_text(config)
        namespace.start(f"{name}.log", program, "--data", name, "up", "--genesis=genesis.polity")
    logs = [namespace.directory / f"{name}.log" for name in names]
    until(lambda: all("the node is ready" in log.read_text() for log in logs), logs[0].read_text)
    return json.loads(namespace.polity("--data", "debtor", "key", "show", "--json"))["owner"]


def test_a_payment_settles_an_account_once_and_only_on_the_winning_chain(namespace, nodes):
    def report(amount, reference):
        command = ["--data=debtor", "account", "paid", "creditor", amount, "--reference", reference]
        return namespace.run(os.environ["POLITY"], *command)

    def assert_refused(amount, reference, reason):
        assert "does not confirm it" in " ".join(report(amount, reference).stderr.split())
        assert reason in (namespace.directory / "creditor.log").read_text()

    ours, theirs = nodes
    confirm = [sys.executable, str(EXAMPLES / "payments/litecoin.py"), "--rate=80"]
    debtor = start_owners(namespace, [*confirm, "--confirmations=2", "--", *ours.client])
    outputs = {ours("getnewaddress", debtor): 1.5, ours("getnewaddress", "another debtor"): 1}
    txid = theirs("sendmany", "", json.dumps(outputs))
    assert_refused("120", txid, "the wallet does not show")
    ours("sendrawtransaction", theirs("getrawtransaction", txid))
    ours.mine(1)
    assert_refused("120", txid, "has 1 of 2 confirmations")

    # It has enough confirmations, but then a longer chain without it wins.
    ours.mine(1)
    for _ in range(3):
        theirs("generateblock", theirs.address, "[]")
    ours.meet(theirs)
    assert_refused("120", txid, "has 0 of 2 confirmations")

    ours.mine(2)
    ours("unloadwallet", "wallet")
    advice = " ".join(report("120", txid).stderr.split())
    assert "its node's log" in advice
    assert "check the amount" not in advice
    ours("loadwallet", "wallet")
    assert_refused("200", txid, "pays 120.000000")
    for _ in range(2):
        assert report("120", txid).returncode == 0
    assert_refused("120", txid.upper(), "in lower case")
    [account] = json.loads(namespace.polity("--data=creditor", "account", "list", "--json"))
    assert account["account"]["provided"]["paid"] == "120", account
