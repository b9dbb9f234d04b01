//! Inputs and outputs of a run that are not in memory. A program cannot tell them from others.

use super::Answer;
use crate::{Input, NoResult};
use bytes::Bytes;
use objects::Cid;
use std::{
    any::Any,
    fmt,
    ops::Range,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

/// Reads the inputs of a run from a store, or from local files.
pub trait InputReader: fmt::Debug + Send + Sync {
    /// One chunk of a file, checked against its CID: `range` begins at a multiple of
    /// [`objects::CHUNK_BYTES`], and ends at the next one or with the file. Reading may begin before
    /// the future is polled, and any thread may poll it.
    fn read(&self, file: Cid, range: Range<u64>) -> Answer<'static, Result<Bytes, NoResult>>;
}

/// Inputs that are read as the program asks for them. The caller must have checked their sizes.
#[derive(Clone, Debug)]
pub struct StoredInputs {
    pub reader: Arc<dyn InputReader>,
    pub own: Vec<Input>,
    pub common: Arc<CommonInputs>,
    /// With its size in bytes. It replaces [`super::RunRequest::stdin`].
    pub stdin: Option<(Cid, u64)>,
    pub spill_dir: SpillDir,
}

/// Inputs that many runs share.
#[derive(Debug, Default)]
pub struct CommonInputs {
    pub files: Vec<Input>,
    /// What the runtime derives from the files, once for all runs.
    pub derived: OnceLock<Box<dyn Any + Send + Sync>>,
}

/// Where content goes that is too large for the memory, and how much of that disk must stay free.
#[derive(Clone, Debug)]
pub struct SpillDir {
    pub path: PathBuf,
    pub reserve_bytes: u64,
}

/// All outputs of a run, as in [`super::RunOutput`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpilledOutputs {
    pub stdout: OutputFile,
    pub stderr: OutputFile,
    pub outputs: Vec<(String, OutputFile)>,
}

/// Fills a buffer from an offset of a file, which must be long enough. It blocks.
pub type ReadAt = dyn Fn(u64, &mut [u8]) -> Result<(), NoResult> + Send + Sync;

/// An output that may be on a disk. It equals only its clones.
#[derive(Clone)]
pub struct OutputFile {
    pub size_bytes: u64,
    pub read_at: Arc<ReadAt>,
    /// Says that nobody reads this range again, so that a full disk gets room for its copy.
    pub release: Arc<dyn Fn(Range<u64>) + Send + Sync>,
}

impl fmt::Debug for OutputFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an output of {} bytes", self.size_bytes)
    }
}

impl PartialEq for OutputFile {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.read_at, &other.read_at)
    }
}

impl Eq for OutputFile {}
