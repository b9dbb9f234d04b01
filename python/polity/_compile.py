"""Compiles the modules that run calls, on another machine: its Python has another form of code.

Its arguments are the version of the modules and their names. An interpreter that was made with the
same version has loaded them already.
"""

import marshal
import sys
from pathlib import Path

version, *names = sys.argv[1:]
known = getattr(sys.modules.get("_polity_call"), "VERSION", None) == version
code = [
    (name, compile(Path(f"{name}.py").read_text(), f"{name}.py", "exec", optimize=2))
    for name in names
    if not known
]
Path("_polity_result").write_bytes(marshal.dumps(code))
