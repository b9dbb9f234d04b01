//! Preview 1 calls for arguments, environment variables, time and randomness, and those that are
//! not supported.

use super::{
    call::Call,
    cost,
    errno::{CallResult, Errno},
    memory::GuestMemory,
};

impl Call<'_> {
    pub(crate) fn args_sizes_get(&mut self, count: u32, size: u32) -> CallResult {
        let sizes = sizes(&self.context.args);
        self.put_sizes(sizes, count, size)
    }

    pub(crate) fn args_get(&mut self, pointers: u32, buffer: u32) -> CallResult {
        self.charge(sizes(&self.context.args).1, 1)?;
        put_texts(&mut self.memory, &self.context.args, pointers, buffer)
    }

    pub(crate) fn environ_sizes_get(&mut self, count: u32, size: u32) -> CallResult {
        let sizes = sizes(&self.context.env);
        self.put_sizes(sizes, count, size)
    }

    pub(crate) fn environ_get(&mut self, pointers: u32, buffer: u32) -> CallResult {
        self.charge(sizes(&self.context.env).1, 1)?;
        put_texts(&mut self.memory, &self.context.env, pointers, buffer)
    }

    fn put_sizes(&mut self, (texts, bytes): (usize, usize), count: u32, size: u32) -> CallResult {
        self.memory.put_u32(count, texts as u32)?;
        Ok(self.memory.put_u32(size, bytes as u32)?)
    }

    pub(crate) fn clock_res_get(&mut self, clock: u32, result: u32) -> CallResult {
        if clock > 3 {
            return Err(Errno::Inval.into());
        }
        Ok(self.memory.put_u64(result, 1)?)
    }

    /// All clocks are one virtual clock: it starts at a fixed time, a unit of fuel takes one
    /// nanosecond, and a sleep takes its full time. The clocks of process and thread do not count
    /// sleeps.
    pub(crate) fn clock_time_get(
        &mut self,
        clock: u32,
        _precision: u64,
        result: u32,
    ) -> CallResult {
        let time_ns = match clock {
            0 | 1 => self.context.now_ns(&self.meter),
            2 | 3 => self.context.used_ns(&self.meter),
            _ => return Err(Errno::Inval.into()),
        };
        Ok(self.memory.put_u64(result, time_ns)?)
    }

    pub(crate) fn random_get(&mut self, buffer: u32, len: u32) -> CallResult {
        let range = self.memory.range(buffer, len)?;
        self.charge(range.len(), cost::RANDOM_BYTE)?;
        self.context.fill_random(self.memory.bytes_mut(range));
        Ok(())
    }

    pub(crate) fn sched_yield(&mut self) -> CallResult {
        Ok(())
    }

    pub(crate) fn proc_raise(&mut self, _signal: u32) -> CallResult {
        Err(Errno::Notsup.into())
    }

    pub(crate) fn sock_accept(&mut self, fd: u32, _flags: u32, _result: u32) -> CallResult {
        self.no_socket(fd)
    }

    pub(crate) fn sock_recv(
        &mut self,
        fd: u32,
        _buffers: u32,
        _count: u32,
        _flags: u32,
        _size: u32,
        _result: u32,
    ) -> CallResult {
        self.no_socket(fd)
    }

    pub(crate) fn sock_send(
        &mut self,
        fd: u32,
        _buffers: u32,
        _count: u32,
        _flags: u32,
        _size: u32,
    ) -> CallResult {
        self.no_socket(fd)
    }

    pub(crate) fn sock_shutdown(&mut self, fd: u32, _how: u32) -> CallResult {
        self.no_socket(fd)
    }

    /// There is no network, so no descriptor is a socket.
    fn no_socket(&self, fd: u32) -> CallResult {
        self.context.since_v4()?;
        self.context.descriptors.get(fd)?;
        Err(Errno::Notsock.into())
    }
}

/// The number of strings, and their size in bytes with a zero byte after each.
fn sizes(texts: &[String]) -> (usize, usize) {
    (texts.len(), texts.iter().map(|text| text.len() + 1).sum())
}

/// Writes strings with a zero byte after each, and a pointer to each.
fn put_texts(
    memory: &mut GuestMemory<'_>,
    texts: &[String],
    pointers: u32,
    buffer: u32,
) -> CallResult {
    let (mut pointer, mut at) = (pointers, buffer);
    for text in texts {
        memory.put_u32(pointer, at)?;
        memory.put(at, text.as_bytes())?;
        let end = at.checked_add(text.len() as u32).ok_or(Errno::Fault)?;
        memory.put(end, &[0])?;
        at = end.checked_add(1).ok_or(Errno::Fault)?;
        pointer = pointer.checked_add(4).ok_or(Errno::Fault)?;
    }
    Ok(())
}
