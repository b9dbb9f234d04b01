//! Files that Python reads and writes on behalf of the module.

use crate::{Result, python::Object};
use bytes::Bytes;
use parquet::{
    errors::ParquetError,
    file::reader::{ChunkReader, Length},
};
use std::{
    io::{self, BufReader, Read, Write},
    sync::Arc,
};

/// A Python function that takes an offset and a size, and returns at most that many bytes.
#[derive(Clone)]
pub(crate) struct Source {
    read: Arc<Object>,
    offset: u64,
    size_bytes: u64,
}

/// A Python function that takes bytes and writes all of them.
pub(crate) struct Sink(pub(crate) Object);

impl Source {
    pub(crate) fn new(read: Object, size_bytes: u64) -> Self {
        Self { read: Arc::new(read), offset: 0, size_bytes }
    }

    fn fetch(&self, offset: u64, size_bytes: usize) -> Result<Object> {
        let offset = Object::integer(offset.try_into()?)?;
        self.read.call(&[offset, Object::integer(size_bytes.try_into()?)?])
    }
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.fetch(self.offset, buffer.len()).map_err(io::Error::other)?;
        let count = bytes.with_bytes(|mut bytes| Ok(bytes.read(buffer)?));
        count.inspect(|&count| self.offset += count as u64).map_err(io::Error::other)
    }
}

impl Length for Source {
    fn len(&self) -> u64 {
        self.size_bytes
    }
}

impl ChunkReader for Source {
    type T = BufReader<Self>;

    fn get_read(&self, offset: u64) -> parquet::errors::Result<Self::T> {
        Ok(BufReader::new(Self { offset, ..self.clone() }))
    }

    fn get_bytes(&self, offset: u64, size_bytes: usize) -> parquet::errors::Result<Bytes> {
        if offset.saturating_add(size_bytes as u64) > self.size_bytes {
            return Err(ParquetError::EOF("a page lies beyond the end of the file".into()));
        }
        self.fetch(offset, size_bytes)
            .and_then(|bytes| bytes.with_bytes(|bytes| Ok(Bytes::copy_from_slice(bytes))))
            .map_err(ParquetError::External)
    }
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = Object::bytes(bytes).and_then(|bytes| self.0.call(&[bytes]));
        written.map(|_| bytes.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
