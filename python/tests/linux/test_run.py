"""`polity run` and `polity.run` with Linux tasks."""

import json
import os
import shutil
import subprocess

import page_examples
import pytest

import polity

USAGE = 125


def write(project, files):
    for name, text in files.items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_text(text)


@pytest.fixture
def as_user(user, project, monkeypatch):
    """Gives this process the home and the working directory of the user."""
    for name in os.environ.keys() - user.env.keys() - {"PYTEST_CURRENT_TEST"}:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(user.home))
    monkeypatch.chdir(project)


@pytest.mark.usefixtures("as_user")
def test_the_guide_fits_nine_files_with_lme4_and_ggplot2(user, project, weather):
    (project / "data").mkdir()
    for file in weather.glob("JFK-2013-W0*.csv"):
        shutil.copy(file, project / "data")
    page_examples.follow("guides/linux-tasks.md", project)
    plots = {plot.read_bytes() for plot in project.glob("fits/*/fit.pdf")}
    assert len(plots) == 9
    again = user.polity("run", "fit.R", "--each=data/*.csv", "-o", "again", "--json", cwd=project)
    assert json.loads(again.stdout)["known"] == 9
    user.polity("verify", "again", cwd=project)


def test_a_sweep_has_sheets_parameters_sourced_files_and_a_job_file(user, project):
    files = {
        "all.sh": 'Rscript sum.R "$reads"',
        "sum.R": 'source("R/lib.R"); cat(scaled(scan(commandArgs(TRUE))), fill = TRUE)',
        "R/lib.R": 'scaled <- function(x) sum(x) * as.numeric(Sys.getenv("k"))',
        "sheet.csv": "sample,reads\na,raw/a.txt\nb,raw/b.txt\n",
        "raw/a.txt": "1 2",
        "raw/b.txt": "3 4",
    }
    write(project, files)
    options = ["--samples=sheet.csv", "--param=k=1,10", "--collect=all.txt", "-o", "out"]
    dry = user.polity("run", "all.sh", *options, "--save=job.toml", "--dry-run", cwd=project)
    assert len(dry.stdout.splitlines()) == 4
    assert not (project / "out").exists()
    user.polity("run", "job.toml", cwd=project)
    assert (project / "all.txt").read_text().split() == ["3", "30", "7", "70"]
    assert "all.sh" in user.polity("job", "list", cwd=project).stdout
    assert "the machine's memory" in user.polity("job", "describe", "last", cwd=project).stdout

    # Other results replace these, with their stderr.
    user.polity("run", "job.toml", "--param=k=2", "--input=R/lib.R", cwd=project)
    assert (project / "all.txt").read_text().split() == ["6", "14"]


def test_a_command_keeps_its_cores_and_logs_in_a_job_file_and_a_rerun(user, project):
    code = "import os, time; print(os.cpu_count()); open('t', 'w').write(str(time.monotonic()))"
    (project / "jobs").mkdir()
    options = ["--cpus=2", "--log=./t", "--save=jobs/a.toml", "--dry-run"]
    user.polity("run", "--linux", "python", "--arg=-c", "--arg", code, *options, cwd=project)
    user.polity("run", "jobs/a.toml", "--detach", cwd=project)
    assert user.polity("job", "get", "-o", "one", cwd=project).stdout == "2\n"
    assert user.polity("rerun", "-o", "two", cwd=project).stdout == "2\n"
    user.polity("job", "diff", "one", "two", cwd=project)
    for results in ("one", "two"):
        assert (project / results / ".polity/environment.lock").is_file()
    assert "--cpus" in user.polity("rerun", "--cpus=1", cwd=project, code=USAGE).stderr


def test_documents_and_notebooks_get_their_file_and_parameters(user, project):
    def cell(source, *tags):
        empty = {"cell_type": "code", "outputs": [], "execution_count": None}
        return {**empty, "source": source, "metadata": {"tags": tags}}

    cells = [cell("k = 1", "parameters"), cell("import sys, lib\nprint(sys.argv[1], k * lib.TWO)")]
    files = {
        "a.ipynb": json.dumps({"nbformat": 4, "nbformat_minor": 2, "metadata": {}, "cells": cells}),
        "a.Rmd": "---\ntitle: A\nparams:\n  k: 1\n---\n`r commandArgs(TRUE)` `r params$k * 2`\n",
        "lib.py": "TWO = 2",
        "x.csv": "1",
    }
    write(project, files)
    options = ["--each=x.csv", "--param=k=21"]
    user.polity("run", "a.Rmd", *options, "-o", "report", cwd=project)
    assert "x.csv 42" in (project / "report/a.html").read_text()
    done = user.polity("run", "a.ipynb", "--linux", *options, "-o", "book", cwd=project)
    assert done.stdout == "x.csv 42\n"
    assert "x.csv 42" in (project / "book/a.executed.ipynb").read_text()


