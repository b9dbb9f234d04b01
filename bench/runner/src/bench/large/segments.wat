;; Reads 10 MB of /out/state, changes every 4 KiB of it, and writes it back. Exits with 85 until
;; it has run SEGMENTS times.
(module
  (import "wasi_snapshot_preview1" "path_open"
    (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (memory (export "memory") 160)
  ;; A buffer of 10,000,000 bytes at 64.
  (data (i32.const 16) "\40\00\00\00\80\96\98\00state")
  (func $check (param $errno i32)
    (if (local.get $errno) (then (call $exit (local.get $errno)))))
  (func $state (result i32)
    (call $check (call $open (i32.const 4) (i32.const 0) (i32.const 24) (i32.const 5)
      (i32.const 1) (i64.const 66) (i64.const 0) (i32.const 0) (i32.const 0)))
    (i32.load (i32.const 0)))
  (func (export "_start") (local $runs i32) (local $at i32)
    (call $check (call $read (call $state) (i32.const 16) (i32.const 1) (i32.const 4)))
    (local.set $runs (i32.add (i32.load (i32.const 64)) (i32.const 1)))
    (loop $next
      (i32.store offset=64 (local.get $at) (local.get $runs))
      (i32.store offset=68 (local.get $at) (local.get $at))
      (local.set $at (i32.add (local.get $at) (i32.const 4096)))
      (br_if $next (i32.lt_u (local.get $at) (i32.const 10000000))))
    (call $check (call $write (call $state) (i32.const 16) (i32.const 1) (i32.const 4)))
    (if (i32.lt_u (local.get $runs) (i32.const SEGMENTS)) (then (call $exit (i32.const 85))))))
