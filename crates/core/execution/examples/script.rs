//! Runs one script with an interpreter that was compiled ahead, without a node. The libraries' test
//! suites in `python/suites` run this way.

mod input_files;

use bytes::Bytes;
use execution::{Config, Engine, GuestInterface, RunRequest, RunResult};
use identity::Digest;
use input_files::read_files;
use protocol::{End, Limits, port::Runtime};
use std::{
    error::Error,
    io::{self, Read, Write},
    path::Path,
};

const HELP: &str = "\
script POLITY CID FUEL MEMORY_BYTES DIRECTORY ARGUMENT…
    Runs the program with this CID, which is installed with the file POLITY. The files below
    DIRECTORY are its inputs. With the variable WITHOUT_KERNELS, it runs as on an older node.";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [polity, cid, fuel, memory_bytes, directory, args @ ..] = args.as_slice() else {
        return Err(HELP.into());
    };
    let (mut inputs, mut stdin) = (Vec::new(), Vec::new());
    read_files(Path::new(directory), "", &mut inputs)?;
    io::stdin().read_to_end(&mut stdin)?;
    let request = RunRequest {
        program: cid.parse()?,
        bytes: Bytes::new(),
        args: args.to_vec(),
        inputs,
        stdin: Some(stdin.into()),
        stored: None,
        env: Vec::new(),
        seed: Digest::default(),
        limits: Limits {
            fuel: fuel.parse()?,
            memory_bytes: memory_bytes.parse()?,
            output_bytes: 1 << 30,
            wall_ms: 3_600_000,
        },
        host: None,
        watcher: None,
    };
    let interface = match std::env::var_os("WITHOUT_KERNELS") {
        Some(_) => GuestInterface::V4,
        None => GuestInterface::V6,
    };
    let config =
        Config { interface, threads: 1, executable: Some(polity.into()), ..Config::default() };
    let engine = Engine::new(&config, None)?;
    let program = engine.prepared(request.program).await.ok_or("it is not compiled ahead")?;
    let output = match program(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => return Err(format!("no result: {reason:?}").into()),
    };
    io::stdout().write_all(&output.stdout)?;
    io::stderr().write_all(&output.stderr)?;
    match output.end {
        End::Exit(0) => Ok(()),
        end => Err(format!("{end:?}").into()),
    }
}
