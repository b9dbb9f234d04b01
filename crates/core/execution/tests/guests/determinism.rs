//! Tests that equal requests give equal results: again, in another engine, and from every cache.

use super::support::{CALLS, LIMITS, command, engine_of, module, request};
use bytes::Bytes;
use execution::{Config, Engine, GuestInterface, RunRequest, RunResult};
use identity::Digest;
use protocol::{End, Limits, Trap, port::Runtime as _};
use std::{collections::BTreeSet, fs, path::Path};

/// A request whose program makes every host call with random arguments, valid and invalid, and
/// prints its memory after each round.
fn random_calls() -> RunRequest {
    let arms: String = CALLS
        .iter()
        .map(|(name, params)| {
            let args: String =
                params.split_whitespace().map(|ty| format!("(call $arg_{ty})")).collect();
            format!("(drop (call ${name} {args}))\n")
        })
        .collect();
    let program = command(&format!(
        r#"(data (i32.const 0) "a.csv\00made/deeper\00../../etc/passwd\00.\00")
           (data (i32.const 128) "\00\00\00\00\05\00\00\00\10\00\00\00\ff\ff\ff\ff")
           (global $seed (mut i64) (i64.const 0))
           (func $next (result i64)
             (global.set $seed
               (i64.add (i64.mul (global.get $seed) (i64.const 6364136223846793005))
                 (i64.const 1442695040888963407)))
             (i64.shr_u (global.get $seed) (i64.const 33)))
           (func $arg_i32 (result i32) (local $n i32)
             (local.set $n (i32.wrap_i64 (call $next)))
             (if (i32.lt_u (i32.and (local.get $n) (i32.const 15)) (i32.const 9))
               (then (return (i32.rem_u (i32.shr_u (local.get $n) (i32.const 4)) (i32.const 12)))))
             (if (i32.lt_u (i32.and (local.get $n) (i32.const 15)) (i32.const 14))
               (then (return (i32.rem_u (i32.shr_u (local.get $n) (i32.const 4)) (i32.const 300)))))
             (i32.sub (i32.const 3) (i32.rem_u (local.get $n) (i32.const 70000))))
           (func $arg_i64 (result i64)
             (if (i64.eqz (i64.and (call $next) (i64.const 63)))
               (then (return (i64.sub (i64.const 2) (call $next)))))
             (i64.rem_u (call $next) (i64.const 200)))
           (func (export "_start") (local $i i32)
             (drop (call $random_get (i32.const 256) (i32.const 8)))
             (global.set $seed (i64.load (i32.const 256)))
             (loop $again
               {arms}
               (call $print (i32.const 0) (i32.const 512))
               (local.set $i (i32.add (local.get $i) (i32.const 1)))
               (br_if $again (i32.lt_u (local.get $i) (i32.const 100)))))"#
    ));
    let mut request = request(&program);
    request.args = vec!["one".into(), "zwei".into()];
    request.inputs = vec![("b.csv".into(), "4,5\n".into()), ("a.csv".into(), "1,2,3\n".into())];
    request.stdin = Some("to be read".into());
    request
}

async fn run_all(engine: &Engine) -> Vec<RunResult> {
    let mut all = Vec::new();
    for n in 0..50u8 {
        all.push(engine.run(RunRequest { seed: Digest::plain(&[n]), ..random_calls() }).await);
    }
    all
}

#[tokio::test]
async fn invalid_pointers_and_arguments_never_give_a_host_failure() {
    let mut ends = BTreeSet::new();
    let mut stdout_of = 0;
    for interface in [GuestInterface::V3, GuestInterface::V4] {
        for result in run_all(&engine_of(interface)).await {
            let RunResult::Done(output) = result else { panic!("no result") };
            ends.insert(output.end);
            stdout_of += output.stdout.len();
        }
    }
    // The guest may close its own stdout, and then `$print` traps; or it may ask for an enormous
    // file.
    let expected = [End::Exit(0), End::Trap(Trap::Unreachable), End::OutputLimit];
    assert!(ends.iter().all(|end| expected.contains(end)), "{ends:?}");
    assert!(stdout_of > 50_000, "most of them get far: {stdout_of}");
}

