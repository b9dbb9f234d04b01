//! A fake runtime, whose programs are a line of text.
//!
//! | program | what it does |
//! | --- | --- |
//! | `copy` | writes its arguments and stdin to stdout, and every input under its own name |
//! | `exit N` | ends with this code |
//! | `loop` | never ends by itself |

use bytes::Bytes;
use futures::{FutureExt, StreamExt, future, stream};
use identity::Digest;
use objects::Cid;
use protocol::{
    End, NoResult,
    port::{
        Answer, Events, Preparation, PreparedProgram, ProgramInfo, RunOutput, RunRequest,
        RunResult, Runtime,
    },
};
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

/// Fuel that the fake uses in a millisecond.
const FUEL_PER_MS: u64 = 1_000_000;

#[derive(Debug, Default)]
pub struct FakeRuntime {
    prepared: Mutex<BTreeMap<Cid, Bytes>>,
}

enum Program {
    Copy,
    Exit(u32),
    Loop,
}

fn parse(program: &[u8]) -> Result<Program, String> {
    let text = std::str::from_utf8(program).map_err(|error| error.to_string())?;
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        ["copy"] => Ok(Program::Copy),
        ["exit", code] => code.parse().map(Program::Exit).map_err(|_| format!("no code: {code}")),
        ["loop"] => Ok(Program::Loop),
        _ => Err(format!("unknown program: {text}")),
    }
}

impl FakeRuntime {
    fn remember(&self, program: Cid, bytes: &Bytes) {
        let mut prepared = self.prepared.lock().unwrap_or_else(PoisonError::into_inner);
        prepared.insert(program, bytes.clone());
    }
}

impl Runtime for FakeRuntime {
    fn fingerprint(&self) -> Digest {
        Digest::of("fake runtime", &[])
    }

    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String> {
        parse(program)?;
        Ok(ProgramInfo { memory_bytes: 0, memory_limit_bytes: None, imports: Vec::new() })
    }

    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        self.remember(program, &bytes);
        let ready = parse(&bytes).map(|_| Preparation::Ready).map_err(|_| NoResult::BadProgram);
        stream::iter([Ok(Preparation::Progress(500)), ready]).boxed()
    }

    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        let prepared = self.prepared.lock().unwrap_or_else(PoisonError::into_inner);
        let found = prepared.get(&program).cloned();
        let run = |bytes| -> PreparedProgram {
            Box::new(move |request| run(RunRequest { bytes, ..request }))
        };
        future::ready(found.map(run)).boxed()
    }

    fn run(&self, request: RunRequest) -> Answer<'_, RunResult> {
        self.remember(request.program, &request.bytes);
        run(request)
    }
}

fn run(request: RunRequest) -> Answer<'static, RunResult> {
    let done = |end, fuel_used, stdout: Vec<u8>, outputs| {
        let (stdout, stderr) = (stdout.into(), Bytes::new());
        let host_changes = BTreeMap::new();
        RunResult::Done(RunOutput {
            end,
            fuel_used,
            stdout,
            stderr,
            outputs,
            spilled: None,
            host_changes,
        })
    };
    let result = match parse(&request.bytes) {
        Err(_) => RunResult::NoResult(NoResult::BadProgram),
        Ok(Program::Exit(code)) => done(End::Exit(code), 1, Vec::new(), Vec::new()),
        Ok(Program::Copy) => {
            let mut text: Vec<u8> = request.args.concat().into();
            text.extend_from_slice(&request.stdin.unwrap_or_default());
            done(End::Exit(0), 1, text, request.inputs)
        }
        Ok(Program::Loop) => {
            let fuel_ms = request.limits.fuel / FUEL_PER_MS;
            let ends = request.limits.wall_ms.min(fuel_ms);
            let result = match fuel_ms <= request.limits.wall_ms {
                true => done(End::OutOfFuel, request.limits.fuel, Vec::new(), Vec::new()),
                false => RunResult::NoResult(NoResult::WallTime),
            };
            let pause = tokio::time::sleep(Duration::from_millis(ends));
            return async move {
                pause.await;
                result
            }
            .boxed();
        }
    };
    future::ready(result).boxed()
}
