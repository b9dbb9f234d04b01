"""Lets matplotlib find its fonts, and saves the figures that a script shows."""

import functools
import importlib.machinery
import io
import itertools
import os
import sys
import weakref
from pathlib import Path
from typing import Any

from .callers import called_by_script
from .imports import after_import
from .notes import list_names, note

# The figures wait here until the script has ended and has taken the names that it wants.
_pictures: list[bytes] = []
# The index of the picture of each figure that is still open. Showing it again replaces the picture.
_open_figures: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()
# False if the script has chosen a backend such as Agg, with which `show` leaves figures open.
_expects_windows = True
# The figure that was the current one when `show` last closed the figures.
_closed_figure: Any = None


class _MatplotlibFinder:
    """Finds matplotlib, which reads its fonts as files beside it, not in the archive."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: Any = None) -> Any:
        if name != "matplotlib":
            return None
        spec = importlib.machinery.PathFinder.find_spec(name, path, target)
        if spec is not None and str(spec.origin).startswith("/usr/local/lib/python315.zip/"):
            spec.origin = "/usr/local/lib/matplotlib/__init__.py"
        return spec


def name_files() -> None:
    """Writes the pictures under the first names that are free."""
    if not _pictures:
        return
    names = (f"figure-{number}.png" for number in itertools.count(1))
    free = (
        name for name in names if not any(os.path.lexists(f"{top}/{name}") for top in ("", "/out"))
    )
    saved = dict(zip(free, _pictures, strict=False))
    for name, picture in saved.items():
        Path("/", name).write_bytes(picture)
    note(f"a task has no screen, so show() saved {list_names(list(saved))}")


def _show_figure(manager: Any) -> None:
    figure = manager.canvas.figure
    picture = io.BytesIO()
    figure.savefig(picture, format="png")
    index = _open_figures.setdefault(figure, len(_pictures))
    _pictures[index : index + 1] = [picture.getvalue()]


def _close_windows() -> None:
    """Does what the user does to end a blocking `show`."""
    global _closed_figure
    if _expects_windows:
        windows = sys.modules["matplotlib._pylab_helpers"].Gcf
        if manager := windows.get_active():
            _closed_figure = manager.canvas.figure
        windows.destroy_all()
    _open_figures.clear()


@after_import("matplotlib.backend_bases")
def _save_shown_figures(module: Any) -> None:
    module.FigureManagerBase.show = _show_figure
    module._Backend.mainloop = staticmethod(_close_windows)


def _choose_backend(backend: str) -> str:
    """Notes what the script expects of `show`, and returns a backend that works here."""
    global _expects_windows
    backends = importlib.import_module("matplotlib.backends")
    windows = backends.backend_registry.list_builtin(backends.BackendFilter.INTERACTIVE)
    _expects_windows = str(backend).lower() in windows
    return "agg" if _expects_windows else backend


@after_import("matplotlib")
def _replace_window_backends(module: Any) -> None:
    use = module.use

    @functools.wraps(use)
    def use_without_windows(backend: str, *, force: bool = True) -> None:
        use(_choose_backend(backend), force=force)

    module.use = use_without_windows
    if chosen := os.environ.get("MPLBACKEND"):
        module.use(chosen)


@after_import("matplotlib.pyplot")
def _follow_pyplot(module: Any) -> None:
    switch_backend, savefig = module.switch_backend, module.savefig

    @functools.wraps(switch_backend)
    def switch_without_windows(newbackend: str) -> None:
        switch_backend(_choose_backend(newbackend) if called_by_script() else newbackend)

    @functools.wraps(savefig)
    def save_after_show(*args: Any, **options: Any) -> Any:
        """Without a screen `show` closes nothing, so scripts from there save after it."""
        # An empty figure has one child, its background.
        if _closed_figure and not (module.get_fignums() and module.gcf().get_children()[1:]):
            return _closed_figure.savefig(*args, **options)
        return savefig(*args, **options)

    module.switch_backend, module.savefig = switch_without_windows, save_after_show
    module.close, module.clf = _forgetting(module.close), _forgetting(module.clf)


def _forgetting(function: Any) -> Any:
    """After this function, an empty figure no longer stands for the one that was shown."""

    @functools.wraps(function)
    def forget(*args: Any, **options: Any) -> Any:
        global _closed_figure
        _closed_figure = None
        return function(*args, **options)

    return forget


@after_import("PIL.ImageShow")
def _save_shown_images(module: Any) -> None:
    def show(image: Any, title: str | None = None, **_: Any) -> bool:
        picture = io.BytesIO()
        is_supported = image.mode in ("1", "L", "LA", "P", "I;16", "RGB", "RGBA")
        (image if is_supported else image.convert("RGB")).save(picture, "png")
        _pictures.append(picture.getvalue())
        return True

    module.show = show


sys.meta_path.insert(sys.meta_path.index(importlib.machinery.PathFinder), _MatplotlibFinder)
