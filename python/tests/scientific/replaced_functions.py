"""Holds the functions of `python/extensions/speed` to slower ways of computing the same."""

import decimal
import math
import operator
import struct
import tracemalloc

import numpy as np

random = np.random.default_rng(1)
SPECIAL = [0.0, -0.0, 1.0, -1.0, np.inf, -np.inf, np.nan, -np.nan, 5e-324, 710.0, -730.0, 1e22]


def layouts(values):
    """The values as a contiguous array, with a stride, and backwards."""
    return [values.copy(), np.repeat(values, 2)[::2], values[::-1].copy()[::-1]]


def floats(dtype, count):
    values = np.concatenate([random.normal(0, 5, count), SPECIAL * 2]).astype(dtype)
    return random.permutation(values)


def check_arithmetic(dtype):
    a, b = floats(dtype, 61), floats(dtype, 61)
    names = "add sub mul truediv lt le gt ge"
    for function in (getattr(operator, name) for name in names.split()):
        for x, y in [(a, b), (a, b[7]), (a[7], b)]:
            expected = [function(*pair) for pair in np.broadcast(x, y)]
            np.testing.assert_array_equal(function(x, y), expected)
    for function in (np.negative, np.absolute, np.square):
        np.testing.assert_array_equal(function(a), [function(x) for x in a])
    counts = np.arange(100, dtype=dtype)
    assert np.cumsum(counts)[-1] == -np.subtract.reduce(counts) == 4950
    counts[1:] += counts[:-1]
    assert counts[1:].tolist() == list(range(1, 199, 2))


def check_elementary(dtype):
    values = floats(dtype, 2500)
    exponents = np.where(random.random(values.size) < 0.5, values.round(), values[::-1])
    wide = values.astype(np.longdouble)[:100]
    for function in (np.exp, np.log, np.log2, np.log10, np.log1p, np.sin, np.cos, np.power):
        more = [exponents] if function is np.power else []
        found = function(values, *more)
        expected = function(wide, *(array[:100] for array in more)).astype(dtype)
        np.testing.assert_allclose(found[:100], expected, rtol=np.finfo(dtype).eps)
        for array in layouts(values):
            np.testing.assert_array_equal(function(array, *more, out=array), found)
        singles = [function(*row) for row in zip(values[:100], *more, strict=False)]
        np.testing.assert_allclose(singles, found[:100], rtol=np.finfo(dtype).eps if more else 0)
    special = np.array([0.0, -1.0, np.inf, np.nan], dtype)
    np.testing.assert_array_equal(np.log(special), [-np.inf, np.nan, np.inf, np.nan])
    assert np.power.accumulate(np.array([2, 3, 3], dtype)).tolist() == [2, 8, 512]


def check_sorts(values):
    def key(at):
        return (True, 0) if values[at] != values[at] else (False, values[at])

    order = sorted(range(values.size), key=key)
    np.testing.assert_array_equal(np.sort(values), values[order])
    assert np.argsort(values, kind="stable").tolist() == order
    np.testing.assert_array_equal(values[np.argsort(values)], values[order])
    groups = random.integers(0, 3, values.size)
    assert np.lexsort([values, groups]).tolist() == sorted(order, key=lambda at: groups[at])
    ranks = [0, 1, values.size // 2, values.size // 2 + 1, values.size - 1]
    parted = np.partition(values, ranks)
    np.testing.assert_array_equal(parted[ranks], values[order][ranks])
    np.testing.assert_array_equal(np.sort(parted[: ranks[2]]), values[order][: ranks[2]])


def check_text():
    numbers = list(struct.unpack("2000d", random.bytes(16_000)))
    numbers += [*(2.0**power for power in range(-70, 70)), 1e16, 1e-5, 1e23, 123456.0, 0.001, 0.1]
    for number in filter(math.isfinite, numbers):
        text = repr(number)
        assert float(text) == number
        slow = np.format_float_scientific(number, unique=True)
        assert decimal.Decimal(text) == decimal.Decimal(slow), text
        assert str(np.float64(number)) == text
    assert [repr(x) for x in (1e16, 1e15, 1e-5, -0.0)] == ["1e+16", f"{10**15}.0", "1e-05", "-0.0"]
    assert [float(text) for text in ("1e999", "-0", ".5", "5.", "+1_0")] == [np.inf, 0, 0.5, 5, 10]
    assert complex("1.5-2e3j") == 1.5 - 2000j


def check_allocator():
    tracemalloc.start()
    kept = [str(number) for number in range(10_000)]
    traced, _ = tracemalloc.get_traced_memory()
    del kept
    assert traced > 250_000 > 10 * tracemalloc.get_traced_memory()[0]
    tracemalloc.stop()


with np.errstate(all="ignore"):
    for dtype in (np.float64, np.float32):
        check_arithmetic(dtype)
        check_elementary(dtype)
        check_sorts(floats(dtype, 500))
        check_sorts(floats(dtype, 500).round())
check_sorts(np.append(1 + random.integers(0, 300, 500) * 2.0**-52, -1e300))
check_sorts(random.integers(-(2**63), 2**63, 500))
check_sorts(random.integers(-9, 9, 500, np.int32))
check_text()
check_allocator()
print("equal")
