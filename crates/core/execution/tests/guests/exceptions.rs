//! Programs that throw exceptions.

use super::support::{LIMITS, engine_of, module, request};
use bytes::Bytes;
use execution::{Ceiling, Config, Engine, GuestInterface, RunRequest, RunResult};
use protocol::{End, Limits, NoResult, Trap, port::Runtime};

/// Throws the numbers from `count` down to 1, catches each, and ends with the lowest byte of their
/// sum.
fn thrower(count: u32) -> Bytes {
    module(&format!(
        r#"(module
          (import "wasi_snapshot_preview1" "proc_exit" (func $proc_exit (param i32)))
          (memory (export "memory") 1)
          (tag $number (param i32))
          (func $throw (param i32) (throw $number (local.get 0)))
          (func (export "_start") (local $left i32) (local $sum i32)
            (local.set $left (i32.const {count}))
            (loop $next
              (block $caught (result i32)
                (try_table (catch $number $caught) (call $throw (local.get $left)))
                (unreachable))
              (local.set $sum (i32.add (local.get $sum)))
              (local.set $left (i32.sub (local.get $left) (i32.const 1)))
              (br_if $next (local.get $left)))
            (call $proc_exit (i32.and (local.get $sum) (i32.const 127)))))"#
    ))
}

#[tokio::test]
async fn exceptions_are_caught_and_give_the_same_result_in_every_engine() {
    let dir = tempfile::tempdir().unwrap();
    let config = Config { interface: GuestInterface::V4, ..Config::default() };
    let request = request(&thrower(1_000));
    let mut results = Vec::new();
    // The second engine loads the compiled program from the disk.
    for _ in 0..2 {
        let engine = Engine::new(&config, Some(dir.path())).unwrap();
        results.push(engine.run(request.clone()).await);
        results.push(engine.run(request.clone()).await);
    }
    let RunResult::Done(first) = &results[0] else { panic!("{results:?}") };
    assert_eq!(first.end, End::Exit(500_500 & 127));
    assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
}

#[tokio::test]
async fn throwing_costs_as_much_as_a_host_call() {
    let engine = engine_of(GuestInterface::V4);
    let fuel = async |count| match engine.run(request(&thrower(count))).await {
        RunResult::Done(done) => done.fuel_used,
        other => panic!("{other:?}"),
    };
    let each = (fuel(1_100).await - fuel(100).await) / 1_000;
    assert!((255..300).contains(&each), "{each}");
}

/// The engine compares an exception with every clause around the call that it leaves.
#[test]
fn the_catch_clauses_around_a_call_are_limited() {
    let engine = engine_of(GuestInterface::V4);
    let inspect = |clauses: usize, calls: usize| {
        let clauses = "(catch $number $caught)".repeat(clauses);
        let calls = "(call $f)".repeat(calls);
        let program = module(&format!(
            r#"(module (memory (export "memory") 1) (tag $number) (func $f)
                 (func (export "_start") (block $caught (try_table {clauses} {calls}))))"#
        ));
        engine.inspect(&program)
    };
    let without_tags = "(try_table (catch_all 0) ".repeat(257) + "(call $f)" + &")".repeat(257);
    let without_tags = module(&format!(
        r#"(module (memory (export "memory") 1) (func $f) (func (export "_start") {without_tags}))"#
    ));
    assert!(engine.inspect(&without_tags).expect_err("no tags").contains("around one call"));
    inspect(256, 10).unwrap();
    assert!(inspect(257, 1).expect_err("one call").contains("around one call"));
    assert!(inspect(256, 33_000).expect_err("all calls").contains("around all calls"));
}

/// The memory of caught exceptions is used again, so a program may throw any number of them.
#[tokio::test]
async fn many_exceptions_need_little_memory() {
    let limits = Limits { fuel: 1 << 40, ..LIMITS };
    let request = RunRequest { limits, ..request(&thrower(300_000)) };
    let result = engine_of(GuestInterface::V4).run(request).await;
    let RunResult::Done(done) = result else { panic!("{result:?}") };
    let sum = 300_000_u64 * 300_001 / 2;
    assert_eq!(done.end, End::Exit((sum % 128) as u32));
}

#[tokio::test]
async fn exceptions_count_as_memory() {
    let limits = Limits { memory_bytes: 1 << 16, ..LIMITS };
    let request = RunRequest { limits, ..request(&thrower(1)) };
    let result = engine_of(GuestInterface::V4).run(request).await;
    let RunResult::Done(done) = result else { panic!("{result:?}") };
    assert_eq!(done.end, End::OutOfMemory);
}

#[tokio::test]
async fn an_exception_that_nobody_catches_is_a_trap() {
    let program = module(
        r#"(module (memory (export "memory") 1) (tag $t) (func (export "_start") (throw $t)))"#,
    );
    let result = engine_of(GuestInterface::V4).run(request(&program)).await;
    let RunResult::Done(done) = result else { panic!("{result:?}") };
    assert_eq!(done.end, End::Trap(Trap::Other));
}

#[tokio::test]
async fn objects_of_the_collector_are_refused() {
    let engine = engine_of(GuestInterface::V4);
    for wat in [
        r#"(module (memory (export "memory") 1) (type (struct)) (func (export "_start")))"#,
        r#"(module (memory (export "memory") 1) (table 1 externref) (func (export "_start")))"#,
        r#"(module (memory (export "memory") 1) (global anyref (ref.null any)) (func (export "_start")))"#,
    ] {
        let program = module(wat);
        assert!(engine.inspect(&program).is_err(), "{wat}");
        let result = engine.run(request(&program)).await;
        assert_eq!(result, RunResult::NoResult(NoResult::BadProgram), "{wat}");
    }
}

#[tokio::test]
async fn exceptions_above_the_ceiling_give_no_result() {
    let ceiling = Ceiling { memory_bytes: 1 << 16, ..Ceiling::UNLIMITED };
    let engine = engine_of(GuestInterface::V4).with_own_thread(ceiling).unwrap();
    let result = engine.run(request(&thrower(1))).await;
    assert_eq!(result, RunResult::NoResult(NoResult::HostOutOfMemory));
}
