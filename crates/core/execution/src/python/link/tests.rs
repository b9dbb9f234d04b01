//! Links small modules, and runs the result.

use super::{Parts, inline, link};
use wasmparser::Operator;
use wasmtime::{Engine, Func, Instance, Module, Store};

const MODULE: &str = r#"(module
    (type $unary (func (param i32) (result i32)))
    (import "wasi_snapshot_preview1" "sched_yield" (func (result i32)))
    (memory 1)
    (table funcref (elem $double))
    (elem declare func $one)
    (data (i32.const 0) "\01")
    (func $double (type $unary) (i32.mul (local.get 0) (i32.const 2)))
    (func $one (result i32) (i32.const 1))
    (func (export "direct") (type $unary) (call $double (local.get 0)))
    (func (export "indirect") (type $unary)
        (call_indirect (type $unary) (local.get 0) (i32.const 0))))"#;

fn linked(overrides: &str) -> Result<Vec<u8>, crate::Error> {
    link(&wat::parse_str(MODULE).unwrap(), &wat::parse_str(overrides).unwrap())
}

fn call(module: &[u8], name: &str, argument: i32) -> i32 {
    let mut store = Store::new(&Engine::default(), ());
    let module = Module::new(store.engine(), module).unwrap();
    let host = Func::wrap(&mut store, || 100);
    let instance = Instance::new(&mut store, &module, &[host.into()]).unwrap();
    let function = instance.get_typed_func::<i32, i32>(&mut store, name).unwrap();
    function.call(&mut store, argument).unwrap()
}

#[test]
fn every_caller_gets_the_override_which_can_call_the_original() {
    let module = linked(
        r#"(module
            (import "env" "one" (func $one (result i32)))
            (import "env" "double" (func $double (param i32) (result i32)))
            (func $increase (param i32) (result i32) (i32.add (local.get 0) (call $one)))
            (func (export "double") (param i32) (result i32)
                (call $increase (call $double (local.get 0)))))"#,
    );
    let module = module.unwrap();
    assert_eq!([call(&module, "direct", 20), call(&module, "indirect", 20)], [41, 41]);
}

#[test]
fn a_function_that_the_module_lacks_is_named() {
    for overrides in [r#"(import "env" "half" (func))"#, r#"(func (export "half"))"#] {
        let error = linked(&format!("(module {overrides})")).unwrap_err().to_string();
        assert!(error.contains("no function half"), "{error}");
    }
}

#[test]
fn an_extension_brings_data_and_table_entries_and_calls_the_host() {
    let module = linked(
        r#"(module
            (import "env" "memory" (memory 2))
            (import "env" "table" (table 4 funcref))
            (import "wasi_snapshot_preview1" "sched_yield" (func $host (result i32)))
            (elem (i32.const 3) $sum)
            (data (i32.const 65536) "\14")
            (func $sum (result i32)
                (i32.add (i32.load8_u (i32.const 0)) (i32.load8_u (i32.const 65536))))
            (func (export "double") (param i32) (result i32)
                (i32.add (call $host) (call_indirect (result i32) (local.get 0)))))"#,
    );
    assert_eq!(call(&module.unwrap(), "direct", 3), 121);
}

#[test]
fn an_extension_cannot_take_the_places_of_the_module() {
    for (extension, expected) in [
        (r#"(import "env" "memory" (memory 1)) (data (i32.const 65535) "x")"#, "memory"),
        (r#"(import "env" "table" (table 2 funcref)) (func) (elem (i32.const 0) 0)"#, "table"),
        (r#"(func (export "double") (param i64))"#, "another type"),
        (r#"(import "env" "one" (func (result i64)))"#, "another type"),
    ] {
        let error = linked(&format!("(module {extension})")).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn inlined_functions_give_the_same_results_without_calls() {
    let module = wat::parse_str(
        r#"(module
            (import "host" "unused" (func (result i32)))
            (memory 1)
            (data (i32.const 8) "\07")
            (func $field (param i32) (result i32)
                (i32.load (i32.add (local.get 0) (i32.const 8))))
            (func $difference (param i32 i32) (result i32) (local i32)
                (local.set 2 (i32.sub (local.get 0) (local.get 1)))
                (block (if (i32.lt_s (local.get 2) (i32.const 0))
                    (then (return (call $field (i32.const 0))))))
                (local.get 2))
            (func $sum (export "sum") (param i32) (result i32) (local i32)
                (loop $next
                    (local.set 1 (i32.add (local.get 1) (call $difference
                        (call $difference (local.get 0) (i32.const 1)) (i32.const 3))))
                    (br_if $next (local.tee 0 (i32.sub (local.get 0) (i32.const 1)))))
                (local.get 1)))"#,
    )
    .unwrap();
    let inlined = inline(&module, &["sum", "field", "difference"]).unwrap();
    assert_eq!([call(&module, "sum", 9), call(&inlined, "sum", 9)], [36, 36]);
    let operators = Parts::read(&inlined).unwrap().bodies[2].get_operators_reader().unwrap();
    assert!(!operators.into_iter().any(|it| matches!(it.unwrap(), Operator::Call { .. })));
    assert!(inline(&module, &["half"]).unwrap_err().to_string().contains("no function half"));
}
