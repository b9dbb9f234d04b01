//! The port for whatever runs programs.

use super::{Answer, Events, HostChange, HostView, SpilledOutputs, StoredInputs};
use crate::{End, Limits, NoResult};
use bytes::Bytes;
use identity::Digest;
use objects::{Cid, Codec};
use std::{collections::BTreeMap, sync::Arc};

/// A runtime never writes a program to its disk whose CID has this codec, which no file has.
pub const MEMORY_ONLY_CODEC: Codec = Codec::DagCbor;

/// Runs programs under limits. Cheap to share.
pub trait Runtime: Send + Sync + 'static {
    /// A digest of everything in the runtime that results depend on. Equal fingerprints and equal
    /// requests give equal results on any machine, unless the program touches the machine itself.
    fn fingerprint(&self) -> Digest;

    /// The runtime for orders that name another fingerprint.
    ///
    /// # Errors
    /// [`NoResult::OtherEngine`] if this version has none.
    fn other_engine(&self, _fingerprint: Digest) -> Result<Arc<dyn Runtime>, NoResult> {
        Err(NoResult::OtherEngine)
    }

    /// This runtime with `count` GPUs for each run; `None` if its programs cannot use devices.
    fn with_gpus(&self, _count: u16) -> Option<Arc<dyn Runtime>> {
        None
    }

    /// Checks whether bytes are a program of this runtime, without running or preparing it.
    ///
    /// # Errors
    /// The missing or wrong part of the program, for its author.
    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String>;

    /// Prepares a program, so that its next run starts at once. The last item is
    /// [`Preparation::Ready`] or an error. Dropping the stream does not undo anything.
    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>>;

    /// A program that the runtime still has from an earlier preparation or run, so that nobody
    /// needs to read its content. `None` if the runtime does not have it, or has dropped it.
    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>>;

    /// Runs a program to its end. Returns [`NoResult::Busy`] at once if too many runs wait.
    /// Dropping the future stops the program.
    fn run(&self, request: RunRequest) -> Answer<'_, RunResult>;
}

/// Runs a prepared program like [`Runtime::run`], whatever [`RunRequest::bytes`] contains. The
/// program stays prepared until this is dropped.
pub type PreparedProgram = Box<dyn FnOnce(RunRequest) -> Answer<'static, RunResult> + Send>;

/// How far a program is prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preparation {
    /// The part that is done, of a thousand.
    Progress(u16),
    Ready,
}

/// Properties of a program that are known before it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProgramInfo {
    /// The initial size of its memory.
    pub memory_bytes: u64,
    /// The maximum size of its memory, if the program declares one.
    pub memory_limit_bytes: Option<u64>,
    /// What it needs from its runtime, by name, sorted: for a Wasm module the functions of
    /// `wasi_snapshot_preview1`, for a component the interfaces of WASI 0.2.
    pub imports: Vec<String>,
}

/// A program to run, with its input and limits. The caller must have checked the program against
/// its CID.
#[derive(Clone, Debug)]
pub struct RunRequest {
    /// The CID of the program.
    pub program: Cid,
    /// The content of the program. A [`PreparedProgram`] does not need it.
    pub bytes: Bytes,
    /// Arguments after the program's name.
    pub args: Vec<String>,
    /// Files that the program finds under `/in`, by path relative to it.
    pub inputs: Vec<(String, Bytes)>,
    /// Standard input; empty if `None`.
    pub stdin: Option<Bytes>,
    /// More inputs, and a disk for large outputs. Only for WebAssembly and Linux tasks.
    pub stored: Option<StoredInputs>,
    /// Environment variables, in this order, and the places of the inputs
    /// ([`crate::InputPlace::to_variable`]).
    pub env: Vec<(String, String)>,
    /// The seed of the program's randomness.
    pub seed: Digest,
    pub limits: Limits,
    /// Files and devices of this machine; `None` for every run that nodes compare.
    pub host: Option<HostView>,
    pub watcher: Option<Arc<dyn RunWatcher>>,
}

/// Follows a run without affecting its result. The program's thread calls it, so it must be quick.
pub trait RunWatcher: std::fmt::Debug + Send + Sync {
    /// The program starts, after any wait for a thread.
    fn started(&self);

    /// The fuel so far. It lags while the program is in a loop that calls no function.
    fn used_fuel(&self, fuel: u64);

    fn printed(&self, is_stderr: bool, bytes: &[u8]);

    /// All text for stdout that is still in the program's own buffers.
    fn buffered(&self, bytes: Vec<u8>);
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunResult {
    /// The program ended, and ends the same way on every machine.
    Done(RunOutput),
    /// The run gave no result; another machine or another attempt may give one.
    NoResult(NoResult),
}

/// A result that machines can compare, because it depends only on the request and the engine's
/// fingerprint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunOutput {
    /// How the program ended.
    pub end: End,
    /// Fuel that the program used: the whole limit if it ran out.
    pub fuel_used: u64,
    pub stdout: Bytes,
    pub stderr: Bytes,
    /// The files that the program left under `/out`, sorted by their path relative to it. Empty
    /// directories are not included.
    pub outputs: Vec<(String, Bytes)>,
    /// Replaces `stdout`, `stderr` and `outputs` if any of them is not in memory. That happens only
    /// with [`RunRequest::stored`].
    pub spilled: Option<Box<SpilledOutputs>>,
    /// The changes to the writable paths of [`RunRequest::host`], which the caller applies.
    pub host_changes: BTreeMap<String, HostChange>,
}
