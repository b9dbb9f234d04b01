"""Keeps pandas from reading freed memory when it compares strings that are not valid Unicode.

Its table for strings keeps a pointer to a temporary copy of each string with a lone surrogate. The
result then depends on the allocator, and equal strings can count as different.
"""

from typing import Any

from .imports import after_import


@after_import("pandas.core.algorithms")
def _compare_as_objects(algorithms: Any) -> None:
    tables = algorithms._hashtables

    def checked(name: str) -> Any:
        original = getattr(tables["string"], name)

        def method(self: Any, values: Any, *args: Any, **options: Any) -> Any:
            found = original(self, values, *args, **options)
            try:
                "".join(found[0] if isinstance(found, tuple) else found).encode()
            except UnicodeEncodeError:
                return getattr(tables["object"](len(values)), name)(values, *args, **options)
            return found

        return method

    methods = {name: checked(name) for name in ("unique", "factorize")}
    tables["string"] = type("StringHashTable", (tables["string"],), methods)
