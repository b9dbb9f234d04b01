//! Reads and writes streams of Zstandard.

use crate::{
    Result,
    file::{Sink, Source},
    python::Object,
};
use std::io::{BufReader, Read, Write};

type Decoder = zstd::Decoder<'static, BufReader<Source>>;
type Encoder = zstd::Encoder<'static, Sink>;

/// `zstd_reader(read)` returns a handle. It asks `read` for the bytes in their order.
pub(crate) fn reader(arguments: &Object) -> Result<Object> {
    let [read] = arguments.unpack()?;
    Object::capsule(Decoder::new(Source::new(read, u64::MAX))?)
}

/// `zstd_read(handle, size)` returns at most `size` bytes, and none at the end.
pub(crate) fn read(arguments: &Object) -> Result<Object> {
    let [handle, size_bytes] = arguments.unpack()?;
    let mut buffer = vec![0; size_bytes.to_integer()?];
    let count = handle.with_content(|decoder: &mut Decoder| Ok(decoder.read(&mut buffer)?))?;
    Object::bytes(&buffer[..count])
}

/// `zstd_writer(write, level)` returns a handle.
pub(crate) fn writer(arguments: &Object) -> Result<Object> {
    let [write, level] = arguments.unpack()?;
    let mut encoder = Encoder::new(Sink(write), level.to_integer()?)?;
    encoder.include_checksum(true)?;
    Object::capsule(encoder)
}

/// `zstd_write(handle, bytes)`.
pub(crate) fn write(arguments: &Object) -> Result<Object> {
    let [handle, bytes] = arguments.unpack()?;
    handle.with_content(|encoder: &mut Encoder| {
        bytes.with_bytes(|bytes| Ok(encoder.write_all(bytes)?))
    })?;
    Object::none()
}

/// `zstd_finish(handle)` ends the frame.
pub(crate) fn finish(arguments: &Object) -> Result<Object> {
    let [handle] = arguments.unpack()?;
    handle.with_content(|encoder: &mut Encoder| Ok(encoder.do_finish()?))?;
    Object::none()
}
