"""Everyday uses of the scientific packages. Prints what each one gives, as JSON.

The tests run this script in the users' interpreter. `idioms.json` has what it prints in a native
Python with the same versions of the packages: `python idioms.py > idioms.json`.
"""

import functools
import io
import json
import math
import pickle
import traceback
import warnings

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
from scipy import (
    cluster,
    fft,
    integrate,
    interpolate,
    linalg,
    ndimage,
    optimize,
    signal,
    sparse,
    spatial,
    special,
    stats,
)
from sklearn import (
    datasets,
    decomposition,
    ensemble,
    linear_model,
    metrics,
    model_selection,
    neighbors,
    pipeline,
    preprocessing,
)
from sklearn.cluster import KMeans
from sklearn.utils.random import sample_without_replacement

CSV = """\
day,site,kind,count,mass
2024-01-01,north,a,50000,1.5
2024-01-02,north,b,60000,2.5
2024-01-09,south,a,70000,
2024-02-03,south,b,80000,4.0
2024-02-04,south,b,90000,5.5
"""
X, Y = datasets.load_iris(return_X_y=True)


def table():
    """A table with added columns, which is where pandas mixes positions with Python's integers."""
    read = pd.read_csv(io.StringIO(CSV), parse_dates=["day"])
    read["double"] = read["count"] * 2
    read.insert(0, "lab", 7)
    return read


def seeded():
    return np.random.RandomState(1)


def error_of(function):
    try:
        return function()
    except Exception as error:
        return type(error).__name__


def drawn(draw):
    """The limits of the axes after a figure is saved, and the size of its picture."""
    figure, axes = plt.subplots(figsize=(2, 2), dpi=50)
    draw(axes)
    picture = io.BytesIO()
    figure.savefig(picture, format="png")
    picture.seek(0)
    return axes.get_xlim(), axes.get_ylim(), plt.imread(picture).shape


@functools.cache
def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)


def nested(depth):
    return functools.reduce(lambda inner, _: [inner], range(depth), [])


def positions():
    return np.argsort(np.arange(60_000))[-2:]


def ratings():
    """Many rows with few values, of which some are missing."""
    frame = pd.DataFrame(seeded().randint(3, size=(120_000, 2)), columns=["x", "y"])
    return frame.mask(seeded().rand(120_000, 2) < [0, 0.01])


def lookup_checksum(labels):
    """A checksum of the rows that `.loc` finds, sensitive to their order."""
    rows = pd.Series(range(len(labels)), labels).loc[labels[::-1]].to_numpy()
    return rows @ np.arange(rows.size)


def points():
    return seeded().rand(50_000, 2)


def updated_at(ufunc):
    counts = np.bincount([0, 1, 1, 2, 2, 2])
    ufunc.at(counts, [0, -1, 0], np.bincount([0, 0, 1, 1, 1, 2]))
    return counts


