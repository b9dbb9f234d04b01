"""Scripts with checkpoints give the results of unbroken runs, on a real node and natively."""

import os
import random
import subprocess
import sys
from pathlib import Path

import polity

ROOT = Path(__file__).parents[2]
# The small interpreter of the tests would write __pycache__.
OPTIONS = {"env": {"PYTHONDONTWRITEBYTECODE": 1}, "verify": "single"}
GENERATORS = """
import os, random, types
import numpy as np
from polity_checkpoint import Checkpoint

random.seed(1), np.random.seed(2)
own, new, old = random.Random(3), np.random.default_rng(4), np.random.RandomState(5)
seeds, bits, draw = np.random.SeedSequence(6), np.random.PCG64(7), random.Random(8).random
model = types.SimpleNamespace(chains={"a": [np.random.default_rng(it) for it in seeds.spawn(12)]})
with Checkpoint(draws=[], same=new) as state:
    while len(state.draws) < 3:
        state.draws.append([it.random() for it in (random, np.random, own, new, old, state.same)])
        child = np.random.default_rng(seeds.spawn(1)[0])
        state.draws[-1] += [it.random() for it in (child, *model.chains["a"])]
        state.draws[-1] += [bits.random_raw(), draw()]
        state.save()
        if os.path.exists("crash"):
            os.remove("crash")
            raise KeyboardInterrupt
print(state.draws)
"""
MODULES = """
import early
from polity_checkpoint import Checkpoint

with Checkpoint() as state:
    import late
    print(early.rng.random())
    state.save()
    raise SystemExit
"""
FILES = """
import os
from polity_checkpoint import Checkpoint

with Checkpoint(step=0) as state:
    while state.step < int(os.environ["steps"]):
        os.makedirs("logs", exist_ok=True)
        for path in ("logs/steps.txt", "/out/steps.txt", "given.txt"):
            with open(path, "a") as file:
                file.write(str(state.step))
        print(state.step)
        state.step += 1
        state.save()
"""
SEEDED = """
import os
from polity_checkpoint import Checkpoint

with Checkpoint(seed=os.environ["SEED"], runs=0) as state:
    state.runs += 1
    print(state.seed, state.runs)
    state.save()
    raise SystemExit
"""
QUEUE = """
import os
from polity_checkpoint import Checkpoint

rows = open("rows.csv", "w")
log = open("log.txt", "a")
open("settings.txt", "w").write("the same in every segment")
with Checkpoint(total=0) as state:
    while os.path.exists("queue"):
        name, *others = sorted(os.listdir("queue"))
        state.total += int(open(f"queue/{name}").read())
        rows.write(name), log.write(name)
        if name == "1":
            os.remove("queue/1"), os.mkdir("done")
        else:
            os.rename(f"queue/{name}", f"done/{name}")
        if not others:
            os.rmdir("queue")
        state.save()
print(state.total)
"""


def natively(directory, *args, **variables):
    env = os.environ | {"PYTHONPATH": os.pathsep.join([str(ROOT / "python"), *sys.path])}
    command = [sys.executable, *args]
    return subprocess.run(
        command, cwd=directory, env=env | variables, capture_output=True, text=True, check=False
    )


def test_a_native_run_resumes_with_all_its_generators(tmp_path):
    (tmp_path / "draw.py").write_text(GENERATORS)
    unbroken = natively(tmp_path, "draw.py")
    assert unbroken.returncode == 0, unbroken.stderr
    (tmp_path / "crash").touch()
    assert natively(tmp_path, "draw.py").returncode != 0
    resumed = natively(tmp_path, "draw.py")
    assert "Resuming" in resumed.stderr
    assert resumed.stdout == unbroken.stdout
    assert [path.name for path in tmp_path.iterdir()] == ["draw.py"]


def test_native_runs_with_other_variables_have_their_own_checkpoints(tmp_path):
    (tmp_path / "walk.py").write_text(SEEDED)
    for variables, expected in [
        ({"SEED": "1"}, "1 1\n"),
        ({"SEED": "3"}, "3 1\n"),
        ({"SEED": "1", "SLURM_ARRAY_TASK_ID": "7"}, "1 1\n"),
        ({"SEED": "1", "SLURM_JOB_ID": "99"}, "1 2\n"),
    ]:
        assert natively(tmp_path, "walk.py", **variables).stdout == expected


