//! The engine fulfils the contract of the port for runtimes.

use super::{
    rust_std::compile,
    support::{command, engine_of, module, request},
};
use bytes::Bytes;
use execution::{Config, Engine, GuestInterface};
use protocol::{
    NoResult,
    port::{RunResult, Runtime},
};
use sim::contract::{self, Programs};

/// Writes its arguments and stdin to stdout, and every input under its own name.
const COPY: &str = r#"
use std::{env, fs, io};

fn main() -> io::Result<()> {
    env::args().skip(1).for_each(|arg| print!("{arg}"));
    io::copy(&mut io::stdin(), &mut io::stdout())?;
    for input in fs::read_dir("/in")? {
        let input = input?;
        fs::copy(input.path(), format!("/out/{}", input.file_name().to_str().unwrap()))?;
    }
    Ok(())
}
"#;

#[tokio::test]
async fn the_engine_fulfils_the_runtime_contract() {
    let programs = Programs {
        copy: compile(COPY, "wasm32-wasip1"),
        exit_3: command(r#"(func (export "_start") (call $proc_exit (i32.const 3)))"#),
        endless: module(
            r#"(module (memory (export "memory") 1)
               (func (export "_start") (loop $again (br $again))))"#,
        ),
        invalid: Bytes::from_static(b"no program"),
    };
    for interface in [GuestInterface::V3, GuestInterface::V4] {
        let config = Config { threads: 2, interface, ..Config::default() };
        contract::runtime(&Engine::new(&config, None).unwrap(), &programs).await;
    }
}

#[tokio::test]
async fn one_engine_runs_each_interface_as_an_engine_of_its_own_does() {
    // Version 3 has no descriptor 5, and only version 5 has the kernels.
    let programs = [
        module(
            r#"(module (import "wasi_snapshot_preview1" "fd_close" (func $close (param i32) (result i32)))
               (memory (export "memory") 1)
               (func (export "_start") (if (call $close (i32.const 5)) (then unreachable))))"#,
        ),
        module(
            r#"(module (import "polity_kernels" "silu" (func (param i32) (result i32)))
               (memory (export "memory") 1) (func (export "_start")))"#,
        ),
    ];
    let shared = engine_of(GuestInterface::V4);
    let mut successes = Vec::new();
    for interface in
        [GuestInterface::V6, GuestInterface::V5, GuestInterface::V4, GuestInterface::V3]
    {
        let other = shared.other_engine(Engine::fingerprint_with(interface)).unwrap();
        for program in &programs {
            let result = other.run(request(program)).await;
            assert_eq!(result, engine_of(interface).run(request(program)).await);
            successes.push(matches!(result, RunResult::Done(done) if done.end.is_success()));
        }
    }
    assert_eq!(successes, [true, true, true, true, true, false, false, false]);
    assert_eq!(shared.other_engine(Default::default()).err(), Some(NoResult::OtherEngine));
}