def test_output_shows_while_the_task_runs(user, project):
    write(project, {"wait.sh": "echo started; tail -f /dev/null"})
    command = [user.env["POLITY"], "run", "wait.sh", "--time=5m"]
    with subprocess.Popen(command, cwd=project, env=user.env, stderr=subprocess.PIPE) as run:
        try:
            assert b"| started\n" in run.stderr
            explained = user.polity("job", "explain", cwd=project).stdout
        finally:
            user.polity("job", "cancel", "last", cwd=project)
            run.communicate()
    assert "Running" in explained
    assert "engine" not in explained


def test_steps_of_both_kinds_read_each_other(user, project):
    files = {
        "a.py": "with open('/out/n', 'w') as file: file.write('6')",
        "b.sh": "echo $(( $(cat one/n) * 7 )) > m",
        "c.py": "print(open('two/m').read())",
    }
    write(project, files)
    user.polity("run", "a.py", "-o", "one", cwd=project)
    user.polity("run", "b.sh", "--input=one", "--memory=6G", "-o", "two", cwd=project)
    assert user.polity("run", "c.py", "--input=two", "-o", "three", cwd=project).stdout == "42\n\n"
    user.polity("verify", ".", cwd=project)


def test_bad_options_and_inputs_are_refused_before_any_download(new_user, tmp_path):
    user = new_user(tmp_path / "environments")
    write(tmp_path, {"a.R": "1", "a.py": "1", "a.jl": "1"})
    refused = "--private --witness --verify=1of3 --segments=2 --fuel=1T --gpus=1 --price=1"
    cases = [(f"a.R {word}", f"{word.split('=')[0]} does not work") for word in refused.split()]
    for line, expected in [
        *cases,
        ("a.py --linux --all-nodes", "--all-nodes does not work"),
        ("a.py --as-of=2021-03-01", "add --linux"),
        ("a.jl --linux", "--linux julia --input a.jl --arg a.jl"),
        ("a.R --log=../t", "below the working directory"),
        ("a.R --each=none/*.csv", "none"),
        ("none.R", "none.R"),
    ]:
        assert expected in user.polity("run", *line.split(), cwd=tmp_path, code=USAGE).stderr
    assert sorted(path.name for path in tmp_path.iterdir()) == ["a.R", "a.jl", "a.py"]


@pytest.mark.parametrize(
    ("script", "code", "options", "expected"),
    [
        ("a.R", "read.csv('https://data.invalid/a.csv')", [], "The script needs the network"),
        ("a.R", "read.csv('raw/x.csv')", [], "Add: --input raw"),
        ("a.R", "read.csv(file.path(getwd(), 'raw/x.csv'))", [], "Add: --input raw"),
        ("a.R", "readRDS('raw/x.csv')", [], "Add: --input raw"),
        ("a.R", "read.csv('../raw/x.csv')", [], "outside the task's working directory"),
        ("a.R", "pdf('figures/a.pdf')", [], "the script must create it"),
        ("a.R", "setwd('/home/ana')", [], "Remove the call of setwd()"),
        ("a.R", "library(parallel); makeCluster(detectCores() - 1)", [], "--cpus 2"),
        ("a.R", "\ufeff1", [], "without a byte order mark"),
        ("a.sh", "true\r\n", [], "Windows line endings"),
        ("a.sh", "no-such-tool", [], "lacks the command no-such-tool"),
        ("a.py", "__import__('ya' + 'ml')", ["--linux"], "Add: --input raw/yaml.py"),
        ("a.sh", "tail -f /dev/null", ["--time=1s"], "longer than its time limit"),
        ("a.R", "x <- runif(1e8); repeat x[1] <- 0", ["--memory=200M"], "more than --memory 200M"),
    ],
)
def test_a_failed_task_gets_true_advice(user, project, script, code, options, expected):
    write(project, {script: code, "raw/x.csv": "1", "raw/yaml.py": ""})
    done = user.polity("run", script, *options, cwd=project, code=None)
    assert done.returncode != 0
    assert expected in done.stderr


