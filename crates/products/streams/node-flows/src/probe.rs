//! Runs the code of a stage on this machine without any line, to see whether it can run at all.

use crate::{Fault, Flows, stage::ShardRun};
use bytes::Bytes;
use identity::Digest;
use protocol::{
    Limits,
    flow::{StageCode, StateFile},
    port::{RunOutput, RunRequest, RunResult},
};

/// The work that such a run may do: some seconds, which suffice to load packages and a state.
const FUEL: u64 = 50_000_000_000;

impl Flows {
    pub(crate) async fn run_without_lines(
        &self,
        code: &StageCode,
        limits: Limits,
        state: Option<StateFile>,
    ) -> Result<RunOutput, Fault> {
        let stdin = self.store(vec![Bytes::new()]).await?[0];
        let run = ShardRun { step: 0, shard: 0, stdin, state };
        let table = self.table("check", code, &[run], false).await?;
        let task = table.task(0).expect("the table has the one run");
        let mut inputs = Vec::new();
        for input in &task.inputs {
            inputs.push((input.name.clone(), self.load(input.cid).await?));
        }
        let mut request = RunRequest {
            program: code.program,
            bytes: Bytes::new(),
            args: table.args_of(&task),
            inputs,
            stdin: None,
            stored: None,
            env: table.env_of(&task),
            seed: Digest::default(),
            limits: Limits { fuel: limits.fuel.min(FUEL), ..limits },
            host: None,
            watcher: None,
        };
        let result = match self.runtime.prepared(code.program).await {
            Some(run) => run(request).await,
            None => {
                request.bytes = self.load(code.program).await?;
                let (compilations, content) =
                    (self.context.executor.compilations(), request.bytes.clone());
                match compilations.prepare(&*self.runtime, code.program, content).await {
                    Ok(()) => self.runtime.run(request).await,
                    Err(reason) => RunResult::NoResult(reason),
                }
            }
        };
        match result {
            RunResult::Done(output) => Ok(output),
            RunResult::NoResult(reason) => {
                Err(Fault::retrying(format!("{} could not be tried: {reason}", code.label)))
            }
        }
    }
}
