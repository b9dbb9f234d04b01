"""Programs that compare the times of files, or move inputs, work in a box as they do outside."""

import pytest

MAKE = r"""
    printf 'last: middle\n\tcat $< >$@\nmiddle: data/a\n\tcat $< >$@\n' >/tmp/rules
    build() { make -f /tmp/rules "$@" 2>&1; }
    test "$(build | wc -l)" = 2
    build -q
    for write in 'echo 1' 'env echo 2' 'python -c print(3)' 'awk BEGIN{print(4)}'; do
        $write >data/a
        test "$(build | wc -l)" = 2
        test "$(cat last)" = "$($write)"
        $write >middle; $write >last
        build -q
    done
    touch middle
    test "$(build)" = 'cat middle >last'
    Rscript -e 'Sys.sleep(0.1); Sys.setFileTime("last", Sys.time()); cat(5, file = "middle")'
    test "$(build)" = 'cat middle >last'
    Rscript -e 'Sys.setFileTime("middle", Sys.time())'
    test "$(build)" = 'cat middle >last'
    for rule in 'data/b: data/deep/c' 'data/deep/c: data/b'; do
        make -q -f /dev/null --eval "$rule; false"
    done
    echo 'from os.path import getmtime as t; assert t("data/b") == t("raw/d")' >/tmp/snakemake
    python /tmp/snakemake
    test "$(exec -a rsync echo from to)" = '--modify-window=-1 from to'
    stat -c '%n %y' . data data/* last
"""

COMPARE = """
import filecmp, importlib, os, shutil, sys
from pathlib import Path

print(os.stat(".").st_mtime_ns)
assert not filecmp.cmp("data/a", "data/b")
for text in "aba":
    Path("one").write_text(text)
    Path("two").write_text("a")
    assert filecmp.cmp("one", "two") == (text == "a")
assert os.path.getmtime("data/a") < os.path.getmtime("one") < os.path.getmtime("two")
for name in ["data/a", "one", os.__file__]:
    with open(name) as file:
        assert os.fstat(file.fileno()).st_mtime == os.path.getmtime(name)
    assert os.path.getmtime(shutil.copy2(name, "/tmp")) == os.path.getmtime(name)
with open("log", "wb", buffering=0) as log:
    assert len({log.write(b"x") and os.path.getmtime("log") for _ in range(9)}) == 9

sys.dont_write_bytecode = False
sys.path.insert(0, "/tmp")
for number in range(210):
    for name in ["rewritten", f"new{number}"]:
        Path(f"/tmp/{name}.py").write_text(f"number = {number}")
        assert importlib.import_module(name).number == number
        del sys.modules[name]
print(os.stat("data/a").st_mtime_ns, os.stat("log").st_mtime_ns)
"""

MOVE = """
import errno, os, subprocess
from pathlib import Path

def describe(top):
    found = {path.relative_to(top): path.stat() for path in [Path(top), *Path(top).rglob("*")]}
    return {path: (file.st_mode, file.st_size, file.st_mtime) for path, file in found.items()}

subprocess.run("gzip padding && cp raw/d . && ln data/a link", shell=True, check=True)
assert os.stat("link") == os.stat("data/a") and os.stat("link").st_nlink == 2
os.chmod("data/deep", 0o555)
before = describe("data")
for target, expected in [("/tmp/data", errno.EXDEV), ("data/inner", errno.EINVAL)]:
    try:
        os.rename("data", target)
    except OSError as error:
        assert error.errno == expected
    assert describe("data") == before
os.rename("data", "moved")
assert describe("moved") == before
assert Path("moved/deep/c").read_text() == "c"
print(os.listdir(), before)
"""


@pytest.mark.parametrize(
    ("name", "script"),
    [("make.sh", f"set -ex\n{MAKE}"), ("compare.py", COMPARE), ("move.py", MOVE)],
    ids=["make", "compare", "move"],
)
def test_copies_and_an_overlay_behave_like_a_plain_directory(user, project, name, script):
    (project / name).write_text(script)
    for path in ["data/a", "data/b", "data/deep/c", "raw/d"]:
        (project / path).parent.mkdir(exist_ok=True)
        (project / path).write_text(path[-1])
    printed = []
    for size in [1, 5 << 20]:
        (project / "padding").write_bytes(bytes(size))
        options = ["--linux", "--input", "data", "raw/d", "padding", "-o", f"../out{size}"]
        printed.append(user.polity("run", name, *options, cwd=project).stdout)
    assert printed[0]
    assert printed[0] == printed[1]
