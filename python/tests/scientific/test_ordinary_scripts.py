"""Scripts that were written for another machine run as they are, or say why they cannot.

Each script in `ordinary` has a text file with what native Python prints, made in an empty directory
with `TZ=Europe/Berlin python NAME.py`.
"""

import struct
import textwrap
import zipfile
from pathlib import Path

import pytest
import wheels

import polity

pytestmark = pytest.mark.scientific

ORDINARY = Path(__file__).parent / "ordinary"


@pytest.fixture
def run(node, tmp_path, monkeypatch):
    """Runs the text of a script, and returns its results."""
    monkeypatch.chdir(tmp_path)

    def run_text(text, **options):
        Path("script.py").write_text(textwrap.dedent(text))
        return polity.run("script.py", progress=False, **options).results()

    return run_text


def run_as_native(run, name, **options):
    (result,) = run((ORDINARY / f"{name}.py").read_text(), **options)
    assert result.check().stdout.splitlines() == (ORDINARY / f"{name}.txt").read_text().splitlines()
    return result


def notes(result):
    lines = result.stderr.splitlines()
    return [line.removeprefix("polity: ") for line in lines if line.startswith("polity: ")]


def width(picture):
    signature, pixels = struct.unpack_from(">8s8xI", picture.read())
    assert signature == b"\x89PNG\r\n\x1a\n"
    return pixels


def test_pools_threads_and_coroutines_give_native_results(run):
    result = run_as_native(run, "side_by_side")
    processes, threads = result.stderr.splitlines()
    assert processes.startswith("polity: a task runs processes one after the other")
    assert threads.startswith("polity: a task runs threads one after the other")


def test_binary_files_and_memory_maps_give_native_results(run):
    result = run_as_native(run, "binary_files")
    assert result.files["left_open.npy"].read().endswith(b"\n\x07\x08")
    assert result.stderr == (
        "polity: two memory maps of one file see each other's changes only after flush()\n"
    )


def test_local_time_follows_tz(run):
    assert run_as_native(run, "time_zones", env={"TZ": "Europe/Berlin"}).stderr == ""


def test_shown_figures_are_saved_beside_those_of_the_script(run):
    (result,) = run("""
        import matplotlib
        matplotlib.use("TkAgg")
        import matplotlib.pyplot as plt, os, pandas as pd, seaborn as sns
        from PIL import Image

        pd.Series([1, 2]).plot(figsize=(2, 1))
        plt.figure(figsize=(3, 1))
        sns.scatterplot(x=[1, 2], y=[2, 1])
        plt.show()
        print(plt.get_fignums())
        plt.show()
        figure = plt.figure(figsize=(1, 1))
        figure.show()
        figure.set_figwidth(4)
        plt.pause(0.01)
        print(plt.get_fignums())
        plt.figure(figsize=(5, 1)).savefig("figure-1.png")
        plt.figure(figsize=(6, 1)).savefig("out/figure-3.png")
        Image.new("F", (700, 1)).show()
        plt.close("all")
        matplotlib.use("Agg")
        plt.figure(figsize=(8, 1))
        plt.show()
        print(plt.get_fignums())
        os.chdir("tmp")
    """)
    assert result.check().stdout == "[]\n[1]\n[1]\n"
    widths = {name: width(file) for name, file in result.files.items()}
    in_order = [500, 200, 600, 300, 400, 700, 800]
    assert widths == {f"figure-{n}.png": pixels for n, pixels in enumerate(in_order, 1)}
    assert result.stderr == (
        "polity: a task has no screen, so show() saved "
        "figure-2.png, figure-4.png, figure-5.png, figure-6.png, figure-7.png\n"
    )


def test_a_figure_can_be_saved_after_it_was_shown(run):
    script = """
        import matplotlib.pyplot as plt

        plt.figure(figsize=(2, 1)).gca()
        plt.show()
        print(plt.get_fignums())
        plt.tight_layout()
        plt.savefig("late.png")
        plt.figure(figsize=(3, 1)).gca()
        plt.savefig("next.png")
        plt.close("all")
        plt.savefig("empty.png")
        plt.switch_backend("agg")
        plt.show()
        print(plt.get_fignums())
    """
    for backend, still_open in [("", "[]"), ("TkAgg", "[]"), ("Agg", "[1]")]:
        (result,) = run(script, env={"MPLBACKEND": backend})
        assert result.check().stdout.splitlines() == [still_open, "[1]"]
        widths = [width(result.files[f"{name}.png"]) for name in ("late", "next", "empty")]
        assert widths == [200, 300, 640]


