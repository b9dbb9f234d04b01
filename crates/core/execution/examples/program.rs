//! Runs a program with the kernels and without a node, to measure it or to compare processors.

mod input_files;

use bytes::Bytes;
use execution::{Config, Engine, GuestInterface, RunOutput, RunRequest, RunResult};
use futures::TryStreamExt;
use identity::Digest;
use input_files::read_files;
use protocol::{End, Limits, port::Runtime};
use std::{
    env,
    error::Error,
    fs,
    io::{self, Write},
    path::Path,
    time::Instant,
};

const HELP: &str = "\
program FILE.wasm IN_DIR OUT_DIR [-- ARGUMENT…]
    Prints the end, the fuel, a digest of the outputs and the seconds of the run. The program's own
    messages go to stderr. Compiled code comes from FILE.aot, or is kept in the directory FILE.cache.";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let all: Vec<String> = env::args().skip(1).collect();
    let mut parts = all.splitn(2, |arg| arg == "--");
    let Some([file, in_dir, out_dir]) = parts.next() else { return Err(HELP.into()) };
    let (bytes, mut inputs) = (Bytes::from(fs::read(file)?), Vec::new());
    read_files(Path::new(in_dir), "", &mut inputs)?;
    inputs.sort();
    let program = objects::file(&bytes).0.cid;
    let user_programs = fs::canonicalize(file)?.parent().map(Path::to_owned);
    let config = Config { interface: GuestInterface::V6, user_programs, ..Config::default() };
    let engine = Engine::new(&config, Some(&Path::new(file).with_extension("cache")))?;
    let no_result = |reason| format!("no result: {reason:?}");
    if engine.prepared(program).await.is_none() {
        engine.inspect(&bytes)?;
        engine.prepare(program, bytes.clone()).try_collect::<Vec<_>>().await.map_err(no_result)?;
    }
    let limits =
        Limits { fuel: 1 << 50, memory_bytes: 4 << 30, output_bytes: 1 << 30, wall_ms: 86_400_000 };
    let args = parts.next().unwrap_or_default().to_vec();
    let request = RunRequest {
        program,
        bytes,
        args,
        inputs,
        stdin: None,
        stored: None,
        env: Vec::new(),
        seed: Digest::default(),
        limits,
        host: None,
        watcher: None,
    };
    let start = Instant::now();
    match engine.run(request).await {
        RunResult::Done(output) => {
            report(&output, start.elapsed().as_secs_f64(), Path::new(out_dir))
        }
        RunResult::NoResult(reason) => Err(no_result(reason).into()),
    }
}

fn report(output: &RunOutput, seconds: f64, out_dir: &Path) -> Result<(), Box<dyn Error>> {
    let mut parts: Vec<&[u8]> = vec![&output.stdout, &output.stderr];
    io::stderr().write_all(&parts.concat())?;
    for (name, bytes) in &output.outputs {
        let path = out_dir.join(name);
        fs::create_dir_all(path.parent().unwrap_or(out_dir))?;
        fs::write(path, bytes)?;
        parts.extend([name.as_bytes(), bytes]);
    }
    let digest = Digest::of("outputs", &parts);
    println!("end={:?} fuel={} digest={digest} seconds={seconds:.6}", output.end, output.fuel_used);
    if output.end == End::Exit(0) { Ok(()) } else { Err("the program failed".into()) }
}
