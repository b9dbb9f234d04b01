//! Runs scripts with the large Python interpreter, which `cargo xtask python --test` makes first.
//! Compiling the interpreter would take minutes, so the tests use the code that was compiled ahead.
//! Their names begin with `the_large_interpreter`, by which `cargo xtask test` knows them.
#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use execution::{Config, Engine, GuestInterface, RunOutput, RunRequest, RunResult};
use identity::Digest;
use objects::Cid;
use protocol::{End, Limits, port::Runtime};
use std::{env, fs, path::PathBuf};

const LIMITS: Limits =
    Limits { fuel: 1 << 40, memory_bytes: 1 << 30, output_bytes: 1 << 20, wall_ms: 600_000 };

/// An engine that has the interpreter, and the interpreter's CID.
fn interpreter() -> (Engine, Cid) {
    let beside = || env::current_exe().unwrap().ancestors().nth(3).unwrap().join("guests");
    let guests = env::var_os("POLITY_GUESTS").map_or_else(beside, PathBuf::from);
    let path = guests.join("python.cid");
    let cid = fs::read_to_string(&path).expect("`cargo xtask python` has made the interpreter");
    // Any file beside `share` stands for the installed `polity`.
    let (interface, executable) = (GuestInterface::V4, Some(path));
    let config = Config { threads: 1, interface, executable, ..Config::default() };
    (Engine::new(&config, None).unwrap(), cid.trim().parse().unwrap())
}

async fn run(engine: &Engine, program: Cid, source: &'static str) -> RunOutput {
    let request = RunRequest {
        program,
        bytes: Bytes::new(),
        args: vec!["script.py".into()],
        inputs: vec![
            ("script.py".into(), source.into()),
            ("a.csv".into(), "a,b\n1,x\n3,x\n".into()),
        ],
        stdin: None,
        env: Vec::new(),
        seed: Digest::plain(b"seed"),
        limits: LIMITS,
        host: None,
    };
    let prepared = engine.prepared(program).await.expect("it was compiled ahead");
    match prepared(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
    }
}

#[tokio::test]
async fn the_large_interpreter_gives_the_same_tables_each_time() {
    let (engine, program) = interpreter();
    let source = r#"
import os, random, secrets, numpy, pandas
table = pandas.read_csv("a.csv")
table.groupby("b").a.mean().to_csv("means.csv")
print(numpy.linalg.svd(numpy.random.rand(9, 9))[1], random.random(), secrets.token_hex())
print(open("/dev/urandom", "rb").read(8), file=open(os.devnull, "w"))
"#;
    let first = run(&engine, program, source).await;
    assert_eq!(first.end, End::Exit(0), "{}", String::from_utf8_lossy(&first.stderr));
    assert_eq!(first.outputs, [("means.csv".to_owned(), Bytes::from("b,a\nx,2.0\n"))]);
    assert_eq!(run(&engine, program, source).await, first);
}

#[tokio::test]
async fn the_large_interpreter_says_why_a_script_fails_and_ends_with_pythons_exit_code() {
    let (engine, program) = interpreter();
    for (source, code, reason) in [
        ("import sys\nsys.exit(3)", 3, ""),
        ("int('x')", 1, "ValueError: invalid literal"),
        ("def f(): return f()\nf()", 1, "RecursionError"),
        (
            "class A:\n    def __getattr__(self, name): return getattr(self, name + 'x')\nA().a",
            1,
            "RecursionError",
        ),
    ] {
        let output = run(&engine, program, source).await;
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.end, End::Exit(code), "{source}: {errors}");
        assert!(errors.contains(reason), "{source}: {errors}");
    }
}
