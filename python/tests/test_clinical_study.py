"""Two public trials over four real nodes, against lifelines and statsmodels on the pooled rows.

The data comes with lifelines: gbsg2 is from the German Breast Cancer Study Group (Schumacher et
al., 1994), and lung from the North Central Cancer Treatment Group (Loprinzi et al., 1994).
"""

import json
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import numpy
import pandas
import pytest
from lifelines import CoxPHFitter, KaplanMeierFitter
from lifelines.datasets import load_gbsg2, load_lung
from lifelines.statistics import multivariate_logrank_test
from lifelines.utils import median_survival_times
from networks import Site, founded
from numpy.typing import ArrayLike
from page_examples import DOCS, follow
from pandas import DataFrame
from scipy.stats import chi2_contingency, kruskal
from statsmodels.duration.hazard_regression import PHReg
from statsmodels.duration.survfunc import survdiff
from statsmodels.stats.oneway import anova_oneway

import polity
from polity import datasets, federated

# lifelines calls pandas in a deprecated way.
pytestmark = pytest.mark.filterwarnings("ignore:Starting with pandas version 4")


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("study")


@pytest.fixture(scope="module")
def sites(home: Path) -> Iterator[list[Site]]:
    """The first one asks. Each one's file is its part of lung."""
    sites = [Site(f"Lab {n.upper()}", home / f"lab-{n}", home / f"lung-{n}.csv") for n in "abcd"]
    with founded(sites, home), pytest.MonkeyPatch.context() as patch:
        patch.setenv("POLITY_DATA", str(sites[0].data))
        yield sites


@pytest.fixture(scope="module")
def lung(sites: list[Site]) -> DataFrame:
    pooled = load_lung()
    pooled["sex"] = pooled.sex.map({1: "M", 2: "F"})
    pooled["site"] = pooled.index % 4
    a, b, c, d = (rows for _, rows in pooled.groupby("site"))
    a.to_csv(sites[0].file, na_rep="NA")
    b.replace({"M": "männlich", "F": "weiblich"}).to_csv(
        sites[1].file, sep=";", decimal=",", encoding="cp1252", lineterminator="\r\n"
    )
    c.fillna({"wt.loss": 999}).to_csv(sites[2].file, sep="\t", encoding="utf-16")
    d.assign(dead=d.status == 1).drop(columns="status").to_csv(sites[3].file, na_rep=".a")
    codebooks = [
        [],
        ["--recode=sex:männlich=M,weiblich=F"],
        ["--missing=wt.loss=999"],
        ["--rename=dead=status", "--missing=.a"],
    ]
    for site, codebook in zip(sites, codebooks, strict=True):
        site.run("dataset", "add", "lung", site.file, "--allow=Lab A", *codebook)
    return pooled


def allow_exact(sites: list[Site], dataset: str, *cells: str) -> None:
    for site in sites:
        site.run("dataset", "set", dataset, "--no-exact")
        site.run("dataset", "set", dataset, "--exact", *cells)


def read(directory: Path) -> DataFrame:
    texts = dict.fromkeys(["column", "group", "cell"], str)
    return pandas.read_csv(directory / "result.csv", converters=texts)


def pick(answer: DataFrame, statistic: str, **labels: str) -> DataFrame:
    for name, label in labels.items():
        answer = answer[answer[name] == label]
    rows = answer[answer.statistic.str.match(statistic + "$")]
    assert not rows.empty, (statistic, labels)
    return rows


def assert_equal(ours: ArrayLike, theirs: ArrayLike) -> None:
    numpy.testing.assert_allclose(ours, theirs, rtol=1e-5, atol=1e-30)


def check_numbers(answer: DataFrame, values: pandas.Series, by: pandas.Series) -> None:
    answer = answer[answer.column == values.name]
    has_median = "median" in set(answer.statistic)
    groups = dict(list(values.dropna().groupby(by)))
    for group, rows in {**groups, "(all)": pandas.concat(groups)}.items():
        ours = pick(answer, "mean|n|sd", group=group).value
        assert_equal(ours, [rows.mean(), len(rows), rows.std()])
        if has_median:
            ours = pick(answer, "q1|median|q3", group=group).value
            assert_equal(ours, rows.quantile([0.25, 0.5, 0.75]))
    assert_equal(pick(answer, "Welch.*", cell="p").value, anova_oneway([*groups.values()]).pvalue)
    if has_median:
        assert_equal(pick(answer, "Kruskal.*", cell="p").value, kruskal(*groups.values()).pvalue)


def check_categories(answer: DataFrame, values: pandas.Series, by: pandas.Series) -> None:
    answer = answer[(answer.column == values.name) & (answer.cell != "(other)")]
    table = pandas.crosstab(values, by)
    for group, counts in table.items():
        assert_equal(pick(answer, "count", group=group).value, counts)
        assert_equal(pick(answer, "percent", group=group).value, 100 * counts / counts.sum())
    theirs = chi2_contingency(table, correction=False)
    assert_equal(pick(answer, "chi-square", cell="p").value, theirs.pvalue)


