"""Runs a notebook with Jupyter. Verifiers know this text, so a released version never changes."""

# An order replaces names in braces by parameters, so this file has no braces.
import os
import re
import sys

import nbformat
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError

book = nbformat.read(sys.argv[1], as_version=4)
is_r = "kernelspec" in book.metadata and book.metadata.kernelspec.get("language") == "R"
code = [cell for cell in book.cells if cell.cell_type == "code"]
for cell in code:
    cell.outputs = []
    cell.metadata.pop("execution", None)
    if any(tag in cell.metadata.get("tags", []) for tag in ("parameters", "injected-parameters")):
        for name in re.findall(r"(?m)^(\w+) *(?::[^=\n]+)?(?:=|<-)", cell.source):
            if name in os.environ and name not in ("HOME", "PATH", "LANG", "TZ", "TMPDIR"):
                text = os.environ[name]
                number = r"-?((0|[1-9]\d*)(\.\d*)?|\.\d+)([eE][-+]?\d+)?"
                words = "TRUE|FALSE|NULL" if is_r else "True|False|None"
                value = text if re.fullmatch(number + "|" + words, text) else repr(text)
                cell.source += "\n" + name + " = " + value
client = NotebookClient(
    book,
    kernel_name="ir" if is_r else "python3",
    extra_arguments=["--args", *sys.argv[2:]]
    if is_r
    else ["--IPKernelApp.code_to_run=__import__('sys').argv = " + repr(sys.argv[1:])],
    startup_timeout=600,
    record_timing=False,
    coalesce_streams=True,
)
try:
    client.execute()
except CellExecutionError as error:
    sys.exit(re.sub(r"\x1b\[[0-9;]*m", "", str(error)))
finally:
    for output in (output for cell in code for output in cell.outputs):
        if output.output_type == "stream":
            getattr(sys, output.name).write(output.text)
        if "text/plain" in output.get("data", ()):
            # Addresses depend on the timing of the kernel's threads.
            shown = output.data["text/plain"]
            output.data["text/plain"] = re.sub(r" at 0x[0-9a-fA-F]+(?=[>,;])", "", shown)
    nbformat.write(book, sys.argv[1][: -len("ipynb")] + "executed.ipynb")
