//! `wasi:io/streams`: stdin, stdout, stderr and files as streams. Only a device of the machine
//! blocks.

use super::{
    call::{Call, HostResource, StreamFailure},
    interface::interface,
    poll::Pollable,
};
use crate::{
    stop_reason::StopReason,
    wasi::{
        WasiContext,
        device::Device,
        errno::{CallResult, Errno},
        file_data::FileData,
        file_tree::NodeId,
        fuel_meter::FuelMeter,
    },
};
use wasmtime::component::{Resource, WasmList};

/// Maximum number of bytes that one call reads.
pub(crate) const READ_BYTES: u64 = 1 << 20;
/// Number of bytes that a stream always reports as writable.
pub(crate) const WRITE_BYTES: u64 = 1 << 20;
/// Number of bytes that a guest may write and flush in one call, by the standard.
const FLUSH_BYTES: u64 = 4096;

interface! { STREAMS = "wasi:io/streams" {
    resource "input-stream": InputStream;
    resource "output-stream": OutputStream;
    call stream "[method]input-stream.read" => read(from: Resource<InputStream>, len: u64);
    call stream "[method]input-stream.blocking-read" => read(from: Resource<InputStream>, len: u64);
    call stream "[method]input-stream.skip" => skip(from: Resource<InputStream>, len: u64);
    call stream "[method]input-stream.blocking-skip" => skip(from: Resource<InputStream>, len: u64);
    call plain "[method]input-stream.subscribe" => subscribe_input(from: Resource<InputStream>);
    call stream "[method]output-stream.check-write" => check_write(to: Resource<OutputStream>);
    call stream "[method]output-stream.write" =>
        write(to: Resource<OutputStream>, bytes: WasmList<u8>);
    call stream "[method]output-stream.blocking-write-and-flush" =>
        write_and_flush(to: Resource<OutputStream>, bytes: WasmList<u8>);
    call stream "[method]output-stream.flush" => flush(to: Resource<OutputStream>);
    call stream "[method]output-stream.blocking-flush" => flush(to: Resource<OutputStream>);
    call plain "[method]output-stream.subscribe" => subscribe_output(to: Resource<OutputStream>);
    call stream "[method]output-stream.write-zeroes" =>
        write_zeroes(to: Resource<OutputStream>, len: u64);
    call stream "[method]output-stream.blocking-write-zeroes-and-flush" =>
        write_zeroes_and_flush(to: Resource<OutputStream>, len: u64);
    call stream "[method]output-stream.splice" =>
        splice(to: Resource<OutputStream>, from: Resource<InputStream>, len: u64);
    call stream "[method]output-stream.blocking-splice" =>
        splice(to: Resource<OutputStream>, from: Resource<InputStream>, len: u64);
}}

/// A stream that the guest reads.
#[derive(Clone, Copy)]
pub(crate) enum InputStream {
    Stdin,
    Random,
    /// A device of the machine, from an offset on.
    Host {
        index: usize,
        offset: u64,
    },
    /// A held file, from an offset on.
    File {
        node: NodeId,
        offset: u64,
    },
}

impl HostResource for InputStream {
    fn close(self, context: &mut WasiContext) {
        if let Self::File { node, .. } = self {
            context.tree.release(node, &mut context.budget);
        }
    }
}

/// A stream that the guest writes.
#[derive(Clone, Copy)]
pub(crate) enum OutputStream {
    Stdout,
    Stderr,
    /// A held file, from an offset on.
    File {
        node: NodeId,
        offset: u64,
    },
    /// A held file, always at its end.
    Append(NodeId),
}

impl HostResource for OutputStream {
    fn close(self, context: &mut WasiContext) {
        if let Self::File { node, .. } | Self::Append(node) = self {
            context.tree.release(node, &mut context.budget);
        }
    }
}

