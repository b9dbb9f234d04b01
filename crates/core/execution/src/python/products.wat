;; Sends OpenBLAS's real products to the node's kernel (docs/guests/kernels.md). It is linked like
;; `overrides.wat`. The published functions compute whatever is small, and whatever the node refuses,
;; which is everything on an engine without kernels. No answer is remembered, so the interpreter's
;; stored memory does not depend on the engine.
;;
;; The replaced functions lie below the C and Fortran interfaces, which have checked the arguments
;; and made all matrices column-major. `$size` is 4 for f32 and 8 for f64. Strides count elements.
(module
  ;; A `blas_arg_t`, two ranges that only threads use, two buffers, and the number of the thread.
  ;; Offsets in the first: a 0, b 4, c 8, &alpha 16, &beta 20, m 24, n 28, k 32, lda 36, ldb 40, ldc 44.
  (type $driver (func (param i32 i32 i32 i32 i32 i32) (result i32)))
  ;; m, n, unused, alpha, a, lda, x, incx, y, incy, buffer
  (type $sgemv (func (param i32 i32 i32 f32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
  (type $dgemv (func (param i32 i32 i32 f64 i32 i32 i32 i32 i32 i32 i32) (result i32)))
  ;; m, n, k, alpha, a, b, c, ldc
  (type $spacked (func (param i32 i32 i32 f32 i32 i32 i32 i32) (result i32)))
  (type $dpacked (func (param i32 i32 i32 f64 i32 i32 i32 i32) (result i32)))

  (import "env" "memory" (memory 0))
  (import "env" "__stack_pointer" (global $stack (mut i32)))
  (import "env" "__wasi_fd_advise" (func $fd_advise (param i32 i64 i64 i32) (result i32)))
  (import "env" "malloc" (func $malloc (param i32) (result i32)))
  (import "env" "free" (func $free (param i32)))
  (import "env" "sgemm_nn" (func $sgemm_nn (type $driver)))
  (import "env" "sgemm_nt" (func $sgemm_nt (type $driver)))
  (import "env" "sgemm_tn" (func $sgemm_tn (type $driver)))
  (import "env" "sgemm_tt" (func $sgemm_tt (type $driver)))
  (import "env" "ssyrk_UN" (func $ssyrk_UN (type $driver)))
  (import "env" "ssyrk_UT" (func $ssyrk_UT (type $driver)))
  (import "env" "ssyrk_LN" (func $ssyrk_LN (type $driver)))
  (import "env" "ssyrk_LT" (func $ssyrk_LT (type $driver)))
  (import "env" "sgemv_n" (func $sgemv_n (type $sgemv)))
  (import "env" "sgemv_t" (func $sgemv_t (type $sgemv)))
  (import "env" "sgemm_kernel" (func $sgemm_kernel (type $spacked)))
  (import "env" "dgemm_nn" (func $dgemm_nn (type $driver)))
  (import "env" "dgemm_nt" (func $dgemm_nt (type $driver)))
  (import "env" "dgemm_tn" (func $dgemm_tn (type $driver)))
  (import "env" "dgemm_tt" (func $dgemm_tt (type $driver)))
  (import "env" "dsyrk_UN" (func $dsyrk_UN (type $driver)))
  (import "env" "dsyrk_UT" (func $dsyrk_UT (type $driver)))
  (import "env" "dsyrk_LN" (func $dsyrk_LN (type $driver)))
  (import "env" "dsyrk_LT" (func $dsyrk_LT (type $driver)))
  (import "env" "dgemv_n" (func $dgemv_n (type $dgemv)))
  (import "env" "dgemv_t" (func $dgemv_t (type $dgemv)))
  (import "env" "dgemm_kernel" (func $dgemm_kernel (type $dpacked)))

  (func (export "sgemm_nn") (type $driver)
    (if (call $gemm (i32.const 4) (local.get 0) (i32.const 0) (i32.const 0))
      (then (return (i32.const 0))))
    (call $sgemm_nn
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "sgemm_nt") (type $driver)
    (if (call $gemm (i32.const 4) (local.get 0) (i32.const 0) (i32.const 1))
      (then (return (i32.const 0))))
    (call $sgemm_nt
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "sgemm_tn") (type $driver)
    (if (call $gemm (i32.const 4) (local.get 0) (i32.const 1) (i32.const 0))
      (then (return (i32.const 0))))
    (call $sgemm_tn
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "sgemm_tt") (type $driver)
    (if (call $gemm (i32.const 4) (local.get 0) (i32.const 1) (i32.const 1))
      (then (return (i32.const 0))))
    (call $sgemm_tt
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "ssyrk_UN") (type $driver)
    (if (call $syrk (i32.const 4) (local.get 0) (i32.const 0) (i32.const 0))
      (then (return (i32.const 0))))
    (call $ssyrk_UN
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "ssyrk_UT") (type $driver)
    (if (call $syrk (i32.const 4) (local.get 0) (i32.const 0) (i32.const 1))
      (then (return (i32.const 0))))
    (call $ssyrk_UT
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "ssyrk_LN") (type $driver)
    (if (call $syrk (i32.const 4) (local.get 0) (i32.const 1) (i32.const 0))
      (then (return (i32.const 0))))
    (call $ssyrk_LN
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "ssyrk_LT") (type $driver)
    (if (call $syrk (i32.const 4) (local.get 0) (i32.const 1) (i32.const 1))
      (then (return (i32.const 0))))
    (call $ssyrk_LT
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "sgemv_n") (type $sgemv)
    (if (call $gemv (i32.const 4) (local.get 0) (local.get 1) (f64.promote_f32 (local.get 3))
          (local.get 4) (i32.const 1) (local.get 5)
          (local.get 6) (local.get 7) (local.get 8) (local.get 9))
      (then (return (i32.const 0))))
    (call $sgemv_n
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)
      (local.get 6) (local.get 7) (local.get 8) (local.get 9) (local.get 10)))
  (func (export "sgemv_t") (type $sgemv)
    (if (call $gemv (i32.const 4) (local.get 1) (local.get 0) (f64.promote_f32 (local.get 3))
          (local.get 4) (local.get 5) (i32.const 1)
          (local.get 6) (local.get 7) (local.get 8) (local.get 9))
      (then (return (i32.const 0))))
    (call $sgemv_t
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)
      (local.get 6) (local.get 7) (local.get 8) (local.get 9) (local.get 10)))
  (func (export "sgemm_kernel") (type $spacked)
    (if (if (result i32) (i32.lt_s (local.get 1) (i32.const 4)) (then (i32.const 0)) (else
          (call $packed (i32.const 4) (local.get 0) (local.get 1) (local.get 2)
            (f64.promote_f32 (local.get 3)) (local.get 4) (local.get 5) (local.get 6) (local.get 7))))
      (then (return (i32.const 0))))
    (call $sgemm_kernel
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)
      (local.get 6) (local.get 7)))
  (func (export "dgemm_nn") (type $driver)
    (if (call $gemm (i32.const 8) (local.get 0) (i32.const 0) (i32.const 0))
      (then (return (i32.const 0))))
    (call $dgemm_nn
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dgemm_nt") (type $driver)
    (if (call $gemm (i32.const 8) (local.get 0) (i32.const 0) (i32.const 1))
      (then (return (i32.const 0))))
    (call $dgemm_nt
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dgemm_tn") (type $driver)
    (if (call $gemm (i32.const 8) (local.get 0) (i32.const 1) (i32.const 0))
      (then (return (i32.const 0))))
    (call $dgemm_tn
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dgemm_tt") (type $driver)
    (if (call $gemm (i32.const 8) (local.get 0) (i32.const 1) (i32.const 1))
      (then (return (i32.const 0))))
    (call $dgemm_tt
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dsyrk_UN") (type $driver)
    (if (call $syrk (i32.const 8) (local.get 0) (i32.const 0) (i32.const 0))
      (then (return (i32.const 0))))
    (call $dsyrk_UN
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dsyrk_UT") (type $driver)
    (if (call $syrk (i32.const 8) (local.get 0) (i32.const 0) (i32.const 1))
      (then (return (i32.const 0))))
    (call $dsyrk_UT
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dsyrk_LN") (type $driver)
    (if (call $syrk (i32.const 8) (local.get 0) (i32.const 1) (i32.const 0))
      (then (return (i32.const 0))))
    (call $dsyrk_LN
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dsyrk_LT") (type $driver)
    (if (call $syrk (i32.const 8) (local.get 0) (i32.const 1) (i32.const 1))
      (then (return (i32.const 0))))
    (call $dsyrk_LT
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)))
  (func (export "dgemv_n") (type $dgemv)
    (if (call $gemv (i32.const 8) (local.get 0) (local.get 1) (local.get 3)
          (local.get 4) (i32.const 1) (local.get 5)
          (local.get 6) (local.get 7) (local.get 8) (local.get 9))
      (then (return (i32.const 0))))
    (call $dgemv_n
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)
      (local.get 6) (local.get 7) (local.get 8) (local.get 9) (local.get 10)))
  (func (export "dgemv_t") (type $dgemv)
    (if (call $gemv (i32.const 8) (local.get 1) (local.get 0) (local.get 3)
          (local.get 4) (local.get 5) (i32.const 1)
          (local.get 6) (local.get 7) (local.get 8) (local.get 9))
      (then (return (i32.const 0))))
    (call $dgemv_t
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)
      (local.get 6) (local.get 7) (local.get 8) (local.get 9) (local.get 10)))
  (func (export "dgemm_kernel") (type $dpacked)
    (if (if (result i32) (i32.lt_s (local.get 1) (i32.const 4)) (then (i32.const 0)) (else
          (call $packed (i32.const 8) (local.get 0) (local.get 1) (local.get 2)
            (local.get 3) (local.get 4) (local.get 5) (local.get 6) (local.get 7))))
      (then (return (i32.const 0))))
    (call $dgemm_kernel
      (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (local.get 5)
      (local.get 6) (local.get 7)))

  ;; C = alpha·A·B + beta·C. Like the next three functions, it returns whether it has done so.
  (func $gemm (param $size i32) (param $args i32) (param $a_transposed i32) (param $b_transposed i32)
    (result i32)
    (local $k i32) (local $done i32) (local $a_column i32) (local $b_row i32)
    (local.set $k (i32.load offset=32 (local.get $args)))
    (if (call $stays_in_guest (local.get $size) (local.get $args) (i32.load offset=24 (local.get $args)))
      (then (return (i32.const 0))))
    (local.set $a_column
      (select (i32.const 1) (i32.load offset=36 (local.get $args)) (local.get $a_transposed)))
    (local.set $b_row
      (select (i32.load offset=40 (local.get $args)) (i32.const 1) (local.get $b_transposed)))
    (local.set $done (call $product_in_parts (local.get $size) (local.get $args)
      (i32.load offset=24 (local.get $args)) (i32.load offset=28 (local.get $args))
      (i32.load (local.get $args))
      (select (i32.load offset=36 (local.get $args)) (i32.const 1) (local.get $a_transposed))
      (local.get $a_column)
      (i32.load offset=4 (local.get $args)) (local.get $b_row)
      (select (i32.const 1) (i32.load offset=40 (local.get $args)) (local.get $b_transposed))
      (i32.load offset=8 (local.get $args)) (i32.load offset=44 (local.get $args))))
    (if (i32.eq (local.get $done) (local.get $k)) (then (return (i32.const 1))))
    ;; A later part overlaps C. The published function adds the rest, and scales nothing without beta.
    (if (local.get $done) (then
      (i32.store (local.get $args) (call $element (local.get $size)
        (i32.load (local.get $args)) (local.get $done) (local.get $a_column)))
      (i32.store offset=4 (local.get $args) (call $element (local.get $size)
        (i32.load offset=4 (local.get $args)) (local.get $done) (local.get $b_row)))
      (i32.store offset=20 (local.get $args) (i32.const 0))
      (i32.store offset=32 (local.get $args) (i32.sub (local.get $k) (local.get $done)))))
    (i32.const 0))

  ;; One triangle of C = alpha·A·Aᵀ + beta·C. It works on a copy of 128 columns at a time, because the
  ;; other triangle must stay as it is.
  (func $syrk (param $size i32) (param $args i32) (param $lower i32) (param $transposed i32)
    (result i32)
    (local $n i32) (local $row i32) (local $column i32) (local $copy i32)
    (local $first i32) (local $end i32) (local $top i32)
    (local.set $n (i32.load offset=28 (local.get $args)))
    (if (call $stays_in_guest (local.get $size) (local.get $args) (local.get $n))
      (then (return (i32.const 0))))
    (if (i32.eqz (call $has_kernels)) (then (return (i32.const 0))))
    (local.set $copy
      (call $malloc (call $element (local.get $size) (i32.const 0) (local.get $n) (i32.const 128))))
    (if (i32.eqz (local.get $copy)) (then (return (i32.const 0))))
    (local.set $row
      (select (i32.load offset=36 (local.get $args)) (i32.const 1) (local.get $transposed)))
    (local.set $column
      (select (i32.const 1) (i32.load offset=36 (local.get $args)) (local.get $transposed)))
    (loop $columns
      (local.set $end (call $min (i32.add (local.get $first) (i32.const 128)) (local.get $n)))
      (local.set $top (select (local.get $first) (i32.const 0) (local.get $lower)))
      (call $copy_triangle (local.get $size) (local.get $args) (local.get $lower)
        (local.get $first) (local.get $end) (local.get $copy) (i32.const 0))
      (call $require (i32.eq (i32.load offset=32 (local.get $args))
        (call $product_in_parts (local.get $size) (local.get $args)
          (i32.sub (select (local.get $n) (local.get $end) (local.get $lower)) (local.get $top))
          (i32.sub (local.get $end) (local.get $first))
          (call $element (local.get $size) (i32.load (local.get $args))
            (local.get $top) (local.get $row))
          (local.get $row) (local.get $column)
          (call $element (local.get $size) (i32.load (local.get $args))
            (local.get $first) (local.get $row))
          (local.get $column) (local.get $row)
          (call $element (local.get $size) (local.get $copy) (local.get $top) (i32.const 1))
          (local.get $n))))
      (call $copy_triangle (local.get $size) (local.get $args) (local.get $lower)
        (local.get $first) (local.get $end) (local.get $copy) (i32.const 1))
      (br_if $columns (i32.lt_u (local.tee $first (local.get $end)) (local.get $n))))
    (call $free (local.get $copy))
    (i32.const 1))

  ;; y += alpha·A·x
  (func $gemv (param $size i32) (param $m i32) (param $k i32) (param $alpha f64)
    (param $a i32) (param $a_row i32) (param $a_column i32)
    (param $x i32) (param $x_row i32) (param $y i32) (param $y_row i32) (result i32)
    (if (i32.or
          (i32.or (i32.lt_s (local.get $m) (i32.const 16))
            (call $is_small (local.get $m) (i32.const 1) (local.get $k)))
          (i32.le_s (call $min (local.get $x_row) (local.get $y_row)) (i32.const 0)))
      (then (return (i32.const 0))))
    (call $product (local.get $size) (local.get $m) (i32.const 1) (local.get $k)
      (local.get $alpha) (f64.const 1) (local.get $a) (local.get $a_row) (local.get $a_column)
      (local.get $x) (local.get $x_row) (i32.const 1)
      (local.get $y) (local.get $y_row) (i32.mul (local.get $m) (local.get $y_row))))

  ;; C += alpha·A·B within LU, Cholesky, and the functions for triangular and symmetric matrices.
  ;; Each pair of A's rows and of B's columns is interleaved; an odd last one follows alone.
  (func $packed (param $size i32) (param $m i32) (param $n i32) (param $k i32) (param $alpha f64)
    (param $a i32) (param $b i32) (param $c i32) (param $ldc i32) (result i32)
    (local $copy i32) (local $column i32)
    (if (i32.or (i32.lt_s (local.get $m) (i32.const 8))
          (call $is_small (local.get $m) (local.get $n) (local.get $k)))
      (then (return (i32.const 0))))
    (if (i32.eqz (call $has_kernels)) (then (return (i32.const 0))))
    (local.set $copy
      (call $malloc (call $element (local.get $size) (i32.const 0) (local.get $m) (local.get $k))))
    (if (i32.eqz (local.get $copy)) (then (return (i32.const 0))))
    (call $unpack (local.get $size) (local.get $m) (local.get $k) (local.get $a) (local.get $copy))
    ;; B needs no copy: its even columns are a matrix with strides, and so are its odd ones.
    (loop $even_and_odd
      (call $require (call $product (local.get $size)
        (local.get $m) (i32.shr_u (local.get $n) (i32.const 1)) (local.get $k)
        (local.get $alpha) (f64.const 1) (local.get $copy) (i32.const 1) (local.get $m)
        (call $element (local.get $size) (local.get $b) (local.get $column) (i32.const 1))
        (i32.const 2) (i32.shl (local.get $k) (i32.const 1))
        (call $element (local.get $size) (local.get $c) (local.get $column) (local.get $ldc))
        (i32.const 1) (i32.shl (local.get $ldc) (i32.const 1))))
      (br_if $even_and_odd (local.tee $column (i32.eqz (local.get $column)))))
    (if (i32.and (local.get $n) (i32.const 1)) (then
      (local.set $column (i32.sub (local.get $n) (i32.const 1)))
      (call $require (call $product (local.get $size) (local.get $m) (i32.const 1) (local.get $k)
        (local.get $alpha) (f64.const 1) (local.get $copy) (i32.const 1) (local.get $m)
        (call $element (local.get $size) (local.get $b) (local.get $column) (local.get $k))
        (i32.const 1) (local.get $k)
        (call $element (local.get $size) (local.get $c) (local.get $column) (local.get $ldc))
        (i32.const 1) (local.get $ldc)))))
    (call $free (local.get $copy))
    (i32.const 1))

  ;; Makes interleaved rows column-major.
  (func $unpack (param $size i32) (param $m i32) (param $k i32) (param $from i32) (param $copy i32)
    (local $row i32) (local $to i32) (local $bytes i32) (local $end i32) (local $step i32)
    (local.set $step (i32.mul (local.get $m) (local.get $size)))
    (loop $rows
      (local.set $bytes (i32.mul (local.get $size)
        (call $min (i32.const 2) (i32.sub (local.get $m) (local.get $row)))))
      (local.set $to (i32.add (local.get $copy) (i32.mul (local.get $row) (local.get $size))))
      (local.set $end (i32.add (local.get $from) (i32.mul (local.get $k) (local.get $bytes))))
      (loop $columns
        (if (i32.eq (local.get $bytes) (i32.const 16))
          (then (v128.store (local.get $to) (v128.load (local.get $from))))
          (else (if (i32.eq (local.get $bytes) (i32.const 8))
            (then (i64.store (local.get $to) (i64.load (local.get $from))))
            (else (i32.store (local.get $to) (i32.load (local.get $from)))))))
        (local.set $to (i32.add (local.get $to) (local.get $step)))
        (local.set $from (i32.add (local.get $from) (local.get $bytes)))
        (br_if $columns (i32.lt_u (local.get $from) (local.get $end))))
      (local.set $row (i32.add (local.get $row) (i32.const 2)))
      (br_if $rows (i32.lt_u (local.get $row) (local.get $m)))))

  ;; Copies some columns of C's triangle to a matrix with n rows, or back.
  (func $copy_triangle (param $size i32) (param $args i32) (param $lower i32)
    (param $column i32) (param $end i32) (param $copy i32) (param $back i32)
    (local $n i32) (local $c i32) (local $top i32) (local $bottom i32)
    (local.set $n (i32.load offset=28 (local.get $args)))
    (loop $columns
      (local.set $c (call $element (local.get $size) (i32.load offset=8 (local.get $args))
        (local.get $column) (i32.load offset=44 (local.get $args))))
      (local.set $top
        (i32.mul (local.get $size) (select (local.get $column) (i32.const 0) (local.get $lower))))
      (local.set $column (i32.add (local.get $column) (i32.const 1)))
      (local.set $bottom
        (i32.mul (local.get $size) (select (local.get $n) (local.get $column) (local.get $lower))))
      (memory.copy
        (i32.add (local.get $top) (select (local.get $c) (local.get $copy) (local.get $back)))
        (i32.add (local.get $top) (select (local.get $copy) (local.get $c) (local.get $back)))
        (i32.sub (local.get $bottom) (local.get $top)))
      (local.set $copy (i32.add (local.get $copy) (i32.mul (local.get $n) (local.get $size))))
      (br_if $columns (i32.lt_u (local.get $column) (local.get $end)))))

  ;; Divides k into parts of 512, as one long sum would round much worse than OpenBLAS does. Takes k,
  ;; alpha and beta from `$args`. Returns how much of k is done.
  (func $product_in_parts (param $size i32) (param $args i32) (param $m i32) (param $n i32)
    (param $a i32) (param $a_row i32) (param $a_column i32)
    (param $b i32) (param $b_row i32) (param $b_column i32) (param $c i32) (param $ldc i32)
    (result i32)
    (local $done i32) (local $part i32) (local $beta f64)
    (local.set $beta (call $number (local.get $size) (i32.load offset=20 (local.get $args))))
    (block $end (loop $parts
      (local.set $part
        (call $min (i32.const 512) (i32.sub (i32.load offset=32 (local.get $args)) (local.get $done))))
      (br_if $end (i32.eqz (local.get $part)))
      (br_if $end (i32.eqz
        (call $product (local.get $size) (local.get $m) (local.get $n) (local.get $part)
          (call $number (local.get $size) (i32.load offset=16 (local.get $args))) (local.get $beta)
          (call $element (local.get $size) (local.get $a) (local.get $done) (local.get $a_column))
          (local.get $a_row) (local.get $a_column)
          (call $element (local.get $size) (local.get $b) (local.get $done) (local.get $b_row))
          (local.get $b_row) (local.get $b_column) (local.get $c) (i32.const 1) (local.get $ldc))))
      (local.set $done (i32.add (local.get $done) (local.get $part)))
      (local.set $beta (f64.const 1))
      (br $parts)))
    (local.get $done))

  ;; Calls the kernel, and returns whether it has succeeded. The kernel prefers a row-major output,
  ;; so it gets Cᵀ = Bᵀ·Aᵀ.
  (func $product (param $size i32) (param $m i32) (param $n i32) (param $k i32)
    (param $alpha f64) (param $beta f64)
    (param $a i32) (param $a_row i32) (param $a_column i32)
    (param $b i32) (param $b_row i32) (param $b_column i32)
    (param $c i32) (param $c_row i32) (param $c_column i32) (result i32)
    (local $block i32)
    (global.set $stack (local.tee $block (i32.sub (global.get $stack) (i32.const 192))))
    (i64.store (local.get $block) (i64.extend_i32_u (local.get $n)))
    (i64.store offset=8 (local.get $block) (i64.extend_i32_u (local.get $m)))
    (i64.store offset=16 (local.get $block) (i64.extend_i32_u (local.get $k)))
    (i64.store offset=24 (local.get $block) (i64.const 1))
    (f64.store offset=32 (local.get $block) (local.get $alpha))
    (f64.store offset=40 (local.get $block) (local.get $beta))
    (call $describe (i32.add (local.get $block) (i32.const 48)) (local.get $size)
      (local.get $b) (local.get $b_column) (local.get $b_row))
    (call $describe (i32.add (local.get $block) (i32.const 96)) (local.get $size)
      (local.get $a) (local.get $a_column) (local.get $a_row))
    (call $describe (i32.add (local.get $block) (i32.const 144)) (local.get $size)
      (local.get $c) (local.get $c_column) (local.get $c_row))
    (i32.eqz (call $fd_advise
      (i32.const -2) (i64.extend_i32_u (local.get $block)) (i64.const 0) (i32.const 0)))
    (global.set $stack (i32.add (local.get $block) (i32.const 192))))

  (func $describe (param $at i32) (param $size i32) (param $matrix i32)
    (param $row i32) (param $column i32)
    (i64.store (local.get $at) (i64.const -1))
    (i64.store offset=8 (local.get $at) (i64.extend_i32_u (local.get $matrix)))
    (i64.store offset=16 (local.get $at) (i64.extend_i32_u (i32.eq (local.get $size) (i32.const 8))))
    (i64.store offset=24 (local.get $at) (i64.extend_i32_u (local.get $row)))
    (i64.store offset=32 (local.get $at) (i64.extend_i32_u (local.get $column)))
    (i64.store offset=40 (local.get $at) (i64.const 0)))

  ;; Asks for a kernel that does not exist. The answer is EBADF only if there are none at all.
  (func $has_kernels (result i32)
    (i32.ne (i32.const 8)
      (call $fd_advise (i32.const -2) (i64.const 0) (i64.const -1) (i32.const 0))))

  ;; A product with a fresh copy has no overlap, so it fails only for a matrix outside the memory.
  ;; The published function would trap there too.
  (func $require (param $succeeded i32)
    (if (i32.eqz (local.get $succeeded)) (then unreachable)))

  ;; With alpha = 0, BLAS must not read the operands.
  (func $stays_in_guest (param $size i32) (param $args i32) (param $m i32) (result i32)
    (i32.or
      (call $is_small (local.get $m)
        (i32.load offset=28 (local.get $args)) (i32.load offset=32 (local.get $args)))
      (f64.eq (f64.const 0) (call $number (local.get $size) (i32.load offset=16 (local.get $args))))))

  ;; Whether the call would cost more time than it saves.
  (func $is_small (param $m i32) (param $n i32) (param $k i32) (result i32)
    (i64.lt_s
      (i64.mul (i64.extend_i32_s (local.get $m))
        (i64.mul (i64.extend_i32_s (local.get $n)) (i64.extend_i32_s (local.get $k))))
      (i64.const 2048)))

  (func $number (param $size i32) (param $at i32) (result f64)
    (if (result f64) (i32.eq (local.get $size) (i32.const 8))
      (then (f64.load (local.get $at)))
      (else (f64.promote_f32 (f32.load (local.get $at))))))

  (func $element (param $size i32) (param $first i32) (param $index i32) (param $stride i32)
    (result i32)
    (i32.add (local.get $first)
      (i32.mul (local.get $size) (i32.mul (local.get $index) (local.get $stride)))))

  (func $min (param $a i32) (param $b i32) (result i32)
    (select (local.get $a) (local.get $b) (i32.lt_s (local.get $a) (local.get $b)))))
