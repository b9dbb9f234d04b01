//! The adapter of the port [`Runtime`] whose programs are files of this machine.

use crate::{Allowed, Error, error::shown, process};
use bytes::Bytes;
use concurrency::{blocking, lock};
use futures::{FutureExt, StreamExt, future, stream};
use identity::Digest;
use objects::Cid;
use protocol::{
    NoResult,
    port::{
        Answer, Events, Preparation, PreparedProgram, ProgramInfo, RunRequest, RunResult, Runtime,
    },
};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
};

/// Programs that the runtime remembers as prepared. It forgets the oldest one first.
const PREPARED: usize = 256;

/// Starts the allowed native programs, and no others. The bytes of a program are its path.
///
/// It counts no fuel and limits no memory, and its results are the word of this machine alone. Each
/// run takes a thread for blocking work; the caller bounds their number.
pub struct NativeRuntime {
    allowed: Vec<Arc<Allowed>>,
    /// `None` for bytes that are not an allowed path.
    prepared: Mutex<VecDeque<(Cid, Option<Arc<Allowed>>)>>,
}

impl NativeRuntime {
    pub fn new(allowed: impl IntoIterator<Item = Allowed>) -> Self {
        Self { allowed: allowed.into_iter().map(Arc::new).collect(), prepared: Mutex::default() }
    }

    /// Like [`Runtime::run`], with a message where that has only a [`NoResult`].
    pub(crate) async fn run_or_explain(&self, request: RunRequest) -> Result<RunResult, Error> {
        run(self.remember(request.program, &request.bytes), request).await
    }

    fn find(&self, path: &[u8]) -> Option<&Arc<Allowed>> {
        self.allowed.iter().find(|allowed| {
            allowed.program.as_ref().is_some_and(|program| program.rule.path.as_bytes() == path)
        })
    }

    fn remember(&self, program: Cid, path: &[u8]) -> Option<Arc<Allowed>> {
        let found = self.find(path).cloned();
        let mut prepared = lock(&self.prepared);
        prepared.retain(|(known, _)| *known != program);
        prepared.push_front((program, found.clone()));
        prepared.truncate(PREPARED);
        found
    }
}

impl Runtime for NativeRuntime {
    fn fingerprint(&self) -> Digest {
        Digest::of("polity native runtime", &[])
    }

    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String> {
        let info = ProgramInfo { memory_bytes: 0, memory_limit_bytes: None, imports: Vec::new() };
        self.find(program).map(|_| info).ok_or_else(|| {
            let path = shown(&String::from_utf8_lossy(program));
            format!("{path} is no granted program; ask the device's operator to grant it")
        })
    }

    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        let ready = self.remember(program, &bytes).map(|_| Preparation::Ready);
        stream::iter([Ok(Preparation::Progress(0)), ready.ok_or(NoResult::BadProgram)]).boxed()
    }

    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        let prepared = lock(&self.prepared);
        let found = prepared.iter().find(|(known, _)| *known == program).cloned();
        let runner = |(_, allowed)| -> PreparedProgram {
            Box::new(move |request| run(allowed, request).map(without_message).boxed())
        };
        future::ready(found.map(runner)).boxed()
    }

    fn run(&self, request: RunRequest) -> Answer<'_, RunResult> {
        self.run_or_explain(request).map(without_message).boxed()
    }
}

async fn run(allowed: Option<Arc<Allowed>>, request: RunRequest) -> Result<RunResult, Error> {
    let Some(allowed) = allowed else { return Ok(RunResult::NoResult(NoResult::BadProgram)) };
    // This reference goes with the future, which tells the thread to stop the program.
    let caller = Arc::new(());
    let watched = Arc::downgrade(&caller);
    blocking(move || process::run(&allowed, request, &|| watched.strong_count() == 0)).await?
}

fn without_message(result: Result<RunResult, Error>) -> RunResult {
    result.unwrap_or_else(|error| {
        tracing::warn!(%error, "a native program gave no result");
        RunResult::NoResult(match error {
            Error::Settings(_) | Error::Refused(_) => NoResult::Refused,
            Error::Failed(_) => NoResult::HostFailure,
            Error::TimedOut { .. } => NoResult::WallTime,
        })
    })
}
