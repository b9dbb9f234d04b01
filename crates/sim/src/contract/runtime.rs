//! Tests that every implementation of `protocol::port::Runtime` must pass.

use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{
    End, Limits, NoResult,
    port::{Preparation, RunOutput, RunRequest, RunResult, Runtime},
};

/// Programs with the same behaviour for each runtime.
pub struct Programs {
    /// Writes its arguments and stdin to stdout, and every input under its own name.
    pub copy: Bytes,
    /// Ends with the code 3.
    pub exit_3: Bytes,
    /// Never ends by itself.
    pub endless: Bytes,
    /// Bytes that are not a program.
    pub invalid: Bytes,
}

fn cid(program: &Bytes) -> Cid {
    Cid::of(Codec::Raw, program)
}

fn request(program: &Bytes) -> RunRequest {
    RunRequest {
        program: cid(program),
        bytes: program.clone(),
        args: Vec::new(),
        inputs: Vec::new(),
        stdin: None,
        stored: None,
        env: Vec::new(),
        seed: Digest::default(),
        limits: Limits::default(),
        host: None,
        watcher: None,
    }
}

async fn output(runtime: &dyn Runtime, request: RunRequest) -> RunOutput {
    match runtime.run(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("the program gave no result: {reason:?}"),
    }
}

/// Checks that a runtime that counts fuel fulfils the contract.
///
/// # Panics
/// If it does not.
pub async fn runtime(runtime: &dyn Runtime, programs: &Programs) {
    any_runtime(runtime, programs).await;
    fuel_is_counted_and_ends_a_program(runtime, programs).await;
}

/// Checks the part of the contract that holds with and without fuel. The runtime must be able to
/// run at least two programs at once.
///
/// # Panics
/// If it does not fulfil it.
pub async fn any_runtime(runtime: &dyn Runtime, programs: &Programs) {
    inspection_tells_programs_from_other_bytes(runtime, programs);
    preparation_ends_with_ready_or_a_reason(runtime, programs).await;
    input_arrives_and_output_returns_the_same_each_time(runtime, programs).await;
    a_prepared_program_runs_without_its_content(runtime, programs).await;
    wall_time_ends_a_program(runtime, programs).await;
    a_dropped_run_stops_and_leaves_room(runtime, programs).await;
}

fn inspection_tells_programs_from_other_bytes(runtime: &dyn Runtime, programs: &Programs) {
    for program in [&programs.copy, &programs.exit_3, &programs.endless] {
        runtime.inspect(program).expect("it is a program");
    }
    let reason = runtime.inspect(&programs.invalid).expect_err("it is not a program");
    assert!(!reason.is_empty(), "the author needs a reason");
}

async fn preparation_ends_with_ready_or_a_reason(runtime: &dyn Runtime, programs: &Programs) {
    let prepare = |program: &Bytes| runtime.prepare(cid(program), program.clone()).collect();
    let steps: Vec<_> = prepare(&programs.copy).await;
    assert_eq!(steps.last(), Some(&Ok(Preparation::Ready)));
    assert!(steps.len() > 1, "a caller sees progress");
    let steps: Vec<_> = prepare(&programs.invalid).await;
    assert_eq!(steps.last(), Some(&Err(NoResult::BadProgram)));
}

async fn input_arrives_and_output_returns_the_same_each_time(
    runtime: &dyn Runtime,
    programs: &Programs,
) {
    let file = ("a.txt".to_string(), Bytes::from_static(b"some text"));
    let copy = || RunRequest {
        args: vec!["one".into(), "two".into()],
        inputs: vec![file.clone()],
        stdin: Some(Bytes::from_static(b" and stdin")),
        ..request(&programs.copy)
    };
    let first = output(runtime, copy()).await;
    assert_eq!((first.end, &first.stdout[..]), (End::Exit(0), &b"onetwo and stdin"[..]));
    assert_eq!(first.outputs, std::slice::from_ref(&file));
    assert_eq!(output(runtime, copy()).await, first);
    assert_eq!(output(runtime, request(&programs.exit_3)).await.end, End::Exit(3));
    let refused = runtime.run(request(&programs.invalid)).await;
    assert_eq!(refused, RunResult::NoResult(NoResult::BadProgram));
}

async fn a_prepared_program_runs_without_its_content(runtime: &dyn Runtime, programs: &Programs) {
    let never_seen = Cid::of(Codec::Raw, b"a program that nobody prepared");
    assert!(runtime.prepared(never_seen).await.is_none());
    for program in [&programs.copy, &programs.exit_3, &programs.invalid] {
        let request = || RunRequest { args: vec!["one".into()], ..request(program) };
        let expected = runtime.run(request()).await;
        let prepared = runtime.prepared(cid(program)).await.expect("it has just run");
        let without_content = RunRequest { bytes: Bytes::new(), ..request() };
        assert_eq!(prepared(without_content).await, expected);
    }
}

fn endless(programs: &Programs, fuel: u64, wall_ms: u64) -> RunRequest {
    let limits = Limits { fuel, wall_ms, ..Limits::default() };
    RunRequest { limits, ..request(&programs.endless) }
}

async fn fuel_is_counted_and_ends_a_program(runtime: &dyn Runtime, programs: &Programs) {
    assert!(output(runtime, request(&programs.copy)).await.fuel_used > 0);
    let ended = output(runtime, endless(programs, 5_000_000, 60_000)).await;
    assert_eq!((ended.end, ended.fuel_used), (End::OutOfFuel, 5_000_000));
}

async fn wall_time_ends_a_program(runtime: &dyn Runtime, programs: &Programs) {
    let late = runtime.run(endless(programs, u64::MAX / 2, 20)).await;
    assert_eq!(late, RunResult::NoResult(NoResult::WallTime), "a timeout is not a result");
}

async fn a_dropped_run_stops_and_leaves_room(runtime: &dyn Runtime, programs: &Programs) {
    // More than run at once: without the stop the last program would wait for an hour.
    for _ in 0..8 {
        let mut run = runtime.run(endless(programs, u64::MAX / 2, 3_600_000));
        assert!((&mut run).now_or_never().is_none(), "it cannot have ended");
    }
    loop {
        match runtime.run(request(&programs.exit_3)).await {
            RunResult::Done(output) => return assert_eq!(output.end, End::Exit(3)),
            // The threads have not noticed the stops yet.
            RunResult::NoResult(NoResult::Busy) => tokio::task::yield_now().await,
            RunResult::NoResult(reason) => panic!("the program gave no result: {reason:?}"),
        }
    }
}
