"""Keys on a real node, and writes through a relay that loses their answers."""

import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import polity
from polity import _advice, _kv_node, _own_modules, kv


@pytest.fixture(scope="module")
def keys(node):
    keys = polity.Keys()
    keys.create("run/", "cluster")
    keys.create("public/", "ledger")
    return keys


def test_values_conditions_and_counters(keys):
    keys.create("run/")
    assert keys.prefixes().items() >= {"run/": "cluster", "public/": "ledger"}.items()
    assert not keys.get("run/a&b=ü+").exists
    assert not keys.get("run/a&b=ü+")
    first = keys.set("run/a&b=ü+", "0.7", if_version=0)
    assert first
    read = keys.get("run/a&b=ü+")
    assert (read.text, read.version, read.guarantee) == ("0.7", first.version, "linearizable")
    assert keys.get(read.key, local=True).guarantee == "sequential"
    with pytest.raises(kv.StaleVersionError):
        keys.remove(read.key, if_version=0)
    keys.set(read.key, b"\xff\x00", if_version=first.version)
    assert keys.get(read.key).value == b"\xff\x00"
    assert not keys.remove(read.key).exists
    with ThreadPoolExecutor(4) as pool:
        sums = pool.map(lambda _: keys.add("run/count").number, range(12))
    assert sorted(sums) == list(range(1, 13))


def test_each_refusal_has_its_class(keys):
    for kind, request in [
        (kv.NotFoundError, lambda: keys.get("none/a")),
        (kv.DuplicateError, lambda: keys.create("run/", "ledger")),
        (kv.TooLargeError, lambda: keys.set("public/large", "x" * 2000)),
        (kv.MalformedError, lambda: keys.set("run/a b", "")),
        (kv.CursorExpiredError, lambda: next(keys.watch("run/", cursor="ledger-1"))),
        (polity.UsageError, lambda: keys.set("run/a", 0.7)),
        (polity.UsageError, lambda: keys.add("run/a", 0.5)),
        (polity.UsageError, lambda: keys.remove("run/a", if_version=-1)),
        (polity.UsageError, lambda: keys.commit(kv.Change("run/a", add=2**63))),
        (polity.UsageError, lambda: keys.add_members("run/a", ["b", "c"])),
    ]:
        with pytest.raises(kind):
            request()


def test_a_commit_is_all_or_nothing_and_a_listing_has_every_page(keys):
    with pytest.raises(kv.StaleVersionError):
        keys.commit(kv.Change("run/both", "1"), kv.Change("public/both", "1", if_version=10**6))
    assert not keys.get("run/both").exists
    assert keys.commit(kv.Change("run/both", add=2), kv.Change("public/both", b"3")).height
    assert [keys.get(key).number for key in ("run/both", "public/both")] == [2, 3]
    names = [f"run/many/{number:04}" for number in range(1100)]
    for start in range(0, len(names), 100):
        keys.commit(*(kv.Change(name, "") for name in names[start : start + 100]))
    assert [entry.key for entry in keys.list("run/many/")] == names


def test_a_watch_begins_with_the_present_and_resumes_at_its_cursor(keys):
    keys.set("run/watched/a", "1")
    watch = keys.watch("run/watched/")
    assert next(watch).text == "1"
    keys.remove("run/watched/a")
    for resumed in (keys.watch("run/watched/", cursor=watch.cursor), watch):
        removed = next(resumed)
        assert (removed.key, removed.exists) == ("run/watched/a", False)


def test_a_lock_excludes_others_renews_itself_and_tells_when_it_is_lost(keys):
    with keys.lock("run/leader", lease=4) as first:
        with pytest.raises(kv.HeldError), keys.lock("run/leader", wait=5):
            pass
        first.check()
        keys.set("run/leader", "me", fence=first.fence)
    second = keys.lock("run/leader", lease=4, wait=0).__enter__()
    assert second.fence > first.fence
    with pytest.raises(kv.LockLostError):
        keys.set("run/leader", "late", fence=first.fence)
    keys._node.write("DELETE", "locks", key="run/leader", fence=second.fence)
    assert second.wait_until_lost(60)
    with pytest.raises(kv.LockLostError):
        second.__exit__(None)


def test_sets(keys):
    keys.create("seen/", "eventual")
    keys.add_members("seen/hosts", "a", "b")
    keys.remove_members("seen/hosts", "a")
    assert keys.members("seen/hosts") == kv.Members("seen/hosts", frozenset("b"), "eventual")


def test_a_write_whose_answer_is_lost_is_not_sent_again(keys, node):
    host, _, port = json.loads((node / "api.json").read_text())["addr"].rpartition(":")

    def lose_one_answer(listener):
        client, _ = listener.accept()
        with client, socket.create_connection((host, int(port))) as upstream:
            request = b""
            while not request.endswith(b"}") and (part := client.recv(4096)):
                request += part
            upstream.sendall(request.replace(relay.encode(), f"{host}:{port}".encode()))
            upstream.recv(1)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        relay = f"127.0.0.1:{listener.getsockname()[1]}"
        threading.Thread(target=lose_one_answer, args=[listener], daemon=True).start()
        relayed = polity.Keys()
        relayed._node._address, relayed._node._token = relay, keys._node._token
        with pytest.raises(kv.OutcomeUnknownError):
            relayed.add("run/once")
    assert keys.get("run/once").number == 1
    # The relay is gone, so the next write finds the node itself.
    assert relayed.add("run/once").number == 2


def test_a_task_is_told_to_take_the_value_as_an_input(stand_in, monkeypatch):
    advice = "pass the value as an input"
    with (
        polity.Executor() as pool,
        pytest.raises(polity.CannotTravelError, match=advice),
    ):
        pool.submit(len, polity.Keys()).result()
    printed = "ModuleNotFoundError: No module named 'polity'"
    assert advice in _advice.Origin().advice(printed)
    assert advice in str(_own_modules._lacking("polity", "a function"))
    monkeypatch.setattr(_kv_node.sys, "platform", "wasi")
    with pytest.raises(polity.UsageError, match=advice):
        polity.Keys()
