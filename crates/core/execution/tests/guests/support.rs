//! Builds programs, requests and engines for the tests.

use bytes::Bytes;
use execution::{Config, Engine, GuestInterface, RunOutput, RunRequest, RunResult};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{Limits, NoResult};

/// Limits that a test reaches only on purpose.
pub(crate) const LIMITS: Limits =
    Limits { fuel: 200_000_000, memory_bytes: 4 << 20, output_bytes: 1 << 20, wall_ms: 600_000 };

/// Every preview 1 call and the types of its parameters.
pub(crate) const CALLS: &[(&str, &str)] = &[
    ("args_get", "i32 i32"),
    ("args_sizes_get", "i32 i32"),
    ("clock_res_get", "i32 i32"),
    ("clock_time_get", "i32 i64 i32"),
    ("environ_get", "i32 i32"),
    ("environ_sizes_get", "i32 i32"),
    ("fd_advise", "i32 i64 i64 i32"),
    ("fd_allocate", "i32 i64 i64"),
    ("fd_close", "i32"),
    ("fd_datasync", "i32"),
    ("fd_fdstat_get", "i32 i32"),
    ("fd_fdstat_set_flags", "i32 i32"),
    ("fd_fdstat_set_rights", "i32 i64 i64"),
    ("fd_filestat_get", "i32 i32"),
    ("fd_filestat_set_size", "i32 i64"),
    ("fd_filestat_set_times", "i32 i64 i64 i32"),
    ("fd_pread", "i32 i32 i32 i64 i32"),
    ("fd_prestat_dir_name", "i32 i32 i32"),
    ("fd_prestat_get", "i32 i32"),
    ("fd_pwrite", "i32 i32 i32 i64 i32"),
    ("fd_read", "i32 i32 i32 i32"),
    ("fd_readdir", "i32 i32 i32 i64 i32"),
    ("fd_renumber", "i32 i32"),
    ("fd_seek", "i32 i64 i32 i32"),
    ("fd_sync", "i32"),
    ("fd_tell", "i32 i32"),
    ("fd_write", "i32 i32 i32 i32"),
    ("path_create_directory", "i32 i32 i32"),
    ("path_filestat_get", "i32 i32 i32 i32 i32"),
    ("path_filestat_set_times", "i32 i32 i32 i32 i64 i64 i32"),
    ("path_link", "i32 i32 i32 i32 i32 i32 i32"),
    ("path_open", "i32 i32 i32 i32 i32 i64 i64 i32 i32"),
    ("path_readlink", "i32 i32 i32 i32 i32 i32"),
    ("path_remove_directory", "i32 i32 i32"),
    ("path_rename", "i32 i32 i32 i32 i32 i32"),
    ("path_symlink", "i32 i32 i32 i32 i32"),
    ("path_unlink_file", "i32 i32 i32"),
    ("poll_oneoff", "i32 i32 i32 i32"),
    ("proc_raise", "i32"),
    ("random_get", "i32 i32"),
    ("sched_yield", ""),
    ("sock_accept", "i32 i32 i32"),
    ("sock_recv", "i32 i32 i32 i32 i32 i32"),
    ("sock_send", "i32 i32 i32 i32 i32"),
    ("sock_shutdown", "i32 i32"),
];

/// A module with one page of memory, every call under its name, and `$print`, which writes `$len`
/// bytes at `$at` to stdout. `rest` defines the data and `_start`.
pub(crate) fn command(rest: &str) -> Bytes {
    let imports: String = CALLS
        .iter()
        .map(|(name, params)| {
            format!(
                "(import \"wasi_snapshot_preview1\" \"{name}\" \
                 (func ${name} (param {params}) (result i32)))\n"
            )
        })
        .collect();
    module(&format!(
        r#"(module
          {imports}
          (import "wasi_snapshot_preview1" "proc_exit" (func $proc_exit (param i32)))
          (memory (export "memory") 1)
          (func $print (param $at i32) (param $len i32)
            (i32.store (i32.const 65520) (local.get $at))
            (i32.store (i32.const 65524) (local.get $len))
            (if (call $fd_write (i32.const 1) (i32.const 65520) (i32.const 1) (i32.const 65528))
              (then unreachable)))
          {rest})"#
    ))
}

/// A module whose `_start` makes `calls` and prints the error number of each as one byte.
pub(crate) fn errnos_of(data: &str, calls: &[&str]) -> Bytes {
    let stores: String = calls
        .iter()
        .enumerate()
        .map(|(i, call)| format!("(i32.store8 (i32.const {}) {call})\n", 60_000 + i))
        .collect();
    command(&format!(
        r#"{data} (func (export "_start") {stores}
           (call $print (i32.const 60000) (i32.const {})))"#,
        calls.len()
    ))
}

/// Converts the text of a module to WebAssembly.
pub(crate) fn module(wat: &str) -> Bytes {
    wat::parse_str(wat).unwrap_or_else(|error| panic!("{error}")).into()
}

/// A request to run a program without inputs and arguments.
pub(crate) fn request(program: &Bytes) -> RunRequest {
    RunRequest {
        program: Cid::of(Codec::Raw, program),
        bytes: program.clone(),
        args: Vec::new(),
        inputs: Vec::new(),
        stdin: None,
        stored: None,
        seed: Digest::plain(b"seed"),
        env: Vec::new(),
        limits: LIMITS,
        host: None,
        watcher: None,
    }
}

/// An engine with one thread and no cache.
pub(crate) fn engine() -> Engine {
    engine_of(GuestInterface::default())
}

/// An engine with this system interface, one thread and no cache.
pub(crate) fn engine_of(interface: GuestInterface) -> Engine {
    Engine::new(&Config { threads: 1, interface, ..Config::default() }, None).unwrap()
}

pub(crate) async fn run(request: RunRequest) -> RunResult {
    engine().run(request).await
}

pub(crate) async fn output_of(request: RunRequest) -> RunOutput {
    match run(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
    }
}

pub(crate) async fn no_result(request: RunRequest) -> NoResult {
    match run(request).await {
        RunResult::Done(output) => panic!("a result: {output:?}"),
        RunResult::NoResult(reason) => reason,
    }
}

/// The standard output of a program that must exit with 0.
/// What a program prints that runs as in earlier versions.
pub(crate) async fn earlier_stdout_of(request: RunRequest) -> Bytes {
    match engine_of(GuestInterface::V3).run(request).await {
        RunResult::Done(output) => output.stdout,
        RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
    }
}

pub(crate) async fn stdout_of(request: RunRequest) -> Bytes {
    let output = output_of(request).await;
    assert_eq!(output.end, protocol::End::Exit(0), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
