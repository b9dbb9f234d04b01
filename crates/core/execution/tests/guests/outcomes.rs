//! Tests how a run ends: with a result that machines can compare, or with none.

use super::support::{LIMITS, command, engine, errnos_of, module, no_result, output_of, request};
use bytes::Bytes;
use execution::{Ceiling, Config, Engine, RunRequest, RunResult};
use futures::StreamExt;
use protocol::{
    End, Limits, NoResult, Trap,
    port::{Preparation, Runtime},
};
use std::{
    pin::pin,
    task::{Context, Poll, Waker},
};

fn loop_of(body: &str) -> Bytes {
    command(&format!(r#"(func (export "_start") (loop $again {body} (br $again)))"#))
}

fn endless_request() -> execution::RunRequest {
    let mut request = request(&loop_of(""));
    request.limits = Limits { fuel: u64::MAX, wall_ms: 86_400_000, ..LIMITS };
    request
}

#[tokio::test]
async fn an_endless_loop_runs_out_of_fuel() {
    let output = output_of(request(&loop_of(""))).await;
    assert_eq!((output.end, output.fuel_used), (End::OutOfFuel, LIMITS.fuel));
}

#[tokio::test]
async fn a_loop_of_host_calls_runs_out_of_fuel() {
    for call in [
        "(drop (call $sched_yield))",
        "(drop (call $random_get (i32.const 0) (i32.const 65536)))",
        "(drop (call $path_filestat_get
           (i32.const 3) (i32.const 0) (i32.const 0) (i32.const 4000) (i32.const 8000)))",
        "(drop (call $clock_time_get (i32.const 0) (i64.const 0) (i32.const 0)))",
    ] {
        let mut request = request(&loop_of(call));
        request.limits.fuel = 10_000_000;
        let output = output_of(request).await;
        assert_eq!((output.end, output.fuel_used), (End::OutOfFuel, 10_000_000), "{call}");
    }
}

#[tokio::test]
async fn unbounded_memory_growth_stops_at_the_limit() {
    let bomb = loop_of("(drop (memory.grow (i32.const 1)))");
    let output = output_of(request(&bomb)).await;
    assert_eq!(output.end, End::OutOfMemory);
    assert!(output.fuel_used < LIMITS.fuel);
    let at_once = command(r#"(func (export "_start") (drop (memory.grow (i32.const 64))))"#);
    assert_eq!(output_of(request(&at_once)).await.end, End::OutOfMemory);
    let just = command(r#"(func (export "_start") (drop (memory.grow (i32.const 63))))"#);
    assert_eq!(output_of(request(&just)).await.end, End::Exit(0));
}

#[tokio::test]
async fn an_initial_memory_over_the_limit_stops_at_once() {
    let large = module(r#"(module (memory (export "memory") 65) (func (export "_start")))"#);
    let output = output_of(request(&large)).await;
    assert_eq!((output.end, output.fuel_used), (End::OutOfMemory, 0));
}

#[tokio::test]
async fn growing_past_the_declared_maximum_returns_minus_one() {
    let polite = module(
        r#"(module (memory (export "memory") 1 3)
             (func (export "_start")
               (if (i32.ne (memory.grow (i32.const 3)) (i32.const -1)) (then unreachable))
               (if (i32.ne (memory.grow (i32.const 65535)) (i32.const -1)) (then unreachable))
               (if (i32.ne (memory.grow (i32.const 2)) (i32.const 1)) (then unreachable))))"#,
    );
    assert_eq!(output_of(request(&polite)).await.end, End::Exit(0));
    let whole = module(
        r#"(module (memory (export "memory") 1)
             (func (export "_start")
               (if (i32.ne (memory.grow (i32.const 65536)) (i32.const -1)) (then unreachable))))"#,
    );
    assert_eq!(output_of(request(&whole)).await.end, End::Exit(0));
}

#[tokio::test]
async fn unbounded_table_growth_stops_at_the_limit() {
    let bomb = module(
        r#"(module (memory (export "memory") 1) (table $t 1 funcref)
             (func (export "_start")
               (loop $again
                 (drop (table.grow $t (ref.null func) (i32.const 1000)))
                 (br $again))))"#,
    );
    assert_eq!(output_of(request(&bomb)).await.end, End::OutOfMemory);
}

