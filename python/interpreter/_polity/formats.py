"""Gives pandas and Pillow the file formats of the built-in module `_polity_formats`."""

from typing import Any

from .imports import after_import


@after_import("pandas")
def _supply_parquet_and_zstandard(pandas: Any) -> None:
    from . import parquet, zstd

    import_optional = pandas.io.common.import_optional_dependency

    def import_with_zstandard(name: str, *args: Any, **options: Any) -> Any:
        # With options, pandas only looks for the classes of the real package.
        is_needed = name == "zstandard" and not options
        return zstd if is_needed else import_optional(name, *args, **options)

    pandas.io.common.import_optional_dependency = import_with_zstandard
    pandas.io.parquet.PyArrowImpl = parquet.Engine
    pandas.io.parquet.FastParquetImpl = parquet.FastparquetEngine


@after_import("PIL.JpegImagePlugin")
def _supply_jpeg(plugin: Any) -> None:
    from . import jpeg

    jpeg.install(plugin)
