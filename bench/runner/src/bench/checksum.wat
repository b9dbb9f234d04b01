;; Prints a checksum of every byte of /in/ARG.
;; If a call fails, the exit code is its error number.
(module
  (import "wasi_snapshot_preview1" "args_sizes_get" (func $sizes (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_get" (func $args (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_open"
    (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (memory (export "memory") 2)
  (func $check (param $errno i32)
    (if (local.get $errno) (then (call $exit (local.get $errno)))))
  (func (export "_start") (local $name i32) (local $length i32) (local $at i32) (local $end i32)
    (local $sum i32)
    (call $check (call $sizes (i32.const 0) (i32.const 4)))
    (call $check (call $args (i32.const 16) (i32.const 1024)))
    (local.set $name (i32.load (i32.const 20)))
    (local.set $length
      (i32.sub
        (i32.sub (i32.add (i32.const 1024) (i32.load (i32.const 4))) (local.get $name))
        (i32.const 1)))
    (call $check (call $open (i32.const 3) (i32.const 0) (local.get $name) (local.get $length)
      (i32.const 0) (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 8)))
    (i32.store (i32.const 32) (i32.const 4096))
    (i32.store (i32.const 36) (i32.const 65536))
    (block $done
      (loop $chunk
        (call $check
          (call $read (i32.load (i32.const 8)) (i32.const 32) (i32.const 1) (i32.const 40)))
        (br_if $done (i32.eqz (i32.load (i32.const 40))))
        (local.set $at (i32.const 4096))
        (local.set $end (i32.add (i32.const 4096) (i32.load (i32.const 40))))
        (loop $byte
          (local.set $sum
            (i32.mul (i32.xor (local.get $sum) (i32.load8_u (local.get $at))) (i32.const 16777619)))
          (local.set $at (i32.add (local.get $at) (i32.const 1)))
          (br_if $byte (i32.lt_u (local.get $at) (local.get $end))))
        (br $chunk)))
    (i32.store (i32.const 4096) (local.get $sum))
    (i32.store (i32.const 36) (i32.const 4))
    (call $check (call $write (i32.const 1) (i32.const 32) (i32.const 1) (i32.const 44)))))