#[tokio::test]
async fn unbounded_output_stops_at_the_limit() {
    let screaming = loop_of("(call $print (i32.const 0) (i32.const 60000))");
    let screamed = output_of(request(&screaming)).await;
    assert_eq!(screamed.end, End::OutputLimit);
    assert_eq!(screamed.stdout.len(), (1 << 20) / 60_000 * 60_000);
    let open = r#"(data (i32.const 8) "f")
        (func $open (result i32)
          (drop (call $path_open (i32.const 4) (i32.const 0) (i32.const 8) (i32.const 1)
            (i32.const 1) (i64.const 64) (i64.const 0) (i32.const 0) (i32.const 0)))
          (i32.load (i32.const 0)))"#;
    for call in [
        "(call $fd_filestat_set_size (call $open) (i64.const 1073741824))",
        "(call $fd_filestat_set_size (call $open) (i64.const -1))",
        "(call $fd_allocate (call $open) (i64.const 1048576) (i64.const 1))",
        "(call $fd_pwrite (call $open) (i32.const 16) (i32.const 1) (i64.const 1048576)
           (i32.const 0))",
    ] {
        let data = format!(r#"{open} (data (i32.const 16) "\00\00\00\00\01\00\00\00")"#);
        let output = output_of(request(&errnos_of(&data, &[call]))).await;
        assert_eq!(output.end, End::OutputLimit, "{call}");
    }
}

#[tokio::test]
async fn stdout_and_files_share_one_output_limit() {
    let program = command(
        r#"(data (i32.const 8) "f")
        (func (export "_start")
          (drop (call $path_open (i32.const 4) (i32.const 0) (i32.const 8) (i32.const 1)
            (i32.const 1) (i64.const 64) (i64.const 0) (i32.const 0) (i32.const 0)))
          (drop (call $fd_filestat_set_size (i32.load (i32.const 0)) (i64.const 600)))
          (call $print (i32.const 0) (i32.const 300))
          (drop (call $fd_filestat_set_size (i32.load (i32.const 0)) (i64.const 100)))
          (call $print (i32.const 0) (i32.const 600))
          (call $print (i32.const 0) (i32.const 1)))"#,
    );
    let mut request = request(&program);
    request.limits.output_bytes = 1000;
    let output = output_of(request).await;
    assert_eq!((output.end, output.stdout.len()), (End::OutputLimit, 900));
    assert_eq!(output.outputs, [("f".to_owned(), Bytes::from(vec![0; 100]))]);
}

#[tokio::test]
async fn every_trap_is_reported_by_its_kind() {
    for (trap, body) in [
        (Trap::Unreachable, "unreachable"),
        (Trap::MemoryOutOfBounds, "(drop (i32.load (i32.const 65533)))"),
        (Trap::MemoryOutOfBounds, "(drop (i64.load offset=0xffffffff (i32.const -1)))"),
        (Trap::MemoryOutOfBounds, "(memory.fill (i32.const 65530) (i32.const 0) (i32.const 7))"),
        (Trap::TableOutOfBounds, "(call_indirect (i32.const 9))"),
        (Trap::IndirectCallToNull, "(call_indirect (i32.const 1))"),
        (Trap::BadSignature, "(drop (call_indirect (result i32) (i32.const 0)))"),
        (
            Trap::IntegerOverflow,
            "(drop (i32.div_s (i32.const 0x80000000) (i32.sub (i32.load (i32.const 0)) (i32.const 1))))",
        ),
        (Trap::IntegerDivisionByZero, "(drop (i64.rem_u (i64.const 1) (i64.load (i32.const 0))))"),
        (
            Trap::BadConversionToInteger,
            "(drop (i32.trunc_f32_s (f32.div (f32.load (i32.const 0)) (f32.load (i32.const 0)))))",
        ),
        (Trap::IntegerOverflow, "(drop (i32.trunc_f64_u (f64.const 1e10)))"),
    ] {
        let program = command(&format!(
            r#"(table 2 2 funcref) (elem (i32.const 0) $nothing) (func $nothing)
               (func (export "_start")
                 (call $print (i32.const 0) (i32.const 3)) {body})"#
        ));
        let output = output_of(request(&program)).await;
        assert_eq!(output.end, End::Trap(trap), "{body}");
        assert_eq!(output.stdout.len(), 3, "what was written before the trap is kept");
        assert!(output.fuel_used > 0);
    }
}

#[tokio::test]
async fn a_trap_during_instantiation_is_reported_as_a_trap() {
    let program = module(
        r#"(module (memory (export "memory") 1) (data (i32.const 65535) "too long")
             (func (export "_start")))"#,
    );
    assert_eq!(output_of(request(&program)).await.end, End::Trap(Trap::MemoryOutOfBounds));
}

#[tokio::test]
async fn the_exit_code_is_that_of_the_program() {
    for code in [0, 1, 7, 125, 126, 1000, u32::MAX] {
        let program = command(&format!(
            r#"(func (export "_start")
                 (call $proc_exit (i32.const {})) unreachable)"#,
            code as i32
        ));
        assert_eq!(output_of(request(&program)).await.end, End::Exit(code));
    }
    let returning = command(r#"(func (export "_start"))"#);
    assert_eq!(output_of(request(&returning)).await.end, End::Exit(0));
}

