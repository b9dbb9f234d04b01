//! Benchmarks the engine: a loop of about one second, compared with plain wasmtime in the same
//! configuration, and the first run of a given program in a new process. `cargo xtask bench
//! execution` reads the output.

use bytes::Bytes;
use execution::{Config, Engine, RunOutput, RunRequest, RunResult};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{End, Limits};
use std::{
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};
use tokio::runtime::Runtime;
use wasmtime::{Inlining, OptLevel, Store, Strategy, WasmFeatures};

const HELP: &str = "\
engine_bench kernel COUNT
    Runs the kernel COUNT times through the engine and through bare wasmtime, in turn.
engine_bench once CACHE PROGRAM
    Runs a program once, in an engine that keeps compiled programs in CACHE.";

/// Rounds of the loop that measure how many take [`TARGET`].
const ESTIMATE: u64 = 2_000_000;
const TARGET: Duration = Duration::from_secs(1);

/// Any error; it is printed and ends the program.
type BoxError = Box<dyn std::error::Error>;

fn error(text: impl Into<String>) -> BoxError {
    text.into().into()
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let done = match words.as_slice() {
        ["kernel", count] => count.parse().map_err(BoxError::from).and_then(kernel),
        ["once", cache, program] => once(cache.as_ref(), program.as_ref()),
        _ => Err(error(HELP)),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// The source of the loop, which tests integers and memory: a mixing function (Stafford's mix 13)
/// reads and writes 1 MiB in an unpredictable order.
fn source(rounds: u64) -> String {
    format!(
        r#"(module
  (memory (export "memory") 16)
  (func (export "_start") (local $left i64) (local $x i64) (local $at i32)
    (local.set $left (i64.const {rounds}))
    (loop $next
      (local.set $x (i64.add (local.get $x) (i64.const 0x9E3779B97F4A7C15)))
      (local.set $x (i64.mul
        (i64.xor (local.get $x) (i64.shr_u (local.get $x) (i64.const 30)))
        (i64.const 0xBF58476D1CE4E5B9)))
      (local.set $x (i64.mul
        (i64.xor (local.get $x) (i64.shr_u (local.get $x) (i64.const 27)))
        (i64.const 0x94D049BB133111EB)))
      (local.set $at (i32.and (i32.wrap_i64 (local.get $x)) (i32.const 0xFFFF8)))
      (local.set $x (i64.xor (local.get $x) (i64.load (local.get $at))))
      (i64.store (local.get $at) (local.get $x))
      (local.set $left (i64.sub (local.get $left) (i64.const 1)))
      (br_if $next (i64.ne (local.get $left) (i64.const 0))))))"#
    )
}

fn kernel(count: usize) -> Result<(), BoxError> {
    let plain = PlainWasmtime::new()?;
    let estimate = wat::parse_str(source(ESTIMATE))?;
    let (took, _) = plain.run(&plain.compile(&estimate)?)?;
    let rounds = ESTIMATE as f64 * TARGET.as_secs_f64() / took.as_secs_f64();
    let program = Bytes::from(wat::parse_str(source(rounds as u64))?);
    let compiled = plain.compile(&program)?;
    let engine = NodeEngine::new(None)?;
    // The first run compiles the program, so it is not timed.
    let first = engine.run(&program)?.1;
    let (mut engine_ms, mut bare_ms, mut fuel) = (Vec::new(), Vec::new(), 0);
    for _ in 0..count {
        let (took, used) = plain.run(&compiled)?;
        bare_ms.push(ms(took));
        fuel = used;
        let (took, done) = engine.run(&program)?;
        engine_ms.push(ms(took));
        if done != first {
            return Err(error("two runs of the kernel differ"));
        }
    }
    println!(
        r#"{{"engine_ms":{engine_ms:?},"bare_ms":{bare_ms:?},"engine_fuel":{},"bare_fuel":{fuel}}}"#,
        first.fuel_used
    );
    Ok(())
}

fn once(cache: &Path, program: &Path) -> Result<(), BoxError> {
    let program = Bytes::from(std::fs::read(program)?);
    let start = Instant::now();
    let engine = NodeEngine::new(Some(cache))?;
    let started = start.elapsed();
    let (took, _) = engine.run(&program)?;
    println!(r#"{{"start_ms":{},"run_ms":{}}}"#, ms(started), ms(took));
    Ok(())
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// The engine as a node uses it.
struct NodeEngine {
    engine: Engine,
    runtime: Runtime,
}

impl NodeEngine {
    fn new(cache: Option<&Path>) -> Result<Self, BoxError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let config = Config { threads: 1, ..Config::default() };
        Ok(Self { engine: Engine::new(&config, cache)?, runtime })
    }

    fn run(&self, program: &Bytes) -> Result<(Duration, RunOutput), BoxError> {
        let request = RunRequest {
            program: Cid::of(Codec::Raw, program),
            bytes: program.clone(),
            args: Vec::new(),
            inputs: Vec::new(),
            stdin: None,
            stored: None,
            env: Vec::new(),
            seed: Digest([7; 32]),
            limits: Limits::default(),
            host: None,
            watcher: None,
        };
        let start = Instant::now();
        let result = self.runtime.block_on(self.engine.run(request));
        let took = start.elapsed();
        match result {
            RunResult::Done(done) if done.end == End::Exit(0) => Ok((took, done)),
            other => Err(error(format!("{other:?}"))),
        }
    }
}

/// Wasmtime without the engine around it.
struct PlainWasmtime(wasmtime::Engine);

impl PlainWasmtime {
    /// The options that affect results are those of `settings.rs`; equal fuel confirms it.
    fn new() -> Result<Self, BoxError> {
        let mut config = wasmtime::Config::new();
        config
            .strategy(Strategy::Cranelift)
            .cranelift_nan_canonicalization(true)
            .relaxed_simd_deterministic(true)
            .consume_fuel(true)
            .compiler_inlining(Inlining::No)
            .epoch_interruption(true)
            .cranelift_opt_level(OptLevel::Speed);
        config.wasm_features(WasmFeatures::THREADS, false);
        Ok(Self(wasmtime::Engine::new(&config)?))
    }

    fn compile(&self, program: &[u8]) -> Result<wasmtime::Module, BoxError> {
        Ok(wasmtime::Module::new(&self.0, program)?)
    }

    /// Runs from a new store to the end of the program, which is the least that a task needs.
    fn run(&self, program: &wasmtime::Module) -> Result<(Duration, u64), BoxError> {
        let fuel = Limits::default().fuel;
        let start = Instant::now();
        let mut store = Store::new(&self.0, ());
        store.set_fuel(fuel)?;
        store.set_epoch_deadline(u64::MAX / 2);
        let instance = wasmtime::Instance::new(&mut store, program, &[])?;
        instance.get_typed_func::<(), ()>(&mut store, "_start")?.call(&mut store, ())?;
        Ok((start.elapsed(), fuel - store.get_fuel()?))
    }
}
