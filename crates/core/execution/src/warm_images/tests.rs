//! Compares runs in a reused image with runs in a new one.

use super::{MAX_CHANGED_BYTES, WarmImages};
use crate::{
    Config, RunOutput, RunRequest, RunResult,
    program_cache::{LinkedProgram, ProgramCache},
    settings,
    task::{self, StopCondition},
};
use bytes::Bytes;
use concurrency::lock;
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{End, Limits, Trap};
use std::{io, sync::Arc};

const MEMORY_BYTES: u32 = 4 << 20;
const PAGE_BYTES: u32 = 4096;
/// How the guest ends, by the number in its input.
const ENDS: [End; 4] =
    [End::Exit(0), End::Trap(Trap::Unreachable), End::OutOfFuel, End::OutOfMemory];

/// Prints all its memory, also a grown part, with the state of its table and global. Then it changes
/// them all. Its input is the distance between the bytes that it changes, and how it ends.
const GUEST: &str = r#"
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
  (memory (export "memory") 62)
  (table 1 funcref)
  (global $at (mut i32) (i32.const 64))
  (data (i32.const 0x10000) "first")
  (data (i32.const 0x300000) "last")
  (func $main (export "_start")
    (i32.store (i32.const 16) (memory.grow (i32.const 2)))
    (i32.store (i32.const 20) (table.grow (ref.func $main) (i32.const 1)))
    (i32.store (i32.const 24) (ref.is_null (table.get (i32.const 0))))
    (i32.store (i32.const 28) (global.get $at))
    (i32.store (i32.const 4) (i32.const 0x400000))
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
    (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
    (table.set (i32.const 0) (ref.func $main))
    (drop (call $random (i32.const 0x20ff0) (i32.const 32)))
    (loop $next
      (i32.store8 (global.get $at) (i32.const 255))
      (global.set $at (i32.add (global.get $at) (i32.load (i32.const 0))))
      (br_if $next (i32.lt_u (global.get $at) (i32.const 0x400000))))
    (if (i32.eq (i32.load (i32.const 4)) (i32.const 1)) (then unreachable))
    (loop $spin
      (drop (call $write (i32.const 9) (i32.const 0) (i32.const 0) (i32.const 8)))
      (br_if $spin (i32.eq (i32.load (i32.const 4)) (i32.const 2))))
    (if (i32.load (i32.const 4)) (then (drop (memory.grow (i32.const 9999))))))"#;

struct Fixture {
    engine: wasmtime::Engine,
    programs: ProgramCache,
    images: Arc<WarmImages>,
}

impl Fixture {
    fn new() -> Self {
        let config = Config::default();
        let engine = wasmtime::Engine::new(&settings::wasmtime(config.interface)).unwrap();
        let programs = ProgramCache::new(&engine, &config, None).unwrap();
        Self { engine, programs, images: WarmImages::new(2) }
    }

    fn compile(&self, fields: &str) -> LinkedProgram {
        let bytes = wat::parse_str(format!("(module {fields})")).unwrap();
        self.programs.compile(&bytes.into()).unwrap().0
    }

    fn run(&self, images: &Arc<WarmImages>, program: &LinkedProgram, input: [u32; 2]) -> RunOutput {
        let stdin = input.map(u32::to_le_bytes).concat();
        let fuel = if input[1] == 2 { 8 << 20 } else { 1 << 30 };
        let request = RunRequest {
            program: Cid::of(Codec::Raw, b""),
            bytes: Bytes::new(),
            args: Vec::new(),
            inputs: Vec::new(),
            seed: Digest::plain(&stdin),
            stdin: Some(stdin.into()),
            stored: None,
            env: Vec::new(),
            limits: Limits { fuel, memory_bytes: 32 << 20, output_bytes: 8 << 20, wall_ms: 0 },
            host: None,
            watcher: None,
        };
        let stop = StopCondition::after(u64::MAX);
        match task::run(&self.engine, images, program, Default::default(), request, &stop).0 {
            RunResult::Done(output) => output,
            RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
        }
    }

    /// Checks that the guest sees the same, and uses the same fuel, as without earlier runs.
    fn check(&self, program: &LinkedProgram, distance: u32, end: u32) {
        let expected = self.run(&WarmImages::new(0), program, [distance, end]);
        assert_eq!(expected.end, ENDS[end as usize]);
        assert_eq!(expected.stdout.len(), MEMORY_BYTES as usize);
        let is_equal = self.run(&self.images, program, [distance, end]) == expected;
        assert!(is_equal, "distance {distance}, end {end}");
    }

    fn idle(&self) -> usize {
        lock(&self.images.idle).len()
    }
}

#[test]
fn nothing_of_a_run_reaches_the_next_however_it_ends() {
    let fixture = Fixture::new();
    let program = fixture.compile(GUEST);
    let distances = [7 * PAGE_BYTES, 7 * PAGE_BYTES + 1, 2 * PAGE_BYTES, 999, 61, MEMORY_BYTES];
    for (distance, end) in distances.into_iter().zip([0, 1, 2, 3, 1, 0]) {
        fixture.check(&program, distance, end);
        assert_eq!(fixture.idle(), 1);
    }
}

#[test]
fn programs_do_not_share_images_and_few_images_stay() {
    let fixture = Fixture::new();
    let programs = ["a", "b", "c"].map(|text| fixture.compile(&GUEST.replace("first", text)));
    for index in [0, 1, 0, 2, 1, 2] {
        fixture.check(&programs[index], 9 * PAGE_BYTES, 0);
    }
    assert_eq!(fixture.idle(), 2);
    fixture.images.clear();
    assert_eq!(fixture.idle(), 0);
}

#[test]
fn the_changes_of_a_start_function_stay() {
    let fixture = Fixture::new();
    for start in [
        "(i32.store (i32.const 0x10000) (i32.const 7))",
        // This one could change the image in some runs only.
        "(drop (call $random (i32.const 40) (i32.const 4)))",
    ] {
        let program = fixture.compile(&format!("{GUEST} (func $start {start}) (start $start)"));
        fixture.check(&program, PAGE_BYTES, 0);
        fixture.check(&program, MEMORY_BYTES, 0);
        assert_eq!(fixture.idle(), 0);
    }
}

#[test]
fn programs_run_where_the_system_refuses() {
    let fixture = Fixture::new();
    let program = fixture.compile(GUEST);
    fixture.images.fail(&io::ErrorKind::Unsupported.into());
    fixture.check(&program, PAGE_BYTES, 0);
    assert_eq!(fixture.idle(), 0);
}

#[test]
fn a_reused_image_has_no_page_faults_and_a_much_changed_one_is_dropped() {
    let fixture = Fixture::new();
    // Wasmtime maps an image of this size only if less than half of it is empty.
    let data = "x".repeat(MAX_CHANGED_BYTES / 2 + (1 << 20));
    let program = fixture.compile(&format!(
        r#"(import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
        (memory (export "memory") 300)
        (data (i32.const 0) "\00\00\00\00\04\00\00\00{data}")
        (data (i32.const {MAX_CHANGED_BYTES}) "last")
        (func (export "_start")
          (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
          (memory.fill (i32.const 0) (i32.const 1) (i32.load (i32.const 0))))"#
    ));
    let faults = [0; 3].map(|_| {
        let before = page_faults();
        fixture.run(&fixture.images, &program, [MEMORY_BYTES, 0]);
        page_faults() - before
    });
    assert!(faults[2] < faults[0] / 10, "{faults:?}");
    fixture.run(&fixture.images, &program, [MAX_CHANGED_BYTES as u32 + 1, 0]);
    assert_eq!(fixture.idle(), 0);
}

/// The minor page faults of this thread so far.
fn page_faults() -> u64 {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
    stat.rsplit_once(')').unwrap().1.split_whitespace().nth(7).unwrap().parse().unwrap()
}
