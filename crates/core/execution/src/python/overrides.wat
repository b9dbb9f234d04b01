;; Replaces functions of the published interpreter; `link` puts them in by name. An import
;; always means the published function, also where an export replaces it.
;;
;; Positions and counts have numpy's types `long` and `int`, with 32 bits. These functions raise
;; OverflowError where they would wrap around, and let `_polity/integers/overflow.py` repeat the
;; operation with 64 bits. Casts from floats to integers behave as on x86-64.
(module
  ;; A loop that converts arrays: its context, the two arrays, their length, their steps, and its data.
  (type $cast (func (param i32 i32 i32 i32 i32) (result i32)))

  (import "env" "memory" (memory 0))
  (import "env" "__stack_pointer" (global $stack (mut i32)))

  (import "env" "PyErr_Clear" (func $clear_error))
  (import "env" "PyErr_ExceptionMatches" (func $error_matches (param i32) (result i32)))
  (import "env" "PyErr_GetRaisedException" (func $take_error (result i32)))
  (import "env" "PyErr_Occurred" (func $error_occurred (result i32)))
  (import "env" "PyErr_SetObject" (func $set_error (param i32 i32)))
  (import "env" "PyMethod_New" (func $bind (param i32 i32) (result i32)))
  (import "env" "PyObject_Vectorcall" (func $call (param i32 i32 i32 i32) (result i32)))
  (import "env" "PySys_GetObject" (func $sys_attribute (param i32) (result i32)))
  (import "env" "PyTuple_GetItem" (func $item (param i32 i32) (result i32)))
  (import "env" "_Py_DecRef" (func $release (param i32)))
  (import "env" "PyUnstable_ThreadState_SetStackProtection"
    (func $protect_stack (param i32 i32 i32) (result i32)))

  (import "env" "PyArray_DescrFromType" (func $dtype (param i32) (result i32)))
  (import "env" "PyArray_FromArray" (func $from_array (param i32 i32 i32) (result i32)))
  (import "env" "PyArray_Size" (func $size (param i32) (result i32)))
  (import "env" "PyUFunc_GiveFloatingpointErrors" (func $report (param i32 i32) (result i32)))
  (import "env" "LONG_power" (func $unchecked_power (param i32 i32 i32 i32)))
  (import "env" "generic_wrapped_legacy_loop"
    (func $run_loop (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "ufunc_generic_fastcall" (func $ufunc (param i32 i32 i32 i32 i32) (result i32)))
  (import "env" "int_add" (func $int_add (param i32 i32) (result i32)))
  (import "env" "int_subtract" (func $int_subtract (param i32 i32) (result i32)))
  (import "env" "int_multiply" (func $int_multiply (param i32 i32) (result i32)))
  ;; CPython has a `long_add`, too. Of two functions with one name, the later one counts.
  (import "env" "long_add" (func $long_add (param i32 i32) (result i32)))
  (import "env" "long_subtract" (func $long_subtract (param i32 i32) (result i32)))
  (import "env" "long_multiply" (func $long_multiply (param i32 i32) (result i32)))
  (import "env" "long_floor_divide" (func $long_floor_divide (param i32 i32) (result i32)))
  (import "env" "long_true_divide" (func $long_true_divide (param i32 i32) (result i32)))
  (import "env" "long_remainder" (func $long_remainder (param i32 i32) (result i32)))
  (import "env" "long_divmod" (func $long_divmod (param i32 i32) (result i32)))
  (import "env" "long_and" (func $long_and (param i32 i32) (result i32)))
  (import "env" "long_or" (func $long_or (param i32 i32) (result i32)))
  (import "env" "long_xor" (func $long_xor (param i32 i32) (result i32)))
  (import "env" "gentype_add" (func $ufunc_add (param i32 i32) (result i32)))
  (import "env" "gentype_subtract" (func $ufunc_subtract (param i32 i32) (result i32)))
  (import "env" "gentype_multiply" (func $ufunc_multiply (param i32 i32) (result i32)))
  (import "env" "gentype_floor_divide" (func $ufunc_floor_divide (param i32 i32) (result i32)))
  (import "env" "gentype_true_divide" (func $ufunc_true_divide (param i32 i32) (result i32)))
  (import "env" "gentype_remainder" (func $ufunc_remainder (param i32 i32) (result i32)))
  (import "env" "gentype_divmod" (func $ufunc_divmod (param i32 i32) (result i32)))
  (import "env" "gentype_and" (func $ufunc_and (param i32 i32) (result i32)))
  (import "env" "gentype_or" (func $ufunc_or (param i32 i32) (result i32)))
  (import "env" "gentype_xor" (func $ufunc_xor (param i32 i32) (result i32)))
  (import "env" "gentype_lshift" (func $ufunc_shift (param i32 i32) (result i32)))
  (import "env" "gentype_power" (func $ufunc_power (param i32 i32 i32) (result i32)))

  (import "env" "npy_set_floatstatus_invalid" (func $flag_invalid))
  (import "env" "_cast_float_to_ubyte" (func $float_to_ubyte (type $cast)))
  (import "env" "_cast_float_to_ushort" (func $float_to_ushort (type $cast)))
  (import "env" "_cast_float_to_long" (func $float_to_long (type $cast)))
  (import "env" "_cast_float_to_longlong" (func $float_to_longlong (type $cast)))
  (import "env" "_cast_double_to_ubyte" (func $double_to_ubyte (type $cast)))
  (import "env" "_cast_double_to_ushort" (func $double_to_ushort (type $cast)))
  (import "env" "_cast_double_to_long" (func $double_to_long (type $cast)))
  (import "env" "_cast_double_to_longlong" (func $double_to_longlong (type $cast)))
  (import "env" "_cast_longlong_to_long" (func $longlong_to_long (type $cast)))
  (import "env" "_cast_ulonglong_to_long" (func $ulonglong_to_long (type $cast)))
  (import "env" "_cast_ulong_to_long" (func $ulong_to_long (type $cast)))
  (import "env" "mapiter_get" (func $get_items (param i32 i32 i32 i32) (result i32)))
  (import "env" "mapiter_set" (func $set_items (param i32 i32 i32 i32) (result i32)))
  (import "env" "PyArray_MapIterCheckIndices" (func $check_indices (param i32) (result i32)))

  ;; Raises CPython's stack limit from 128 KiB to 1 MiB. With 128 KiB, a recursion through
  ;; `functools.cache` fails after 200 levels. The engine's own stack must be 64 times as large.
  (func (export "PyUnstable_ThreadState_SetStackProtection")
    (param $thread i32) (param $start i32) (param $bytes i32) (result i32)
    (call $protect_stack (local.get $thread)
      (i32.sub (i32.add (local.get $start) (local.get $bytes)) (i32.const 0x100000))
      (i32.const 0x100000)))

  ;; The tuple `sys._polity`: OverflowError, its message, and `repeat` and `on_narrowing`.
  ;; It is null while the interpreter starts.
  (func $hooks (result i32) (local $hooks i32)
    (global.set $stack (i32.sub (global.get $stack) (i32.const 16)))
    (i64.store (global.get $stack) (i64.const 0x007974696c6f705f)) ;; "_polity"
    (local.set $hooks (call $sys_attribute (global.get $stack)))
    (global.set $stack (i32.add (global.get $stack) (i32.const 16)))
    (local.get $hooks))

  (func $raise_overflow
    (br_if 0 (call $error_occurred))
    (call $set_error (call $item (call $hooks) (i32.const 0)) (call $item (call $hooks) (i32.const 1))))

  ;; Whether a function that returned this object failed with OverflowError.
  (func $overflowed (param $result i32) (result i32)
    (if (local.get $result) (then (return (i32.const 0))))
    (if (i32.eqz (call $hooks)) (then (return (i32.const 0))))
    (call $error_matches (call $item (call $hooks) (i32.const 0))))

  ;; Loops over arrays.

  ;; `base` to the power of `exponent`, or some number that needs more than 32 bits.
  (func $power (param $base i64) (param $exponent i64) (result i64) (local $result i64)
    ;; Only the parity of a large exponent matters: other bases than -1, 0 and 1 overflow before.
    (if (i64.gt_s (local.get $exponent) (i64.const 33))
      (then (local.set $exponent (i64.or (i64.const 32) (i64.and (local.get $exponent) (i64.const 1))))))
    (local.set $result (i64.const 1))
    (loop $next
      (if (i32.and (i64.gt_s (local.get $exponent) (i64.const 0))
                   (i64.eq (local.get $result) (i64.extend32_s (local.get $result))))
        (then
          (local.set $result (i64.mul (local.get $result) (local.get $base)))
          (local.set $exponent (i64.sub (local.get $exponent) (i64.const 1)))
          (br $next))))
    (local.get $result))

  ;; The least common multiple, by Euclid's algorithm.
  (func $lcm (param $x i64) (param $y i64) (result i64) (local $product i64) (local $multiple i64)
    (local.set $product (i64.mul (local.get $x) (local.get $y)))
    (if (i64.eqz (local.get $product)) (then (return (i64.const 0))))
    (loop $next
      (i64.rem_s (local.get $x) (local.get $y))
      (local.set $x (local.get $y))
      (br_if $next (i64.ne (local.tee $y) (i64.const 0))))
    (local.set $multiple (i64.div_s (local.get $product) (local.get $x)))
    (select (local.get $multiple) (i64.sub (i64.const 0) (local.get $multiple))
      (i64.gt_s (local.get $multiple) (i64.const 0))))

  ;; The inner loop of a ufunc. The operations are 0 +, 1 -, 2 *, 3 <<, 4 ** and 5 lcm. `second` and
  ;; `output` say which of `arrays` and `steps` to take, in bytes. Returns 0 at a negative exponent.
  (func $checked_loop
    (param $operation i32) (param $arrays i32) (param $shape i32) (param $steps i32)
    (param $second i32) (param $output i32) (result i32)
    (local $left i32) (local $a i32) (local $b i32) (local $to i32)
    (local $a_step i32) (local $b_step i32) (local $to_step i32) (local $x i64) (local $y i64)
    (local.set $left (i32.load (local.get $shape)))
    (local.set $a (i32.load (local.get $arrays)))
    (local.set $b (i32.load (i32.add (local.get $arrays) (local.get $second))))
    (local.set $to (i32.load (i32.add (local.get $arrays) (local.get $output))))
    (local.set $a_step (i32.load (local.get $steps)))
    (local.set $b_step (i32.load (i32.add (local.get $steps) (local.get $second))))
    (local.set $to_step (i32.load (i32.add (local.get $steps) (local.get $output))))
    (loop $next
      (if (i32.le_s (local.get $left) (i32.const 0)) (then (return (i32.const 1))))
      (local.set $x (i64.load32_s (local.get $a)))
      (local.set $y (i64.load32_s (local.get $b)))
      (local.set $x
        (block $result (result i64)
          (block $power (block $lcm (block $shift (block $multiply (block $subtract (block $add
            (br_table $add $subtract $multiply $shift $power $lcm (local.get $operation)))
            (br $result (i64.add (local.get $x) (local.get $y))))
            (br $result (i64.sub (local.get $x) (local.get $y))))
            (br $result (i64.mul (local.get $x) (local.get $y))))
            ;; A shift by 32 bits overflows for every number but 0, as any longer one does.
            (br $result (i64.shl (local.get $x)
              (select (local.get $y) (i64.const 32) (i64.lt_u (local.get $y) (i64.const 32))))))
            (br $result (call $lcm (local.get $x) (local.get $y))))
          (if (i64.lt_s (local.get $y) (i64.const 0)) (then (return (i32.const 0))))
          (call $power (local.get $x) (local.get $y))))
      (if (i64.ne (local.get $x) (i64.extend32_s (local.get $x)))
        (then (call $raise_overflow) (return (i32.const 1))))
      (i64.store32 (local.get $to) (local.get $x))
      (local.set $a (i32.add (local.get $a) (local.get $a_step)))
      (local.set $b (i32.add (local.get $b) (local.get $b_step)))
      (local.set $to (i32.add (local.get $to) (local.get $to_step)))
      (local.set $left (i32.sub (local.get $left) (i32.const 1)))
      (br $next))
    (unreachable))

  (func $binary_loop (param $operation i32) (param i32 i32 i32) (result i32)
    (call $checked_loop (local.get $operation) (local.get 1) (local.get 2) (local.get 3)
      (i32.const 4) (i32.const 8)))

  (func (export "INT_add") (export "LONG_add") (param i32 i32 i32 i32)
    (drop (call $binary_loop (i32.const 0) (local.get 0) (local.get 1) (local.get 2))))
  (func (export "INT_subtract") (export "LONG_subtract") (param i32 i32 i32 i32)
    (drop (call $binary_loop (i32.const 1) (local.get 0) (local.get 1) (local.get 2))))
  (func (export "INT_multiply") (export "LONG_multiply") (param i32 i32 i32 i32)
    (drop (call $binary_loop (i32.const 2) (local.get 0) (local.get 1) (local.get 2))))
  (func (export "INT_left_shift") (export "LONG_left_shift") (param i32 i32 i32 i32)
    (drop (call $binary_loop (i32.const 3) (local.get 0) (local.get 1) (local.get 2))))
  (func (export "INT_power") (export "LONG_power") (param i32 i32 i32 i32)
    (br_if 0 (call $binary_loop (i32.const 4) (local.get 0) (local.get 1) (local.get 2)))
    ;; numpy raises its own error for the negative exponent.
    (call $unchecked_power (local.get 0) (local.get 1) (local.get 2) (local.get 3)))
  (func (export "INT_square") (export "LONG_square") (param i32 i32 i32 i32)
    (drop (call $checked_loop (i32.const 2) (local.get 0) (local.get 1) (local.get 2)
      (i32.const 0) (i32.const 4))))
  (func (export "INT_lcm") (export "LONG_lcm") (param i32 i32 i32 i32)
    (drop (call $binary_loop (i32.const 5) (local.get 0) (local.get 1) (local.get 2))))

  ;; `dot`, `convolve`, `vecdot`, `matvec` and `vecmat` call this for each element of their result.
  (func $dot (export "INT_dot") (export "LONG_dot")
    (param $a i32) (param $a_step i32) (param $b i32) (param $b_step i32) (param $to i32)
    (param $left i32) (param i32) (local $sum i64)
    (loop $next
      (if (i32.gt_s (local.get $left) (i32.const 0))
        (then
          (local.set $sum (i64.add (local.get $sum)
            (i64.mul (i64.load32_s (local.get $a)) (i64.load32_s (local.get $b)))))
          (if (i64.ne (local.get $sum) (i64.extend32_s (local.get $sum)))
            (then (call $raise_overflow) (return)))
          (local.set $a (i32.add (local.get $a) (local.get $a_step)))
          (local.set $b (i32.add (local.get $b) (local.get $b_step)))
          (local.set $left (i32.sub (local.get $left) (i32.const 1)))
          (br $next))))
    (i64.store32 (local.get $to) (local.get $sum)))

  ;; `shape` is (matrices, m, n, p). `steps` has those between the matrices of the three arrays, and
  ;; then those of the rows and columns of each.
  (func (export "INT_matmul") (export "LONG_matmul")
    (param $arrays i32) (param $shape i32) (param $steps i32) (param i32)
    (local $matrix i32) (local $row i32) (local $column i32)
    (loop $matrices
      (br_if 1 (i32.ge_s (local.get $matrix) (i32.load (local.get $shape))))
      (local.set $row (i32.const 0))
      (loop $rows
        (if (i32.lt_s (local.get $row) (i32.load offset=4 (local.get $shape)))
          (then
            (local.set $column (i32.const 0))
            (loop $columns
              (if (i32.lt_s (local.get $column) (i32.load offset=12 (local.get $shape)))
                (then
                  (call $dot
                    (i32.add (i32.load (local.get $arrays)) (i32.add
                      (i32.mul (local.get $matrix) (i32.load (local.get $steps)))
                      (i32.mul (local.get $row) (i32.load offset=12 (local.get $steps)))))
                    (i32.load offset=16 (local.get $steps))
                    (i32.add (i32.load offset=4 (local.get $arrays)) (i32.add
                      (i32.mul (local.get $matrix) (i32.load offset=4 (local.get $steps)))
                      (i32.mul (local.get $column) (i32.load offset=24 (local.get $steps)))))
                    (i32.load offset=20 (local.get $steps))
                    (i32.add (i32.load offset=8 (local.get $arrays)) (i32.add
                      (i32.mul (local.get $matrix) (i32.load offset=8 (local.get $steps)))
                      (i32.add
                        (i32.mul (local.get $row) (i32.load offset=28 (local.get $steps)))
                        (i32.mul (local.get $column) (i32.load offset=32 (local.get $steps))))))
                    (i32.load offset=8 (local.get $shape))
                    (i32.const 0))
                  (local.set $column (i32.add (local.get $column) (i32.const 1)))
                  (br $columns))))
            (local.set $row (i32.add (local.get $row) (i32.const 1)))
            (br $rows))))
      (local.set $matrix (i32.add (local.get $matrix) (i32.const 1)))
      (br $matrices)))

  ;; Reductions look for an error only if the loop reports one, and loops over numbers never did.
  (func (export "generic_wrapped_legacy_loop") (param i32 i32 i32 i32 i32) (result i32)
    (drop (call $run_loop (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
    (select (i32.const -1) (i32.const 0) (call $error_occurred)))

  ;; After an OverflowError, calls `repeat(error, ufunc, *arguments)` of the hooks.
  (func (export "ufunc_generic_vectorcall")
    (param $ufunc i32) (param $arguments i32) (param $count i32) (param $keywords i32) (result i32)
    (local $result i32) (local $error i32) (local $with_error i32) (local $with_ufunc i32)
    (local.set $result (call $ufunc (local.get $ufunc) (local.get $arguments)
      (i32.and (local.get $count) (i32.const 0x7fffffff)) (local.get $keywords) (i32.const 0)))
    (if (i32.eqz (call $overflowed (local.get $result))) (then (return (local.get $result))))
    (local.set $error (call $take_error))
    (local.set $with_error (call $bind (call $item (call $hooks) (i32.const 2)) (local.get $error)))
    (call $release (local.get $error))
    (if (i32.eqz (local.get $with_error)) (then (return (i32.const 0))))
    (local.set $with_ufunc (call $bind (local.get $with_error) (local.get $ufunc)))
    (call $release (local.get $with_error))
    (if (i32.eqz (local.get $with_ufunc)) (then (return (i32.const 0))))
    (local.set $result (call $call
      (local.get $with_ufunc) (local.get $arguments) (local.get $count) (local.get $keywords)))
    (call $release (local.get $with_ufunc))
    (local.get $result))

  ;; Scalars. An operation that overflows is repeated through the array ufunc.

  ;; `integers.rs` makes `+`, `-` and `*` of `int` and `long` report an overflow without a name.
  (func (export "PyUFunc_GiveFloatingpointErrors") (param $name i32) (param $flags i32) (result i32)
    (if (local.get $name) (then (return (call $report (local.get $name) (local.get $flags)))))
    (call $raise_overflow)
    (i32.const -1))

  (func (export "int_add") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $int_add (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_add (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "int_subtract") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $int_subtract (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_subtract (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "int_multiply") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $int_multiply (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_multiply (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_add") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_add (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_add (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_subtract") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_subtract (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_subtract (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_multiply") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_multiply (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_multiply (local.get 0) (local.get 1)))))
    (local.get $result))
  ;; These overflow only when they convert a large Python integer, as in `np.argmax(x) % 2**32`.
  ;; Positions and `np.int32` are `long`, so `int` needs none of them.
  (func (export "long_floor_divide") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_floor_divide (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_floor_divide (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_true_divide") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_true_divide (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_true_divide (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_remainder") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_remainder (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_remainder (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_divmod") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_divmod (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_divmod (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_and") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_and (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_and (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_or") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_or (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_or (local.get 0) (local.get 1)))))
    (local.get $result))
  (func (export "long_xor") (param i32 i32) (result i32) (local $result i32)
    (if (call $overflowed (local.tee $result (call $long_xor (local.get 0) (local.get 1))))
      (then (call $clear_error) (return (call $ufunc_xor (local.get 0) (local.get 1)))))
    (local.get $result))
  ;; numpy's own versions of these two do not detect overflow.
  (func (export "int_lshift") (export "long_lshift") (param i32 i32) (result i32)
    (call $ufunc_shift (local.get 0) (local.get 1)))
  (func (export "int_power") (export "long_power") (param i32 i32 i32) (result i32)
    (call $ufunc_power (local.get 0) (local.get 1) (local.get 2)))

  ;; Conversions.

  ;; Converts floats to integers as x86-64 does: a NaN or a number out of range becomes the minimum
  ;; of `int32` or `int64`, and numpy warns. `uint8` and `uint16` get the low bytes of the `int32`.
  ;; WebAssembly's own instructions silently give 0 for a NaN, and for a negative float that is
  ;; converted to an unsigned type. The other types keep them.
  (func $truncate
    (param $arrays i32) (param $shape i32) (param $steps i32) (param $from_bytes i32) (param $to_bytes i32)
    (result i32) (local $left i32) (local $from i32) (local $to i32) (local $limit f64) (local $x f64)
    (local $integer i64)
    (local.set $left (i32.load (local.get $shape)))
    (local.set $from (i32.load (local.get $arrays)))
    (local.set $to (i32.load offset=4 (local.get $arrays)))
    (local.set $limit
      (select (f64.const 0x1p31) (f64.const 0x1p63) (i32.le_u (local.get $to_bytes) (i32.const 4))))
    (loop $next
      (if (i32.le_s (local.get $left) (i32.const 0)) (then (return (i32.const 0))))
      (local.set $x
        (if (result f64) (i32.eq (local.get $from_bytes) (i32.const 4))
          (then (f64.promote_f32 (f32.load (local.get $from))))
          (else (f64.load (local.get $from)))))
      (if (i32.eqz (f64.lt (f64.abs (local.get $x)) (local.get $limit)))
        (then
          (if (f64.ne (f64.trunc (local.get $x)) (f64.neg (local.get $limit))) (then (call $flag_invalid)))
          (local.set $x (f64.neg (local.get $limit)))))
      (local.set $integer (i64.trunc_sat_f64_s (local.get $x)))
      (if (i32.eq (local.get $to_bytes) (i32.const 8))
        (then (i64.store (local.get $to) (local.get $integer)))
        (else (if (i32.eq (local.get $to_bytes) (i32.const 4))
          (then (i64.store32 (local.get $to) (local.get $integer)))
          (else (if (i32.eq (local.get $to_bytes) (i32.const 2))
            (then (i64.store16 (local.get $to) (local.get $integer)))
            (else (i64.store8 (local.get $to) (local.get $integer))))))))
      (local.set $from (i32.add (local.get $from) (i32.load (local.get $steps))))
      (local.set $to (i32.add (local.get $to) (i32.load offset=4 (local.get $steps))))
      (local.set $left (i32.sub (local.get $left) (i32.const 1)))
      (br $next))
    (unreachable))

  ;; With `casting="same_value"`, numpy's own loop checks each number. The flags of a cast's context
  ;; are at offset 16.
  (func $wants_same_value (param $context i32) (result i32)
    (i32.and (i32.load offset=16 (local.get $context)) (i32.const 1)))

  (func
    (export "_cast_float_to_ubyte") (export "_aligned_cast_float_to_ubyte")
    (export "_contig_cast_float_to_ubyte") (export "_aligned_contig_cast_float_to_ubyte")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $float_to_ubyte (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 4) (i32.const 1)))))
  (func
    (export "_cast_float_to_ushort") (export "_aligned_cast_float_to_ushort")
    (export "_contig_cast_float_to_ushort") (export "_aligned_contig_cast_float_to_ushort")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $float_to_ushort (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 4) (i32.const 2)))))
  (func
    (export "_cast_float_to_int") (export "_aligned_cast_float_to_int")
    (export "_contig_cast_float_to_int") (export "_aligned_contig_cast_float_to_int")
    (export "_cast_float_to_long") (export "_aligned_cast_float_to_long")
    (export "_contig_cast_float_to_long") (export "_aligned_contig_cast_float_to_long")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $float_to_long (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 4) (i32.const 4)))))
  (func
    (export "_cast_float_to_longlong") (export "_aligned_cast_float_to_longlong")
    (export "_contig_cast_float_to_longlong") (export "_aligned_contig_cast_float_to_longlong")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $float_to_longlong (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 4) (i32.const 8)))))
  (func
    (export "_cast_double_to_ubyte") (export "_aligned_cast_double_to_ubyte")
    (export "_contig_cast_double_to_ubyte") (export "_aligned_contig_cast_double_to_ubyte")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $double_to_ubyte (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 8) (i32.const 1)))))
  (func
    (export "_cast_double_to_ushort") (export "_aligned_cast_double_to_ushort")
    (export "_contig_cast_double_to_ushort") (export "_aligned_contig_cast_double_to_ushort")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $double_to_ushort (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 8) (i32.const 2)))))
  (func
    (export "_cast_double_to_int") (export "_aligned_cast_double_to_int")
    (export "_contig_cast_double_to_int") (export "_aligned_contig_cast_double_to_int")
    (export "_cast_double_to_long") (export "_aligned_cast_double_to_long")
    (export "_contig_cast_double_to_long") (export "_aligned_contig_cast_double_to_long")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $double_to_long (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 8) (i32.const 4)))))
  (func
    (export "_cast_double_to_longlong") (export "_aligned_cast_double_to_longlong")
    (export "_contig_cast_double_to_longlong") (export "_aligned_contig_cast_double_to_longlong")
    (type $cast)
    (if (result i32) (call $wants_same_value (local.get 0))
      (then (call $double_to_longlong (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))
      (else (call $truncate (local.get 1) (local.get 2) (local.get 3) (i32.const 8) (i32.const 8)))))

  ;; Whether a cast to `int32` may go on. If it would change a number, this calls `on_narrowing()` of
  ;; the hooks, which may raise. A `uint64` counts as the `int64` that a 64-bit machine makes of it.
  (func $may_narrow
    (param $context i32) (param $arrays i32) (param $shape i32) (param $steps i32) (param $from_bytes i32)
    (result i32) (local $left i32) (local $from i32) (local $step i32) (local $answer i32)
    (local.set $left (i32.load (local.get $shape)))
    (local.set $from (i32.load (local.get $arrays)))
    (local.set $step (i32.load (local.get $steps)))
    (block $convert
      (br_if $convert (call $wants_same_value (local.get $context)))
      (loop $next
        (br_if $convert (i32.le_s (local.get $left) (i32.const 0)))
        (if (i64.eq (i64.load32_s (local.get $from))
              (if (result i64) (i32.eq (local.get $from_bytes) (i32.const 8))
                (then (i64.load (local.get $from)))
                (else (i64.load32_u (local.get $from)))))
          (then
            (local.set $from (i32.add (local.get $from) (local.get $step)))
            (local.set $left (i32.sub (local.get $left) (i32.const 1)))
            (br $next))))
      (br_if $convert (i32.eqz (call $hooks)))
      (if (call $error_occurred) (then (return (i32.const 0))))
      (local.set $answer
        (call $call (call $item (call $hooks) (i32.const 3)) (i32.const 0) (i32.const 0) (i32.const 0)))
      (if (i32.eqz (local.get $answer)) (then (return (i32.const 0))))
      (call $release (local.get $answer)))
    (i32.const 1))

  (func
    (export "_cast_longlong_to_int") (export "_aligned_cast_longlong_to_int")
    (export "_contig_cast_longlong_to_int") (export "_aligned_contig_cast_longlong_to_int")
    (export "_cast_longlong_to_long") (export "_aligned_cast_longlong_to_long")
    (export "_contig_cast_longlong_to_long") (export "_aligned_contig_cast_longlong_to_long")
    (type $cast)
    (if (call $may_narrow (local.get 0) (local.get 1) (local.get 2) (local.get 3) (i32.const 8))
      (then (return
        (call $longlong_to_long (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))))
    (i32.const -1))
  (func
    (export "_cast_ulonglong_to_int") (export "_aligned_cast_ulonglong_to_int")
    (export "_contig_cast_ulonglong_to_int") (export "_aligned_contig_cast_ulonglong_to_int")
    (export "_cast_ulonglong_to_long") (export "_aligned_cast_ulonglong_to_long")
    (export "_contig_cast_ulonglong_to_long") (export "_aligned_contig_cast_ulonglong_to_long")
    (type $cast)
    (if (call $may_narrow (local.get 0) (local.get 1) (local.get 2) (local.get 3) (i32.const 8))
      (then (return
        (call $ulonglong_to_long (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))))
    (i32.const -1))
  (func
    (export "_cast_uint_to_int") (export "_aligned_cast_uint_to_int")
    (export "_contig_cast_uint_to_int") (export "_aligned_contig_cast_uint_to_int")
    (export "_cast_uint_to_long") (export "_aligned_cast_uint_to_long")
    (export "_contig_cast_uint_to_long") (export "_aligned_contig_cast_uint_to_long")
    (export "_cast_ulong_to_int") (export "_aligned_cast_ulong_to_int")
    (export "_contig_cast_ulong_to_int") (export "_aligned_contig_cast_ulong_to_int")
    (export "_cast_ulong_to_long") (export "_aligned_cast_ulong_to_long")
    (export "_contig_cast_ulong_to_long") (export "_aligned_contig_cast_ulong_to_long")
    (type $cast)
    (if (call $may_narrow (local.get 0) (local.get 1) (local.get 2) (local.get 3) (i32.const 4))
      (then (return
        (call $ulong_to_long (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4)))))
    (i32.const -1))

  ;; Indexing with an array ignores a failed cast of indices or values, and would go on with an
  ;; uninitialised buffer.
  (func (export "mapiter_get") (param i32 i32 i32 i32) (result i32)
    (if (call $error_occurred) (then (return (i32.const -1))))
    (call $get_items (local.get 0) (local.get 1) (local.get 2) (local.get 3)))
  (func (export "mapiter_set") (param i32 i32 i32 i32) (result i32)
    (if (call $error_occurred) (then (return (i32.const -1))))
    (call $set_items (local.get 0) (local.get 1) (local.get 2) (local.get 3)))
  (func (export "PyArray_MapIterCheckIndices") (param i32) (result i32)
    (drop (call $check_indices (local.get 0)))
    (select (i32.const -1) (i32.const 0) (call $error_occurred)))

  ;; Compiled code that wants positions (type 7) takes integers of 64 bits (9) and unsigned ones of
  ;; 32 (6 and 8), as it does on a 64-bit machine, if their values fit. A dtype has its number at
  ;; offset 16, and an array its data at 8 and its dtype at 28. The flag 16 forces a cast.
  (func (export "PyArray_FromArray") (param $array i32) (param $dtype i32) (param $flags i32) (result i32)
    (local $type i32) (local $wide i32) (local $at i32) (local $left i32)
    (block $unchanged
      (br_if $unchanged (i32.or (i32.eqz (local.get $dtype)) (i32.and (local.get $flags) (i32.const 16))))
      (br_if $unchanged (i32.ne (i32.load offset=16 (local.get $dtype)) (i32.const 7)))
      (local.set $type (i32.load offset=16 (i32.load offset=28 (local.get $array))))
      (br_if $unchanged (i32.and (i32.ne (local.get $type) (i32.const 6))
        (i32.gt_u (i32.sub (local.get $type) (i32.const 8)) (i32.const 1))))
      ;; The flags ask for a contiguous and aligned array.
      (local.set $wide (call $from_array (local.get $array) (call $dtype (i32.const 9)) (i32.const 0x101)))
      (if (i32.eqz (local.get $wide)) (then (call $release (local.get $dtype)) (return (i32.const 0))))
      (local.set $at (i32.load offset=8 (local.get $wide)))
      (local.set $left (call $size (local.get $wide)))
      (loop $next
        (if (local.get $left)
          (then (if (i64.eq (i64.load (local.get $at)) (i64.load32_s (local.get $at)))
            (then
              (local.set $at (i32.add (local.get $at) (i32.const 8)))
              (local.set $left (i32.sub (local.get $left) (i32.const 1)))
              (br $next))))))
      (call $release (local.get $wide))
      (if (local.get $left)
        (then (call $raise_overflow) (call $release (local.get $dtype)) (return (i32.const 0))))
      (local.set $flags (i32.or (local.get $flags) (i32.const 16))))
    (call $from_array (local.get $array) (local.get $dtype) (local.get $flags))))
