;; Appends the next letter to /out/letters and prints it. Exits with 85 until there are twenty.
(module
  (import "wasi_snapshot_preview1" "path_open"
    (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (memory (export "memory") 1)
  ;; Two buffers: 32 bytes and 1 byte, both at 64.
  (data (i32.const 16) "\40\00\00\00\20\00\00\00\40\00\00\00\01\00\00\00letters")
  (func $check (param $errno i32)
    (if (local.get $errno) (then (call $exit (local.get $errno)))))
  (func (export "_start")
    (call $check (call $open (i32.const 4) (i32.const 0) (i32.const 32) (i32.const 7)
      (i32.const 1) (i64.const 66) (i64.const 0) (i32.const 0) (i32.const 0)))
    (call $check (call $read (i32.load (i32.const 0)) (i32.const 16) (i32.const 1) (i32.const 4)))
    (i32.store8 (i32.const 64) (i32.add (i32.const 97) (i32.load (i32.const 4))))
    (call $check (call $write (i32.load (i32.const 0)) (i32.const 24) (i32.const 1) (i32.const 8)))
    (call $check (call $write (i32.const 1) (i32.const 24) (i32.const 1) (i32.const 8)))
    (if (i32.lt_u (i32.load (i32.const 4)) (i32.const 19)) (then (call $exit (i32.const 85))))))
