//! Error numbers of WASI preview 1, and the error type of host calls.

use crate::stop_reason::StopReason;
use protocol::NoResult;

/// The error numbers that are in use. Guests see the variant names as debug texts, so they must stay
/// those of the standard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum Errno {
    Badf = 8,
    Busy = 10,
    Exist = 20,
    Fault = 21,
    Fbig = 22,
    Ilseq = 25,
    Inval = 28,
    Io = 29,
    Isdir = 31,
    Loop = 32,
    Mfile = 33,
    Nametoolong = 37,
    Noent = 44,
    Nomem = 48,
    Notdir = 54,
    Notempty = 55,
    Notsock = 57,
    Notsup = 58,
    Perm = 63,
    Rofs = 69,
    Spipe = 70,
    Xdev = 75,
    Notcapable = 76,
}

/// Why a host call fails: the guest gets an error number, or it is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallError {
    Errno(Errno),
    Stop(StopReason),
}

impl From<Errno> for CallError {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno)
    }
}

impl From<StopReason> for CallError {
    fn from(stop: StopReason) -> Self {
        Self::Stop(stop)
    }
}

impl From<NoResult> for CallError {
    fn from(reason: NoResult) -> Self {
        Self::Stop(reason.into())
    }
}

pub(crate) type CallResult<T = ()> = Result<T, CallError>;
