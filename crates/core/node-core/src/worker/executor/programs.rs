//! Fetches programs, and has a runtime prepare each of them once.

use super::Executor;
use crate::worker::{
    preparations::{CONTENT_MEMORY_KIB, ReservedContent},
    task_inputs::kib_of,
    task_sources::Sources,
};
use bytes::Bytes;
use identity::PublicKey;
use objects::Cid;
use protocol::{
    NoResult, limits,
    port::{PreparedProgram, Runtime},
};

impl Executor {
    /// A program that is ready to run. The first task that needs it has the runtime prepare it, and
    /// only that task reads its content.
    pub async fn program(
        &self,
        program: Cid,
        from: &[PublicKey],
    ) -> Result<PreparedProgram, NoResult> {
        self.program_in(&*self.replicas.runtime, program, None, self.sources(from)).await
    }

    /// `borrower` is the home of a job that borrows.
    pub(super) async fn program_in(
        &self,
        runtime: &dyn Runtime,
        program: Cid,
        borrower: Option<PublicKey>,
        from: Sources<'_>,
    ) -> Result<PreparedProgram, NoResult> {
        let name = from.runtime_name(program, &self.program_secret);
        // A borrower's installation waits for its own cores, and must delay nobody else.
        let queue = borrower.map_or(name, |home| Cid::of_value(&(name, home)));
        {
            let _turn = self.preparations.turn(queue).await;
            if let Some(prepared) = runtime.prepared(name).await {
                return Ok(prepared);
            }
        }
        // All tasks fetch at the same time. If no peer has the program, they also fail together.
        let size_bytes = from.fetch_file(program, limits::FILE_BYTES).await?;
        let _turn = self.preparations.turn(queue).await;
        if let Some(prepared) = runtime.prepared(name).await {
            return Ok(prepared);
        }
        let _memory = self.preparations.reserve(kib_of(size_bytes, CONTENT_MEMORY_KIB)?).await?;
        let bytes = from.read_file(program, size_bytes).await?;
        let content = Bytes::from_owner(ReservedContent { bytes, _memory });
        self.compilations.prepare(runtime, name, content).await?;
        // The runtime may have dropped it again for other programs.
        runtime.prepared(name).await.ok_or(NoResult::Busy)
    }
}
