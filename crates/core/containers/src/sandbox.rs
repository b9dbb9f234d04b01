//! What one borrower runs on this machine: always under gVisor, and within its share.

use crate::Boxes;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future, future::BoxFuture, stream};
use identity::Digest;
use objects::Cid;
use protocol::{
    NoResult,
    linux::linux_engine,
    port::{
        Answer, Events, Preparation, PreparedProgram, ProgramInfo, RunRequest, RunResult, Runtime,
    },
};
use std::{io, sync::Arc};

/// What one borrower may use of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    pub cores: u16,
    pub memory_bytes: u64,
    pub disk_bytes: u64,
    pub without_limits: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GvisorSupport {
    pub version: String,
    pub lacks_control_groups: Option<String>,
}

pub type BoundedFetch =
    Arc<dyn Fn(Cid, u64) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

#[derive(Clone)]
pub struct Sandbox(Boxes);

impl Boxes {
    pub fn sandbox(&self, _name: &str, _share: Share, _fetch: BoundedFetch) -> Sandbox {
        Sandbox(self.clone())
    }

    pub async fn check_gvisor() -> Result<GvisorSupport, String> {
        Err("this version runs no tasks under gVisor".into())
    }
}

impl Sandbox {
    pub fn set_share(&self, _share: Share) {}
    pub fn stop(&self) {}
    pub fn resume(&self) {}
    pub fn core_ms(&self) -> u64 {
        0
    }
    pub fn busy_cores(&self) -> u16 {
        0
    }
    pub async fn disk_bytes(&self) -> u64 {
        0
    }
    pub async fn remove_files(&self) -> io::Result<()> {
        Ok(())
    }
    pub fn boxes(&self) -> Boxes {
        self.0.clone()
    }
}

impl Runtime for Sandbox {
    fn fingerprint(&self) -> Digest {
        linux_engine()
    }
    fn inspect(&self, _program: &[u8]) -> Result<ProgramInfo, String> {
        Err(NoResult::Refused.to_string())
    }
    fn prepare(&self, _program: Cid, _bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        stream::once(future::ready(Err(NoResult::Refused))).boxed()
    }
    fn prepared(&self, _program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        future::ready(None).boxed()
    }
    fn run(&self, _request: RunRequest) -> Answer<'_, RunResult> {
        future::ready(RunResult::NoResult(NoResult::Refused)).boxed()
    }
}
