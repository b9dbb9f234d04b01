"""Runs a program under the system call filter of a unit: systemd_filter.py UNIT PROGRAM ARG..."""

import errno
import importlib
import os
import subprocess
import sys
from pathlib import Path

seccomp = importlib.import_module("seccomp")


def _calls(names: list[str]) -> set[str]:
    """Expands groups such as @system-service as the installed systemd does."""
    calls = {name for name in names if not name.startswith("@")}
    if groups := set(names) - calls:
        text = subprocess.check_output(["systemd-analyze", "syscall-filter", *groups], text=True)
        members = [line.strip() for line in text.splitlines() if line.startswith(" ")]
        calls |= _calls([name for name in members if not name.startswith("#")])
    return calls


def _main() -> None:
    lines, allowed = Path(sys.argv[1]).read_text().splitlines(), _calls(["@default"])
    for key, _, value in (line.partition("=") for line in lines):
        if key == "SystemCallFilter":
            calls = _calls(value.lstrip("~").split())
            allowed = allowed - calls if value.startswith("~") else allowed | calls
    rules = seccomp.SyscallFilter(seccomp.ERRNO(errno.EPERM))
    # A filter cannot read the flags of these calls, so systemd hides them.
    for setting, call in [("RestrictSUIDSGID", "openat2"), ("RestrictNamespaces", "clone3")]:
        if f"{setting}=yes" in lines:
            allowed.discard(call)
            rules.add_rule(seccomp.ERRNO(errno.ENOSYS), call)
    for call in allowed:
        if seccomp.resolve_syscall(seccomp.Arch.NATIVE, call) >= 0:
            rules.add_rule(seccomp.ALLOW, call)
    rules.load()
    os.execv(sys.argv[2], sys.argv[2:])


if __name__ == "__main__":
    _main()