def test_a_job_file_finds_its_lock_and_its_sources_from_another_directory(user, project):
    write(project, {"scripts/a.sh": ". lib/greet.sh", "lib/greet.sh": "echo hello"})
    user.polity("run", "scripts/a.sh", "-o", "out", "--save", "job.toml", cwd=project)
    again = user.polity("run", project / "job.toml", "--json", cwd=project.parent)
    assert json.loads(again.stdout)["known"] == 1
    assert not (project.parent / "polity.lock").exists()


def test_silent_mistakes_get_a_note(user, project):
    script = 'print(list.files("raw")); file.create("a"); file.symlink("a", "latest")'
    write(project, {"a.R": script, "raw/x.csv": "1", "data/a.csv": "1", "data/b.csv": "2"})
    notes = user.polity("run", "a.R", "--each=data/*", "--arg=9", "-o", "out", cwd=project).stderr
    assert "--input raw" in notes
    assert "the same random numbers" in " ".join(notes.split())
    assert "2 tasks printed warnings" in notes
    assert '"latest"' in (project / "out/.polity/stderr/a.csv").read_text()
    options = ["--each=data/*", "--arg=9", "--arg={}", "--input=raw", "--dry-run"]
    notes = user.polity("run", "a.R", *options, cwd=project).stderr
    assert "--input raw" not in notes
    assert "random" not in notes

    write(project, {"r.Rmd": "---\nparams:\n  cutoff: 1\n---\n"})
    notes = user.polity("run", "r.Rmd", "--param=cutof=2", "--dry-run", cwd=project).stderr
    assert "the parameter cutof." in notes


def test_a_sourced_secret_travels_only_as_an_input(user, project):
    write(project, {"a.sh": ". secrets.sh", "secrets.sh": "true"})
    assert "does not travel" in user.polity("run", "a.sh", cwd=project, code=1).stderr
    given = user.polity("run", "a.sh", "--input=secrets.sh", cwd=project)
    assert "does not travel" not in given.stderr


def test_the_warnings_of_successful_tasks_are_counted_and_name_a_missing_package(user, project):
    write(project, {"a.R": "if (Sys.getenv('index') != 0) get('require')('zoo')"})
    done = user.polity("run", "a.R", "--array=3", "-o", "out", cwd=project)
    assert "2 tasks printed warnings; read them in out/.polity/stderr" in done.stderr
    assert "--add r-zoo" in done.stderr


@pytest.mark.usefixtures("as_user")
def test_the_python_package_runs_scripts_and_commands(project):
    files = {
        "a.R": 'source("b.R"); write.csv(data.frame(n = n * scan("raw/k")), "n.csv")',
        "b.R": 'n <- scan(commandArgs(TRUE)) + as.numeric(Sys.getenv("add"))',
        "x.txt": "1",
        "raw/k": "10",
        "cores.R": "library(parallel); mclapply(1:2, sqrt, mc.cores = detectCores() - 1)",
        "lacks.R": "get('loadNamespace')(paste0('z', 'oo'))",
    }
    write(project, files)
    job = polity.run("a.R", each="*.txt", inputs="raw/k", params={"add": [1, 2]}, memory="6G")
    assert list(job.table()["n"]) == [20, 30]
    job.verify()
    assert polity.run("nproc", linux=True, cpus=2, logs="t").results()[0].stdout == "2\n"
    with pytest.raises(polity.TaskError, match="--add r-zoo"):
        polity.run("lacks.R").results()[0].check()
    with pytest.raises(polity.TaskError, match="cpus=2"):
        polity.run("cores.R").results()[0].check()
    with pytest.raises(polity.UsageError, match="private= does not work"):
        polity.run("a.R", private=True)
    with pytest.raises(polity.UsageError, match=r"none\.R"):
        polity.run("none.R")


def test_doctor_finds_that_linux_tasks_work(new_user, project):
    report = json.loads(new_user().polity("doctor", "--json", cwd=project, code=None).stdout)
    [check] = [check for check in report["checks"] if check["check"] == "linux"]
    assert (check["grade"], check["next"]) == ("good", None)
