"""Prepares CPython before its memory is stored in the program.

Imports what most scripts need, and the package `_polity`, whose modules act when they are imported.
"""

import importlib
import io
import runpy  # noqa: F401 (every run needs it)
import sys

import numpy
import pandas

sys.path.insert(0, "/usr/local/lib/polity-runtime")
importlib.import_module("_polity")
del sys.path[0]

import _polity.integers  # noqa: E402
import _polity.scripts  # noqa: E402
import _polity.snapshot  # noqa: E402
import _polity.task  # noqa: E402

_polity.snapshot.load_calls()
# The first use of these functions imports more modules.
pandas.read_csv(io.StringIO("a,b\n1,x\n")).groupby("b").a.mean().to_csv(io.StringIO())
numpy.random.default_rng()
_polity.snapshot.keep_objects()
