//! The reasons for which the host stops a running program.

use protocol::NoResult;
use std::fmt;

/// Stops a run from inside a host call, a limiter or the epoch callback. It is passed as the error
/// of the call into wasmtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// The program called `proc_exit`, or the equivalent function of components.
    Exit(u32),
    /// A host call cost more fuel than was left.
    OutOfFuel,
    OutOfMemory,
    /// Files, stdout and stderr would together exceed the limit.
    OutputLimit,
    /// A component broke a rule of the component model or of WASI for which the standard prescribes
    /// a trap.
    RuleViolation(&'static str),
    /// This machine cannot or must not continue the run.
    NoResult(NoResult),
}

impl From<NoResult> for StopReason {
    fn from(reason: NoResult) -> Self {
        Self::NoResult(reason)
    }
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stopped: {self:?}")
    }
}

impl std::error::Error for StopReason {}
