//! Commands to all nodes of a network.

use crate::bench::{
    bench_env::BenchEnv,
    local_network::Node,
    process::{self, until},
    trivial,
};
use anyhow::ensure;
use serde_json::Value;
use std::{path::PathBuf, time::Duration};

const LIMIT: Duration = Duration::from_secs(120);

pub(super) fn wait_for_devices(env: &BenchEnv, home: &Node, count: usize) -> anyhow::Result<()> {
    let program = new_program(env)?.to_string_lossy().into_owned();
    until("the devices to be admitted", LIMIT, || {
        let plan = home.query(env, &["run", &program, "--all-nodes", "--dry-run"])?;
        Ok((plan["devices"].as_array().map(Vec::len) == Some(count)).then_some(()))
    })
}

pub(super) fn run_command(env: &BenchEnv, home: &Node, devices: usize) -> anyhow::Result<Duration> {
    let mut run = home.polity(&["run", "--all-nodes", "--json"]);
    run.arg(new_program(env)?).arg("-o").arg(env.unused_path("results"));
    // Each node applies the transactions of all others, and all share the cores.
    let limit = LIMIT + Duration::from_secs(devices as u64);
    let output = process::run(&env.scratch, &mut run, limit)?;
    let done = completed(&serde_json::from_str(&output.stdout)?);
    ensure!(done == devices as u64, "{done} of {devices} devices have completed");
    Ok(output.took)
}

fn completed(command: &Value) -> u64 {
    command["counts"]["completed"].as_u64().unwrap_or_default()
}

/// A program that no node has seen. It prints random bytes, so each device has an output of its own.
fn new_program(env: &BenchEnv) -> anyhow::Result<PathBuf> {
    let number = env.unused_numbers(1).start;
    let text = format!(
        r#"(module
          (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
          (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
          (memory (export "memory") 1)
          (data (i32.const 0) "\10\00\00\00\20\00\00\00")
          (data (i32.const 64) "{number}")
          (func (export "_start")
            (drop (call $random (i32.const 16) (i32.const 32)))
            (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#
    );
    trivial::write_wasm(&env.new_dir("program")?, "random", &text)
}
