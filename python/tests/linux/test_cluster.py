"""A cluster's second machine gets the packages from its owner's node."""

import contextlib
import json
import shutil
import subprocess

from networks import reserve_port

# Enough for a shell, so that the second machine need not install R.
SHELL = {"sysroot_linux-64", "bash", "readline", "ncurses", "coreutils", "libgcc", "tzdata"}


def start(stack, user, *options):
    command = [user.env["POLITY"], "up", "--exit-with-stdin", *options]
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    node = subprocess.Popen(command, cwd=user.home, env=user.env, text=True, **streams)
    stack.enter_context(node)
    stack.callback(node.kill)
    assert any("the node is ready" in line for line in node.stdout)


def keep_only_shell(lock, environments, user):
    archives = user.home / "archives"
    archives.mkdir()
    shutil.copy(next(environments.glob("archives/*/micromamba-*[0-9]")), archives)
    lines = []
    for words in map(str.split, lock.read_text().splitlines()):
        if words[0] == "conda" and words[2].rsplit("-", 2)[0] in SHELL:
            shutil.copy(environments / "archives" / words[3] / words[2], archives)
        elif words[0] not in ("polity-lock", "day"):
            continue
        lines.append(" ".join(words))
    cid = user.polity("put", archives, cwd=user.home).stdout.split()[0]
    lock.write_text("\n".join([*lines, f"archives {cid}\n"]))


def test_a_machine_without_packages_runs_a_job_after_a_collection(
    user, new_user, project, environments, tmp_path
):
    keep_only_shell(project / "polity.lock", environments, user)
    (project / "a.sh").write_text("echo $RANDOM")
    server, desk = new_user(), new_user(tmp_path / "empty")
    with contextlib.ExitStack() as stack:
        first, second = (f"--listen=/ip4/127.0.0.1/udp/{reserve_port(stack)}/quic-v1" for _ in "12")
        founder = server.polity("key", "show", "--address=127.0.0.1", first, cwd=server.home)
        (server.home / "founder").write_text(founder.stdout)
        server.polity("found", "founder", cwd=server.home)
        start(stack, server, "--genesis=genesis.polity")
        at_home = server.polity("run", "a.sh", cwd=project)
        assert "of packages on your node" in at_home.stderr
        server.polity("storage", "gc", "--grace=0s", cwd=project)

        line = server.polity("cluster", "add", cwd=project).stdout.strip()
        start(stack, desk, second, f"--join={line}")
        node = json.loads(desk.polity("node", "describe", "--json", cwd=project).stdout)["node"]
        there = server.polity(
            "run", "a.sh", "--fresh", "--node", node, "--timeout=10m", cwd=project
        )
        assert "of packages on your node" not in there.stderr
        assert there.stdout == at_home.stdout
        assert any((tmp_path / "empty").iterdir())
