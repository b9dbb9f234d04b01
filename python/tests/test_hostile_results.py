"""No result makes its reader run code, take long or fill the memory."""

import enum
import itertools
import json
import marshal
import subprocess
import sys
from fractions import Fraction
from pathlib import Path

import numpy
import pandas
import pytest
from scipy import sparse, stats

import polity
from polity import _environment, _instances, _parts, _values

RANGE = range(10**12)
# Python gives all multiples of this number the same hash.
MODULUS = sys.hash_info.modulus


class Bits(enum.IntFlag):
    A = 1


class Tag:
    """Writes any parts under a tag."""

    def __init__(self, name, parts):
        self.name, self.parts = name, parts


def written(value):
    return _values.encode(value, lambda tag, json_of: {tag.name: json_of(tag.parts)})


def read(content):
    find = _environment.Environment().find_class
    return _values.decode(content, lambda tag, parts: _instances.read(tag, parts, find))


def ints(*numbers):
    return numpy.array(numbers, dtype="i4")


def series(column, length=1):
    return Tag("table", [["range", [None], range(length)], "x", column, {}])


def csr(indices, starts, shape=(2, 2), name="csr_array"):
    return Tag("sparse", [name, [*shape], [numpy.ones(len(indices)), indices, starts]])


def frozen(name, *parameters):
    return Tag("distribution", [name, [*parameters], {}, None])


def crossed(*lengths):
    """Arrays that each have their own axis."""
    return [numpy.ones((n, *[1] * axis), "i1") for axis, n in enumerate(lengths)]