#[tokio::test]
async fn a_start_function_may_call_the_host() {
    let program = command(
        r#"(data (i32.const 0) "hello") (func $early (call $print (i32.const 0) (i32.const 5)))
           (start $early) (func (export "_start") (call $print (i32.const 0) (i32.const 1)))"#,
    );
    assert_eq!(output_of(request(&program)).await.stdout, "helloh");
}

#[tokio::test]
async fn a_stack_overflow_gives_no_result() {
    let program = command(
        r#"(func $deep (param i32) (result i32)
             (i32.add (call $deep (i32.add (local.get 0) (i32.const 1))) (local.get 0)))
           (func (export "_start") (drop (call $deep (i32.const 0))))"#,
    );
    assert_eq!(no_result(request(&program)).await, NoResult::StackOverflow);
}

#[tokio::test]
async fn reaching_the_wall_time_gives_no_result() {
    let mut request = endless_request();
    request.limits.wall_ms = 50;
    assert_eq!(no_result(request).await, NoResult::WallTime);
    let mut calling = endless_request();
    calling.bytes = loop_of("(drop (call $sched_yield))");
    calling.program = objects::Cid::of(objects::Codec::Raw, &calling.bytes);
    calling.limits.wall_ms = 50;
    assert_eq!(no_result(calling).await, NoResult::WallTime);
}

