//! Parquet, Zstandard and JPEG as a built-in module of the Python interpreter.
//!
//! The module `_polity_formats` only moves buffers. `python/interpreter/_polity` gives them their
//! meaning for pandas and Pillow. A build for the host is an extension of an ordinary CPython.

mod categories;
mod file;
mod jpeg;
#[allow(unsafe_code)]
mod python;
mod reader;
mod writer;
mod zstandard;

use python::Object;

/// Python gets a `ValueError` with the text, unless a call into Python has raised an exception.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Takes the tuple of the arguments.
type Function = fn(&Object) -> Result<Object>;

const FUNCTIONS: [(&std::ffi::CStr, Function); 11] = [
    (c"parquet_open", reader::open),
    (c"parquet_read", reader::read),
    (c"parquet_categories", reader::categories),
    (c"parquet_write", writer::write),
    (c"zstd_reader", zstandard::reader),
    (c"zstd_read", zstandard::read),
    (c"zstd_writer", zstandard::writer),
    (c"zstd_write", zstandard::write),
    (c"zstd_finish", zstandard::finish),
    (c"jpeg_decode", jpeg::decode),
    (c"jpeg_encode", jpeg::encode),
];