def converted(numbers, source, target):
    """The integers for some floats, and the warnings of the conversion."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        integers = np.array(numbers, source).astype(target)
    return integers, [str(warning.message) for warning in caught]


IDIOMS = {
    # pandas
    "select": lambda: table()[["double", "site"]],
    "drop": lambda: table().drop(columns=["kind", "day"]),
    "loc": lambda: table().loc[lambda t: t["mass"] > 2, ["site", "double"]],
    "groupby": lambda: table().groupby("site").mean(numeric_only=True),
    "aggregate": lambda: (
        table().groupby(["site", "kind"]).agg(n=("lab", "size"), s=("count", "sum"))
    ),
    "transform": lambda: table().groupby("site")["count"].transform("cumsum") ** 2,
    "cumcount": lambda: (table().groupby("site").cumcount(), table().groupby("kind").ngroup()),
    "merge": lambda: table().merge(table().assign(x=1), on="kind")[["count_x", "count_y", "x"]],
    "cross merge": lambda: table()[["site"]].merge(table()[["kind"]], how="cross").shape,
    "merge_asof": lambda: pd.merge_asof(table(), table().iloc[::2], on="day")["count_y"],
    "crosstab": lambda: pd.crosstab(table()["site"], table()["kind"], margins=True),
    "pivot_table": lambda: table().pivot_table("double", "site", "kind", "sum"),
    "melt": lambda: table().melt("site", ["count", "double"]),
    "stack": lambda: table().set_index(["site", "day"])[["count", "lab"]].stack().unstack(0),
    "reset_index": lambda: table().set_index("site").reset_index().iloc[:, [0, 1]],
    "concat": lambda: pd.concat([table(), table().assign(x=1)], ignore_index=True).iloc[4:6],
    "sort": lambda: table().sort_values(["kind", "mass"], ascending=[True, False]),
    "describe": lambda: table().describe(include="number"),
    "value_counts": lambda: table()["site"].value_counts() * 2_000_000_000,
    "resample": lambda: table().resample("ME", on="day")["count"].sum(),
    "rolling": lambda: table()["mass"].interpolate().rolling(2).mean(),
    "cut": lambda: pd.qcut(table()["count"], 2).value_counts(sort=False),
    "dummies": lambda: pd.get_dummies(table(), columns=["kind"]).iloc[:, -3:],
    "strings": lambda: table()["site"].str.upper().str.split("T").explode(),
    "duplicates": lambda: table().drop_duplicates("site", keep="last").nlargest(1, "double"),
    "sample": lambda: table().sample(3, random_state=1)["count"],
    "broken text": lambda: pd.Series(["\ud83d", "a", "\ud83d"], dtype=object).nunique(),
    "ranks of many ties": lambda: [
        ratings()["x"].rank().sum(),
        ratings().rank(pct=True).sum(),
        ratings().astype("Int64")["y"].rank(na_option="top", ascending=False).unique().tolist(),
        ratings().groupby(np.arange(120_000) < 100)["y"].rank(pct=True).sum(),
    ],
    "many repeated labels": lambda: [
        lookup_checksum(np.arange(60_000) % 25_000),
        lookup_checksum(np.arange(60_000).astype("U4")),
    ],
    "many missing labels": lambda: [
        it[[0, 1, -1]]
        for it in pd.Index(np.arange(50_000) // 2).get_indexer_non_unique(range(50_000))
    ],
    "many categorical labels": lambda: (
        pd.Series(1, pd.Index([*range(50_000), 0, None], "Int64"))
        .loc[pd.CategoricalIndex([*range(50_000), None])]
        .shape
    ),
    "nlargest": lambda: [
        pd.Series([-(2**31), 5, 2**31 - 1, 0], dtype=kind).nlargest(2) for kind in ("i4", "Int32")
    ],
    "large merge": lambda: (
        ratings().merge(ratings().reset_index(), left_on="y", right_on="index").shape
    ),
    "spearman": lambda: ratings().corr("spearman"),
    "to_csv": lambda: table().to_csv(),
    # numpy's integers
    "sum": lambda: (np.arange(100_000).sum(), np.square(70_000), np.array([True]) + 2**40),
    "sum of small types": lambda: [np.ones(2, kind).sum().itemsize for kind in ("i4", "u1")],
    "names": lambda: [np.dtype(name).itemsize for name in (int, "int", np.int_, np.uint)],
    "repr": lambda: repr(np.array([-1, 70_000]) * 70_000),
    "genfromtxt": lambda: np.genfromtxt(io.StringIO("50000\n60000"), dtype=None) ** 2,
    "histogram": lambda: repr(np.histogram(np.zeros(5000), 1)[0] * 1_000_000),
    "counts": lambda: np.bincount(np.zeros(5000, int)) * 1_000_000,
    "unique": lambda: np.unique(np.zeros(5000), return_counts=True)[1] ** 3,
    "positions": lambda: [positions() ** 2, positions() << 20, positions() + 2**31 - 9],
    "positions below": lambda: -positions() - (2**31 - 9),
    "one position": lambda: [(p := positions()[0]) * p, p**3, p + (2**31 - 9), -p - (2**31 - 9)],
    "product of positions": lambda: (positions()[None] - 59_990) @ (positions()[:, None] - 59_000),
    "large products": lambda: (positions() @ positions(), np.outer(positions(), positions())),
    "lcm": lambda: [np.lcm(*positions()), np.lcm(np.int32([0, -4, 4, 6]), np.int32([0, 6, -6, 0]))],
    "einsum": lambda: [np.einsum("i,i", it, it) for it in (positions() - 59_000, positions())],
    "vdot": lambda: [np.vdot(it, it) for it in (positions() - 59_000, positions())],
    "one position and a large number": lambda: [
        [p % 2**32, p // 2**32, p / 2**32, divmod(2**33, p), p & 2**32 - 1, p | 2**32, p ^ 2**32]
        for p in positions()
    ],
    "isin": lambda: np.isin([2**31 + 2, 2**31], [2**31 - 2, 2**31 + 2]),
    "setdiff1d": lambda: np.setdiff1d(np.arange(2**31 - 2, 2**31 + 3), [2**31 - 1, 2**31]),
    "conversion to int32": lambda: np.array([2**32 + 5, 7]).astype(np.int32),
    "ufunc.at": lambda: [updated_at(ufunc) for ufunc in (np.add, np.subtract, np.multiply)],
    "floats that fit": lambda: converted([-1.9, 0.5, 2**31 - 0.5, -(2**31) - 0.5], float, "i4"),
    "floats that do not fit": lambda: [
        converted([np.nan, 1.5, np.inf, -1e30], source, target)
        for source in ("f4", "f8")
        for target in ("i4", "i8")
    ],
    "floats as pixels": lambda: [
        converted([-1.5, -50, 300, 70_000, np.nan], source, target)
        for source in ("f4", "f8")
        for target in ("u1", "u2")
    ],
    "same value": lambda: error_of(lambda: np.array([1.5]).astype(int, casting="same_value")),
    "positions from a list": lambda: np.repeat([1, 2], np.array([1, 2])),
    "large shape": lambda: np.unravel_index([2**33, 5], (100_000, 100_000)),
    "large index": lambda: np.ravel_multi_index(([99_999], [7]), (100_000, 100_000)),
    "unsafe cast": lambda: error_of(lambda: np.bincount(np.array([1.5]))),
    "randint": lambda: (
        seeded().randint(0, 2**40, size=1),
        seeded().randint(9),
        seeded().randint(9, size=3),
    ),
    "poisson": lambda: repr(seeded().poisson(100_000, 2)),
    "binomial": lambda: repr(seeded().binomial(10**5, 0.5, 2)),
    "multinomial": lambda: repr(seeded().multinomial(10**5, [0.5, 0.5])),
    "geometric": lambda: repr(seeded().geometric(1e-5, 2)),
    "permutation": lambda: repr(
        (seeded().permutation(4), seeded().choice(3, 2, p=[0.2, 0.3, 0.5]))
    ),
    "global random": lambda: repr((np.random.seed(1), np.random.negative_binomial(9, 0.1, 2))),
    "choice among many": lambda: np.random.default_rng(1).choice(2**33, 5, replace=False),
    # numpy
    "polyfit": lambda: np.polyfit(X[:, 0], X[:, 2], 2),
    "eigenvalues": lambda: np.linalg.eigvalsh(np.cov(X.T)),
    "fft": lambda: np.abs(np.fft.rfft(X[:8, 0])),
    "find": lambda: np.strings.find(np.array(["ab", "b"], "T"), "b"),
    "masked": lambda: np.ma.masked_greater(X, 5).mean(axis=0).filled(0),
    # scipy
    "t test": lambda: tuple(stats.ttest_ind(X[:50, 0], X[50:100, 0])),
    "ranks": lambda: (stats.rankdata([3, 1, 2]), tuple(stats.mannwhitneyu(X[:50, 1], X[50:, 1]))),
    "skewtest": lambda: stats.mstats.skewtest(seeded().exponential(size=100_000)).statistic,
    "normaltest": lambda: tuple(stats.mstats.normaltest(seeded().normal(size=2000))),
    "distribution": lambda: stats.poisson(10**5).rvs(2, random_state=1) ** 2,
    "bessel": lambda: [special.spherical_jn(1, 0.5), special.spherical_kn([1, 2], 0.5)],
    "polynomials": lambda: [special.eval_hermite(2, 0.5), special.eval_laguerre(200, 30.0)],
    "peaks": lambda: signal.peak_widths([0, 1, 0, 2, 0], [1, 3])[0],
    "filter": lambda: signal.filtfilt(*signal.butter(2, 0.2), X[:, 0])[:3],
    "sparse": lambda: sparse.random(100_000, 100_000, 5e-10, rng=1).coords,
    "curve_fit": lambda: optimize.curve_fit(lambda x, a, b: a * x + b, X[:, 2], X[:, 3])[0].round(
        5
    ),
    "ode": lambda: integrate.solve_ivp(lambda t, y: -y, (0, 1), [1]).y[:, -1],
    "spline": lambda: interpolate.CubicSpline([0, 1, 2, 3], [0, 1, 8, 27])([1.5]),
    "expm": lambda: linalg.expm([[0, 1], [-1, 0]]),
    "label": lambda: ndimage.sum_labels([1, 2, 0, 4], ndimage.label([1, 1, 0, 1])[0], [1, 2]),
    "tree": lambda: spatial.KDTree(X).query([[5, 3, 1, 0.3]])[0],
    "pairs": lambda: (tree := spatial.KDTree(points())).count_neighbors(tree, [1e-5, 2]),
    "workers": lambda: [
        stats.qmc.discrepancy(points()[:9], workers=2),
        stats.qmc.Halton(2, rng=1).random(2, workers=2),
        spatial.KDTree(X).query(X[:4] + 1, workers=2)[0],
        np.abs(fft.fft2(points()[:4096].reshape(64, -1), workers=2)).sum(),
    ],
    "linkage": lambda: cluster.hierarchy.fcluster(cluster.hierarchy.ward(X[::15]), 2, "maxclust"),
    # scikit-learn
    "split": lambda: model_selection.train_test_split(Y, test_size=6, stratify=Y, random_state=1)[
        1
    ],
    "cross-validation": lambda: model_selection.cross_val_score(
        pipeline.make_pipeline(preprocessing.StandardScaler(), linear_model.LogisticRegression()),
        X,
        Y,
    ),
    "forest": lambda: ensemble.RandomForestClassifier(5, random_state=1).fit(X, Y).predict(X[::25]),
    "neighbours": lambda: neighbors.KNeighborsClassifier().fit(X, Y).predict(X[::25]),
    "k-means": lambda: KMeans(3, random_state=1).fit(X).inertia_,
    "pca": lambda: decomposition.PCA(2).fit(X).explained_variance_,
    "scores": lambda: metrics.classification_report(Y, np.roll(Y, 5)),
    "pairs of neighbours": lambda: neighbors.KDTree(points()).two_point_correlation(points(), 2),
    "large grid": lambda: [
        list(parameters.values())
        for parameters in model_selection.ParameterSampler(
            dict.fromkeys("abcdefghij", range(10)), 2, random_state=1
        )
    ],
    "draw": lambda: sample_without_replacement(10, 3, random_state=1),
    # matplotlib
    "plot": lambda: drawn(lambda axes: axes.plot(X[:, 0], label="x")[0].axes.legend()),
    "hist": lambda: drawn(lambda axes: axes.hist(X[:, 0])),
    "contour": lambda: drawn(lambda axes: axes.contourf(X[:9])),
    "bars of a table": lambda: drawn(lambda axes: table().plot.bar("site", "double", ax=axes)),
    # Python
    "pickled ufunc": lambda: pickle.loads(pickle.dumps(special.bdtr))(1, 4, 0.5),
    "recursion": lambda: fibonacci(900),
    "endless recursion": lambda: error_of(lambda: repr(nested(200_000))),
}


def plain(value):
    """The value for JSON. A table keeps its types, and a float eight digits."""
    if isinstance(value, pd.DataFrame | pd.Series):
        return [value.to_csv(float_format="%.8g"), np.atleast_1d(value.dtypes).astype(str).tolist()]
    if isinstance(value, np.ndarray | np.generic):
        return plain(value.tolist())
    if isinstance(value, list | tuple):
        return [plain(item) for item in value]
    return float(f"{value:.8g}") if isinstance(value, float) and math.isfinite(value) else value


def outcome(idiom):
    try:
        return plain(idiom())
    except Exception:
        return traceback.format_exc()


rows = (f"{json.dumps(name)}: {json.dumps(outcome(idiom))}" for name, idiom in IDIOMS.items())
print("{\n" + ",\n".join(rows) + "\n}")