def test_a_resubmitted_job_says_why_it_starts_over(tmp_path):
    (tmp_path / "walk.py").write_text(SEEDED.replace("SEED", "SLURM_JOB_ID"))
    assert not natively(tmp_path, "walk.py", SLURM_JOB_ID="1").stderr
    (saved,) = tmp_path.glob(".checkpoint-*")
    note = natively(tmp_path, "walk.py", SLURM_JOB_ID="2").stderr
    assert f"Starting over: {saved.name}" in note
    assert "SLURM_JOB_ID" in note
    assert natively(tmp_path, "walk.py", SLURM_JOB_ID="1").stderr.startswith("Resuming")
    assert not natively(tmp_path, "walk.py", SLURM_JOB_ID="3", SLURM_ARRAY_TASK_ID="7").stderr


def test_generators_of_the_scripts_own_modules_are_saved(tmp_path):
    for name in ("early", "late"):
        (tmp_path / f"{name}.py").write_text("import random\nrng = random.Random(1)")
    (tmp_path / "draw.py").write_text(MODULES)
    first, resumed = natively(tmp_path, "draw.py"), natively(tmp_path, "draw.py")
    unbroken = random.Random(1)
    assert [float(first.stdout), float(resumed.stdout)] == [unbroken.random(), unbroken.random()]
    assert "late.rng is not saved" in first.stderr


def test_a_slow_core_reaches_a_checkpoint_within_the_wall_time(tmp_path):
    script = (
        "import importlib, sys, polity_checkpoint as module; sys.platform = 'wasi';"
        "print(importlib.reload(module)._INTERVAL_NS)"
    )
    fuel_per_minute = 60 * 10**9
    # The default limits, and those of --time.
    for tera_fuel, minutes in [(1, 10), (2, 2), (30, 30), (180, 180)]:
        ran = natively(tmp_path, "-c", script, POLITY_SEGMENT_FUEL=str(tera_fuel * 10**12))
        assert 1 < int(ran.stdout) / fuel_per_minute < minutes


def test_the_markov_chain_is_the_same_in_segments_unbroken_and_natively(node, tmp_path):
    script = ROOT / "examples/markov_chain.py"
    natively(tmp_path, script, "50000").check_returncode()
    in_segments = polity.run(script, args=[50000], segments=20, fuel="2400M", **OPTIONS)
    for job in (in_segments, polity.run(script, args=[50000], **OPTIONS)):
        files = job.results()[0].check().files
        assert list(files) == ["histogram.csv"]
        assert files["histogram.csv"].text() == (tmp_path / "histogram.csv").read_text()
    saved = in_segments.save(tmp_path / "out", keep_states=True)
    assert list(saved.glob(".polity/segments/*/1/state/.checkpoint"))
    polity.verify(saved)


def test_each_task_of_a_sweep_keeps_its_files_and_what_it_printed(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("count.py").write_text(FILES)
    Path("given.txt").write_text("-")
    job = polity.run(
        "count.py", inputs="given.txt", params={"steps": [2, 9]}, segments=3, **OPTIONS
    )
    short, long = job.results()
    files = {path: file.text() for path, file in short.check().files.items()}
    assert files == {"logs/steps.txt": "01", "steps.txt": "01", "given.txt": "-01"}
    assert (short.stdout, long.stdout) == ("0\n1\n", "0\n1\n2\n")
    assert (long.ok, long.files, long.why) == (False, {}, "its last segment ended at a checkpoint")


def test_deleted_inputs_stay_deleted_and_a_rewritten_file_gets_a_note(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("add.py").write_text(QUEUE)
    Path("queue").mkdir()
    for number in "123":
        Path("queue", number).write_text(number)
    (result,) = polity.run("add.py", inputs="queue", segments=9, **OPTIONS).results()
    assert result.check().stdout == "6\n"
    assert sorted(result.files) == ["done/2", "done/3", "log.txt", "rows.csv", "settings.txt"]
    assert result.files["log.txt"].text() == "123"
    (note,) = set(result.notes)
    assert "writes rows.csv again above its Checkpoint" in note