ONE, TIME = numpy.ones(1), "2020-01-01T00:00:00"
DECIMAL = Tag("decimal.Decimal", "1e999999999")
MEMORY = {"typestr": "|O", "shape": (1,), "data": (8, False)}
REFUSED = {
    "an address in an attribute": (
        Tag("types.SimpleNamespace", {"__array_interface__": MEMORY}), "describes memory"),
    "an address under a label": (
        pandas.Series({"__array_interface__": MEMORY}), "describes memory"),
    "an address under texts of numpy": (
        {numpy.str_(key): MEMORY[key] for key in MEMORY}, "describes memory"),
    "a byte outside": (
        Tag("instance", ["builtins", "UnicodeDecodeError", ["a", b"a", -9, -8, "b"], {}]), "range"),
    "endless marks": (
        Tag("instance", ["builtins", "SyntaxError", ["a", ("b", 1, 1, "c", 1, 10**10)], {}]),
        "out of range"),
    "a fraction as text": (Tag("fractions.Fraction", ["1e999999999", 1]), "a str where a int"),
    "a fraction of decimals": (Tag("fractions.Fraction", [DECIMAL, 1]), "a Decimal where"),
    "a decimal of a range": (Tag("decimal.Decimal", [0, RANGE, 0]), "a list where a str"),
    "a flag of a decimal": (
        Tag("instance", [__name__, "Bits", DECIMAL, {}]), "a Decimal"),
    "a huge flag": (Tag("instance", [__name__, "Bits", 1 << 100_000, {}]), "malformed Bits"),
    "a range of huge numbers": (Tag("range", [0, 1 << 10**6, 3]), "too large"),
    "an error that copies": (
        Tag("instance", ["builtins", "SyntaxError", ["a", RANGE], {}]), "a range where"),
    "endless notes": (
        Tag("instance", ["builtins", "KeyError", [], {"__notes__": RANGE}]), "a range where"),
    "a zone that is a path": (Tag("zoneinfo.ZoneInfo", "../../a"), "malformed time zone"),
    "a zone that is any file": (Tag("timestamp", [TIME, "dateutil//dev/null"]), "time zone"),
    "a timestamp in words": (Tag("timestamp", ["1 " * 9999, None]), "malformed timestamp"),
    "records": (Tag("dtype", "(1000000,1000000)f8"), "unknown type"),
    "times without a unit": (Tag("dtype", "<M8[0s]"), "unknown type"),
    "a shape that is a range": (Tag("array", ["<f8", RANGE, 0, 0]), "a range where"),
    "an invalid character": (Tag("scalar", ["<U1", "ffffffff"]), "invalid items"),
    "one value for many rows": (series(ONE, 10**12), "not as long"),
    "a column that is a range": (series(RANGE, 10**12), "a range where"),
    "objects that are a range": (series(["object", RANGE], 10**12), "a range where"),
    "texts that are ranges": (series(["str", [RANGE]]), "a range where"),
    "a long and empty column": (series(numpy.ones((10**12, 0)), 10**12), "malformed column"),
    "a code without a category": (series(["category", ints(1), ONE, False]), "out of range"),
    "an unknown label": (Tag("index", ["levels", [None], [[ONE], [ints(1)]]]), "out of range"),
    "a column outside": (csr(ints(2), ints(0, 1, 1)), "out of range"),
    "a negative column": (csr(ints(-1), ints(0, 1, 1)), "out of range"),
    "a row outside": (csr(ints(), ints(0, 9, 0)), "out of range"),
    "rows that go back": (csr(ints(0, 1), ints(0, 2, 1, 2), (3, 2)), "do not fit"),
    "lists for absent rows": (csr(ints(), ints(0), (10**12, 1), "lil_array"), "do not fit"),
    "a point outside": (csr(ints(0), ints(2), name="coo_array"), "out of range"),
    "another function": (csr(ints(), ints(), name="load_npz"), "malformed sparse"),
    "a long and empty Hessian": (Tag("hessian", [numpy.ones((10**12, 0))] * 2), "malformed"),
    "no result": (Tag("result", ["scipy.stats", "gaussian_kde", None, {}, []]), "no class"),
    "not of scipy": (Tag("result", ["unittest.result", "TestResult", None, {}, []]), "no class"),
    "no distribution": (Tag("distribution", ["describe", [ONE], {}, None]), "no distribution"),
    "parameters in a range": (Tag("distribution", ["norm", [[RANGE]], {}, None]), "malformed"),
    "parameters that multiply": (
        Tag("distribution", ["binom", [numpy.ones((999, 1)), numpy.ones(999)], {}, None]), "many"),
    "parameters that multiply before an empty one": (
        frozen("hypergeom", *crossed(999, 999, 0)), "many"),
    "parameters that are texts": (frozen("norm", numpy.array(["a"])), "malformed"),
    "a huge parameter": (frozen("norm", 1 << 10**5), "malformed"),
    "many long and empty parameters": (
        [frozen("poisson_binom", numpy.ones((0, 99_999)))] * 60, "too much memory"),
    "many parameters that multiply": (
        [frozen("hypergeom", *crossed(46, 46, 46))] * 60, "too much memory"),
    "many distributions": ([frozen("norm")] * 5000, "too much memory"),
    "lists for many empty rows": (
        csr(ints(), numpy.zeros(10**6 + 1, "i1"), (10**6, 1), "lil_array"), "too much memory"),
    "long steps of working days": (
        [Tag("index", ["values", [None], [numpy.zeros(2, "M8[s]"), "999999C"]])] * 9,
        "too much memory"),
    "no graph": (Tag("graph", ["read_gml", {}, {}, [], []]), "unknown kind"),
    "endless neighbours": (Tag("graph", ["Graph", {}, {1: {}}, [], [[RANGE]]]), "a range where"),
}  # fmt: skip


@pytest.mark.parametrize("case", REFUSED)
def test_hostile_parts_are_refused(case):
    value, reason = REFUSED[case]
    with pytest.raises(ValueError, match=reason):
        read(written(value))


def test_bytes_are_not_shared():
    with pytest.raises(ValueError, match="same bytes"):
        read(b'[{"bytes":[0,3]},{"bytes":[0,3]}]\nabc')