def check_curves(answer: DataFrame, pooled: DataFrame, event: str, by: str) -> None:
    for group, rows in pooled.groupby(by):
        theirs = KaplanMeierFitter().fit(rows.time, rows[event])
        curve = pick(answer, "survival", group=group)
        assert_equal(curve.cell.astype(float), theirs.timeline)
        band = theirs.survival_function_.join(theirs.confidence_interval_)
        assert_equal(curve[["value", "low", "high"]], band)
        counts = theirs.event_table[["at_risk", "observed", "censored"]].to_numpy().ravel()
        assert_equal(pick(answer, "at risk|events|censored", group=group).value, counts)
        median = pick(answer, "median", group=group)[["value", "low", "high"]]
        assert_equal(median.fillna(numpy.inf), median_survival_times(band))
    ours = pick(answer, "log-rank").value.to_numpy()
    test = multivariate_logrank_test(pooled.time, pooled[by], pooled[event])
    assert_equal(ours, [test.test_statistic, test.degrees_of_freedom, test.p_value])
    assert_equal(ours[::2], survdiff(pooled.time, pooled[event], pooled[by]))


def check_cox(ours: DataFrame, pooled: DataFrame, event: str) -> None:
    terms = list(ours.index)
    rows = pandas.get_dummies(pooled, prefix_sep="=", dtype=float)
    rows = rows[[*terms, "time", event, "site"]].dropna()
    model = PHReg(rows.time, rows[terms], rows[event], strata=rows.site, ties="efron").fit()
    assert_equal(ours[["estimate", "std_error"]].T, [model.params, model.bse])
    precise = {"precision": 1e-12, "r_precision": 1e-15}
    summary = CoxPHFitter().fit(rows, "time", event, strata="site", fit_options=precise).summary
    theirs = summary[["exp(coef)", "exp(coef) lower 95%", "exp(coef) upper 95%", "p"]]
    assert_equal(ours[["ratio", "ratio_low", "ratio_high", "p_value"]], theirs)


def check_merged(answer: DataFrame, pooled: DataFrame, event: str, by: str, error: float) -> None:
    """No step has one to four patients, and the curve is as close as the guide says."""
    assert not pick(answer, "events|censored").value.between(1, 4).any()
    for group, rows in pooled.groupby(by):
        assert pick(answer, "events", group=group).value.sum() == rows[event].sum()
        curve = pick(answer, "survival", group=group).astype({"cell": float}).set_index("cell")
        times = numpy.arange(0, rows.time.quantile(0.75), 10)
        theirs = KaplanMeierFitter().fit(rows.time, rows[event]).predict(times)
        numpy.testing.assert_allclose(curve.value.asof(times), theirs, atol=error)
    assert "log-rank" not in set(answer.statistic)


def test_the_guide_gives_the_pooled_results_of_gbsg2(sites: list[Site], home: Path) -> None:
    follow("guides/clinical-study.md", home)
    pooled = load_gbsg2()
    pooled["site"] = pooled.index % 4
    table = read(home / "table1")
    check_numbers(table, pooled.age, pooled.horTh)
    check_numbers(table, pooled.pnodes, pooled.horTh)
    check_categories(table, pooled.tgrade, pooled.horTh)
    check_curves(read(home / "curves"), pooled, "cens", "horTh")
    check_cox(pandas.read_csv(home / "cox/coefficients.csv", index_col="term"), pooled, "cens")
    check_merged(read(home / "merged"), pooled, "cens", "horTh", 0.05)
    assert (home / "curves.svg").read_text() == (DOCS / "guides/clinical-study.svg").read_text()

    with zipfile.ZipFile(home / "paper.zip") as paper:
        paper.extractall(home / "review")
    (result,) = (home / "review").rglob("table1/result.csv")
    result.write_text(result.read_text().replace(",440,", ",441,"))
    forged = subprocess.run(sites[1].command("verify", result.parent), capture_output=True)
    assert forged.returncode == 123

    allow_exact(sites, "gbsg", "--min-cell=5")
    with pytest.warns(UserWarning, match="merged|rounded"):
        merged = datasets.survival("gbsg", "time:0..2700/10", "cens=1", by="horTh=no,yes")
    check_merged(merged, pooled, "cens", "horTh", 0.05)


def test_python_gives_the_pooled_results_of_lung(sites: list[Site], lung: DataFrame) -> None:
    allow_exact(sites, "lung", "--min-cell=1")
    variables = {"age": range(110), "wt.loss": range(-30, 70), "ph.ecog": [0, 1, 2, 3]}
    table = datasets.table1("lung", variables, by="sex=M,F")
    assert set(pick(table, "median").column) == {"age", "wt.loss"}
    check_numbers(table, lung.age, lung.sex)
    check_numbers(table, lung["wt.loss"], lung.sex)
    check_categories(table, lung["ph.ecog"], lung.sex)
    curves = datasets.survival("lung", {"time": range(1030)}, "status=1", by="sex=M,F")
    check_curves(curves, lung, "status", "sex")
    for site in sites:
        site.run("dataset", "approve", "lung", "cox", "--columns=time,status,age,sex,wt.loss")
    with pytest.warns(UserWarning, match="skipped 14 rows"):
        model = federated.cox("lung", "status", ["age", "sex=M,F", "wt.loss"], time="time")
    check_cox(model.coefficients, lung, "status")
    named = federated.cox("lung", "status=0", "age", time="time")
    check_cox(named.coefficients, lung.assign(alive=1 - lung.status), "alive")
    assert "63 events\nEvent: status = 0; any other value counts as censored" in repr(named)


