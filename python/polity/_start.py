"""Runs calls. Before that it loads the modules for it, unless the interpreter has them.

With an argument it only loads them.
"""

import sys
import types

# A line with the version, and then each module's name and source, separated by zero bytes.
with open("_polity_code", "rb") as file:  # noqa: PTH123 (pathlib has to be imported)
    version = file.readline().decode().strip()
    is_loaded = getattr(sys.modules.get("_polity_call"), "VERSION", None) == version
    parts = [] if is_loaded else file.read().decode().split("\0")
for name, source in zip(parts[::2], parts[1::2], strict=True):
    module = sys.modules[name] = types.ModuleType(name)
    module.__file__ = f"{name}.py"
    exec(compile(source, f"{name}.py", "exec", optimize=2), module.__dict__)
if not sys.argv[1:]:
    sys.modules["_polity_call"].main()