#[tokio::test]
async fn dropping_a_run_frees_its_thread() {
    let engine = engine();
    {
        let mut run = pin!(engine.run(endless_request()));
        assert!(run.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    }
    let program = command(r#"(func (export "_start"))"#);
    let RunResult::Done(output) = engine.run(request(&program)).await else { panic!("no result") };
    assert_eq!(output.end, End::Exit(0));
}

#[tokio::test]
async fn a_full_queue_returns_busy_at_once() {
    let config = Config { threads: 1, queue: 1, ..Config::default() };
    let engine = Engine::new(&config, None).unwrap();
    let RunRequest { program, bytes, .. } = endless_request();
    let steps: Vec<_> = engine.prepare(program, bytes).collect().await;
    assert_eq!(steps.last(), Some(&Ok(Preparation::Ready)));
    let mut context = Context::from_waker(Waker::noop());
    let mut running = pin!(engine.run(endless_request()));
    assert!(running.as_mut().poll(&mut context).is_pending());
    // Once the thread has taken the first request, the queue has room for one more.
    let _waiting = loop {
        let mut run = Box::pin(engine.run(endless_request()));
        match run.as_mut().poll(&mut context) {
            Poll::Pending => break run,
            Poll::Ready(result) => assert_eq!(result, RunResult::NoResult(NoResult::Busy)),
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(engine.run(endless_request()).await, RunResult::NoResult(NoResult::Busy));
}

#[tokio::test]
async fn a_run_that_uses_more_memory_than_configured_gives_no_result() {
    let config = Config { threads: 1, task_bytes: 1 << 20, ..Config::default() };
    let engine = Engine::new(&config, None).unwrap();
    let small = request(&command(r#"(func (export "_start"))"#));
    assert_eq!(engine.run(small.clone()).await, RunResult::Done(output_of(small).await));
    let program = command(r#"(func (export "_start") (drop (memory.grow (i32.const 16))))"#);
    assert_eq!(engine.run(request(&program)).await, RunResult::NoResult(NoResult::HostOutOfMemory));
}

#[tokio::test]
async fn invalid_input_names_are_refused() {
    for names in [&["a", "a"][..], &["../a"], &["/etc/passwd"], &[""], &["."]] {
        let mut request = request(&command(r#"(func (export "_start"))"#));
        request.inputs = names.iter().map(|&name| (name.into(), Bytes::new())).collect();
        assert_eq!(no_result(request).await, NoResult::Refused, "{names:?}");
    }
}

#[tokio::test]
async fn a_ceiling_gives_the_same_result_or_none() {
    let request = request(&command(
        r#"(func (export "_start")
          (drop (memory.grow (i32.const 1)))
          (call $print (i32.const 0) (i32.const 100))
          (i32.store (i32.const 0) (i32.const 1)))"#,
    ));
    let done = output_of(request.clone()).await;
    let engine = engine();
    let run = async |ceiling: Ceiling| {
        let engine = engine.with_own_thread(ceiling).unwrap();
        engine.run(request.clone()).await
    };
    let enough = Ceiling { fuel: done.fuel_used + 1, memory_bytes: 2 << 16, output_bytes: 100 };
    for (ceiling, reason) in [
        (Ceiling { fuel: 1, ..enough }, NoResult::WallTime),
        // The program ends before the engine checks its fuel again.
        (Ceiling { fuel: done.fuel_used - 1, ..enough }, NoResult::WallTime),
        (Ceiling { memory_bytes: 1 << 16, ..enough }, NoResult::HostOutOfMemory),
        (Ceiling { output_bytes: 99, ..enough }, NoResult::HostOutOfMemory),
    ] {
        assert_eq!(run(ceiling).await, RunResult::NoResult(reason), "{ceiling:?}");
    }
    assert_eq!(run(enough).await, RunResult::Done(done));
}

#[tokio::test]
async fn a_limit_that_equals_the_ceiling_still_gives_a_result() {
    let Limits { fuel, memory_bytes, output_bytes, .. } = LIMITS;
    let engine = engine().with_own_thread(Ceiling { fuel, memory_bytes, output_bytes }).unwrap();
    for body in
        ["", "(drop (memory.grow (i32.const 1)))", "(call $print (i32.const 0) (i32.const 9999))"]
    {
        let request = request(&loop_of(body));
        assert_eq!(engine.run(request.clone()).await, RunResult::Done(output_of(request).await));
    }
}

#[tokio::test]
async fn an_engine_with_its_own_thread_does_not_wait_for_other_runs() {
    let engine = engine();
    let second = engine.with_own_thread(Ceiling::UNLIMITED).unwrap();
    let short = RunRequest { limits: Limits { fuel: 1_000, ..LIMITS }, ..endless_request() };
    let expected = engine.run(short.clone()).await;
    tokio::select! {
        biased;
        result = engine.run(endless_request()) => panic!("{result:?}"),
        result = second.run(short) => assert_eq!(result, expected),
    }
}

const BUDGET_BYTES: u64 = 8 << 20;

fn engine_with_budget() -> Engine {
    let ceiling = Ceiling { memory_bytes: BUDGET_BYTES, ..Ceiling::UNLIMITED };
    Engine::new(&Config { threads: 1, ceiling, ..Config::default() }, None).unwrap()
}

#[tokio::test]
async fn a_shortage_of_memory_gives_no_result_and_leaves_no_trace() {
    let engine = engine_with_budget();
    let memory = engine.memory_budget();
    for body in
        ["(drop (memory.grow (i32.const 1)))", "(call $print (i32.const 0) (i32.const 9999))"]
    {
        let mut request = request(&loop_of(body));
        request.limits.output_bytes = 2 << 20;
        let others = memory.reserve(BUDGET_BYTES - (1 << 19)).unwrap();
        assert_eq!(engine.run(request.clone()).await, RunResult::NoResult(NoResult::Busy));
        drop(others);
        assert_eq!(engine.run(request.clone()).await, RunResult::Done(output_of(request).await));
        assert!(memory.is_unused());
    }
}

#[tokio::test]
async fn a_run_gives_its_memory_to_an_urgent_one() {
    let engine = engine_with_budget();
    let memory = engine.memory_budget();
    let urgent = async {
        while memory.is_unused() {
            tokio::task::yield_now().await;
        }
        memory.urgent().reserve(BUDGET_BYTES).unwrap()
    };
    let (stopped, _share) = tokio::join!(engine.run(endless_request()), urgent);
    assert_eq!(stopped, RunResult::NoResult(NoResult::Busy));
}

/// Passes on each report of fuel.
#[derive(Debug)]
struct FuelWatcher(tokio::sync::watch::Sender<u64>);

impl protocol::port::RunWatcher for FuelWatcher {
    fn started(&self) {}

    fn used_fuel(&self, fuel: u64) {
        self.0.send_replace(fuel);
    }

    fn printed(&self, _: bool, _: &[u8]) {}

    fn buffered(&self, _: Vec<u8>) {}
}

#[tokio::test]
async fn watching_a_run_changes_neither_its_fuel_nor_its_end() {
    let (sender, seen) = tokio::sync::watch::channel(0);
    let watcher = std::sync::Arc::new(FuelWatcher(sender));
    // The run grows until a tick falls into it.
    for rounds in (14..30).map(|power| 1 << power) {
        let program = command(&format!(
            r#"(func (export "_start") (local i32) (loop (drop (call $sched_yield))
                (local.set 0 (i32.add (local.get 0) (i32.const 1)))
                (br_if 0 (i32.lt_u (local.get 0) (i32.const {rounds})))))"#
        ));
        let plain = RunRequest { limits: endless_request().limits, ..request(&program) };
        let watched =
            output_of(RunRequest { watcher: Some(watcher.clone()), ..plain.clone() }).await;
        assert_eq!(watched, output_of(plain).await);
        if (1..=watched.fuel_used).contains(&*seen.borrow()) {
            return;
        }
    }
    panic!("the watcher saw no fuel");
}