def test_nothing_is_lost_when_a_script_replaces_its_output(run):
    (result,) = run("""
        import atexit, sys

        print("before")
        sys.stdout = open("log.txt", "w")
        sys.stderr = None
        print("after")
        atexit.register(print, "last")
    """)
    assert result.check().stdout == "before\n"
    assert result.files["log.txt"].read() == b"after\nlast\n"


def test_replaced_functions_can_be_stored_in_classes_and_pickles(run):
    (result,) = run("""
        import os, pickle, time

        class Tools:
            sleep, mkdir, cpu_count = time.sleep, os.mkdir, os.cpu_count
            open = open

        assert Tools().open(__file__).read() and pickle.loads(pickle.dumps(open)) is open
        print(Tools().sleep(0), Tools().mkdir("made"), Tools().cpu_count())
        print(pickle.loads(pickle.dumps(time.sleep)) is time.sleep, os.mkdir in os.supports_dir_fd)
    """)
    assert result.check().stdout == "None None 1\nTrue True\n"


def test_files_that_are_not_results_are_named(run):
    Path("given.csv").write_text("1")
    Path("changed.csv").write_text("1")
    script = """
        import os, tempfile
        from pathlib import Path

        tempfile.mkstemp(".csv", "mine")
        Path(tempfile.mkdtemp(), "scratch.csv").touch()
        for name in (
            "tmp/clean.csv ~/deep/home.csv ~/.cache/library/fonts.json kept.csv "
            "s.csv out/s.csv a/b.csv out/a c out/c/d.csv out/given.csv changed.csv out/changed.csv"
        ).split():
            path = Path(name).expanduser()
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("2")
    """
    (result,) = run(script, inputs=["given.csv", "changed.csv"])
    in_tmp, hidden = notes(result.check())
    assert "are not results: tmp/clean.csv, tmp/deep/home.csv; " in in_tmp
    assert "replace these files: a/b.csv, c, changed.csv, s.csv; " in hidden
    assert sorted(result.files) == ["a", "c/d.csv", "changed.csv", "given.csv", "kept.csv", "s.csv"]


def test_a_package_reads_its_data_files_from_its_wheel(run):
    with zipfile.ZipFile("units.whl", "w") as wheel:
        wheel.writestr("units/__init__.py", "")
        wheel.writestr("units/table.txt", "°C\r\n")
    script = """
        import units
        from pathlib import Path

        table = Path(units.__file__).with_name("table.txt")
        print(repr(open(table).read()), table.read_bytes())
        print(table.is_file(), table.stat().st_size, table.with_name("absent.txt").exists())
        table.with_name("absent.txt").open()
    """
    (result,) = run(script, inputs=["units.whl"], env={"PYTHONPATH": "/in/units.whl"})
    assert result.stdout == "'°C\\n' b'\\xc2\\xb0C\\r\\n'\nTrue 5 False\n"
    assert result.stderr.splitlines()[-1].startswith("FileNotFoundError")


def test_a_required_version_runs_or_stays_behind(run, tmp_path, monkeypatch, capsys):
    for name in ("six", "toolz"):
        wheels.write(tmp_path / "index", name, "0.1", source="__version__ = '0.1'")
    for name, value in wheels.environment(tmp_path / "index").items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    script = """
        import sys
        loaded = {name.partition(".")[0] for name in sys.modules if name[0] != "_"}
        print(*sorted(loaded - sys.stdlib_module_names - {"cython_runtime"}))
        import importlib.metadata, six, toolz
        print(toolz.__version__, six.__version__ == importlib.metadata.version("six"))
    """
    (result,) = run(script, requirements=["six==0.1", "toolz==0.1"])
    # The first line has the packages of PRELOADED in fetch_packages.py.
    assert result.check().stdout == "dateutil numpy pandas six\n0.1 True\n"
    assert "six 1.17.0 (not 0.1)" in capsys.readouterr().err


