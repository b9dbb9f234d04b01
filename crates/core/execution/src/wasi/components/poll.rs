//! `wasi:io/poll` and `wasi:io/error`. A poll never blocks: it advances the virtual clock instead.

use super::{
    call::{Call, HostResource, IoError},
    interface::interface,
};
use crate::{stop_reason::StopReason, wasi::cost};
use wasmtime::component::{Resource, WasmList};

/// Maximum number of pollables in one call.
const POLLABLES: usize = 4096;

interface! { ERROR = "wasi:io/error" {
    resource "error": IoError;
    call plain "[method]error.to-debug-string" => error_text(error: Resource<IoError>);
}}

interface! { POLL = "wasi:io/poll" {
    resource "pollable": Pollable;
    call plain "[method]pollable.ready" => is_ready(pollable: Resource<Pollable>);
    call silent "[method]pollable.block" => block(pollable: Resource<Pollable>);
    call plain "poll" => poll(pollables: WasmList<Resource<Pollable>>);
}}

/// An event that a guest can wait for.
#[derive(Clone, Copy)]
pub(crate) enum Pollable {
    /// A file or a stream, which is always ready.
    Ready,
    /// An instant of the virtual clock, in nanoseconds.
    At(u64),
}

impl HostResource for Pollable {}

impl Pollable {
    fn at_ns(self) -> u64 {
        match self {
            Self::Ready => 0,
            Self::At(at_ns) => at_ns,
        }
    }
}

impl Call<'_> {
    fn error_text(&mut self, error: Resource<IoError>) -> Result<String, StopReason> {
        Ok(format!("{:?}", self.get(&error).0).to_lowercase())
    }

    fn is_ready(&mut self, pollable: Resource<Pollable>) -> Result<bool, StopReason> {
        Ok(self.get(&pollable).at_ns() <= self.context.now_ns(&self.meter))
    }

    fn block(&mut self, pollable: Resource<Pollable>) -> Result<(), StopReason> {
        let at_ns = self.get(&pollable).at_ns();
        self.context.sleep_until(at_ns, &self.meter)
    }

    /// Files and streams are always ready. If the guest waits for clocks only, the virtual time
    /// advances to the earliest of them.
    fn poll(&mut self, pollables: WasmList<Resource<Pollable>>) -> Result<Vec<u32>, StopReason> {
        let count = pollables.len();
        if count == 0 || count > POLLABLES {
            return Err(StopReason::RuleViolation("a poll of nothing, or of too much"));
        }
        self.charge(count, cost::ENTRY)?;
        let mut waits_ns = Vec::with_capacity(count);
        for handle in pollables.iter(&mut self.store).map_err(|_| UNREADABLE)? {
            let handle = handle.map_err(|_| UNREADABLE)?;
            let pollable =
                self.context.resources.get(&handle).expect("a live handle refers to a resource");
            waits_ns.push(pollable.at_ns());
        }
        let earliest_ns = waits_ns.iter().copied().min().unwrap_or(0);
        self.context.sleep_until(earliest_ns, &self.meter)?;
        let now_ns = self.context.now_ns(&self.meter);
        let ready = (0..).zip(&waits_ns).filter(|(_, at_ns)| **at_ns <= now_ns);
        Ok(ready.map(|(index, _)| index).collect())
    }
}

const UNREADABLE: StopReason = StopReason::RuleViolation("a poll of something that is no pollable");
