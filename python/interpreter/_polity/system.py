"""Answers questions about the user and the machine, and refuses programs and the network."""

import _socket
import errno
import os
import subprocess
import threading
from typing import Any

from .builtin_functions import set_functions
from .imports import after_import

_USER_NAME = "polity"
# The first ordinary user of a Linux system.
_USER_ID = 1000

_mask = 0o022


def _user_id() -> int:
    return _USER_ID


def _umask(mask: int, /) -> int:
    """Only remembers the mask, because the files of a task have no permissions."""
    global _mask
    previous, _mask = _mask, mask & 0o777
    return previous


def _no_network(*_: Any, **__: Any) -> Any:
    advice = "give it files, with --each or --input"
    raise OSError(errno.ENETUNREACH, f"a task has no network; {advice}")


def _no_programs(*_: Any, **__: Any) -> Any:
    advice = "run them before the job, and give it their files with --input"
    raise OSError(errno.ENOTSUP, f"a task cannot start other programs; {advice}")


@after_import("getpass")
def _name_user(module: Any) -> None:
    from_environment = module.getuser

    def getuser() -> str:
        try:
            return str(from_environment())
        except OSError:
            return _USER_NAME

    module.getuser = getuser


# `os.fork` stays absent, because libraries look for it before they choose another way.
set_functions(
    os,
    getuid=_user_id,
    geteuid=_user_id,
    getgid=_user_id,
    getegid=_user_id,
    getgroups=lambda: [_USER_ID],
    getlogin=lambda: _USER_NAME,
    getppid=lambda: 1,
    cpu_count=lambda: 1,
    process_cpu_count=lambda: 1,
    sched_getaffinity=lambda _: {0},
    umask=_umask,
    system=_no_programs,
)
# `scipy.fft.set_backend` needs it.
threading.get_native_id = threading.get_ident
# The library has no such function, and everything that connects begins with it.
_socket.getaddrinfo = _no_network
subprocess.Popen.__init__ = _no_programs  # type: ignore[method-assign]
