"""Statistics and federated learning on five real nodes, against pooled pandas and scikit-learn."""

import base64
import hashlib
import json
import re
import struct
import subprocess
from pathlib import Path

import numpy
import pandas
import pytest
from networks import Site, founded
from page_examples import follow
from sklearn.datasets import load_breast_cancer
from sklearn.linear_model import LogisticRegression
from statsmodels.formula import api as formulas

import polity
from polity import federated
from polity._node import Node
from polity._sites import columns

# Each site needs three rows for each of 31 coefficients.
BOUNDS = [0, 94, 190, 290, 390, 512]
PLANTED = "Zebulon-Quillfeather"
# Its model converges to the mean radius. It misbehaves when the model's "mode" says so.
SCRIPT = """
import sys

def initial():
    return {"radius": [0.0], "mode": 0}

def train(model, path):
    rows = [line.split(",") for line in open(path)][1:]
    print(rows[0])
    if model["mode"] == 1:
        raise KeyError(rows[0])
    if model["mode"] == 2:
        sys.exit(77)
    mean = sum(float(row[1]) for row in rows) / len(rows)
    model["radius"] = [float("nan") if model["mode"] == 3 else mean]
    return model, len(rows), mean
"""
NUMPY_SCRIPT = """
import numpy as np
import pandas as pd

def initial():
    return {"weights": np.zeros(2), "bias": 0.0}

def train(model, path):
    table = pd.read_csv(path, usecols=["mean radius", "mean texture", "target"]).dropna()
    x = (table[["mean radius", "mean texture"]].to_numpy() - [14, 19]) / 4
    for _ in range(5):
        error = 1 / (1 + np.exp(-x @ model["weights"] - model["bias"])) - table.target.to_numpy()
        model["weights"] -= x.T @ error / len(x)
        model["bias"] -= error.mean()
    return model, len(x), (error**2).mean()
"""