def test_an_outlier_does_not_block_a_cox_model(tmp_path: Path) -> None:
    rows = load_gbsg2()
    rows.loc[rows[rows.cens == 1].time.idxmin(), "pnodes"] = 9999
    rows.loc[rows.time.idxmin(), "cens"] = 1
    rows.to_csv(tmp_path / "rows.csv")
    model = federated.cox("gbsg", "cens", "pnodes", time="time", try_on=tmp_path / "rows.csv")
    # From coxph of R's package survival.
    assert_equal(model.coefficients.estimate, 0.000666360713)


def test_three_groups_are_compared(sites: list[Site], lung: DataFrame, tmp_path: Path) -> None:
    allow_exact(sites, "lung", "--min-cell=1")
    rows = lung[lung["ph.ecog"] < 3]
    rows = rows.assign(ecog=rows["ph.ecog"].astype(int).astype(str), time=-(-rows.time // 30) * 30)
    by, plot, label = "ph.ecog=0,1,2", tmp_path / "km.svg", "<days> & 'nights'"
    with pytest.warns(UserWarning, match="rows in no group") as warned:
        table = datasets.table1("lung", "age:30..90/1", by=by, output=tmp_path / "table")
    check_numbers(table, rows.age, rows.ecog)
    *of_sites, count = (str(warning.message) for warning in warned)
    assert count.endswith("leaves out: 2 of 228")
    assert sorted(warning[:5] for warning in of_sites) == ["Lab B", "Lab D"]
    report = subprocess.check_output(sites[1].command("verify", "--json", tmp_path / "table"))
    assert json.loads(report)["site_warnings"] == sorted(warning[7:] for warning in of_sites)
    plot.write_bytes((DOCS / "guides/clinical-study.svg").read_bytes())
    with pytest.warns(UserWarning, match="rows in no group|rounded"):
        curves = datasets.survival(
            "lung", "time:0..1050/30", "status=1", by=by, plot=plot, x_label=label
        )
    with pytest.raises(polity.UsageError, match="did not write it"):
        datasets.table1("lung", "age:0..110", table=sites[0].file)
    check_curves(curves, rows, "status", "ecog")
    assert label in ElementTree.parse(plot).getroot().itertext()


def test_small_cells_are_merged_or_judged_in_the_total(sites: list[Site], lung: DataFrame) -> None:
    allow_exact(sites, "lung", "--min-cell=5")
    with pytest.warns(UserWarning, match="merged|rounded"):
        merged = datasets.survival("lung", "time:0..1030/5", "status=1", by="sex=M,F")
    check_merged(merged, lung, "status", "sex", 0.14)
    variables = ["age:0..110", "ph.ecog=0,1"]
    with pytest.raises(polity.PolityError, match="fewer than 5 rows"):
        datasets.table1("lung", variables, by="sex=M,F")

    allow_exact(sites, "lung", "--min-cell=1", "--min-total=5")
    with pytest.raises(polity.PolityError, match="--min-total 5"):
        datasets.table1("lung", variables, by="sex=M,F")
    table = datasets.table1("lung", variables, by="sex=M,F", min_total=5)
    check_numbers(table, lung.age, lung.sex)
    assert pick(table, "count", group="(all)").value.tolist() == [63, 113, 51]
    with pytest.raises(polity.PolityError, match="total of all sites has a cell"):
        datasets.table1("lung", "ph.ecog=0,1,2,3", min_total=5)


def test_a_corrected_file_changes_the_next_exact_answer(sites: list[Site], tmp_path: Path) -> None:
    rows = "day,dead,kg\n" + "".join(f"{n % 3},{['yes', 'no'][n % 2]},80\n" for n in range(6))
    for site in sites:
        file = tmp_path / f"{site.name}.csv"
        file.write_text(rows)
        site.run("dataset", "add", "ward", file, "--allow=Lab A", "--exact", "--min-cell=1")
    question = {"survival": ["day:0..2/1", "dead=yes"], "mean": "kg:0..300", "exact": True}
    file.write_text(rows.replace("yes,80", "Yes,999"))
    expected = "Lab D: no row has dead=yes|Lab D: values of 'kg'|clipped values of 'kg': 3$"
    with pytest.warns(UserWarning, match=expected) as warnings:
        datasets.stats("ward", **question)
    assert len(warnings) == 3
    file.write_text(rows)
    assert_equal(pick(datasets.stats("ward", **question), "survival").value, [5 / 6, 0.625, 0.3125])
    file.unlink()
    with pytest.warns(UserWarning, match="an earlier answer"):
        assert datasets.stats("ward", **question).attrs["repeated"]
