"""The box of Linux tasks, and the building of environments, as an ordinary user."""

import hashlib
import io
import json
import os
import re
import shutil
import socket
import subprocess
import tarfile
import tempfile
import zipfile
from pathlib import Path

import pytest
from waiting import until

LOCK = Path(__file__).parent / "environment/polity.lock"
SHELL_PACKAGES = {
    *("sysroot_linux-64", "bash", "coreutils", "sed", "grep", "gawk", "findutils", "which"),
    *("tzdata", "tar", "gzip", "libgcc", "ncurses", "readline", "pcre2", "libiconv"),
}
NOBODY = 65534
INSTALL = ("install", "environment")


class Account:
    """A user without root, whose empty home has the archives of a small lock."""

    def __init__(self, home: Path, installed: Path):
        self.home = home
        self.environments = home / ".cache/polity/environments"
        self.program = shutil.copy(os.environ["POLITY"], home)
        archives = list(installed.glob("archives/*/micromamba-*"))
        self.lock = ""
        for line in LOCK.read_text().splitlines(keepends=True):
            match line.split():
                case ["conda", _, name, sha256, _]:
                    if name.rsplit("-", 2)[0] not in SHELL_PACKAGES:
                        continue
                    archives.append(installed / "archives" / sha256 / name)
            self.lock += line
        for archive in archives:
            copy = self.environments / archive.relative_to(installed)
            copy.parent.mkdir(parents=True)
            shutil.copy(archive, copy)
        give(home)

    def project(self, files: dict[str, str], packages: dict[str, bytes] | None = None) -> Path:
        directory = Path(tempfile.mkdtemp(dir=self.home))
        lock = self.lock + add_archives(self.environments, packages or {})
        for name, text in (files | {"polity.lock": lock}).items():
            (directory / name).parent.mkdir(exist_ok=True)
            (directory / name).write_text(text)
        give(directory)
        give(self.environments / "archives")
        return directory

    def start(self, *args: str, cwd: Path, before: str = "") -> subprocess.Popen[str]:
        """`before` is a shell command that first prepares private namespaces."""
        command = [self.program, *args]
        if before:
            command = ["unshare", "-rm", "sh", "-ec", f'{before}; exec "$@"', "sh", *command]
        if os.geteuid() == 0:
            ids = [f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
            command = ["setpriv", *ids, *command]
        return subprocess.Popen(
            command,
            cwd=cwd,
            env={"HOME": str(self.home), "PATH": os.defpath, "SECRET": "of the user"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            umask=0o077,
        )

    def polity(self, *args: str, cwd: Path, fails: bool = False, before: str = "") -> str:
        return finish(self.start(*args, cwd=cwd, before=before), fails)

    def built(self) -> set[Path]:
        return set(self.environments.glob("built/*"))


def give(top: Path):
    if os.geteuid() == 0:
        for path in [top, *top.rglob("*")]:
            os.lchown(path, NOBODY, NOBODY)


def finish(process: subprocess.Popen[str], fails: bool = False) -> str:
    printed, _ = process.communicate(timeout=600)
    assert (process.returncode != 0) == fails, printed
    return printed


def add_archives(environments: Path, packages: dict[str, bytes]) -> str:
    """Returns their lines for a lock."""
    sources = {".bz2": "conda conda-forge/linux-64", ".whl": "wheel pypi", ".gz": "r-source cran"}
    lines = ""
    for name, content in packages.items():
        sha256 = hashlib.sha256(content).hexdigest()
        path = environments / "archives" / sha256 / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content)
        lines += f"{sources[path.suffix]} {name} {sha256} {len(content)}\n"
    return lines


def tar(files: dict[str, str], mode) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text.encode()))
    return buffer.getvalue()


