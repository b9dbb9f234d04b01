"""What Python tells a program about its run and its machine."""

import importlib
import os
import platform
import shutil
import tempfile
import time
import uuid
from pathlib import Path

before = time.time()
time.sleep(0.25)
assert round(time.time() - before, 2) == 0.25
print(time.time_ns(), time.process_time(), os.times(), time.tzname)
print(platform.platform(), platform.node(), os.cpu_count(), os.sched_getaffinity(0), os.getpid())
print(uuid.uuid4(), tempfile.mkdtemp(), set("abcdefgh"))

Path("made").mkdir()
for name in "qwerty":
    Path(f"made/{name}.py").write_text("")
    importlib.import_module(f"made.{name}")
assert list(Path("made").iterdir()) == sorted(Path("made").iterdir())
for kind in ["zip", "gztar"]:
    shutil.make_archive("archive", kind, "made")
shutil.rmtree("made")
