"""Checks products and factorisations against `einsum`, which does not use BLAS."""

from itertools import product

import numpy as np
from numpy.testing import assert_allclose, assert_array_equal
from scipy import linalg

# Small and large, odd and even, and past the parts of 128 columns and 512 terms.
SHAPES = [(3, 2, 5), (17, 33, 9), (131, 21, 38), (18, 5, 1030), (1, 70, 64), (70, 1, 64)]
generator = np.random.default_rng(0)


def whole(dtype, *shape):
    """Small whole numbers, whose products are exact in any order."""
    return generator.integers(-4, 5, shape).astype(dtype)


def times(a, b):
    return np.einsum("ik,kj->ij", a, b)


def check_products(dtype, m, n, k):
    a, b, c = whole(dtype, m, k), whole(dtype, k, n), whole(dtype, m, n)
    gemm, gemv, syrk = linalg.get_blas_funcs(["gemm", "gemv", "syrk"], dtype=dtype)
    ab, gram, square = times(a, b), times(a, a.T), whole(dtype, m, m)
    for first, second in product([0, 1], repeat=2):
        x, y = a.T if first else a, b.T if second else b
        assert_array_equal(a.copy("CF"[first])[1:] @ b.copy("CF"[second])[:, 1:], ab[1:, 1:])
        assert_array_equal(gemm(2, x, y, -3, c, first, second), 2 * ab - 3 * c)
        triangle = np.tri(m) if second else np.tri(m).T
        expected = np.where(triangle, 2 * gram - 3 * square, square)
        assert_array_equal(syrk(2, x, -3, square, trans=first, lower=second), expected)
        step = -1 if second else 1
        found = gemv(2, x, b[::step, 0], -3, c[:, 0], incx=step, trans=first)
        assert_array_equal(found, (2 * ab - 3 * c)[:, 0])
    assert_array_equal(np.matmul(a, b[:, 0], out=c.copy()[:, 0]), ab[:, 0])
    assert_array_equal(np.matmul(a, a.T, out=square * np.nan), gram)
    assert_array_equal(gemm(1, a, b, 0, c * np.nan), ab)
    assert_array_equal(a[:, :0] @ b[:0], 0 * c)
    a[0, -1] = np.nan
    assert_array_equal(a @ b, times(a, b))


def check_factorisations(dtype, n):
    a, b = whole(dtype, n, n) + 99 * np.eye(n, dtype=dtype), whole(dtype, n, 7)
    gemm = linalg.get_blas_funcs("gemm", dtype=dtype)
    assert_array_equal(gemm(0, a * np.nan, a, 2, a), 2 * a)
    lower, (q, r), (u, s, vt) = linalg.cholesky(a + a.T, lower=True), linalg.qr(a), linalg.svd(a)
    for left, right, expected in [
        (a[::-1], linalg.solve(a[::-1], b), b),
        (a, linalg.inv(a) @ b, b),
        (lower, linalg.solve_triangular(lower, b, lower=True), b),
        (lower, lower.T @ b, times(a + a.T, b)),
        (q, r @ b, times(a, b)),
        (u * s, vt @ b, times(a, b)),
    ]:
        tolerance = 200 * np.finfo(dtype).eps * abs(expected).max()
        assert_allclose(times(left, right), expected, rtol=0, atol=tolerance)


for dtype in [np.float32, np.float64]:
    for shape in SHAPES:
        check_products(dtype, *shape)
    check_factorisations(dtype, 259)
# A single chain of additions would be off by 0.2%.
tall = np.full((300_000, 2), 0.1, np.float32)
assert_allclose([tall.T @ tall, tall.T @ tall.copy()], 3000, rtol=1e-4)
print("equal")
