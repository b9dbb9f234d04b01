"""Linux tasks give the same bytes on every run, and on every processor that runs these tests."""

import hashlib
import json
import os
import shutil
from pathlib import Path

import pytest

HERE = Path(__file__).parent
PROGRAMS = sorted(path for path in (HERE / "repeats").iterdir() if path.is_file())
DIGESTS = HERE / "repeats.json"
COMPILE_AND_RUN = "x86_64-conda-linux-gnu-gcc -pthread -mrdrnd main.c -o /tmp/main && /tmp/main"


@pytest.fixture
def run(user, project):
    """Runs a script with this name and text."""

    def run_script(name, text, *options, **expected):
        (project / name).write_text(text)
        return user.polity("run", name, "--linux", *options, cwd=project, **expected)

    return run_script


def run_c_twice(run, *options):
    """The comment keeps the first result from being reused, and changes no draw."""
    scripts = [f"{COMPILE_AND_RUN} # {number}" for number in (1, 2)]
    return [run("main.sh", script, "--input=main.c", *options).stdout for script in scripts]


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda path: path.name)
def test_a_program_gives_the_committed_bytes(run, project, program):
    printed = run(program.name, program.read_text(), "-o", "out").stdout
    files = {path.name: path.read_bytes() for path in (project / "out").iterdir() if path.is_file()}
    del files["receipt.polity"]
    files["stdout"] = printed.encode()
    found = {name: hashlib.sha256(data).hexdigest() for name, data in files.items() if data}
    digests = json.loads(DIGESTS.read_text())
    if os.environ.get("UPDATE_GOLDEN"):
        digests[program.name] = found
        DIGESTS.write_text(json.dumps(digests, indent=2, sort_keys=True) + "\n")
    assert found == digests[program.name], (
        "The box lets something of this machine through. Set UPDATE_GOLDEN=1 only if you have "
        "changed the program, the lock or an unreleased version of the box."
    )


@pytest.mark.parametrize("start_seconds", [0, 4_000_000_000])
def test_the_c_library_keeps_its_promises_in_the_past_and_the_future(run, project, start_seconds):
    shutil.copy(HERE / "c_library.c", project / "main.c")
    first, second = run_c_twice(run, f"--env=SOURCE_DATE_EPOCH={start_seconds}")
    assert int(first.split()[0]) // 10**9 == start_seconds
    assert first == second


def test_draws_follow_the_seed_and_the_arguments_but_not_the_files(run):
    script = """
        Rscript -e 'cat(sprintf("%a", runif(1)), fill = TRUE)'
        python -c 'import random; print(random.random())'
        awk 'BEGIN { srand(); print rand() }'
    """
    first = run("draws.sh", script).stdout.split()
    assert len(first) == 3
    assert run("draws.sh", f"# A comment\n{script}").stdout.split() == first
    for option in ["--seed=other", "--arg=other"]:
        assert set(run("draws.sh", script, option).stdout.split()).isdisjoint(first)


def test_programs_see_the_signed_cores_and_the_fixed_level(run):
    script = """
        nproc
        Rscript -e 'cat(parallel::detectCores(), fill = TRUE)'
        python -W error -c 'import os, numpy; print(os.cpu_count())
print(numpy.show_config("dicts")["SIMD Extensions"]["found"])'
    """
    assert run("cores.sh", script, "--cpus=2").stdout.split() == ["2", "2", "2", "['X86_V3']"]


def test_the_processors_own_random_numbers_do_not_repeat(run, project):
    (project / "main.c").write_text("""
        #include <stdio.h>
        int main(void) {
            unsigned long long drawn;
            while (!__builtin_ia32_rdrand64_step(&drawn)) {}
            printf("%llu\\n", drawn);
        }
    """)
    first, second = run_c_twice(run)
    assert int(first) != int(second)


def test_r_installs_nothing_and_uses_only_the_locked_library(run, project, tmp_path):
    (project / "renv").mkdir()
    (project / "renv/activate.R").write_text('stop("renv would download itself")')
    (project / "profile").write_text('source("renv/activate.R"); greeting <- "hello"')
    script = """
        cp profile .Rprofile
        Rscript -e 'install.packages(c("lme4", "ggplot2"), dependencies = TRUE)' \\
            -e 'cat(greeting, .libPaths(), fill = TRUE)' \\
            -e 'try(utils::install.packages(tolower("ABSENT")), outFile = stdout())'
        rm .Rprofile
    """
    personal = {"R_LIBS_USER": str(tmp_path), "R_LIBS": str(tmp_path)}
    printed = run("install.sh", script, "--input=profile", env=personal).stdout
    assert printed.startswith("hello /opt/env/lib/R/library\n")
    assert "polity install environment --add r-absent" in printed


def test_forked_workers_of_r_share_a_seed_only_if_the_script_has_set_one(run):
    script = """
        count <- function() {
          workers <- parallel::makeForkCluster(2)
          on.exit(parallel::stopCluster(workers))
          length(unique(parallel::clusterEvalQ(workers, runif(1))))
        }
        unseeded <- count()
        set.seed(1)
        cat(unseeded, count())
    """
    assert run("workers.R", script).stdout.split() == ["2", "1"]
