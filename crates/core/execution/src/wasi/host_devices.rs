//! Reads and writes the device files of the machine. These are the only calls that block.

use super::{
    WasiContext,
    device::Device,
    errno::{CallResult, Errno},
    file_tree::NodeId,
    fuel_meter::FuelMeter,
};
use crate::{stop_reason::StopReason, task::StopCondition};
use protocol::port::{DeviceError, HostDevice};
use std::{
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

/// How long a call blocks before it checks whether the run must stop.
const WAIT_MS: u64 = 10;
/// Maximum number of bytes that one call reads.
const READ_BYTES: u64 = 1 << 16;

/// The devices of a request, by the number in [`Device::Host`].
#[derive(Default)]
pub(crate) struct HostDevices {
    pub(crate) files: Vec<Arc<dyn HostDevice>>,
    pub(crate) stop: Option<StopCondition>,
}

impl HostDevices {
    fn check_stop(&self) -> Result<(), StopReason> {
        let reached = self.stop.as_ref().and_then(StopCondition::reached);
        reached.map_or(Ok(()), |reason| Err(StopReason::NoResult(reason)))
    }

    /// Sleeps for real, but only briefly, and returns the nanoseconds that it slept.
    pub(crate) fn pause(&self, max_ns: u64) -> Result<u64, StopReason> {
        self.check_stop()?;
        let pause_ns = max_ns.min(WAIT_MS * 1_000_000);
        thread::sleep(Duration::from_nanos(pause_ns));
        Ok(pause_ns)
    }
}

impl WasiContext {
    /// Whether a node is a device of the machine that has nothing to read yet.
    pub(crate) fn would_block(&self, node: NodeId) -> bool {
        matches!(self.tree.device(node), Some(Device::Host(index))
            if !self.devices.files[index].is_readable())
    }

    /// Waits for at least one byte. No bytes mean the end of the device.
    pub(crate) fn read_host_device(
        &mut self,
        index: usize,
        max_bytes: u64,
        offset: u64,
        meter: &mut FuelMeter,
    ) -> CallResult<Vec<u8>> {
        let mut bytes = vec![0; max_bytes.min(READ_BYTES) as usize];
        meter.charge(bytes.len() as u64)?;
        if !bytes.is_empty() {
            let count = self.when_ready(index, |file| file.read(&mut bytes, offset, WAIT_MS))?;
            bytes.truncate(count);
        }
        Ok(bytes)
    }

    /// Waits until the device has taken all bytes.
    pub(crate) fn write_host_device(
        &mut self,
        index: usize,
        mut bytes: &[u8],
        mut offset: u64,
        meter: &mut FuelMeter,
    ) -> CallResult {
        meter.charge(bytes.len() as u64)?;
        while !bytes.is_empty() {
            let count = self.when_ready(index, |file| file.write(bytes, offset, WAIT_MS))?;
            bytes = bytes.get(count..).filter(|_| count > 0).ok_or(Errno::Io)?;
            offset = offset.saturating_add(count as u64);
        }
        Ok(())
    }

    /// Repeats a call until the device is ready or the run must stop. The guest's clock follows.
    fn when_ready(
        &mut self,
        index: usize,
        mut call: impl FnMut(&dyn HostDevice) -> Result<usize, DeviceError>,
    ) -> CallResult<usize> {
        let start = Instant::now();
        let result = loop {
            self.devices.check_stop()?;
            match call(&*self.devices.files[index]) {
                Err(DeviceError::NotReady) => {}
                result => break result,
            }
        };
        self.advance_clock(start.elapsed().as_nanos().try_into().unwrap_or(u64::MAX));
        Ok(result.map_err(|_| Errno::Io)?)
    }
}
