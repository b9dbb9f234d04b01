//! Tests with a small library that behaves like CPython.

use super::{Interpreter, preinitialize};
use crate::{Config, Engine, GuestInterface, RunRequest, RunResult};
use bytes::Bytes;
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{End, Limits};

/// A library that keeps the last text that it was given as code, and prints it when it runs. Each
/// start adds one to its exit code, each free byte between its objects another one, and so does an
/// object that it wants to keep forever until that is done. The function `host.call` does not exist
/// in the engine.
const LIBRARY: &str = r#"(module
    (import "host" "call" (func $call (param i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_write"
      (func $fd_write (param i32 i32 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "proc_exit" (func $proc_exit (param i32)))
    (memory (export "memory") 1)
    (global $starts (mut i32) (i32.const 0))
    (func (export "begin") (global.set $starts (i32.add (global.get $starts) (i32.const 1))))
    (global $free (mut i32) (i32.const 1000))
    (global $waiting (mut i32) (i32.const 0))
    (func $malloc (param $size i32) (result i32)
      (if (i32.gt_u (local.get $size) (global.get $free)) (then (return (i32.const 65536))))
      (global.set $free (i32.sub (global.get $free) (local.get $size)))
      (i32.add (i32.const 64) (global.get $free)))
    (func $free (param i32))
    (func $_Py_SetImmortalUntracked (param $object i32)
      (global.set $waiting (i32.sub (global.get $waiting) (local.get $object))))
    (func $PyDict_New (result i32) (i32.const 7))
    (func $PyErr_Print
      (drop (call $fd_write (i32.const 2) (i32.const 0) (i32.const 1) (i32.const 8))))
    (func $PyRun_StringFlags (param $text i32) (param i32 i32 i32 i32) (result i32)
      (local $end i32)
      (local.set $end (local.get $text))
      (block $found (loop $next
        (br_if $found (i32.eqz (i32.load8_u (local.get $end))))
        (local.set $end (i32.add (local.get $end) (i32.const 1)))
        (br $next)))
      (i32.store (i32.const 0) (local.get $text))
      (i32.store (i32.const 4) (i32.sub (local.get $end) (local.get $text)))
      ;; Writes the address of an object that is to be kept.
      (global.set $waiting (i32.const 4711))
      (i32.store (i32.const 24) (global.get $waiting))
      (i32.store (i32.const 16) (i32.const 24))
      (i32.store (i32.const 20) (i32.const 4))
      (drop (call $fd_write (i32.const 1) (i32.const 16) (i32.const 1) (i32.const 8)))
      ;; Code that begins with an exclamation mark fails.
      (i32.ne (i32.load8_u (local.get $text)) (i32.const 33)))
    (func (export "run") (result i32)
      (drop (call $fd_write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
      ;; The import that the engine lacks returns -1.
      (i32.add
        (i32.add (global.get $free) (global.get $waiting))
        (i32.add (global.get $starts) (call $call (i32.const 0))))))"#;

fn interpreter<'a>(module: &'a [u8], code: &'a str) -> Interpreter<'a> {
    let files = vec![("/usr/lib/a.txt".to_owned(), Bytes::from_static(b"carried"))];
    Interpreter { module, start: "begin", files, code, environment: Vec::new() }
}

#[tokio::test]
async fn a_run_begins_where_the_interpreter_was_stored() {
    let module = wat::parse_str(LIBRARY).unwrap();
    let program = Bytes::from(preinitialize(&interpreter(&module, "import this")).unwrap());
    assert_eq!(program, preinitialize(&interpreter(&module, "import this")).unwrap());
    assert_eq!(
        crate::carried::files(&program),
        [("/usr/lib/a.txt".to_owned(), Bytes::from_static(b"carried"))]
    );
    let request = RunRequest {
        program: Cid::of(Codec::Raw, &program),
        bytes: program,
        args: Vec::new(),
        inputs: Vec::new(),
        stdin: None,
        stored: None,
        env: Vec::new(),
        seed: Digest::default(),
        limits: Limits { memory_bytes: 1 << 20, ..Limits::default() },
        host: None,
        watcher: None,
    };
    let config = Config { interface: GuestInterface::V4, threads: 1, ..Config::default() };
    let engine = Engine::new(&config, None).unwrap();
    for _ in 0..2 {
        let RunResult::Done(done) = engine.run(request.clone()).await else { panic!("no result") };
        assert_eq!((done.end, &*done.stdout), (End::Exit(0), &b"import this"[..]));
    }
}

#[test]
fn the_compilation_of_a_library_has_a_progress_that_changes_no_byte() {
    let module = wat::parse_str(LIBRARY).unwrap();
    let make = || preinitialize(&interpreter(&module, "import this"));
    let last = std::cell::Cell::new(0);
    let program = crate::with_progress(&module, &|permille| last.set(permille), make).unwrap();
    assert_eq!((last.get(), program), (1_000, make().unwrap()));
}

#[test]
fn code_that_fails_is_reported_with_what_it_printed() {
    let module = wat::parse_str(LIBRARY).unwrap();
    let error = preinitialize(&interpreter(&module, "!broken")).expect_err("it fails").to_string();
    assert!(error.contains("!broken"), "{error}");
}

#[test]
fn other_modules_are_refused_by_what_they_lack() {
    for (text, missing) in [
        ("(module)", "run"),
        (r#"(module (func (export "run") (result i32) i32.const 0))"#, "proc_exit"),
    ] {
        let module = wat::parse_str(text).unwrap();
        let error = preinitialize(&interpreter(&module, "")).expect_err(missing).to_string();
        assert!(error.contains(missing), "{error}");
    }
}
