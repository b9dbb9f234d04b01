//! Runs the programs of `examples/guests` in the real engine, and checks that their outputs are
//! right and repeatable.
//!
//! `cargo xtask guests` builds the programs; `cargo xtask test --systems` does so before the tests.

use bytes::Bytes;
use execution::{Config, Engine, RunOutput, RunRequest, RunResult};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{End, Limits};
use std::{env, fs, path::PathBuf};

/// Reads an example program from `$POLITY_GUESTS`, or else from `guests` in the target directory of
/// this test.
fn guest(name: &str) -> Bytes {
    let beside = || env::current_exe().unwrap().ancestors().nth(3).unwrap().join("guests");
    let directory = env::var_os("POLITY_GUESTS").map_or_else(beside, PathBuf::from);
    let path = directory.join(format!("{name}.wasm"));
    let program = fs::read(&path)
        .unwrap_or_else(|error| panic!("{}: {error}; run: cargo xtask guests", path.display()));
    program.into()
}

fn data(name: &str) -> Bytes {
    let here = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap());
    fs::read(here.join("../../../examples/data").join(name)).unwrap().into()
}

fn request(guest_name: &str, args: &[&str], inputs: Vec<(String, Bytes)>) -> RunRequest {
    let bytes = guest(guest_name);
    RunRequest {
        program: Cid::of(Codec::Raw, &bytes),
        bytes,
        args: args.iter().map(|arg| arg.to_string()).collect(),
        inputs,
        stdin: None,
        stored: None,
        seed: Digest::plain(b"seed"),
        env: Vec::new(),
        limits: Limits::default(),
        host: None,
        watcher: None,
    }
}

async fn output_of(request: RunRequest) -> RunOutput {
    let engine = Engine::new(&Config { threads: 1, ..Config::default() }, None).unwrap();
    match engine.run(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
    }
}

fn text(bytes: &Bytes) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[tokio::test]
async fn the_cycles_example_gives_the_expected_output_every_time() {
    let name = "JFK-2013-W07.csv";
    let request = request("cycles", &[name], vec![(name.into(), data(name))]);
    let first = output_of(request.clone()).await;
    assert_eq!(first.end, End::Exit(0), "{}", text(&first.stderr));
    assert_eq!(
        text(&first.stdout),
        "JFK-2013-W07: 168 h, mean 2.9 °C, trend -0.94 ± 0.56 °C/day, daily cycle 2.0 ± 0.3 °C \
         with its crest at 14:00; pressure tide 0.63 ± 0.19 hPa, 09:37\n"
    );
    let names: Vec<_> = first.outputs.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["JFK-2013-W07-periodogram.csv", "JFK-2013-W07.json"]);
    eprintln!("cycles: {} fuel", first.fuel_used);
    assert_eq!(output_of(request).await, first);
}

#[tokio::test]
async fn without_arguments_the_cycles_example_reads_every_input_and_names_a_bad_one() {
    let names = ["JFK-2013-W07.csv", "EWR-2013-W07.csv"];
    let mut inputs: Vec<_> = names.map(|name| (name.to_string(), data(name))).to_vec();
    let both = output_of(request("cycles", &[], inputs.clone())).await;
    assert_eq!((both.end, both.outputs.len()), (End::Exit(0), 4));
    inputs.push(("bad.csv".into(), Bytes::from_static(b"a,b\n1,2\n")));
    let bad = output_of(request("cycles", &[], inputs)).await;
    assert_eq!(bad.end, End::Exit(1));
    assert!(text(&bad.stderr).contains("bad.csv: the first line"), "{}", text(&bad.stderr));
}

#[tokio::test]
async fn the_ising_example_depends_on_the_seed() {
    let first = request("ising", &["16", "500", "1.8", "3.5"], Vec::new());
    let second = RunRequest { seed: Digest::plain(b"other seed"), ..first.clone() };
    let (one, again, other) =
        (output_of(first.clone()).await, output_of(first).await, output_of(second).await);
    assert_eq!(one.end, End::Exit(0), "{}", text(&one.stderr));
    eprintln!("ising: {} fuel", one.fuel_used);
    assert_eq!(one, again);
    assert_ne!(one.outputs, other.outputs);
}

/// The same program, built for either preview, gives the same output to the last byte.
#[tokio::test]
async fn a_component_gives_the_same_output_as_the_module() {
    let weeks = ["JFK-2013-W07.csv", "EWR-2013-W07.csv"].map(|name| (name.to_string(), data(name)));
    let cycles = request("cycles", &[], weeks.to_vec());
    let ising = request("ising", &["16", "500", "1.8", "3.5"], Vec::new());
    for (module, name) in [(cycles, "cycles-component"), (ising, "ising-component")] {
        let bytes = guest(name);
        let program = Cid::of(Codec::Raw, &bytes);
        let component = output_of(RunRequest { program, bytes, ..module.clone() }).await;
        let module = output_of(module).await;
        assert_eq!(component.end, End::Exit(0), "{}", text(&component.stderr));
        assert!(!component.outputs.is_empty(), "{name}");
        eprintln!("{name}: {} fuel, the module {}", component.fuel_used, module.fuel_used);
        assert_eq!(RunOutput { fuel_used: module.fuel_used, ..component }, module, "{name}");
    }
}

#[tokio::test]
async fn the_c_example_runs_and_refuses_invalid_arguments() {
    let good = output_of(request("lorenz", &[], Vec::new())).await;
    assert_eq!(good.end, End::Exit(0), "{}", text(&good.stderr));
    eprintln!("lorenz: {} fuel", good.fuel_used);
    assert!(text(&good.stdout).ends_with("(chaotic)\n"), "{}", text(&good.stdout));
    assert_eq!(good.outputs.len(), 1);
    let bad = output_of(request("lorenz", &["10", "x", "3"], Vec::new())).await;
    assert_eq!(bad.end, End::Exit(2));
}
