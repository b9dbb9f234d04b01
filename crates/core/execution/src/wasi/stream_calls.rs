//! Preview 1 calls that read, write, seek and close descriptors.

use super::{
    call::Call,
    cost,
    descriptor::Descriptor,
    device::Device,
    errno::{CallResult, Errno},
    file_tree::NodeId,
    memory::{Buffers, GuestMemory},
    rights,
};

/// Maximum number of bytes in one write to a device of the machine.
const JOINED_BYTES: usize = 1 << 16;

impl Call<'_> {
    pub(crate) fn fd_read(&mut self, fd: u32, at: u32, count: u32, result: u32) -> CallResult {
        let buffers = self.memory.buffers(at, count)?;
        self.memory.range(result, 4)?;
        let descriptor = self.context.descriptors.get(fd)?;
        let moved = match descriptor {
            Descriptor::Stdin => self.read_stdin(&buffers)?,
            Descriptor::File(file) => {
                let offset = file.offset;
                let moved = self.read_at(fd, &buffers, offset)?;
                let file = self.context.descriptors.get_mut(fd)?.file_mut()?;
                file.offset = offset.saturating_add(moved as u64);
                moved
            }
            Descriptor::Directory(_) => return Err(Errno::Isdir.into()),
            Descriptor::Stdout | Descriptor::Stderr => return Err(Errno::Badf.into()),
        };
        Ok(self.memory.put_u32(result, moved as u32)?)
    }

    pub(crate) fn fd_pread(
        &mut self,
        fd: u32,
        at: u32,
        count: u32,
        offset: u64,
        result: u32,
    ) -> CallResult {
        let buffers = self.memory.buffers(at, count)?;
        self.memory.range(result, 4)?;
        let moved = self.read_at(fd, &buffers, offset)?;
        Ok(self.memory.put_u32(result, moved as u32)?)
    }

    fn read_stdin(&mut self, buffers: &Buffers) -> CallResult<usize> {
        let moved = self.read_data(None, buffers, self.context.stdin_offset)?;
        self.context.stdin_offset += moved as u64;
        Ok(moved)
    }

    /// Reads from a file, or else from stdin.
    fn read_data(
        &mut self,
        file: Option<NodeId>,
        buffers: &Buffers,
        offset: u64,
    ) -> CallResult<usize> {
        let context = &*self.context;
        let data = file.map_or(&context.stdin, |node| context.tree.data(node));
        let moved = data.size().saturating_sub(offset).min(buffers.total as u64) as usize;
        self.meter.charge(moved as u64)?;
        let mut done = 0;
        for range in &buffers.ranges {
            let target = self.memory.bytes_mut(range.first(moved - done));
            context.tree.backing.read(data, offset + done as u64, target)?;
            done += target.len();
        }
        Ok(moved)
    }

    fn read_device(&mut self, device: Device, buffers: &Buffers, offset: u64) -> CallResult<usize> {
        match device {
            Device::Host(index) => {
                let len = buffers.total as u64;
                let bytes = self.context.read_host_device(index, len, offset, &mut self.meter)?;
                scatter(&mut self.memory, buffers, &bytes);
                Ok(bytes.len())
            }
            Device::Null | Device::Stdout | Device::Stderr => Ok(0),
            Device::Stdin => self.read_stdin(buffers),
            Device::Random => {
                self.charge(buffers.total, cost::RANDOM_BYTE)?;
                for range in &buffers.ranges {
                    self.context.fill_random(self.memory.bytes_mut(*range));
                }
                Ok(buffers.total)
            }
        }
    }

    fn read_at(&mut self, fd: u32, buffers: &Buffers, offset: u64) -> CallResult<usize> {
        let file = self.context.descriptors.get(fd)?.file()?;
        if !file.read {
            return Err(Errno::Badf.into());
        }
        let node = file.node;
        if let Some(device) = self.context.tree.device(node) {
            return self.read_device(device, buffers, offset);
        }
        self.read_data(Some(node), buffers, offset)
    }

    pub(crate) fn fd_write(&mut self, fd: u32, at: u32, count: u32, result: u32) -> CallResult {
        let buffers = self.memory.buffers(at, count)?;
        self.memory.range(result, 4)?;
        match self.context.descriptors.get(fd)? {
            Descriptor::Stdout => self.print(false, &buffers)?,
            Descriptor::Stderr => self.print(true, &buffers)?,
            Descriptor::File(file) => {
                let (node, append) = (file.node, file.appends());
                let size = self.context.tree.size(node);
                let offset = if append { size } else { file.offset };
                let end = self.write_at(fd, &buffers, offset)?;
                self.context.descriptors.get_mut(fd)?.file_mut()?.offset = end;
            }
            Descriptor::Directory(_) => return Err(Errno::Isdir.into()),
            Descriptor::Stdin => return Err(Errno::Badf.into()),
        }
        Ok(self.memory.put_u32(result, buffers.total as u32)?)
    }

    pub(crate) fn fd_pwrite(
        &mut self,
        fd: u32,
        at: u32,
        count: u32,
        offset: u64,
        result: u32,
    ) -> CallResult {
        let buffers = self.memory.buffers(at, count)?;
        self.memory.range(result, 4)?;
        self.write_at(fd, &buffers, offset)?;
        Ok(self.memory.put_u32(result, buffers.total as u32)?)
    }

    /// Writes all buffers and returns the offset after them.
    fn write_at(&mut self, fd: u32, buffers: &Buffers, offset: u64) -> CallResult<u64> {
        let node = self.context.descriptors.get_mut(fd)?.writable_file()?.node;
        let mut at = offset;
        let end = offset.checked_add(buffers.total as u64).ok_or(Errno::Fbig)?;
        if let Some(device) = self.context.tree.device(node) {
            self.write_device(device, buffers, offset)?;
            return Ok(end);
        }
        if buffers.total > 0 {
            self.extend(fd, end)?;
        }
        self.charge(buffers.total, 1)?;
        for range in &buffers.ranges {
            let bytes = self.memory.bytes(*range);
            self.context.tree.overwrite(node, at, bytes)?;
            at += bytes.len() as u64;
        }
        Ok(end)
    }

    fn write_device(&mut self, device: Device, buffers: &Buffers, offset: u64) -> CallResult {
        match device {
            Device::Host(index) => self.write_host_device(index, buffers, offset),
            Device::Null | Device::Random => self.charge(buffers.total, 1),
            Device::Stdin => Err(Errno::Badf.into()),
            Device::Stdout => self.print(false, buffers),
            Device::Stderr => self.print(true, buffers),
        }
    }

    /// Joins small buffers, because a file in `/sys` takes a value only in one piece.
    fn write_host_device(&mut self, index: usize, buffers: &Buffers, offset: u64) -> CallResult {
        let (mut joined, mut at) = (Vec::new(), offset);
        let pieces = buffers.ranges.iter().map(|range| self.memory.bytes(*range));
        for piece in pieces.flat_map(|bytes| bytes.chunks(JOINED_BYTES)) {
            if joined.len() + piece.len() > JOINED_BYTES {
                self.context.write_host_device(index, &joined, at, &mut self.meter)?;
                at += joined.len() as u64;
                joined.clear();
            }
            joined.extend_from_slice(piece);
        }
        self.context.write_host_device(index, &joined, at, &mut self.meter)
    }

    fn print(&mut self, error: bool, buffers: &Buffers) -> CallResult {
        self.context.budget.check(buffers.total as u64)?;
        self.charge(buffers.total, 1)?;
        for range in &buffers.ranges {
            self.context.print(error, self.memory.bytes(*range))?;
        }
        Ok(())
    }

    fn extend(&mut self, fd: u32, size: u64) -> CallResult {
        let node = self.context.descriptors.get_mut(fd)?.writable_file()?.node;
        self.context.extend(node, size, &mut self.meter)
    }

    pub(crate) fn fd_filestat_set_size(&mut self, fd: u32, size: u64) -> CallResult {
        let node = self.context.descriptors.get_mut(fd)?.writable_file()?.node;
        self.context.tree.truncate(node, size, &mut self.context.budget)?;
        self.extend(fd, size)
    }

    pub(crate) fn fd_allocate(&mut self, fd: u32, offset: u64, len: u64) -> CallResult {
        let end = offset.checked_add(len).ok_or(Errno::Fbig)?;
        if len == 0 {
            return Err(Errno::Inval.into());
        }
        self.extend(fd, end)
    }

    pub(crate) fn fd_seek(&mut self, fd: u32, delta: i64, whence: u32, result: u32) -> CallResult {
        self.memory.range(result, 8)?;
        let node = self.context.descriptors.get(fd)?.file()?.node;
        let size = self.context.tree.size(node);
        let file = self.context.descriptors.get_mut(fd)?.file_mut()?;
        let base = match whence {
            0 => 0,
            1 => file.offset,
            2 => size,
            _ => return Err(Errno::Inval.into()),
        };
        // Offsets are signed in every libc.
        let offset = base.checked_add_signed(delta).filter(|&offset| offset <= i64::MAX as u64);
        file.offset = offset.ok_or(Errno::Inval)?;
        let offset = file.offset;
        Ok(self.memory.put_u64(result, offset)?)
    }

    pub(crate) fn fd_tell(&mut self, fd: u32, result: u32) -> CallResult {
        let offset = self.context.descriptors.get(fd)?.file()?.offset;
        Ok(self.memory.put_u64(result, offset)?)
    }

    /// No file survives a crash, so there is nothing to sync.
    pub(crate) fn fd_sync(&mut self, fd: u32) -> CallResult {
        self.context.descriptors.get(fd)?;
        Ok(())
    }

    pub(crate) fn fd_datasync(&mut self, fd: u32) -> CallResult {
        self.fd_sync(fd)
    }

    pub(crate) fn fd_advise(
        &mut self,
        fd: u32,
        _offset: u64,
        _len: u64,
        advice: u32,
    ) -> CallResult {
        self.context.descriptors.get(fd)?.file()?;
        if advice > 5 { Err(Errno::Inval.into()) } else { Ok(()) }
    }

    pub(crate) fn fd_close(&mut self, fd: u32) -> CallResult {
        self.context.close(fd)?;
        Ok(())
    }

    pub(crate) fn fd_renumber(&mut self, from: u32, to: u32) -> CallResult {
        self.context.descriptors.get(from)?;
        self.context.descriptors.get(to)?;
        if from != to {
            self.context.close(to)?;
            let (descriptor, kept) = self.context.descriptors.take(from)?;
            self.context.descriptors.set(to, descriptor, kept);
        }
        Ok(())
    }

    pub(crate) fn fd_fdstat_set_flags(&mut self, fd: u32, flags: u32) -> CallResult {
        if flags > u32::from(rights::FLAGS) {
            return Err(Errno::Inval.into());
        }
        if let Descriptor::File(file) = self.context.descriptors.get_mut(fd)? {
            file.flags = flags as u16;
        }
        Ok(())
    }
}

/// Copies as much of `source` as fits into the buffers, in their order.
fn scatter(memory: &mut GuestMemory<'_>, buffers: &Buffers, source: &[u8]) {
    let mut rest = source;
    for range in &buffers.ranges {
        let range = range.first(rest.len());
        let (now, later) = rest.split_at(range.len());
        memory.bytes_mut(range).copy_from_slice(now);
        rest = later;
    }
}