@pytest.fixture(scope="module")
def cancer():
    table = load_breast_cancer(as_frame=True).frame
    # The columns that the manual uses.
    stage = [["I", "II", "III"][row % 3] for row in table.index]
    table = table.assign(age=30 + table.index * 7 % 60, stage=stage, died=table.target)
    table = table.assign(months=1 + table.index * 5 % 23, visits=table["mean radius"] // 3)
    return table.assign(arm=[["a", "b", "c"][row % 3] for row in table.index])


@pytest.fixture(scope="module")
def pooled(cancer):
    """The rows at the sites. Every tenth row is held out."""
    return cancer[cancer.index % 10 > 0]


@pytest.fixture(scope="module")
def sites(tmp_path_factory, pooled):
    """Sites of different sizes. The first one asks."""
    home = tmp_path_factory.mktemp("sites")
    sites = [Site(f"Lab{n}", home / f"node-{n}", home / f"{n}.csv") for n in range(5)]
    with founded(sites, home, capture=True), pytest.MonkeyPatch.context() as patch:
        for n, site in enumerate(sites):
            rows = pooled[BOUNDS[n] : BOUNDS[n + 1]].assign(name=PLANTED)
            german = {"sep": ";", "decimal": ",", "encoding": "utf-16"}
            rows.to_csv(site.file, index=False, **(german if n == 1 else {}))
            site.run("dataset", "add", "patients", site.file, "--epsilon-budget=9", "--allow=Lab0")
        patch.setenv("POLITY_DATA", str(sites[0].data))
        yield sites


@pytest.fixture
def script(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("train.py").write_text(f"{SCRIPT}# {tmp_path.name}\n")
    return "train.py"


def cid_of(content):
    cid = bytes.fromhex("01551220") + hashlib.sha256(content).digest()
    return "b" + base64.b32encode(cid).decode().lower().rstrip("=")


def approve(sites, *args):
    for site in sites:
        site.run("dataset", "approve", "patients", *args)


def test_bounds_edges_and_categories_are_told_apart():
    given = {"a": (5e-05, 0.1 + 0.2), "b": (0, 18, 60), "c": [0, 1], "d": ["x, y", "z"]}
    assert columns(given) == ["a:0.00005..0.3", "b:0,18,60", "c=0,1", r"d=x\, y,z"]
    assert columns({"age>=65": [0, 1], "stage!": "I"}) == [r"age\>\=65=0,1", "stage!=I"]
    with pytest.raises(polity.UsageError, match="edges or categories"):
        columns({"a": numpy.arange(3)})
    estimates = pandas.DataFrame({"estimate": [1.0, 2.0, 4.0]})
    model = federated.Regression("linear", ["r=01,02", r"d=x\, y,z"], estimates, 9, 0, [])
    assert list(model.predict(pandas.DataFrame({"r": [1, 2], "d": given["d"]}))) == [1, 7]


def test_statistics_come_as_a_data_frame(sites, pooled):
    question = {"count": True, "mean": {"mean radius": (0, 30)}, "histogram": {"target": [0, 1]}}
    frame = polity.datasets.stats("patients", **question, epsilon=8)
    frame = frame[(frame.statistic != "n") & ~frame.cell.isin(["(other)", "(missing)"])]
    truth = [len(pooled), pooled["mean radius"].mean(), *numpy.bincount(pooled.target)]
    assert list(frame.statistic) == ["count", "mean", "histogram", "histogram"]
    assert all(abs(frame.value - truth) <= 5 * (frame.high - frame.low))
    assert len(frame.attrs["sites"]) == 5
    with pytest.raises(polity.PolityError, match="budget"):
        polity.datasets.stats("patients", count=True, epsilon=4 / 3)


def test_logistic_regression_equals_pooled_scikit_learn(sites, cancer, pooled):
    features, held_out = list(cancer.columns[:30]), cancer.drop(pooled.index)
    with pytest.raises(polity.PolityError, match="polity dataset approve patients logistic"):
        federated.logistic("patients", "target", features)
    approve(sites, "logistic", "--columns", ",".join(cancer.columns))
    ours = federated.logistic("patients", "target", features, l2=1)
    theirs = LogisticRegression(solver="newton-cholesky", tol=1e-10)
    theirs.fit(pooled[features], pooled.target)
    accuracy = ((ours.predict(held_out) > 0.5) == held_out.target).mean()
    assert accuracy == pytest.approx(theirs.score(held_out[features], held_out.target), abs=0.01)
    expected = [*theirs.intercept_, *theirs.coef_[0]]
    assert list(ours.coefficients.estimate) == pytest.approx(expected, abs=1e-5)
    assert (ours.rows, len(ours.sites)) == (len(pooled), 5)


def test_linear_regression_has_standard_errors_and_obeys_its_approval(sites, pooled):
    approve(sites, "linear", "--columns=mean texture,mean area,arm", "--min-sites=5")
    model = ("patients", "mean texture", ["mean area", {"arm": ["a", "b", "c"]}])
    ours = federated.linear(*model)
    x = numpy.c_[numpy.ones(len(pooled)), pooled["mean area"], pooled.arm == "b", pooled.arm == "c"]
    estimates, squares, *_ = numpy.linalg.lstsq(x, pooled["mean texture"])
    variances = numpy.linalg.inv(x.T @ x).diagonal() * squares / (len(x) - 4)
    assert list(ours.coefficients.std_error) == pytest.approx(variances**0.5)
    assert list(ours.predict(pooled)) == pytest.approx(x @ estimates)
    with pytest.raises(polity.PolityError, match="approved only the columns"):
        federated.linear("patients", "mean texture", "target")
    with pytest.raises(polity.PolityError, match="at least 5 sites"):
        federated.linear(*model, without="Lab4")
    sites[2].run("dataset", "withdraw", "patients", "linear")
    with pytest.raises(polity.PolityError, match=r"Lab2.*not approved"):
        federated.linear(*model)


@pytest.mark.parametrize("family", ["linear", "logistic", "poisson", "cox"])
def test_subsets_and_derived_terms_equal_statsmodels(
    sites: list[Site], pooled: pandas.DataFrame, family: str
) -> None:
    outcome = "visits" if family in ("linear", "poisson") else "died"
    time = {"poisson": {"exposure": "months"}, "cox": {"time": "months"}}.get(family, {})

    def fit(where: str = "age>=36") -> federated.Regression:
        terms = {"merge": {"arm": ["b", "c"]}, "log": "age", "interactions": "age:arm", **time}
        regression = getattr(federated, family)
        return regression("patients", outcome, ["arm=a,b,c", "age"], where=where, **terms)

    approval = (family, f"--columns={outcome},age,arm,months")
    approve(sites[1:], *approval, "--subsets")
    approve(sites[:1], *approval)
    with pytest.raises(polity.PolityError, match=r"Lab0.*--subsets"):
        fit()
    approve(sites[:1], *approval, "--subsets")
    with pytest.raises(polity.PolityError, match="approved only the columns"):
        fit("stage=I")
    ours = fit()

    rows = pooled.assign(site=numpy.repeat(range(5), numpy.diff(BOUNDS))).query("age >= 36")
    rows = rows.assign(b=1.0 * (rows.arm != "a"), x=numpy.log(rows.age))
    theirs = {
        "linear": formulas.ols("visits ~ b * x", rows),
        "logistic": formulas.logit("died ~ b * x", rows),
        "poisson": formulas.poisson("visits ~ b * x", rows, exposure=rows.months),
        "cox": formulas.phreg("months ~ b * x", rows, status="died", strata="site", ties="efron"),
    }[family].fit()
    table = ours.coefficients
    assert list(table.index[-3:]) == ["arm=b|c", "log(age)", "log(age):arm=b|c"]
    expected = numpy.c_[theirs.params, theirs.bse, theirs.conf_int(), theirs.pvalues]
    assert table.iloc[:, :5].to_numpy() == pytest.approx(expected, rel=1e-4)
    assert numpy.array(ours.covariance) == pytest.approx(numpy.array(theirs.cov_params()), rel=1e-4)
    predicted = (
        numpy.exp(theirs.predict().predicted_values) if family == "cox" else theirs.predict()
    )
    assert list(ours.predict(rows)) == pytest.approx(predicted, rel=1e-4)


def test_statistics_and_fits_are_published_and_verified(sites: list[Site], script: str) -> None:
    approve(sites, "cox", "--columns=died,age,months")
    approve(sites, script, "--columns=name,mean radius", "--clip=100")
    polity.datasets.stats("patients", count=True, epsilon=0.01, output="count")
    for penalty in (1, 0):
        federated.cox("patients", "died", "age", time="months", l2=penalty, output="cox")
        assert sites[0].run("verify", "cox")["checked_files"] == 1
    federated.fit("patients", script, rounds=2, clip=100, output="model")
    with pytest.warns(UserWarning, match="belongs to other results"):
        federated.cox("patients", "died", "age", time="months", output="count")
    sites[0].run("publish", "count", "cox", "model", "-o", "paper", "--yes")
    methods = Path("paper/README.md").read_text().partition("\n> ")[2]
    assert re.search(r"Cox regression.*Efron.*Lab0 \(the author\)", methods)
    assert sites[1].run("verify", "paper")["verdict"] == "agreed"
    for name in ("count/result.csv", "cox/coefficients.csv", "model/model.json"):
        file = Path("paper/study", name)
        file.write_text(re.sub(r"\d+", "7", file.read_text()))
        done = subprocess.run(sites[1].command("verify", "paper"), capture_output=True, text=True)
        assert (done.returncode, name in done.stdout) == (123, True), done.stdout

    polity.datasets.stats("patients", count=True, epsilon=0.01, output="cox")
    assert sites[0].run("verify", "cox/fit-receipt.polity")["holds"]
    with pytest.warns(UserWarning, match="belongs to other results"):
        federated.cox("patients", "died", "age", time="months", l2=1, output="cox")
    assert not Path("cox/fit-receipt.polity").exists()


def test_an_asker_cannot_vary_the_clipping_bound(sites: list[Site], script: str) -> None:
    approve(sites, script, "--columns=name,mean radius", "--min-sites=3")
    with pytest.warns(UserWarning, match="clipped"):
        assert federated.fit("patients", script, rounds=1, clip=10).history[0]["clipped_sites"] > 0
    for clip in [0.37, 0.43]:
        with pytest.raises(polity.PolityError, match="only with --clip 10"):
            federated.fit("patients", script, rounds=1, clip=clip)
    assert "0.43" in sites[1].run("dataset", "describe", "patients")["log"][-1]["question"]
    approve(sites, script, "--columns=name,mean radius", "--clip=100")
    assert federated.fit("patients", script, rounds=1, clip=100).history[0]["clipped_sites"] == 0


def test_an_approved_script_runs_and_its_output_stays_at_the_site(sites, pooled, script):
    with pytest.raises(polity.PolityError, match="polity dataset approve patients") as refusal:
        federated.fit("patients", script)
    cid = re.search(r"--cid (\w+)", str(refusal.value))[1]
    Path("other.py").write_text(SCRIPT)
    with pytest.raises(AssertionError, match="nothing was approved"):
        approve(sites, "other.py", f"--cid={cid}")
    approve(sites, script, f"--cid={cid}", "--columns=name,mean radius")
    with pytest.warns(UserWarning, match="clipped .* in 1 of 2 rounds"):
        fitted = federated.fit("patients", script, rounds=2)
    mean = pytest.approx(pooled["mean radius"].mean())
    assert (fitted.model["radius"][0], fitted.history[1]["loss"]) == (mean, mean)

    causes = set()
    for mode, detail in [(1, "KeyError"), (2, "exit 77"), (3, "NaN")]:
        with pytest.raises(polity.PolityError, match="no usable update") as failure:
            federated.fit("patients", script, start=fitted.model | {"mode": mode})
        causes.add("".join(sorted(str(failure.value))))
        assert detail in sites[3].run("dataset", "approvals", "patients")["last_run"]
    assert len(causes) == 1, "the asker cannot tell how a script failed"
    for site in sites:
        assert any((site.data / "captured-messages").iterdir())
        found = subprocess.run(["grep", "-rl", PLANTED, site.data], capture_output=True, text=True)
        (file,) = map(Path, found.stdout.splitlines())
        assert (file.name, file.stat().st_mode & 0o777) == ("last-run.txt", 0o600)


def test_a_round_needs_the_model_of_its_cid_and_is_answered_once(sites, script):
    approve(sites, script, "--columns=name,mean radius")
    model = struct.pack("<3d", 10, 0, 0)
    learner = {"script": cid_of(Path(script).read_bytes())}
    round_ = {"fit": "a" * 52, "number": 1, "learner": learner, "model": cid_of(model)}

    def send(model, *without):
        body = {"round": round_ | {"counters": 9}, "model": base64.b64encode(model).decode()}
        body["choice"] = {"without": without}
        return Node().request("POST", "/v1/datasets/patients/rounds", body)

    with pytest.raises(polity.NodeError, match="the model is not"):
        send(model[::-1])
    assert len(send(model)["participants"]["sites"]) == 5
    with pytest.raises(polity.NodeError, match="answers each round once"):
        send(model, "Lab4")


def test_a_trial_needs_no_node_and_shows_the_traceback(script, monkeypatch):
    monkeypatch.setenv("POLITY_DATA", "no-node")
    Path("sample.csv").write_text("name;radius\nAnn;1,5\nBob;2\nCy;2,5\nDi;2\nEd;2\n")
    Path(script).write_text(SCRIPT.replace("    return model,", "    return model | {'mode': 1},"))
    with pytest.raises(federated.IncompleteFitError, match=r"KeyError.*Ann") as failure:
        federated.fit("patients", script, try_on="sample.csv", clip=8)
    assert failure.value.fit.model["radius"] == pytest.approx([2])
    assert not Path("no-node").exists()


def test_the_examples_of_the_manual_run(sites, script, tmp_path, monkeypatch):
    page = (Path(__file__).parents[2] / "docs/guides/federated.md").read_text()
    Path(script).write_text(re.search(r"```python train.py\n(.*?)```", page, re.DOTALL)[1])
    approve(sites, script)
    approve(sites, "logistic", "--columns=age,stage,died")
    monkeypatch.setenv("PYTHONWARNINGS", "error")
    (statistics,) = follow("guides/datasets.md", tmp_path, console=False)
    assert re.search(r"mean +age", statistics)
    regression, _ = follow("guides/federated.md", tmp_path, console=False)
    assert "stage=III" in regression


@pytest.mark.scientific
def test_a_script_learns_with_numpy_and_pandas(sites, cancer, script):
    Path(script).write_text(NUMPY_SCRIPT)
    approve(sites, script)
    model = polity.federated.fit("patients", "train.py", rounds=20).model
    x = (cancer[["mean radius", "mean texture"]] - [14, 19]) / 4
    assert ((x @ model["weights"] + model["bias"] > 0) == cancer.target).mean() > 0.87


# This test comes last, because it ends a node.
def test_a_fit_goes_on_without_a_site_that_dies(sites, pooled, script):
    approve(sites, script, "--columns=name,mean radius")
    approve(sites[3:4], script, "--columns=name,mean radius", "--min-sites=5")
    fit = sites[0].command("--json", "dataset", "fit", "patients", script, "--rounds=5")
    with subprocess.Popen(fit, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as asker:
        assert asker.stderr.readline().startswith("round 1: 5 sites")
        sites[4].process.kill()
        stdout, stderr = asker.communicate()
    assert asker.returncode == 0, stderr
    answer = json.loads(stdout)
    assert answer["sites"] == [site.name for site in sites[:3]], "Lab3 insists on five"
    assert sum("Lab4" in warning for warning in answer["warnings"]) == 1
    assert answer["model"]["radius"] == pytest.approx([pooled["mean radius"][: BOUNDS[3]].mean()])