def conda_package(name: str, files: dict[str, str]) -> dict[str, bytes]:
    index = {"name": name, "version": "1", "build": "0", "build_number": 0, "depends": []}
    paths = [
        {
            "_path": path,
            "path_type": "hardlink",
            "size_in_bytes": len(text),
            "sha256": hashlib.sha256(text.encode()).hexdigest(),
        }
        for path, text in files.items()
    ]
    info = {
        "info/index.json": json.dumps(index),
        "info/paths.json": json.dumps({"paths": paths, "paths_version": 1}),
    }
    return {f"{name}-1-0.tar.bz2": tar(files | info, "w:bz2")}


def results(project: Path) -> dict[str, str]:
    out = project / "out"
    names = (str(file.relative_to(out)) for file in out.rglob("*") if file.is_file())
    files = {name: (out / name).read_text() for name in names if ".polity" not in name}
    return files | {"stdout": (out / ".polity/stdout/task").read_text()}


def processes_named(name: str) -> list[str]:
    listing = subprocess.run(["ps", "-eo", "args"], capture_output=True, text=True, check=True)
    return [line for line in listing.stdout.splitlines() if line.startswith(name)]


@pytest.fixture(scope="module")
def account(environments):
    # Another user cannot enter the directories of pytest.
    with tempfile.TemporaryDirectory(dir="/tmp") as home:
        account = Account(Path(home), environments)
        account.polity(*INSTALL, cwd=account.project({"a.sh": ""}))
        yield account
        account.start("down", "--force", cwd=account.home).communicate()


def test_a_task_reaches_neither_files_nor_variables_nor_servers_of_its_user(account):
    with socket.create_server(("127.0.0.1", 0)) as server:
        script = f"""exec 2>/dev/null
            echo /*
            ls {account.home} /proc/1/root{account.home}
            printenv SECRET
            sed -n 's/^ *\\(.*\\):.*/\\1/p' /proc/net/dev
            (: </dev/tcp/127.0.0.1/{server.getsockname()[1]}) && echo connected
            for dir in / /etc /in /opt/env /polity /tmp /dev/shm ~; do
                touch $dir/new && echo writes $dir
            done
            ln -s {account.program} link
            ln -s {account.home} linked
            mkfifo pipe
        """
        project = account.project({"a.sh": script})
        account.polity("run", "a.sh", "-o", "out", cwd=project)
    assert results(project) == {
        "stdout": "/bin /dev /etc /home /in /lib64 /opt /out /polity /proc /sbin /sys /tmp /usr "
        "/var\nlo\nwrites /tmp\nwrites /dev/shm\nwrites /home/polity\n"
    }


def test_a_task_inherits_nothing_from_the_command_that_starts_it(account):
    script = """echo $$ $(id -un) $(umask) $(ulimit -s) $(ulimit -n) $(stat -c '%a %u' a.sh /in)
        grep -E '^(SigIgn|SigBlk|CapEff)' /proc/self/status
        grep -E 'stack|heap' /proc/self/maps
        ls /proc/self/fd
    """
    project = account.project({"a.sh": script})
    account.polity("run", "a.sh", "-o", "out", cwd=project)
    assert results(project)["stdout"].startswith("2 polity 0022 8192 4096 755 1000 755 1000\n")
    before = "umask 0; ulimit -Ss 4000; ulimit -Sn 500; trap '' HUP INT QUIT; exec 7<a.sh"
    account.polity("verify", "out", "--rerun", "--allow-linux", cwd=project, before=before)


@pytest.mark.parametrize("size", [1, 20 << 20], ids=["copied", "shared"])
def test_only_written_files_are_results_and_no_task_changes_an_input(account, size):
    script = """set -e
        wc -c <large; cat deep /in/deep; ls
        echo more >>large; rm large
        printf same >same; mv moved replaced; chmod 600 read; : <>read
        mkdir closed; head -c 2000000 /dev/zero >closed/new; chmod 0 closed/new closed
    """
    inputs = {name: name for name in ["same", "moved", "replaced", "read", "data/deep"]}
    project = account.project(inputs | {"a.sh": script, "large": "x" * size})
    for _ in range(2):
        options = ["--fresh", "-o", "out", "--input", "large", *inputs]
        account.polity("run", "a.sh", *options, cwd=project)
        found = results(project)
        assert len(found.pop("closed/new")) == 2_000_000
        listing = "a.sh\ndata\nlarge\nmoved\nread\nreplaced\nsame\n"
        stdout = f"{size}\ndata/deepdata/deep{listing}"
        assert found == {"stdout": stdout, "same": "same", "replaced": "moved"}