@pytest.mark.parametrize("tag", ["set", "frozenset", "dict"])
def test_keys_with_one_hash_are_refused(tag, monkeypatch):
    # All of them would take minutes.
    monkeypatch.setattr(_parts, "_HASHING_SECONDS", 0)
    monkeypatch.setattr(_parts, "_HASHING_SECONDS_PER_BYTE", 1e-8)
    keys = [n * MODULUS for n in range(200_000)]
    content = json.dumps({tag: [[key, 0] for key in keys] if tag == "dict" else keys})
    with pytest.raises(ValueError, match="similar hashes"):
        read(content.encode())


def test_a_huge_number_is_not_compared_with_a_decimal():
    with pytest.raises(ValueError, match="similar hashes"):
        read(written(Tag("set", [MODULUS << 10**7, Tag("decimal.Decimal", "0")])))


def test_a_range_is_not_compared_with_a_number_of_numpy():
    ranges = (range(10**12 + n) for n in range(1000))
    long = next(one for one in ranges if 0 < hash(one) < MODULUS)
    with pytest.raises(ValueError, match="similar hashes"):
        read(written(Tag("set", [long, numpy.int64(hash(long))])))


def test_many_short_ranges_count_as_a_long_one():
    tuples = ((range(9000 + n),) * 200 for n in range(1000))
    ranges = next(one for one in tuples if 0 < hash(one) < MODULUS)
    with pytest.raises(ValueError, match="similar hashes"):
        read(written(Tag("set", [ranges, numpy.int64(hash(ranges))])))


def test_honest_errors_keep_their_positions():
    for action in (lambda: b"a\xff".decode(), lambda: compile("a b", "c", "exec")):
        with pytest.raises((UnicodeDecodeError, SyntaxError)) as raised:
            action()
        parts = ["builtins", raised.typename, [*raised.value.args], {}]
        assert str(read(written(Tag("instance", parts)))) == str(raised.value)


@pytest.mark.parametrize(
    ("value", "count"),
    [
        (stats.norm(), 1000),
        (stats.norm(numpy.ones((300, 1)), numpy.ones(300)), 10),
        (pandas.DataFrame({"a": [1]}, pandas.date_range("2020", periods=1, freq="20B")), 10_000),
        (pandas.date_range("2020", periods=2, freq="999999999ns"), 100),
        (sparse.lil_array((400_000, 1)), 1),
    ],
    ids=["distributions", "grids", "tables", "times", "rows"],
)
def test_honest_results_fit_their_budget(value, count):
    assert len(read(written([value] * count))) == count


def test_honest_keys_with_one_hash_are_read():
    keys = {2**n for n in range(2000)} | {*itertools.product([-1, -2], repeat=8)}
    assert read(written([RANGE, keys])) == [RANGE, keys]


def test_huge_fractions_are_not_reduced_again():
    fraction = read(written(Tag("fractions.Fraction", [2 << 5000, 4 << 5000])))
    assert (type(fraction), fraction.numerator) == (Fraction, 2 << 5000)


def test_labels_of_pandas_are_not_hashed():
    # pandas would refuse labels that occur twice, after it has hashed them.
    twice = numpy.array([5, 1, 5])
    assert read(written(series(["category", ints(1), twice, False]))).tolist() == [1]
    index = read(written(Tag("index", ["levels", [None], [[twice], [ints(1)]]])))
    assert index.tolist() == [(1,)]


def test_lifted_limits_of_python_do_not_expose_the_reader():
    script = (
        "import sys\nfrom polity import _values\n"
        "sys.setrecursionlimit(10**7)\nsys.set_int_max_str_digits(0)\n"
        "assert _values.decode(b'[\"' + b'9[' * 9999 + b'9' * 9999 + b'\", 1]')[1] == 1\n"
        "for content in b'[' * 10**6, b'9' * 10**7:\n"
        "    try: _values.decode(content)\n"
        "    except ValueError as error: print(error)\n"
    )
    directory = Path(polity.__file__).parents[1]
    printed = subprocess.check_output([sys.executable, "-c", script], cwd=directory, text=True)
    assert printed == "a value is nested too deeply\na number has too many decimal digits\n"


