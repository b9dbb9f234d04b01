"""Gives random integers 64 bits, with the numbers that the same seed gives on a 64-bit machine."""

import functools
import math
from collections.abc import Callable
from typing import Any

import numpy
from numpy.random import Generator, RandomState, mtrand

from _polity.builtin_types import set_attribute

from .convert import POSITION_MAX, widen

# These draw numbers of C's `long`.
_DISTRIBUTIONS = (
    "binomial geometric hypergeometric logseries multinomial negative_binomial poisson zipf"
)
# numpy squares a binomial draw's distance from the mean in 32 bits. Below this variance, an
# overflow needs a draw more than six standard deviations away.
_MAX_BINOMIAL_VARIANCE = 5e7


def _around(cls: type, *names: str) -> Callable[[Any], None]:
    """Replaces methods by the decorated function, which gets the original as its first argument."""

    def install(replacement: Any, name: str) -> None:
        original = getattr(cls, name)

        @functools.wraps(original)
        def method(self: Any, *args: Any, **options: Any) -> Any:
            return replacement(original, self, *args, **options)

        set_attribute(cls, name, method)
        if cls is RandomState:
            for module in (numpy.random, mtrand):
                setattr(module, name, getattr(mtrand._rand, name))

    def install_all(replacement: Any) -> None:
        for name in names:
            install(replacement, name)

    return install_all


@_around(RandomState, *_DISTRIBUTIONS.split())
def _distribution(original: Any, self: Any, *args: Any, **options: Any) -> Any:
    drawn = original(self, *args, **options)
    # The compiled code gives the nearest limit in place of a larger number.
    if drawn == POSITION_MAX if type(drawn) is int else (drawn == POSITION_MAX).any():
        raise OverflowError(
            f"{original.__name__} draws only numbers below 2**31 in this interpreter; "
            "use numpy.random.default_rng()"
        )
    return widen(drawn)


@_around(RandomState, "binomial", "multinomial")
def _limit_trials(original: Any, self: Any, *args: Any, **options: Any) -> Any:
    drawn = original(self, *args, **options)
    n, p = [*args, *(options[name] for name in ("n", "p", "pvals") if name in options)][:2]
    # The variance is at most n, which is quicker to check.
    if (n if type(n) is int else numpy.max(n, initial=0)) > _MAX_BINOMIAL_VARIANCE:
        n, p = numpy.asarray(n, float), numpy.asarray(p, float)
        if numpy.any(n * p * (1 - p) > _MAX_BINOMIAL_VARIANCE):
            raise OverflowError(
                f"{original.__name__} cannot handle this many trials in this interpreter; "
                "use numpy.random.default_rng()"
            )
    return drawn


@_around(RandomState, "hypergeometric")
def _hypergeometric(
    original: Any, self: Any, ngood: Any, nbad: Any, *rest: Any, **more: Any
) -> Any:
    """The compiled code loops forever if the size of the population overflows."""
    if numpy.any(numpy.add(ngood, nbad, dtype=float) > POSITION_MAX):
        raise OverflowError(
            "hypergeometric needs ngood + nbad below 2**31 in this interpreter; for a larger "
            "population, approximate it with binomial"
        )
    return original(self, ngood, nbad, *rest, **more)


@_around(RandomState, "randint")
def _randint(
    original: Any, self: Any, low: Any, high: Any = None, size: Any = None, dtype: Any = int
) -> Any:
    if dtype is not int:
        return original(self, low, high, size, dtype)
    drawn = original(self, low, high, size, numpy.int64)
    return int(drawn) if size is None and drawn.ndim == 0 else drawn


@_around(RandomState, "permutation")
def _permutation(original: Any, self: Any, x: Any) -> Any:
    drawn = original(self, x)
    return widen(drawn) if isinstance(x, int | numpy.integer) else drawn


@_around(RandomState, "choice")
def _choice(original: Any, self: Any, a: Any, *args: Any, **options: Any) -> Any:
    drawn = original(self, a, *args, **options)
    return widen(drawn) if isinstance(a, int | numpy.integer) else drawn


@_around(Generator, "choice")
def _choice_among_many(
    original: Any,
    self: Any,
    a: Any,
    size: Any = None,
    replace: Any = True,
    p: Any = None,
    axis: Any = 0,
    shuffle: Any = True,
) -> Any:
    """Floyd's algorithm, as numpy has it. Its own loop counts with 32 bits, and never ends."""
    if replace or p is not None or not isinstance(a, int | numpy.integer) or a <= POSITION_MAX:
        return original(self, a, size, replace, p, axis, shuffle)
    count = 1 if size is None else math.prod(numpy.atleast_1d(size).tolist())
    limits = numpy.arange(int(a) - count, int(a))
    chosen: dict[int, None] = {}
    for limit, number in zip(limits.tolist(), self.integers(limits + 1).tolist(), strict=True):
        chosen[limit if number in chosen else number] = None
    sample = list(chosen)
    if shuffle:
        lasts = numpy.arange(count - 1, 0, -1)
        for last, other in zip(lasts.tolist(), self.integers(lasts + 1).tolist(), strict=True):
            sample[last], sample[other] = sample[other], sample[last]
    return sample[0] if size is None else numpy.array(sample, numpy.int64).reshape(size)
