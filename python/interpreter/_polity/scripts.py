"""Lists the changes that let ordinary scripts run, and those that act as a run begins or ends."""

import sys
from collections.abc import Callable, Mapping
from typing import Any

from . import (  # noqa: F401 (they act when they are imported)
    advice,
    array_files,
    directories,
    event_loop,
    figures,
    floating_point,
    formats,
    local_time,
    lost_files,
    report,
    system,
    threads,
    unique_strings,
    waiting,
    wheels,
)
from .imports import after_import


def begin(argv: list[str], environ: Mapping[str, str]) -> None:
    """Runs before the script."""
    report.begin(argv, environ)
    if "TZ" in environ:
        local_time.set_zone(environ["TZ"])


def finish_threads(code: int) -> int:
    """Runs the threads and processes that nobody has waited for. Returns the exit code."""
    return _run_step(waiting.finish, code)


def finish_files(code: int) -> int:
    """Runs when the script has closed its files. Returns the exit code."""
    if memory_maps := sys.modules.get("_polity.memory_maps"):
        code = _run_step(memory_maps.flush_all, code)
    code = _run_step(figures.name_files, code)
    code = _run_step(lost_files.report, code)
    return _run_step(report.write, code)


def _run_step(step: Callable[[], None], code: int) -> int:
    try:
        step()
    except BaseException as error:
        sys.__excepthook__(type(error), error, error.__traceback__)
        return code or 1
    return code


# The following modules are loaded only together with the module that they change.


@after_import("mmap")
def _supply_memory_maps(module: Any) -> None:
    from . import memory_maps

    memory_maps.install(module)


@after_import("multiprocessing")
def _supply_processes(module: Any) -> None:
    from . import processes

    processes.install(module)


@after_import("multiprocessing.pool")
def _supply_pools(module: Any) -> None:
    from . import pools

    module.Pool, module.ThreadPool = pools.Pool, pools.ThreadPool


@after_import("concurrent.futures.thread")
def _supply_thread_executor(module: Any) -> None:
    from . import executors

    executors.change_thread_executor(module.ThreadPoolExecutor)


@after_import("concurrent.futures.process")
def _supply_process_executor(module: Any) -> None:
    from . import executors

    executors.change_process_executor(module.ProcessPoolExecutor, module.BrokenProcessPool)