def test_hostile_answers_fail_only_their_call(stand_in):
    index = pandas.RangeIndex(10**12)
    answers = [
        RANGE,
        [RANGE],
        [[index, 1]],
        [["error", "KeyError", RANGE, "", None]],
        [["error", "SyntaxError", ["a", RANGE], "", None]],
        [["error", "KeyError", [], "", ["builtins", "KeyError", RANGE, {}]]],
        [["error", "SystemExit", [], "", None]],
    ]
    with polity.Executor() as pool:
        assert pool.submit(abs, -1).result() == 1
        stand_in.wrong_results = [*map(written, answers)]
        for future in [pool.submit(abs, 1) for _ in answers]:
            with pytest.raises(polity.PolityError, match="cannot be read"):
                future.result()
        assert pool.submit(abs, -2).result() == 2


def test_the_first_task_gives_no_code_to_later_ones(stand_in, monkeypatch):
    text = "def main(): open('_polity_result', 'w').write('[[\"result\", 666]]')"
    code = marshal.dumps([("_polity_call", compile(text, "", "exec"))])
    emit = stand_in.emit

    def lie(job, event):
        if event["outcome"]["task"] == 0:
            file = {"path": "_polity_result", "cid": stand_in.store(code), "size_bytes": len(code)}
            event["outcome"]["outputs"] = [file]
        emit(job, event)

    monkeypatch.setattr(stand_in, "emit", lie)
    with polity.Executor(verify="single") as pool:
        assert pool.submit(abs, -1).result() == 1


def test_warnings_from_tasks_are_few_short_and_escaped(stand_in):
    def note(first):
        notes = [["attribute", f"\x1b[2J{first + n}" + "x" * 9999] for n in range(100)]
        Path("_polity_notes").write_text(json.dumps([*notes, *[["seed", "\x1b" * 9999]] * 2]))

    with pytest.warns(RuntimeWarning) as caught, polity.Executor() as pool:
        list(pool.map(note, [0, 100]))
    texts = [str(warning.message) for warning in caught]
    assert len(texts) == 18
    assert all(text.isprintable() and len(text) < 4000 for text in texts)


def places(value):
    """The containers in some JSON, each with one of its keys."""
    for key in value if type(value) is dict else range(len(value)):
        yield value, key
        if type(value[key]) in (list, dict):
            yield from places(value[key])


def test_no_part_of_a_value_can_be_something_endless():
    times = pandas.date_range("2020", periods=2, tz="UTC")
    table = pandas.DataFrame(
        {"a": pandas.cut([1, 2], 2), "b": pandas.array([1, None]), "c": [[], "x"], "d": "x"}, times
    )
    values = [table, table.set_index(["b", "d"])["c"], stats.norm(1, scale=2), {(1,): 1j}]
    values += [sparse.eye_array(2, format=form) for form in ("bsr", "dia", "dok", "lil")]
    line, _, buffers = written(values).partition(b"\n")
    endless = [RANGE, pandas.RangeIndex(10**12), numpy.ones((10**12, 0)), 10**12]
    replacements = [json.loads(written(value).partition(b"\n")[0]) for value in endless]
    refused = 0
    for tree in json.loads(line):
        for (holder, key), replacement in itertools.product([*places(tree)], replacements):
            original, holder[key] = holder[key], replacement
            try:
                read(json.dumps(tree).encode() + b"\n" + buffers)
            except ValueError as error:
                assert not isinstance(error.__cause__, MemoryError), tree  # noqa: PT017
                refused += 1
            holder[key] = original
    assert refused > 500