@pytest.mark.parametrize(
    ("script", "option", "expected"),
    [
        ("dd if=/dev/zero of=/dev/null bs=200M", "--memory=64M", "memory"),
        ("head -c 100M /dev/zero >/dev/shm/a; sleep inf", "--memory=64M", "memory"),
        ("sleep inf", "--wall=1s", "--failed --wall"),
        ("yes", "--output-limit=1K", "--output-limit"),
        ("truncate -s 1T a", "--output-limit=1M", "--output-limit"),
        ("touch {1..5000}", "--fresh", "more than 4096 files"),
        ("touch $'\\xff'", "--fresh", "plain name"),
        ("echo > a\r", "--fresh", "Windows line endings"),
    ],
)
def test_a_task_that_passes_a_limit_ends_with_all_its_processes(account, script, option, expected):
    name = f"child-{account.home.name}"
    project = account.project({"a.sh": f"(exec -a {name} sleep inf) & {script}"})
    assert expected in account.polity("run", "a.sh", option, cwd=project, fails=True)
    assert not processes_named(name)


def test_an_install_script_changes_only_its_own_environment(account):
    script = """echo changed >>$PREFIX/share/zoneinfo/zone.tab
        ! touch /archives/bash-* && ! test -e /opt/mamba
    """
    activation = {"etc/conda/activate.d/a.sh": "echo noise; export GREETING=$CONDA_PREFIX"}
    packages = conda_package("edits", {"bin/.edits-post-link.sh": script})
    packages |= conda_package("replaces", {"share/zoneinfo/iso3166.tab": "replaced"})
    packages |= conda_package("honest", activation | {"bin/.honest-post-link.sh": ">$PREFIX/new"})
    task = "echo $GREETING; tail -n 1 /usr/share/zoneinfo/zone.tab; ls /opt/env/new"
    project = account.project({"a.sh": task}, packages)
    others = account.built()
    account.polity("run", "a.sh", "-o", "out", cwd=project)
    assert results(project) == {"stdout": "/opt/env\nchanged\n/opt/env/new\n"}
    (new,) = account.built() - others
    overwriting = json.loads((new / "manifest.json").read_text())["overwriting"]
    assert overwriting == ["replaces-1-0.tar.bz2", "edits-1-0.tar.bz2"]
    for other in others:
        assert not (other / "env/share/zoneinfo/zone.tab").read_text().endswith("changed\n")
        assert (other / "env/bin/bash").samefile(new / "env/bin/bash")


def test_a_killed_installation_leaves_nothing_and_two_at_once_build_once(account):
    name = f"installer-{account.home.name}"
    script = f"exec -a {name} bash -c '>/tmp/gate; while [ -e /tmp/gate ]; do sleep 0.05; done'"
    package = conda_package("waits", {"bin/.waits-post-link.sh": script})
    project = account.project({"a.sh": ""}, package)
    before = account.built()

    def gates():
        return set(account.environments.glob("scratch/*/tmp/gate"))

    killed = account.start(*INSTALL, cwd=project)
    abandoned = until(gates)
    killed.kill()
    finish(killed, fails=True)
    until(lambda: not processes_named(name))
    assert account.built() == before
    both = [account.start(*INSTALL, cwd=project) for _ in range(2)]
    (gate,) = until(lambda: gates() - abandoned)
    gate.unlink()
    for process in both:
        finish(process)
    assert len(account.built() - before) == 1
    assert [path.name for path in account.environments.glob("scratch/*")] == ["lock"]


