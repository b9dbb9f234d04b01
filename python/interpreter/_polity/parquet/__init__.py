"""An engine for `pd.read_parquet` and `DataFrame.to_parquet` that gives the results of pyarrow.

The built-in module of `python/extensions/formats` reads and writes the files.
"""

from typing import Any

from pandas.io.parquet import BaseImpl

from ..notes import note
from . import reading, writing

# Options of pyarrow that change no value.
_TUNING = {
    "buffer_size",
    "data_page_size",
    "data_page_version",
    "memory_map",
    "page_checksum_verification",
    "pre_buffer",
    "thrift_container_size_limit",
    "thrift_string_size_limit",
    "use_dictionary",
    "use_pandas_metadata",
    "use_threads",
    "write_batch_size",
    "write_statistics",
}
# What to do instead of the options without which rows would be lost or doubled.
_WORKAROUNDS = {
    "append": "read the earlier rows, join both frames with pd.concat, and write the whole file. "
    "With partition_cols, every call adds its rows without this option",
    "existing_data_behavior": "every call adds its rows; to replace a partition, delete it first",
    "basename_template": "every call adds its rows; to replace a partition, delete it first",
}


class Engine(BaseImpl):  # type: ignore[misc]
    """What `pandas.io.parquet.get_engine` returns."""

    def read(self, path: Any, columns: Any = None, **options: Any) -> Any:
        """Reads a file, a list of files or a directory."""
        filters = options.pop("filters", None)
        backend = options.pop("dtype_backend", None)
        partitioning = options.pop("partitioning", "hive")
        if partitioning not in ("hive", None):
            raise NotImplementedError("only partitioning='hive' and None are supported")
        _refuse(options)
        if backend == "pyarrow":
            raise ImportError("dtype_backend='pyarrow' is not supported; use 'numpy_nullable'")
        sources = [(file, keys if partitioning else {}) for file, keys in reading.sources_of(path)]
        return reading.read(sources, columns, filters, is_nullable=backend == "numpy_nullable")

    def write(self, df: Any, path: Any, compression: Any = "snappy", **options: Any) -> None:
        """Writes a file, or a directory with `partition_cols`."""
        self.validate_dataframe(df)
        known = {name: options.pop(name) for name in writing.Options._fields if name in options}
        if options.get("version") == "2.6":
            del options["version"]
        if options.get("append") is False and not known.get("partition_cols"):
            del options["append"]
        _refuse(options)
        writing.write(df, path, compression, writing.Options(**known))


class FastparquetEngine(Engine):
    """The same engine, for a script that expects the results of fastparquet."""

    def __init__(self) -> None:
        note(
            "engine='fastparquet' gives the results of pyarrow here: dtypes can differ, and "
            "writing with partition_cols adds rows to existing partitions; to replace them, "
            "delete the directory first"
        )


def _refuse(options: dict[str, Any]) -> None:
    for name, value in options.items():
        if value is not None and name not in _TUNING:
            advice = _WORKAROUNDS.get(name, "leave it out if the result does not depend on it")
            raise NotImplementedError(f"the Parquet option '{name}' is not supported; {advice}")