DEADLOCK = "cannot wait for each other in turns; fill queues first"
# Statements, the exit code, and a part of the last line that each prints as an error.
LIMITS = [
    ("import xarray", 1, "named 'xarray'. Add packages with --requirements"),
    ("import h5py", 1, "name pyfive in --requirements"),
    ("import pyarrow.parquet", 1, "use pd.read_parquet and DataFrame.to_parquet"),
    ("pd.DataFrame().to_feather('a')", 1, "use pd.read_parquet and DataFrame.to_parquet"),
    ("pd.DataFrame().to_hdf('a', key='a')", 1, "pandas cannot use HDF5"),
    ("picture().save('a.jp2')", 1, "cannot read or write JPEG 2000"),
    ("picture().save('a.tif', compression='tiff_lzw')", 1, "TIFF without compression"),
    ("from statsmodels.datasets import star98; star98.load()", 1, "lacks this example data"),
    ("import sklearn.datasets as d; d.load_sample_images()", 1, "lacks this example data"),
    ("os.makedirs('../results')", 1, "use a path without '..'"),
    ("pd.DataFrame().to_csv('../results/a.csv')", 1, "use a path without '..'"),
    ("open(os.path.dirname(__file__) + '/../../a.csv')", 1, "os.path.abspath(PATH)"),
    ("os.path.exists('../data')", 0, "did not find ../data, because"),
    ("import glob; glob.glob('../data/*.csv')", 0, "did not find ../data/*.csv, because"),
    ("open('res/a.csv', 'w')", 1, "os.makedirs('res', exist_ok=True)"),
    ("pd.DataFrame().to_csv('res/a.csv')", 1, "os.makedirs('res', exist_ok=True)"),
    ("os.mkdir('res/deep')", 1, "os.makedirs('res', exist_ok=True)"),
    ("open('res/a.csv')", 1, "No such file or directory: 'res/a.csv'"),
    ("open('in/a.csv', 'w')", 1, "write to another directory"),
    ("subprocess.run(['ls'])", 1, "cannot start other programs; run them before the job"),
    ("os.system('ls')", 1, "cannot start other programs; run them before the job"),
    ("import multiprocessing.shared_memory", 1, "use multiprocessing.Array"),
    ("os.fork()", 1, "use multiprocessing.Pool"),
    ("threading.Thread(target=threading.Event().wait).start()", 1, DEADLOCK),
    ("threading.Thread(target=lambda: [*iter(lambda: time.sleep(1), 0)]).start()", 1, DEADLOCK),
    ("lock = threading.Lock(); lock.acquire(); lock.acquire()", 1, DEADLOCK),
    ("threading.Timer(1, threading.Event().wait).start()", 1, DEADLOCK),
    ("threading.Thread(target=print, daemon=True).start()", 0, "never ran"),
    ("np.seterr(all='raise')", 0, "check results with np.isfinite"),
    ("np.errstate(divide='raise')", 0, "check results with np.isfinite"),
    ("os.environ['TZ'] = 'Berlin'; time.tzset()", 0, "TZ='Berlin' is not a time zone"),
    # A library asks for errors here, and the script only ignores them.
    ("np.seterr(**np.seterr(all='ignore')); np.ma.array([1.0]) / 0; np.geomspace(1, 2)", 0, None),
]


def test_limits_come_with_the_way_out(run):
    script = f"""
        import os, subprocess, threading, time
        import numpy as np, pandas as pd

        def picture():
            from PIL import Image
            return Image.new("RGB", (2, 2))

        exec({[statement for statement, _, _ in LIMITS]}[int(os.environ["case"])])
    """
    results = run(script, params={"case": range(len(LIMITS))})
    wrong = {}
    for (statement, code, advice), result in zip(LIMITS, results, strict=True):
        last = result.stderr.rstrip().rpartition("\n")[2]
        is_right = advice in last if advice else not result.stderr
        if result.exit_code != code or not is_right or "site-packages" in result.stderr:
            wrong[statement] = result.exit_code, result.stderr
    assert wrong == {}