def test_a_failed_installation_names_its_cause(account):
    package = conda_package("fails", {"bin/.fails-post-link.sh": "echo no server; exit 1"})
    project = account.project({"a.sh": ""}, package)
    built = account.built()
    for before, expected in [
        ("", "no server"),
        (f"mount -t tmpfs -o size=200m small {account.environments}/scratch", "is full; free"),
        ("echo 0 >/proc/sys/user/max_user_namespaces", "sysctl user.max_user_namespaces="),
    ]:
        assert expected in account.polity("run", "a.sh", cwd=project, fails=True, before=before)
        assert account.built() == built
        assert [path.name for path in account.environments.glob("scratch/*")] == ["lock"]


def test_removal_spares_a_running_task_and_the_next_one_builds_again(account):
    script = '>/tmp/gate; while [ "$1" -a -e /tmp/gate ]; do sleep 0.05; done'
    project = account.project({"a.sh": script})
    running = account.start("run", "a.sh", "--arg=wait", cwd=project)
    (gate,) = until(lambda: list(account.home.glob(".local/**/tmp/gate")))
    account.polity(*INSTALL, "--remove-unused", "--grace=0s", cwd=project)
    assert len(account.built()) == 1
    gate.unlink()
    finish(running)
    account.polity(*INSTALL, "--remove-unused", cwd=project)
    assert len(account.built()) == 1
    account.polity(*INSTALL, "--remove-unused", "--grace=0s", cwd=project)
    assert not account.built()
    account.polity("run", "a.sh", cwd=project)


def test_wheels_and_r_sources_are_installed(new_user, environments, project):
    wheel = io.BytesIO()
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("tiny.py", "print(6)")
        archive.writestr(
            "tiny-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: tiny\nVersion: 1"
        )
        archive.writestr("tiny-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true")
        archive.writestr("tiny-1.dist-info/RECORD", "")
    source = {
        "seven/DESCRIPTION": "Package: seven\nVersion: 1.0\n",
        "seven/NAMESPACE": "useDynLib(seven)\nexport(seven)\n",
        "seven/R/seven.R": 'seven <- function() .C("fill", 0L)[[1]]\n',
        "seven/src/fill.c": "void fill(int *number) { *number = 7; }\n",
    }
    packages = {
        "tiny-1-py3-none-any.whl": wheel.getvalue(),
        "seven_1.0.tar.gz": tar(source, "w:gz"),
    }
    (project / "a.sh").write_text("python -m tiny; Rscript -e 'cat(seven::seven())'")
    unused = r"r-(?!base)|pandoc|gfortran|gxx|libstdcxx-devel|(?!pip-|icu-|lib)\S*-py[h3]"
    lock = re.sub(rf"(?m)^conda \S+ ({unused}).*\n", "", LOCK.read_text())
    with tempfile.TemporaryDirectory(dir=environments.parent) as directory:
        own = Path(directory)
        shutil.copytree(environments / "archives", own / "archives", copy_function=os.link)
        (project / "polity.lock").write_text(lock + add_archives(own, packages))
        new_user(own).polity("run", "a.sh", "-o", "out", cwd=project)
        assert results(project) == {"stdout": "6\n7"}
        (built,) = own.glob("built/*")
        assert json.loads((built / "manifest.json").read_text())["overwriting"] == []
        assert any(built.glob("env/lib/python*/site-packages/__pycache__/tiny.*.pyc"))


def test_tasks_start_with_the_caches_of_fonts_and_bytecode(user, project):
    script = """set -e
        ls ~/.cache/matplotlib/fontlist-*.json
        fc-list | grep -c DejaVu
        test ! -e ~/.cache/fontconfig
        python -v -c 'import json, numpy, packaging' 2>&1 | grep 'code object from' >loaded
    """
    (project / "a.sh").write_text(script)
    user.polity("run", "a.sh", "-o", "out", cwd=project)
    sources = [line for line in results(project)["loaded"].splitlines() if ".pyc" not in line]
    # The installer writes the prefix into this source, so the package's bytecode must not count.
    assert [Path(line).name for line in sources] == ["__config__.py"]
