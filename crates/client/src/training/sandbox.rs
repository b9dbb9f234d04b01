//! Runs a training script in this machine's own WebAssembly Python.
//!
//! A run is not a job. Its inputs and outputs stay in memory, and never enter the store.

use crate::{Failure, job::interpreter::Interpreter, machine, text, text_file};
use bytes::Bytes;
use concurrency::{blocking, lock};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{
    Limits,
    datasets::training::MAX_SCRIPT_MS,
    port::{RunRequest, RunResult, Runtime},
};
use serde::{Deserialize, Serialize};
use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex},
};

const MAX_SCRIPT_BYTES: u64 = 256 * 1024;
const MAX_MEMORY_BYTES: u64 = 2 << 30;
/// How much is kept of the end of stdout, and of stderr.
const KEPT_OUTPUT_BYTES: usize = 32 * 1024;

/// A Python file that defines `initial()` and `train(model, path)`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    pub name: String,
    pub source: String,
}

impl Script {
    /// Normalises encoding and line ends, so that the CID survives mail and Windows.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let source = text_file::read(path, MAX_SCRIPT_BYTES)?.replace("\r\n", "\n");
        Ok(Self { name: path.file_name().unwrap_or_default().to_string_lossy().into(), source })
    }

    pub fn cid(&self) -> Cid {
        Cid::of(Codec::Raw, self.source.as_bytes())
    }
}

/// Both fields may reveal values of rows.
pub struct ScriptRun {
    /// The bytes that `runner.py` describes, or how the script ended.
    pub result: Result<Bytes, String>,
    /// Stdout, then stderr.
    pub output: String,
}

pub struct Sandbox {
    runtime: Arc<dyn Runtime>,
    engine: Digest,
    /// Saves reading and hashing the interpreter in every round.
    interpreter: Mutex<Option<Cid>>,
}

impl Sandbox {
    /// `engine` is the fingerprint of the engine to use. It starts with the first script.
    pub fn new(runtime: Arc<dyn Runtime>, engine: Digest) -> Self {
        Self { runtime, engine, interpreter: Mutex::default() }
    }

    /// Calls the script's `initial`.
    ///
    /// # Errors
    /// If the script cannot be started.
    pub async fn initial(&self, script: &Script) -> Result<ScriptRun, Failure> {
        self.run(script, 0, Vec::new()).await
    }

    /// Calls the script's `train` with little-endian doubles and a CSV table.
    ///
    /// # Errors
    /// If the script cannot be started.
    pub async fn train(
        &self,
        script: &Script,
        round: u32,
        parameters: Bytes,
        table: Bytes,
    ) -> Result<ScriptRun, Failure> {
        let inputs = vec![("data.csv".into(), table), ("parameters".into(), parameters)];
        self.run(script, round, inputs).await
    }

    async fn run(
        &self,
        script: &Script,
        round: u32,
        mut inputs: Vec<(String, Bytes)>,
    ) -> Result<ScriptRun, Failure> {
        inputs.push(("script.py".into(), script.source.clone().into()));
        // The asker must not be able to predict a script's noise or samples.
        let seed = machine::nonce()?;
        let request = |program, bytes| RunRequest {
            program,
            bytes,
            args: vec!["-c".into(), include_str!("runner.py").into()],
            inputs,
            stdin: None,
            stored: None,
            env: vec![("POLITY_ROUND".into(), round.to_string())],
            seed,
            limits: Limits {
                memory_bytes: MAX_MEMORY_BYTES,
                wall_ms: MAX_SCRIPT_MS,
                ..Limits::default()
            },
            host: None,
            watcher: None,
        };
        let runtime = match self.runtime.fingerprint() == self.engine {
            true => self.runtime.clone(),
            false => self.runtime.other_engine(self.engine).map_err(Failure::internal)?,
        };
        let known = *lock(&self.interpreter);
        if let Some(program) = known
            && let Some(run) = runtime.prepared(program).await
        {
            return Ok(run(request(program, Bytes::new())).await.into());
        }
        let (program, bytes) = blocking(read_interpreter).await.map_err(Failure::internal)??;
        *lock(&self.interpreter) = Some(program);
        Ok(runtime.run(request(program, bytes)).await.into())
    }
}

fn read_interpreter() -> Result<(Cid, Bytes), Failure> {
    let python = Interpreter::named("python").expect("Python is one of the interpreters");
    let path = python.installed().ok_or_else(|| python.missing())?;
    let bytes = Bytes::from(fs::read(&path).map_err(|error| Failure::file(&path, &error))?);
    Ok((objects::file(&bytes).0.cid, bytes))
}

impl From<RunResult> for ScriptRun {
    fn from(result: RunResult) -> Self {
        let done = match result {
            RunResult::Done(done) => done,
            RunResult::NoResult(reason) => {
                return Self { result: Err(reason.to_string()), output: String::new() };
            }
        };
        let ends = [&done.stdout, &done.stderr].map(|bytes| {
            String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(KEPT_OUTPUT_BYTES)..])
        });
        let result = match done.outputs.iter().find(|(name, _)| name == "polity-result") {
            _ if !done.end.is_success() => Err(done.end.to_string()),
            Some((_, bytes)) => Ok(bytes.clone()),
            None => Err("it exited before its function returned".into()),
        };
        Self { result, output: text::escape_controls(&ends.concat()).into() }
    }
}
