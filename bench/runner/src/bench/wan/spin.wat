;; Computes for about four processor cycles in each round. Its user fills in the number of rounds.
(module
  (memory (export "memory") 1)
  (func (export "_start") (local $left i64) (local $hash i64)
    (local.set $left (i64.const ROUNDS))
    (loop $round
      (local.set $hash
        (i64.mul (i64.xor (local.get $hash) (local.get $left)) (i64.const 1099511628211)))
      (local.set $left (i64.sub (local.get $left) (i64.const 1)))
      (br_if $round (i64.gt_s (local.get $left) (i64.const 0))))
    (i64.store (i32.const 0) (local.get $hash))))
