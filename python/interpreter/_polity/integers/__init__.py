"""Lets the libraries compute with 64-bit integers in a 32-bit interpreter.

`crates/execution/src/python` changes numpy's default integer to `int64`. Positions (`intp`) and C's
`long` keep 32 bits, and these modules patch code that assumes all three are the same type.
"""

from . import in_numpy, in_pandas, in_random, in_scipy, in_sklearn, overflow

__all__ = ["in_numpy", "in_pandas", "in_random", "in_scipy", "in_sklearn", "overflow"]