#[tokio::test]
async fn results_are_equal_in_every_engine_and_from_every_cache() {
    let directory = tempfile::tempdir().unwrap();
    for interface in [GuestInterface::V3, GuestInterface::V4] {
        let config = Config { threads: 2, interface, ..Config::default() };
        let plain = run_all(&Engine::new(&config, None).unwrap()).await;
        assert_ne!(plain[0], plain[1], "another task sees another randomness");
        assert_eq!(run_all(&engine_of(interface)).await, plain, "another engine");
        let filling = Engine::new(&config, Some(directory.path())).unwrap();
        assert_eq!(run_all(&filling).await, plain, "an empty cache");
        let filled = Engine::new(&config, Some(directory.path())).unwrap();
        assert_eq!(run_all(&filled).await, plain, "a full cache");
    }
}

#[tokio::test]
async fn an_altered_compiled_program_is_compiled_again() {
    let directory = tempfile::tempdir().unwrap();
    let run = async || {
        let engine = Engine::new(&Config::default(), Some(directory.path())).unwrap();
        engine.run(random_calls()).await
    };
    let first = run().await;
    let path = compiled(directory.path());
    let kept = fs::read(&path).unwrap();
    let mut altered = kept.clone();
    let middle = altered.len() / 2;
    altered[middle] ^= 0x40;
    fs::write(&path, &altered).unwrap();
    assert_eq!(run().await, first);
    assert_eq!(fs::read(&path).unwrap().len(), kept.len(), "it was compiled and kept again");
    assert_ne!(fs::read(&path).unwrap(), altered);
}

#[tokio::test]
async fn a_program_that_is_compiled_on_disk_runs_without_its_content() {
    let directory = tempfile::tempdir().unwrap();
    let engine = || Engine::new(&Config::default(), Some(directory.path())).unwrap();
    let request = random_calls();
    assert!(engine().prepared(request.program).await.is_none(), "nobody compiled it");
    let first = engine().run(request.clone()).await;
    let restarted = engine();
    let prepared = restarted.prepared(request.program).await.expect("it is on disk");
    assert_eq!(prepared(RunRequest { bytes: Bytes::new(), ..request }).await, first);
}

#[tokio::test]
async fn evicted_programs_are_compiled_again() {
    let config = Config { threads: 1, programs: 1, ..Config::default() };
    let engine = Engine::new(&config, None).unwrap();
    for _ in 0..2 {
        for code in 0..3 {
            let program = command(&format!(
                r#"(func (export "_start") (call $proc_exit (i32.const {code})))"#
            ));
            let RunResult::Done(output) = engine.run(request(&program)).await else {
                panic!("no result")
            };
            assert_eq!(output.end, End::Exit(code));
        }
    }
}

#[test]
fn an_unusable_cache_directory_is_reported_at_the_start() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    fs::write(&file, "in the way").unwrap();
    let error = Engine::new(&Config::default(), Some(&file)).err().unwrap();
    assert!(error.to_string().contains("in the way") || error.to_string().contains("file"));
}

fn compiled(directory: &Path) -> std::path::PathBuf {
    let mut files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    files.find(|path| path.extension().is_some_and(|suffix| suffix == "aot")).unwrap()
}

/// Wasmtime charges for data that it copies when a program starts, but not for data that it maps. The
/// distance between the parts of the data decides, so a setting for that belongs to the fingerprint.
#[tokio::test]
async fn the_fuel_of_distant_data_is_that_of_the_released_version() {
    let program = module(
        r#"(module (memory (export "memory") 400)
             (data (i32.const 0) "near") (data (i32.const 20000000) "far")
             (func (export "_start")))"#,
    );
    let limits = Limits { memory_bytes: 64 << 20, ..LIMITS };
    let result =
        engine_of(GuestInterface::V3).run(RunRequest { limits, ..request(&program) }).await;
    let RunResult::Done(done) = result else { panic!("{result:?}") };
    assert_eq!(done.fuel_used, 11);
}