impl Call<'_> {
    fn read(&mut self, from: Resource<InputStream>, len: u64) -> Result<Vec<u8>, StreamFailure> {
        if matches!(self.get(&from), InputStream::Random) {
            return Ok(self.random_bytes(len.min(READ_BYTES))?);
        }
        if let InputStream::Host { index, offset } = *self.get(&from) {
            let bytes = self.context.read_host_device(index, len, offset, &mut self.meter)?;
            self.advance(&from, bytes.len());
            return if bytes.is_empty() && len > 0 {
                Err(StreamFailure::Closed)
            } else {
                Ok(bytes)
            };
        }
        let (data, offset) = self.rest(&from)?;
        let len = len.min(READ_BYTES).min(data.size() - offset);
        self.meter.charge(len)?;
        let (data, _) = self.rest(&from)?;
        let bytes = self.context.tree.backing.read_range(data, offset..offset + len);
        let bytes = bytes.map_err(StopReason::NoResult)?;
        self.advance(&from, bytes.len());
        Ok(bytes)
    }

    fn skip(&mut self, from: Resource<InputStream>, len: u64) -> Result<u64, StreamFailure> {
        if matches!(self.get(&from), InputStream::Random | InputStream::Host { .. }) {
            return Ok(self.read(from, len)?.len() as u64);
        }
        let (data, offset) = self.rest(&from)?;
        let len = len.min(data.size() - offset);
        self.advance(&from, len as usize);
        Ok(len)
    }

    /// The content of a stream, and where its unread rest begins. A stream without one is closed.
    fn rest(&self, from: &Resource<InputStream>) -> Result<(&FileData, u64), StreamFailure> {
        let (data, offset) = match *self.get(from) {
            InputStream::Stdin => (&self.context.stdin, self.context.stdin_offset),
            InputStream::Random | InputStream::Host { .. } => return Err(StreamFailure::Closed),
            InputStream::File { node, offset } => (self.context.tree.data(node), offset),
        };
        if offset < data.size() { Ok((data, offset)) } else { Err(StreamFailure::Closed) }
    }

    fn advance(&mut self, from: &Resource<InputStream>, len: usize) {
        match self.get_mut(from) {
            InputStream::Stdin => self.context.stdin_offset += len as u64,
            InputStream::Random => {}
            InputStream::File { offset, .. } | InputStream::Host { offset, .. } => {
                *offset = offset.saturating_add(len as u64);
            }
        }
    }

    fn subscribe_input(
        &mut self,
        _from: Resource<InputStream>,
    ) -> Result<Resource<Pollable>, StopReason> {
        self.push(Pollable::Ready)
    }

    fn check_write(&mut self, _to: Resource<OutputStream>) -> Result<u64, StreamFailure> {
        Ok(WRITE_BYTES)
    }

    fn write(
        &mut self,
        to: Resource<OutputStream>,
        bytes: WasmList<u8>,
    ) -> Result<(), StreamFailure> {
        permitted(bytes.len() as u64, WRITE_BYTES)?;
        let bytes = bytes.as_le_slice(&self.store);
        put(self.context, &mut self.meter, &to, bytes)
    }

    fn write_and_flush(
        &mut self,
        to: Resource<OutputStream>,
        bytes: WasmList<u8>,
    ) -> Result<(), StreamFailure> {
        permitted(bytes.len() as u64, FLUSH_BYTES)?;
        self.write(to, bytes)
    }

    /// No file survives a crash, so there is nothing to flush.
    fn flush(&mut self, _to: Resource<OutputStream>) -> Result<(), StreamFailure> {
        Ok(())
    }

    fn subscribe_output(
        &mut self,
        _to: Resource<OutputStream>,
    ) -> Result<Resource<Pollable>, StopReason> {
        self.push(Pollable::Ready)
    }

    fn write_zeroes(&mut self, to: Resource<OutputStream>, len: u64) -> Result<(), StreamFailure> {
        permitted(len, WRITE_BYTES)?;
        put(self.context, &mut self.meter, &to, &vec![0; len as usize])
    }

    fn write_zeroes_and_flush(
        &mut self,
        to: Resource<OutputStream>,
        len: u64,
    ) -> Result<(), StreamFailure> {
        permitted(len, FLUSH_BYTES)?;
        self.write_zeroes(to, len)
    }

    fn splice(
        &mut self,
        to: Resource<OutputStream>,
        from: Resource<InputStream>,
        len: u64,
    ) -> Result<u64, StreamFailure> {
        let bytes = self.read(from, len)?;
        put(self.context, &mut self.meter, &to, &bytes)?;
        Ok(bytes.len() as u64)
    }
}

/// Checks the size of a write. The standard says to stop a guest that writes more than the stream
/// permitted.
fn permitted(len: u64, max_len: u64) -> Result<(), StopReason> {
    if len > max_len {
        Err(StopReason::RuleViolation("more was written than was permitted"))
    } else {
        Ok(())
    }
}

/// Writes to a stream and advances its offset.
fn put(
    context: &mut WasiContext,
    meter: &mut FuelMeter,
    to: &Resource<OutputStream>,
    bytes: &[u8],
) -> Result<(), StreamFailure> {
    let stream = *context.resources.get(to).expect("a live handle refers to a resource");
    match stream {
        OutputStream::Stdout => print(context, meter, false, bytes)?,
        OutputStream::Stderr => print(context, meter, true, bytes)?,
        OutputStream::File { node, offset } => {
            let offset = write_at(context, meter, node, offset, bytes)?;
            let stream = context.resources.get_mut(to).expect("a live handle refers to a resource");
            *stream = OutputStream::File { node, offset };
        }
        OutputStream::Append(node) => {
            let end = context.tree.size(node);
            write_at(context, meter, node, end, bytes)?;
        }
    }
    Ok(())
}

fn print(
    context: &mut WasiContext,
    meter: &mut FuelMeter,
    error: bool,
    bytes: &[u8],
) -> Result<(), StopReason> {
    context.budget.check(bytes.len() as u64)?;
    meter.charge(bytes.len() as u64)?;
    context.print(error, bytes)
}

/// Writes to a file and returns the offset after the bytes.
pub(super) fn write_at(
    context: &mut WasiContext,
    meter: &mut FuelMeter,
    node: NodeId,
    offset: u64,
    bytes: &[u8],
) -> CallResult<u64> {
    let end = offset.checked_add(bytes.len() as u64).ok_or(Errno::Fbig)?;
    match context.tree.device(node) {
        None => {}
        Some(Device::Null | Device::Random) => {
            meter.charge(bytes.len() as u64)?;
            return Ok(end);
        }
        Some(Device::Host(index)) => {
            context.write_host_device(index, bytes, offset, meter)?;
            return Ok(end);
        }
        Some(Device::Stdin) => return Err(Errno::Badf.into()),
        Some(device) => {
            print(context, meter, device == Device::Stderr, bytes)?;
            return Ok(end);
        }
    }
    if !bytes.is_empty() {
        context.extend(node, end, meter)?;
        meter.charge(bytes.len() as u64)?;
        context.tree.overwrite(node, offset, bytes)?;
    }
    Ok(end)
}
